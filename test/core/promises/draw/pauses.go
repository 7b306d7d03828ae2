package draw

import (
	"fmt"
	"strings"
	"time"
)

// pausedOwners draws virtual machines with a shared disk that has no reservation. The hypervisor pauses them together
// with their watchdogs, among any other faults.
func (d *generator) pausedOwners() {
	d.virtual = true
	d.drawCluster(pick(d, "", "", " auto_failback"))
	for range 1 + d.random.IntN(3) {
		for range d.random.IntN(3) {
			d.anyFault()
			d.pause()
		}
		length := d.duration() + pick(d, 0, 15*time.Second, time.Minute)
		d.then("migrate %s %s", pick(d, "n1", pick(d, d.workers...)), length)
		d.now += pick(d, 0, length)
		d.pause()
	}
	d.finish()
}

// sharedDiskGroup returns a new group whose storage does not fence itself.
func (d *generator) sharedDiskGroup() group {
	g := d.plainGroup()
	g.resources = append([]string{sharedDisk(d.named)}, g.resources...)
	return g
}

func sharedDisk(number int) string { return fmt.Sprintf("Filesystem::/dev/sdb%d::/srv/%[1]d", number) }

// virtualMachines returns the commands that let the watchdogs pause with their machines.
func (d *generator) virtualMachines() string {
	var commands []string
	for _, n := range d.workers {
		commands = append(commands, "watchdog "+n+" pauses")
	}
	return strings.Join(commands, "; ")
}
