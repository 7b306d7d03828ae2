package simulation

import "fmt"

// volumeResources sets up volume number i on n1 and n2, and draws the resources of its group.
func (d *generator) volumeResources(i int) []string {
	name := fmt.Sprintf("data%d", i+1)
	d.volumes = append(d.volumes, name)
	d.setUp("volume %s n1 n2 timeout=%s resync=%s%s%s", name, pick(d, "500ms", "2s", "6s"), pick(d, "300ms", "3s", "20s"),
		pick(d, " handlers", " handlers", "", ""), pick(d, "", "", " dedicated"))
	members := []string{"drbddisk::" + name, fmt.Sprintf("Filesystem::/dev/drbd%d::/%s", i+1, name), fmt.Sprintf("10.0.4.%d", i+1)}
	return members[:pick(d, 2, 3, 3, 3)]
}

func (d *generator) cutReplication(g dataGroup, n string) {
	d.add(d.at, "drbd %s %s cut", n, g.volume)
	d.add(d.at+d.outageDuration(), "drbd %s %s heal", n, g.volume)
}

func (d *generator) diskError(g dataGroup, n string) {
	d.add(d.at, "drbd %s %s %s", n, g.volume, pick(d, "disk-error", "disk-error", "disk-error", "new-disk"))
	d.add(d.at+d.outageDuration(), "drbd %s %s resync", n, g.volume)
}

func (d *generator) slowStatus(g dataGroup, n string) {
	d.add(d.at, "drbd %s %s slow-status=%s", n, g.volume, pick(d, "1s", "4s"))
	d.add(d.at+d.outageDuration(), "drbd %s %s slow-status=0s", n, g.volume)
}
