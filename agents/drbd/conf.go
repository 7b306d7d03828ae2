package drbd

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"haven/config"
)

// Conf holds the parts of DRBD's configuration that matter to a cluster.
type Conf struct {
	Resources []ConfResource

	global []statement
}

// ConfResource is one resource section.
type ConfResource struct {
	Name  string
	File  string
	Line  int
	Hosts []ConfHost

	body    []statement
	ignored bool // drbdadm has found no section for this host
}

// ConfHost is one "on HOST" section.
type ConfHost struct {
	Names     []string // as in uname -n; empty: floating
	Addresses []netip.Addr
	Devices   []string // /dev/drbd0
	Minors    []int    // parallel to Devices; -1: not given in drbd.conf
}

// parseConf finds the sections in a text. It neither follows includes, nor applies the section common.
func parseConf(text string) *Conf {
	c := new(Conf)
	for _, s := range parseStatements(text) {
		switch s.word(0) {
		case "global":
			c.global = s.block
		case "resource":
			r := ConfResource{Name: s.word(1), body: s.block}
			r.collectHosts()
			c.Resources = append(c.Resources, r)
		}
	}
	return c
}

// position returns where the resource's section begins, as FILE:LINE.
func (r *ConfResource) position() string { return fmt.Sprintf("%s:%d", r.File, r.Line) }

// collectHosts finds the hosts: "on n1 { … }", floating, stacked, and the connections of DRBD 9.
func (r *ConfResource) collectHosts() {
	shared, sharedMinors := parseDevices(r.body)
	for _, s := range r.body {
		switch s.word(0) {
		case "on", "floating", "stacked-on-top-of":
			var h ConfHost
			h.Devices, h.Minors = parseDevices(s.block)
			switch {
			case s.word(0) == "on":
				h.Names = s.words[1:]
			case s.word(0) == "floating":
				h.Addresses = parseAddress(s.words[1:])
			}
			for _, inner := range s.block {
				if inner.word(0) == "address" {
					h.Addresses = append(h.Addresses, parseAddress(inner.words[1:])...)
				}
			}
			if len(h.Devices) == 0 {
				h.Devices = shared
				h.Minors = sharedMinors
			}
			r.Hosts = append(r.Hosts, h)
		}
	}

	for _, s := range r.body {
		if s.word(0) != "connection" {
			continue
		}
		for _, inner := range slices.Concat(s.block, pathStatements(s.block)) {
			if inner.word(0) != "host" {
				continue
			}
			for i := range r.Hosts {
				if h := &r.Hosts[i]; slices.Contains(h.Names, inner.word(1)) {
					h.Addresses = append(h.Addresses, parseAddress(inner.words[2:])...)
				}
			}
		}
	}
}

// pathStatements returns the statements in a connection's path sections.
func pathStatements(block []statement) []statement {
	var all []statement
	for _, s := range block {
		if s.word(0) == "path" {
			all = append(all, s.block...)
		}
	}
	return all
}

// parseDevices returns the devices and minors declared in a block or its volumes.
func parseDevices(block []statement) (names []string, minors []int) {
	for _, s := range block {
		switch s.word(0) {
		case "volume":
			n, m := parseDevices(s.block)
			names = append(names, n...)
			minors = append(minors, m...)
		case "device":
			// device /dev/drbd0; device /dev/drbd0 minor 0; device minor 0;
			name := s.word(1)
			var number string
			switch {
			case name == "minor":
				number = s.word(2)
				name = "/dev/drbd" + number
			case s.word(2) == "minor":
				number = s.word(3)
			default:
				number, _ = strings.CutPrefix(name, "/dev/drbd")
			}
			minor, err := strconv.Atoi(number)
			if err != nil || minor < 0 {
				minor = -1
			}
			names = append(names, name)
			minors = append(minors, minor)
		}
	}
	return names, minors
}

// parseAddress reads "ipv4 10.0.0.1:7788", "[fd00::1]:7788" or "address 10.0.0.1 port 7788".
func parseAddress(words []string) []netip.Addr {
	for _, w := range words {
		if ap, err := netip.ParseAddrPort(w); err == nil {
			return []netip.Addr{ap.Addr()}
		}
		if a, err := netip.ParseAddr(w); err == nil {
			return []netip.Addr{a}
		}
	}
	return nil
}

// Resource returns the named resource. c may be nil.
func (c *Conf) Resource(name string) (ConfResource, bool) {
	if c == nil {
		return ConfResource{}, false
	}
	for _, r := range c.Resources {
		if r.Name == name {
			return r, true
		}
	}
	return ConfResource{}, false
}

// hostSection returns the section "on HOST".
func (r *ConfResource) hostSection(host string) (ConfHost, bool) {
	for _, h := range r.Hosts {
		if slices.Contains(h.Names, host) {
			return h, true
		}
	}
	return ConfHost{}, false
}

// NodeOf returns the cluster node that "on HOST" stands for. DRBD knows a machine by uname -n, which need not be its
// node name, so the short name and the host's addresses count too. Without a match it returns host.
func (r *ConfResource) NodeOf(c *config.Cluster, host string) string {
	short, _, _ := strings.Cut(host, ".")
	for _, name := range []string{host, short, strings.ToLower(host)} {
		if _, ok := c.Node(name); ok {
			return name
		}
	}
	section, ok := r.hostSection(host)
	if !ok {
		return host
	}
	for _, n := range c.Nodes {
		for _, endpoint := range n.Endpoints(0) {
			if slices.Contains(section.Addresses, endpoint.Addr()) {
				return n.Name
			}
		}
	}
	return host
}

// peer returns the other host of a two-host resource; empty if unknown.
func (c *Conf) peer(resource, host string) string {
	r, ok := c.Resource(resource)
	if !ok || len(r.Hosts) != 2 {
		return ""
	}
	for i, h := range r.Hosts {
		if slices.Contains(h.Names, host) && len(r.Hosts[1-i].Names) > 0 {
			return r.Hosts[1-i].Names[0]
		}
	}
	return ""
}

// minors returns a resource's minors on a host. ok is false if drbd.conf is ambiguous; ask
// the kernel then.
func (c *Conf) minors(resource, host string) (minors []int, ok bool) {
	if c == nil {
		return nil, false
	}
	found := 0
	for _, r := range c.Resources {
		if r.Name != resource {
			continue
		}
		for _, h := range r.Hosts {
			if slices.Contains(h.Names, host) {
				found++
				minors = h.Minors
			}
		}
	}
	return minors, found == 1 && len(minors) > 0 && !slices.Contains(minors, -1)
}

// option returns an option of the resource, or "" if it is not set. section is disk, net, handlers, startup or options.
func (r *ConfResource) option(section, key string) string {
	for _, s := range r.body {
		if value := findOption(s.block, key); s.word(0) == section && value != "" {
			return value
		}
	}
	return ""
}

// findAll returns the statements that begin with a word, at any depth of a block.
func findAll(block []statement, word string) (found []statement) {
	for _, s := range block {
		if s.word(0) == word {
			found = append(found, s)
		}
		found = append(found, findAll(s.block, word)...)
	}
	return found
}

// Fencing returns the policy of the resource: dont-care (the default), resource-only or resource-and-stonith. The
// policy is in the section disk in DRBD 8, and in net in DRBD 9.
func (r *ConfResource) Fencing() string {
	return cmp.Or(r.option("net", "fencing"), r.option("disk", "fencing"), noFencing)
}

// fencePeerHandler returns the command of the fence-peer handler, or "".
func (r *ConfResource) fencePeerHandler() string { return r.option("handlers", "fence-peer") }
