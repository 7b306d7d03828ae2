package volume

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"haven/agents/drbd"
	"haven/config"
)

// The range of TCP ports for new resources.
const (
	firstPort = 7788
	lastPort  = 7999
)

// fileTemplate is a resource file. With DRBD's default rates a resync can stay at 250 KiB/s. Without
// socket-check-timeout, every connection attempt would pause for ping-timeout.
//
// A peer whose disk hangs still answers pings, so only ko-count times timeout ends the wait for that peer. 15 s are
// well above the latency of a saturated disk, and leave the fence-peer handler time before clients have waited for 30
// s.
const fileTemplate = `# Written by haven drbd create. After an edit on both nodes, run on each: drbdadm adjust %[1]s
resource "%[1]s" {
	device /dev/drbd%[2]d minor %[2]d;
	meta-disk internal;
	handlers {
		fence-peer "%[3]s drbd fence-peer";
	}
	options {
		on-no-data-accessible suspend-io;%[9]s
	}
	disk {
		on-io-error detach;
		resync-rate 100M;
		c-fill-target 2M;
		c-min-rate 20M;
		c-max-rate 1000M;%[4]s
	}
	net {
		protocol C;
		cram-hmac-alg sha256;
		shared-secret "%[8]s";
		after-sb-0pri discard-zero-changes;
		verify-alg crc32c;
		max-buffers 16000;
		timeout 50; # tenths of a second
		ko-count 3; # the peer is dropped when one write has taken this many timeouts
		connect-int 2; # seconds
		ping-int 1; # seconds
		ping-timeout %[5]d; # tenths of a second
		socket-check-timeout 5; # tenths of a second%[6]s
	}
%[7]s}
`

// resourceFiles returns the text of each node's resource file.
func (g Create) resourceFiles(s *situation) (files [2]string, err error) {
	a, b := s.copies[0], s.copies[1]
	switch {
	case a.Host.Name == b.Host.Name:
		return files, fmt.Errorf("%s and %s have the same host name, %s: DRBD identifies hosts by uname -n",
			a.Node, b.Node, a.Host.Name)
	case a.isDefined():
		return filesWithDisk(a, b)
	case b.isDefined():
		files, err = filesWithDisk(b, a)
		return [2]string{files[1], files[0]}, err
	}
	if err := checkVersions(a, b); err != nil {
		return files, err
	}

	minor := firstFree(0, slices.Concat(a.Host.UsedMinors, b.Host.UsedMinors))
	port := firstFree(firstPort, slices.Concat(a.Host.UsedPorts, b.Host.UsedPorts))
	if port > lastPort {
		return files, fmt.Errorf("no TCP port from %d to %d is free on both nodes", firstPort, lastPort)
	}
	sections, err := g.hostSections(s, port)
	if err != nil {
		return files, err
	}

	const fencing = "\n\t\tfencing resource-and-stonith;"
	inDisk, inNet, inOptions := fencing, "", ""
	if !a.Host.isVersion8() {
		inDisk, inNet, inOptions = "", fencing, "\n\t\tauto-promote no;"
	}
	for i, c := range s.copies {
		files[i] = fmt.Sprintf(fileTemplate,
			s.resource, minor, c.Host.Haven, inDisk, pingTimeout(g.Cluster.Deadtime), inNet, sections, g.Secret, inOptions)
	}
	return files, nil
}

// pingTimeout returns DRBD's ping-timeout in tenths of a second. With ping-int's one second added, DRBD gives up on a
// dead peer when the cluster does: later would delay the promotion, and earlier gains nothing.
func pingTimeout(deadtime time.Duration) int {
	timeout := min(max(deadtime-time.Second, time.Second), 10*time.Second)
	return int(timeout / (100 * time.Millisecond))
}

func firstFree(n int, used []int) int {
	for slices.Contains(used, n) {
		n++
	}
	return n
}

// hostSections returns the "on" sections of both nodes.
func (g Create) hostSections(s *situation, port int) (text string, err error) {
	var addresses [2]netip.Addr
	for i, c := range s.copies {
		addresses[i], err = g.replicationAddress(c)
		if err != nil {
			return "", err
		}
		family := "ipv4"
		if addresses[i].Is6() {
			family = "ipv6"
		}
		text += fmt.Sprintf("\ton %q {\n\t\tdisk %q;\n\t\taddress %s %s;\n\t}\n",
			c.Host.Name, c.Disk.Path, family, netip.AddrPortFrom(addresses[i], uint16(port)))
	}
	if addresses[0] == addresses[1] || addresses[0].Is6() != addresses[1].Is6() {
		return "", fmt.Errorf("DRBD cannot connect %s to %s: choose another --link", addresses[0], addresses[1])
	}
	return text, nil
}

// replicationAddress returns a node's address on the link. An address in [nodes] is preferred, and a virtual IP never
// counts.
func (g Create) replicationAddress(c *Copy) (netip.Addr, error) {
	node, _ := g.Cluster.Node(c.Node)
	for _, endpoint := range node.Endpoints(0) {
		if !node.NAT && (g.Link == nil || g.isOnLink(endpoint.Addr())) {
			return endpoint.Addr(), nil
		}
	}
	if g.Link == nil {
		return netip.Addr{}, fmt.Errorf("[nodes] has no local address of %s on which DRBD could listen: use --link", c.Node)
	}

	candidates := slices.DeleteFunc(slices.Clone(c.Host.Addresses), func(a netip.Addr) bool {
		isVirtual := slices.ContainsFunc(g.Cluster.Groups, func(group config.Group) bool { return slices.Contains(group.Addresses(), a) })
		return isVirtual || !g.isOnLink(a)
	})
	if len(candidates) != 1 {
		return netip.Addr{}, fmt.Errorf("%s must have one address in %v, but has %d: configure it permanently, "+
			"or give --link the address of each node", c.Node, g.Link, len(candidates))
	}
	return candidates[0], nil
}

func (g Create) isOnLink(a netip.Addr) bool {
	return slices.ContainsFunc(g.Link, func(network netip.Prefix) bool { return network.Contains(a) })
}

func (h *Host) isVersion8() bool { return drbd.IsVersion8(h.Version) }

func checkVersions(a, b *Copy) error {
	if a.Host.isVersion8() != b.Host.isVersion8() {
		return fmt.Errorf("%s has DRBD %s, and %s has %s: install the same version",
			a.Node, a.Host.Version, b.Node, b.Host.Version)
	}
	return nil
}

// filesWithDisk returns the resource files of source and target, such that both name the target's disk. A target
// without a file gets the source's file.
func filesWithDisk(source, target *Copy) (files [2]string, err error) {
	files = [2]string{source.File.Text, target.File.Text}
	if target.ownsDisk() {
		return files, nil
	}
	if !target.isDefined() {
		if err := checkFits(source, target); err != nil {
			return files, err
		}
		files[1] = strings.ReplaceAll(source.File.Text, `"`+source.Host.Haven+" ", `"`+target.Host.Haven+" ")
	}
	for i := range files {
		text, ok := setDisk(files[i], target.Host.Name, target.Disk.Path)
		if !ok {
			return files, fmt.Errorf("cannot edit %s: on both nodes, write \"disk %s;\" into its section \"on %s\"",
				source.File.Path, target.Disk.Path, target.Host.Name)
		}
		files[i] = text
	}
	return files, nil
}

// checkFits returns an error if the source's resource file would not work on the target.
func checkFits(source, target *Copy) error {
	layout, ok := layoutOf(source.File.Text, target.Host.Name)
	if !ok {
		return fmt.Errorf("cannot copy %s from %s to %s: it must define only this resource, with a section \"on %s\"",
			source.File.Path, source.Node, target.Node, target.Host.Name)
	}
	isPortUsed := slices.Contains(target.Host.UsedPorts, int(layout.Address.Port()))
	if isPortUsed || overlaps(layout.Minors, target.Host.UsedMinors) {
		return fmt.Errorf("the minor number or the port in %s of %s is in use on %s", source.File.Path, source.Node, target.Node)
	}
	return checkVersions(source, target)
}

func overlaps[T comparable](a, b []T) bool {
	return slices.ContainsFunc(a, func(v T) bool { return slices.Contains(b, v) })
}

func layoutOf(text, host string) (drbd.Layout, bool) {
	r, ok := drbd.ParseResource(text)
	if !ok {
		return drbd.Layout{}, false
	}
	return r.Layout(host)
}

// diskOf returns the only backing device that a resource file gives a host, or "".
func diskOf(text, host string) string {
	layout, _ := layoutOf(text, host)
	if len(layout.Disks) != 1 {
		return ""
	}
	return layout.Disks[0]
}

var diskStatement = regexp.MustCompile(`\sdisk\s+"?/[^;]*;`)

// setDisk changes a host's backing device in a resource file, and keeps the rest of the text. ok is false if the
// file is too unusual for that.
func setDisk(text, host, disk string) (edited string, ok bool) {
	if diskOf(text, host) == disk {
		return text, true
	}
	section := regexp.MustCompile(`\bon\s+"?` + regexp.QuoteMeta(host) + `"?\s*\{[^{}]*\}`)
	statement := fmt.Sprintf("disk %q;", disk)
	edited = section.ReplaceAllStringFunc(text, func(old string) string {
		if at := diskStatement.FindStringIndex(old); at != nil {
			return old[:at[0]+1] + statement + old[at[1]:]
		}
		return strings.Replace(old, "{", "{ "+statement, 1) // overrides the resource's disk statement
	})
	return edited, diskOf(edited, host) == disk
}

// replaceAddress puts a new machine's address into the files, unless the new machine has the old machine's address. The
// new address is taken from the cluster link on which the source replicates.
func replaceAddress(files *[2]string, cluster *config.Cluster, source, target *Copy) error {
	old := addressOf(files[0], target.Host.Name)
	if !old.IsValid() || slices.Contains(target.Host.Addresses, old.Addr()) {
		return nil
	}
	sourceNode, _ := cluster.Node(source.Node)
	targetNode, _ := cluster.Node(target.Node)
	sourceAddress := addressOf(files[0], source.Host.Name).Addr()
	link := slices.IndexFunc(sourceNode.Endpoints(0), func(e netip.AddrPort) bool { return e.Addr() == sourceAddress })
	endpoints := targetNode.Endpoints(0)
	if link < 0 || link >= len(endpoints) || !strings.Contains(files[0], old.String()) {
		return fmt.Errorf("%s does not have the address %s: add it, or correct %s on %s",
			target.Node, old.Addr(), source.File.Path, source.Node)
	}
	current := netip.AddrPortFrom(endpoints[link].Addr(), old.Port())
	pattern := regexp.MustCompile(`(\s)` + regexp.QuoteMeta(old.String()))
	for i := range files {
		files[i] = pattern.ReplaceAllString(files[i], "${1}"+current.String())
	}
	return nil
}

// addressOf returns the address that a resource file gives a host, or the zero value.
func addressOf(text, host string) netip.AddrPort {
	layout, _ := layoutOf(text, host)
	return layout.Address
}
