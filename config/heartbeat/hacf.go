package heartbeat

import (
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/config"
)

// Limits of Heartbeat's own parser.
const (
	maxLine  = 5120
	maxNodes = 100
)

// haCF is a parsed ha.cf.
type haCF struct {
	reader
	places map[string]config.Place // of directives, "node NAME", "nodes"
	seen   map[string]int          // how often each directive occurs

	keepalive, deadtime, warntime, initdead, deadping time.Duration

	name              string
	port              int
	realtime          bool
	failback          bool
	nodes             []string
	links             []*link
	pings             []pingNode
	plugins           []pluginFile
	fencing           []config.FenceDevice
	unsupportedDevice config.Place // of a device without an equivalent
	watchdog          string

	legacyFailback bool // auto_failback is neither on nor off; ipfail then refuses to run
	runsIpfail     bool
	runsDopd       bool
	respawns       []Respawn       // commands other than Heartbeat's own; only for LoadPartial
	pacemaker      bool            // Pacemaker manages the resources
	ignored        []string        // see Partial.Ignored
	omitted        config.Problems // see Partial.Unsupported
}

// link is one network path between the nodes.
type link struct {
	place config.Place
	media string
	iface string
	ipv6  bool
	peers []peer // ucast only
}

// peer is the other end of a ucast line.
type peer struct {
	host  string
	place config.Place
}

// parseHaCF reads the text of ha.cf. It never panics, whatever the text.
//
// One directive per line, no quoting, no escapes, no continuation. # starts a comment anywhere.
// Arguments are separated by spaces, for most directives by commas too; of several values for one
// directive the last counts. Directive names are case-sensitive.
func parseHaCF(file, text string, convert bool) *haCF {
	cf := &haCF{reader: reader{file: file, partial: convert}, places: map[string]config.Place{}, seen: map[string]int{},
		keepalive: time.Second, deadtime: 30 * time.Second,
		name: "linux-ha", port: config.DefaultPort, realtime: true, failback: true, legacyFailback: true}
	number := 0
	for line := range strings.SplitSeq(text, "\n") {
		number++
		line = strings.ReplaceAll(line, "\r", "")
		p := cf.place(number, line)
		if len(line) > maxLine {
			p.Excerpt = line[:60] + "…"
			p.Column = 0
			cf.fail(p, fmt.Sprintf("the line is longer than %d bytes", maxLine), "use several lines with the same directive")
			continue
		}
		line, _, _ = strings.Cut(line, "#")
		fields := strings.FieldsFunc(line, isBlank)
		if len(fields) == 0 {
			continue
		}
		cf.applyDirective(fields[0], fields[1:], p)
	}
	cf.validate()
	return cf
}

func isBlank(r rune) bool { return r == ' ' || r == '\t' || r == '\f' || r == '\v' }

// applyDirective applies one line of the file.
func (cf *haCF) applyDirective(name string, args []string, p config.Place) {
	d, ok := directives[name]
	if !ok {
		fix := "use a lower-case directive from ha.cf(5)"
		if _, ok := directives[strings.ToLower(name)]; ok {
			fix = "write it in lower case: " + strings.ToLower(name)
		}
		cf.fail(p.On(name), fmt.Sprintf("unknown directive %q", name), fix)
		return
	}
	cf.seen[name]++
	if !d.wholeLine {
		var split []string
		for _, a := range args {
			split = append(split, strings.FieldsFunc(a, func(r rune) bool { return r == ',' })...)
		}
		args = split
	}
	if strings.HasPrefix(name, "stonith") {
		p.Excerpt = ""
		p.Column = 0 // it may hold a password
	}

	switch d.advice {
	case config.Refused:
		cf.refuse(name, d, args, p)
		return
	case config.Ignored:
		cf.reportIgnored(p, name, d.note)
		if cf.partial { // an invalid value of an ignored directive must not fail the conversion
			return
		}
	}
	if len(args) == 0 {
		cf.fail(p, name+" has no value", d.fix)
		return
	}

	cf.places[name] = p
	if d.set == nil {
		return
	}
	if d.wholeLine {
		if err := d.set(cf, args, p); err != nil {
			cf.fail(p, fmt.Sprintf("%s: %v", name, err), d.fix)
		}
		return
	}
	for _, a := range args {
		if err := d.set(cf, []string{a}, p.On(a)); err != nil {
			cf.fail(p.On(a), fmt.Sprintf("%s: %v", name, err), d.fix)
		}
	}
}

// refuse reports a directive that Haven does not follow, unless it is switched off.
func (cf *haCF) refuse(name string, d directive, args []string, p config.Place) {
	switch {
	case d.isDisabled == nil:
		cf.reportUnsupported(p, name+": "+d.note, d.fix)
	case len(args) > 0 && d.isDisabled(args[len(args)-1]):
	default:
		cf.pacemaker = cf.pacemaker || name == "crm" || name == "pacemaker"
		cf.fail(p, name+": "+d.note, d.fix)
	}
}

// validate runs the validations that need the whole file.
func (cf *haCF) validate() {
	whole := config.Place{File: cf.file}
	cf.resolveTimeouts()
	if cf.seen["auto_failback"] == 0 && cf.seen["nice_failback"] == 0 {
		cf.warn(whole, "auto_failback is not set; Heartbeat's legacy mode is treated as on: groups fail back to their preferred node",
			"use auto_failback on or auto_failback off")
	}
	if len(cf.nodes) == 0 {
		cf.fail(whole, "no nodes are defined", "use node n1 n2, the names as in uname -n")
	}

	if len(cf.links) == 0 && cf.seen["bcast"]+cf.seen["udp"]+cf.seen["ucast"]+cf.seen["ucast6"]+cf.seen["mcast"]+cf.seen["mcast6"] == 0 {
		switch {
		case cf.seen["serial"] == 0:
			cf.fail(whole, "no link is defined", "use bcast eth0, or ucast eth0 and the other node's address")
		case cf.partial:
			cf.warn(whole, "serial is the only link, but Haven does not support serial links: the nodes use the network instead",
				"add a second link on a dedicated cable")
		default:
			cf.fail(cf.places["serial"], "serial is the only link, but Haven does not support serial links",
				"use bcast eth0, or ucast eth0 and the other node's address")
		}
	}
	if len(cf.links) > config.MaxLinks {
		cf.fail(cf.links[config.MaxLinks].place,
			fmt.Sprintf("this is link %d; there can be at most %d", config.MaxLinks+1, config.MaxLinks),
			"keep the three best links")
	}
	for _, l := range cf.links {
		usesUDPPort := l.media == "bcast" || strings.HasPrefix(l.media, "ucast")
		precedesUDPPort := l.place.Line < cf.places["udpport"].Line
		if cf.port != config.DefaultPort && usesUDPPort && precedesUDPPort {
			cf.warn(cf.places["udpport"],
				fmt.Sprintf("udpport comes after a link; Heartbeat used the default port for that one, and in Haven all links use %d", cf.port), "")
			break
		}
	}
}

// resolveTimeouts fills in the default timeouts and validates the timeouts against each other.
func (cf *haCF) resolveTimeouts() {
	if cf.warntime == 0 {
		cf.warntime = cf.deadtime / 2
	}
	switch {
	case cf.initdead == 0:
		cf.initdead = config.DefaultInitdead(cf.deadtime)
	case cf.initdead < cf.deadtime:
		cf.fail(cf.places["initdead"],
			fmt.Sprintf("initdead %s is shorter than deadtime %s", config.FormatDuration(cf.initdead),
				config.FormatDuration(cf.deadtime)),
			"use initdead of at least deadtime, better twice that, or no initdead at all")
		cf.initdead = cf.deadtime // avoid a second error from Check
	case cf.initdead < 10*time.Second:
		cf.warn(cf.places["initdead"],
			fmt.Sprintf("initdead %s is less than 10s: a node that boots may find the network not ready",
				config.FormatDuration(cf.initdead)), "")
	}

	if cf.keepalive < config.MinKeepalive {
		cf.fail(cf.places["keepalive"],
			fmt.Sprintf("keepalive %s is shorter than %s", config.FormatDuration(cf.keepalive),
				config.FormatDuration(config.MinKeepalive)), "use keepalive 10ms or more")
		cf.keepalive = config.MinKeepalive
	}
	switch {
	case cf.deadtime <= 2*cf.keepalive:
		cf.fail(cf.firstPlace("deadtime", "keepalive"), fmt.Sprintf("deadtime %s is not more than two times keepalive %s",
			config.FormatDuration(cf.deadtime), config.FormatDuration(cf.keepalive)),
			"use deadtime of at least three times keepalive")
		cf.keepalive = max(cf.deadtime/3, config.MinKeepalive) // avoid a second error from Check
		cf.deadtime = max(cf.deadtime, 3*cf.keepalive)
		cf.initdead = max(cf.initdead, cf.deadtime)
	case cf.deadtime < 3*config.MinKeepalive:
		cf.fail(cf.firstPlace("deadtime", "keepalive"),
			fmt.Sprintf("deadtime %s is less than three times the shortest keepalive, %s",
				config.FormatDuration(cf.deadtime), config.FormatDuration(config.MinKeepalive)), "use deadtime 30ms or more")
		cf.keepalive = config.MinKeepalive
		cf.deadtime = 3 * config.MinKeepalive
		cf.initdead = max(cf.initdead, cf.deadtime)
	case cf.deadtime < 3*cf.keepalive:
		k := (cf.deadtime / 3).Truncate(time.Millisecond)
		cf.warn(cf.firstPlace("deadtime", "keepalive"),
			fmt.Sprintf("keepalive is treated as %s, a third of deadtime: %s would let two lost packets cause a failover",
				config.FormatDuration(k), config.FormatDuration(cf.keepalive)), "")
		cf.keepalive = k
	}

	if cf.deadping > 0 && cf.deadping <= 2*cf.keepalive {
		cf.fail(cf.places["deadping"], fmt.Sprintf("deadping %s is not more than two times keepalive %s",
			config.FormatDuration(cf.deadping), config.FormatDuration(cf.keepalive)),
			"use deadping of at least three times keepalive")
	}
	if cf.warntime > cf.deadtime {
		cf.warn(cf.firstPlace("warntime", "deadtime"),
			fmt.Sprintf("warntime %s is longer than deadtime and is treated as %s: it would never be reached",
				config.FormatDuration(cf.warntime), config.FormatDuration(cf.deadtime)), "")
		cf.warntime = cf.deadtime
	}
}

// firstPlace returns the place of the first of the directives that the file has.
func (cf *haCF) firstPlace(names ...string) config.Place {
	for _, n := range names {
		if p, ok := cf.places[n]; ok {
			return p
		}
	}
	return config.Place{File: cf.file}
}

// baseCluster returns the configuration from ha.cf alone, without addresses and groups.
func (cf *haCF) baseCluster() config.Cluster {
	c := config.Cluster{
		Name: cf.name, Profile: "classic",
		Keepalive: cf.keepalive, Deadtime: cf.deadtime, Warntime: cf.warntime, Initdead: cf.initdead,
		Port: cf.port, Realtime: cf.realtime,
		TwoNode: config.Takeover, BootAlone: config.BootTakeover, NoQuorum: config.QuorumStop,
	}
	for i, name := range cf.nodes {
		n := config.Node{Name: name, Votes: 1}
		if i >= config.MaxVoters {
			n.Votes = 0
		}
		c.Nodes = append(c.Nodes, n)
	}
	return c
}

// addNode is the setter of node.
func addNode(cf *haCF, args []string, p config.Place) error {
	name := strings.ToLower(args[0])
	if len(name) >= 100 {
		return fmt.Errorf("a node name must be shorter than 100 bytes")
	}
	if slices.Contains(cf.nodes, name) {
		return fmt.Errorf("%s is listed twice", name)
	}
	if len(cf.nodes) >= maxNodes {
		return fmt.Errorf("more than %d nodes", maxNodes)
	}
	if _, ok := cf.places["nodes"]; !ok {
		cf.places["nodes"] = p
	}
	cf.places["node "+name] = p
	cf.nodes = append(cf.nodes, name)
	if len(cf.nodes) == 3 {
		cf.warn(p, "with three or more nodes, the last node runs everything only if the others failed at least a minute apart. "+
			"If two fail at once, it loses quorum and stops its groups; Heartbeat would continue", "")
	}
	if len(cf.nodes) == config.MaxVoters+1 {
		cf.warn(p, fmt.Sprintf("the first %d nodes vote; %s and later nodes are non-voting",
			config.MaxVoters, name), "")
	}
	return nil
}

// addInterface is the setter of bcast.
func addInterface(cf *haCF, args []string, p config.Place) error {
	return cf.addLink(&link{place: p, media: "bcast", iface: args[0]})
}

func addOldInterface(cf *haCF, args []string, p config.Place) error {
	cf.warn(p, "udp is an obsolete name for bcast", "use bcast "+args[0])
	return addInterface(cf, args, p)
}

func (cf *haCF) addLink(l *link) error {
	if len(l.iface) > 15 || strings.ContainsAny(l.iface, "/") {
		return fmt.Errorf("%q is not a valid interface name", l.iface)
	}
	for _, other := range cf.links {
		if other.iface != l.iface || other.ipv6 != l.ipv6 {
			continue
		}
		if len(l.peers) == 0 || len(other.peers) == 0 {
			cf.warn(l.place, fmt.Sprintf("interface %s is already a link (line %d): Haven has one link per interface",
				l.iface, other.place.Line), "")
		}
		other.peers = append(other.peers, l.peers...)
		return nil
	}
	cf.links = append(cf.links, l)
	return nil
}

// addPeer returns the setter of ucast and ucast6.
func addPeer(media string) setter {
	return func(cf *haCF, args []string, p config.Place) error {
		if len(args) != 2 {
			return fmt.Errorf("it takes 2 values, not %d", len(args))
		}
		ipv6 := media == "ucast6"
		host, _, _ := strings.Cut(args[1], "%")
		if a, err := netip.ParseAddr(host); err == nil && a.Is4() == ipv6 {
			return fmt.Errorf("%s has the wrong address family", host)
		} else if err != nil && ipv6 {
			return fmt.Errorf("%q is not an IPv6 address", args[1])
		}
		return cf.addLink(&link{place: p, media: media, iface: args[0], ipv6: ipv6, peers: []peer{{host, p.On(args[1])}}})
	}
}

// addMulticast returns the setter of mcast and mcast6: interface, multicast group, port,
// ttl, loop.
func addMulticast(media string) setter {
	return func(cf *haCF, args []string, p config.Place) error {
		if len(args) != 5 {
			return fmt.Errorf("it takes 5 values, not %d", len(args))
		}
		group, err := netip.ParseAddr(args[1])
		if err != nil || !group.IsMulticast() || group.Is4() != (media == "mcast") {
			return fmt.Errorf("%q is not a multicast group", args[1])
		}
		port, err := strconv.Atoi(args[2])
		if err != nil || port < 1 || port > 65535 {
			return fmt.Errorf("%q is not a port", args[2])
		}
		if ttl, err := strconv.Atoi(args[3]); err != nil || ttl < 0 || ttl > 255 {
			return fmt.Errorf("ttl %q is not a number from 0 to 255", args[3])
		}
		if args[4] != "0" && args[4] != "1" {
			return fmt.Errorf("loop %q is neither 0 nor 1", args[4])
		}
		cf.warn(p, fmt.Sprintf("%s is treated as a link on %s; packets go to each node's own address, on udpport, and not to %s port %d",
			media, args[0], group, port), "")
		return cf.addLink(&link{place: p, media: media, iface: args[0], ipv6: media == "mcast6"})
	}
}

// durationSetter returns a setter for a positive duration.
func durationSetter(field func(*haCF) *time.Duration) setter {
	return func(cf *haCF, args []string, p config.Place) error {
		d, err := parseTime(args[0])
		if err != nil {
			return err
		}
		if d == 0 {
			return fmt.Errorf("%q must be greater than zero", args[0])
		}
		*field(cf) = d
		return nil
	}
}

// parseTime parses decimal seconds, or a number whose unit begins with ms or us, and rounds to
// milliseconds. Like Heartbeat, it rejects the units s, sec, min, m and h.
func parseTime(s string) (time.Duration, error) {
	suffix := strings.TrimLeft(s, "0123456789.")
	n, err := strconv.ParseFloat(strings.TrimSuffix(s, suffix), 64)
	if err != nil || math.IsInf(n, 0) {
		return 0, fmt.Errorf("%q is not a duration: expected seconds (2, 0.5) or milliseconds (500ms)", s)
	}
	unit := time.Second
	switch {
	case suffix == "":
	case strings.HasPrefix(suffix, "ms"):
		unit = time.Millisecond
	case strings.HasPrefix(suffix, "us"):
		unit = time.Microsecond
	default:
		return 0, fmt.Errorf("%q has a unit that Heartbeat does not know: seconds have none, milliseconds have ms", s)
	}
	ns := n * float64(unit)
	if ns > float64(config.MaxDuration) {
		return 0, fmt.Errorf("%q is longer than a year", s)
	}
	return time.Duration(ns).Round(time.Millisecond), nil
}

// parseBool reads Heartbeat's booleans, whatever their case.
func parseBool(s string) (bool, error) {
	s = strings.ToLower(s)
	switch {
	case slices.Contains([]string{"true", "on", "yes", "y", "1"}, s):
		return true, nil
	case slices.Contains([]string{"false", "off", "no", "n", "0"}, s):
		return false, nil
	}
	return false, fmt.Errorf("%q is neither on nor off", s)
}

func boolSetter(field func(*haCF) *bool) setter {
	return func(cf *haCF, args []string, _ config.Place) error {
		v, err := parseBool(args[0])
		if err == nil && field != nil {
			*field(cf) = v
		}
		return err
	}
}

// intSetter returns a setter that validates an integer, and stores it unless field is nil.
func intSetter(low, high int, field func(*haCF) *int) setter {
	return func(cf *haCF, args []string, _ config.Place) error {
		n, err := strconv.Atoi(args[0])
		if err != nil || n < low || n > high {
			return fmt.Errorf("%q is not a number from %d to %d", args[0], low, high)
		}
		if field != nil {
			*field(cf) = n
		}
		return nil
	}
}
