package simulation

import (
	"fmt"
	"time"
)

// evidenceTime is how long the status may take to notice a lasting fault of the disks or the network.
const evidenceTime = 45 * time.Second

// degradation makes the disks or the network of a settled cluster bad, but not dead, for a long time. Then a node
// loses power. These commands take time of their own, so they are all at the script's end, in order.
func (d *generator) degradation() {
	for range 3 {
		d.set++
		lines := append([]string{"settle"}, d.lastingFault()...)
		for _, line := range append(lines, fmt.Sprintf("run %s", evidenceTime), "crash "+pick(d, d.workers...), "wait 1m") {
			d.add(d.script.Length, "%s", line)
		}
	}
}

// lastingFault draws a slow disk, delay, packet loss or partial connectivity.
func (d *generator) lastingFault() []string {
	n := pick(d, d.nodes...)
	other := d.others(n)[0]
	latency := d.upTo(pick(d, d.keepalive, d.deadtime, 4*d.deadtime))
	switch d.random.IntN(6) {
	case 0, 1:
		return []string{fmt.Sprintf("slowdisk %s %s", n, latency)}
	case 2:
		return []string{fmt.Sprintf("slowdisk %s %s", n, latency), fmt.Sprintf("slowdisk %s %s", other, latency)}
	case 3:
		delay := d.upTo(pick(d, d.keepalive/4, d.keepalive, d.deadtime/2))
		return []string{fmt.Sprintf("delay %s %s", delay, delay/4)}
	case 4:
		return []string{fmt.Sprintf("loss %.2f", d.random.Float64()*0.4)}
	}
	return []string{pick(d, "norelay", "relay"), "cut " + n + pick(d, " ", ">") + other}
}
