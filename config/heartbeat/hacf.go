package heartbeat

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/config"
	"haven/problem"
)

// haCF is a parsed ha.cf.
type haCF struct {
	reader
	places   map[string]problem.Place // of directives, "node NAME", "nodes"
	settings []setting                // the lines that should be the same on all nodes

	keepalive, deadtime, warntime, initdead, deadping time.Duration

	name              string
	port              int
	realtime          bool
	failback          bool
	sharedData        bool
	nodes             []string
	links             []*link
	pings             []pingNode
	plugins           []pluginFile
	pluginPaths       []string // the files from which the plugins' parameters were read
	fencing           []config.FenceDevice
	unsupportedDevice problem.Place // of a device without an equivalent
	watchdog          string

	legacyFailback bool // auto_failback is neither on nor off; ipfail then refuses to run
	runsIpfail     bool
	runsDopd       bool
	respawns       []Respawn    // commands other than Heartbeat's own; only for LoadPartial
	pacemaker      bool         // Pacemaker manages the resources
	omitted        problem.List // see Partial.Unsupported
}

// setting is a directive with its arguments, separated by single spaces.
type setting struct {
	text  string
	place problem.Place
}

// link is one network path between the nodes.
type link struct {
	place  problem.Place
	media  string
	iface  string
	ifaces map[string]string // by node, where the node's own file is known
	ipv6   bool
	port   int
	peers  []peer // ucast only
}

// interfaceOf returns the name of a node's interface on the link.
func (l *link) interfaceOf(node string) string { return cmp.Or(l.ifaces[node], l.iface) }

// peer is the other end of a ucast line.
type peer struct {
	host  string
	place problem.Place
	// senders are the nodes whose file has this line, but does not have a ucast line for every node. So host is not one
	// of the senders.
	senders []string
}

// belongTo records that this is the file of a node. An empty name means that the node is unknown.
func (cf *haCF) belongTo(node string) {
	for _, l := range cf.links {
		l.ifaces = map[string]string{node: l.iface}
		if len(l.peers) >= len(cf.nodes) {
			continue
		}
		for i := range l.peers {
			l.peers[i].senders = []string{node}
		}
	}
}

// parseHaCF reads the text of ha.cf. It never panics, whatever the text.
//
// One directive per line, no quoting, no escapes, no continuation. # starts a comment anywhere.
// Arguments are separated by spaces, for most directives by commas too; of several values for one
// directive the last counts. Directive names are case-sensitive.
func parseHaCF(file, text string, partial bool) *haCF {
	cf := &haCF{file: file, text: text, partial: partial, places: map[string]problem.Place{},
		keepalive: time.Second, deadtime: 30 * time.Second,
		name: "linux-ha", port: config.DefaultPort, realtime: true, failback: true, legacyFailback: true}
	cf.odd.CheckLineEndings(file, text)
	number := 0
	for line := range strings.SplitSeq(text, "\n") {
		number++
		line = strings.ReplaceAll(line, "\r", "")
		p := cf.place(number, line)
		line, _, hasComment := strings.Cut(line, "#")
		fields := strings.Fields(line)
		if len(fields) == 0 {
			continue
		}
		cf.odd.Check(p, strings.Join(fields, " "))
		if hasComment && fields[0] == "stonith_host" && strings.HasSuffix(line, fields[len(fields)-1]) {
			cf.warn(problem.Place{File: file, Line: number}, "stonith_host: as in Heartbeat, a # begins a comment even within a word",
				"if the # belongs to a password, put the parameters into a file, and use stonith PLUGIN FILE")
		}
		cf.applyDirective(fields[0], fields[1:], p)
	}
	cf.validate()
	return cf
}

// listDirectives use all values of a line. Of the values of other directives, only the last counts.
var listDirectives = []string{"node", "bcast", "udp", "ping", "ping6", "env"}

// maxNames limits the nodes, the links and the ping nodes of a file. It is far above what a cluster can have.
const maxNames = 1000

// applyDirective applies one line of the file.
func (cf *haCF) applyDirective(name string, args []string, p problem.Place) {
	d, ok := directives[name]
	if !ok {
		fix := "use a lower-case directive from ha.cf(5)"
		if _, ok := directives[strings.ToLower(name)]; ok {
			fix = "write it in lower case: " + strings.ToLower(name)
		}
		cf.fail(p.On(name), fmt.Sprintf("unknown directive %q", name), fix)
		return
	}
	if !d.wholeLine {
		var split []string
		for _, a := range args {
			split = append(split, strings.FieldsFunc(a, func(r rune) bool { return r == ',' })...)
		}
		args = split
	}
	if strings.HasPrefix(name, "stonith") {
		p.Excerpt = ""
		p.Column = 0 // the line may hold a password
	}

	cf.places[name] = p
	switch d.advice {
	case config.Refused:
		cf.refuse(name, d, args, p)
		return
	case config.Ignored:
		cf.reportIgnored(p, name, d.note)
		return
	}
	if len(args) == 0 {
		cf.fail(p, name+" has no value", d.fix)
		return
	}

	if !d.perNode {
		cf.settings = append(cf.settings, setting{name + " " + strings.Join(args, " "), p})
	}
	if d.wholeLine {
		if err := d.set(cf, args, p); err != nil {
			cf.fail(p, fmt.Sprintf("%s: %v", name, err), d.fix)
		}
		return
	}
	if len(args) > 1 && !slices.Contains(listDirectives, name) {
		cf.warn(p, fmt.Sprintf("%s takes one value, and spaces and commas separate values: only %q is used", name, args[len(args)-1]), d.fix)
	}
	for _, a := range args {
		if err := d.set(cf, []string{a}, p.On(a)); err != nil {
			cf.fail(p.On(a), fmt.Sprintf("%s: %v", name, err), d.fix)
		}
	}
}

// refuse reports a directive that Haven does not follow, unless it is switched off.
func (cf *haCF) refuse(name string, d directive, args []string, p problem.Place) {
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
	whole := problem.Place{File: cf.file}
	cf.resolveTimeouts()
	if cf.legacyFailback {
		cf.note(cf.firstPlace("auto_failback", "nice_failback"),
			"Heartbeat's legacy mode is treated as auto_failback on: groups fail back to their preferred node",
			"use auto_failback on or auto_failback off")
	}
	if len(cf.nodes) == 0 {
		cf.fail(whole, "no nodes are defined", "use node n1 n2, the names as in uname -n")
	}

	const addLink = "use bcast eth0, or ucast eth0 and the other node's address"
	serial, hasSerial := cf.places["serial"]
	switch {
	case hasSerial && cf.partial && len(cf.links) < 2:
		cf.warn(serial, "Haven has no serial links: the nodes have a single network link, and its failure causes a split brain",
			"add each node's address on a second network to [nodes]")
	case hasSerial && len(cf.links) == 0:
		cf.fail(serial, "serial is the only link, but Haven does not support serial links", addLink)
	case len(cf.links) == 0:
		cf.fail(whole, "no link is defined", addLink)
	case len(cf.links) > config.MaxLinks:
		cf.reportUnsupported(cf.links[config.MaxLinks].place,
			fmt.Sprintf("this is link %d; there can be at most %d", config.MaxLinks+1, config.MaxLinks),
			"keep the three best links")
		cf.links = cf.links[:config.MaxLinks]
	}

	for _, l := range cf.links {
		if l.port != cf.port {
			cf.warn(l.place, fmt.Sprintf("Heartbeat used port %d on this link, but Haven uses port %d on all links", l.port, cf.port),
				"allow that port in the firewall")
		}
	}
}

// resolveTimeouts fills in the default timeouts, and adjusts those that Haven would refuse.
func (cf *haCF) resolveTimeouts() {
	cf.warntime = min(cmp.Or(cf.warntime, cf.deadtime/2), cf.deadtime)
	cf.initdead = max(cmp.Or(cf.initdead, config.DefaultInitdead(cf.deadtime)), cf.deadtime)
	if cf.deadtime >= 3*cf.keepalive {
		return
	}
	keepalive := (cf.deadtime / 3).Truncate(time.Millisecond)
	cf.warn(cf.firstPlace("deadtime", "keepalive"),
		fmt.Sprintf("keepalive is treated as %s, a third of deadtime: %s would let two lost packets cause a failover",
			config.FormatDuration(keepalive), config.FormatDuration(cf.keepalive)), "")
	cf.keepalive = keepalive
}

// firstPlace returns the place of the first of the directives that the file has.
func (cf *haCF) firstPlace(names ...string) problem.Place {
	for _, n := range names {
		if p, ok := cf.places[n]; ok {
			return p
		}
	}
	return problem.Place{File: cf.file}
}

// baseCluster returns the configuration from ha.cf alone, without addresses and groups.
func (cf *haCF) baseCluster() config.Cluster {
	c := config.Cluster{
		Name: cf.name, Profile: "classic",
		Keepalive: cf.keepalive, Deadtime: cf.deadtime, Warntime: cf.warntime, Initdead: cf.initdead,
		Port: cf.port, Realtime: cf.realtime,
		TwoNode: config.Takeover, BootAlone: config.BootTakeover,
	}
	for i, name := range cf.nodes {
		n := config.Node{Name: name, Votes: 1}
		if i >= config.MaxVoters {
			n.Votes = 0
		}
		c.Nodes = append(c.Nodes, n)
	}
	if len(c.Nodes) > 2 {
		c.TwoNode = ""
		c.BootAlone = config.BootWait
	}
	return c
}

// addNode is the setter of node.
func addNode(cf *haCF, args []string, p problem.Place) error {
	name := strings.ToLower(args[0])
	if len(cf.nodes) == maxNames {
		return fmt.Errorf("there are more than %d nodes", maxNames)
	}
	if slices.Contains(cf.nodes, name) {
		return fmt.Errorf("%s is listed twice", name)
	}
	if _, ok := cf.places["nodes"]; !ok {
		cf.places["nodes"] = p
	}
	cf.places["node "+name] = p
	cf.nodes = append(cf.nodes, name)
	if len(cf.nodes) == 3 {
		cf.warn(p, "with three or more nodes, a failover needs a majority of them. A node that cannot reach a majority starts no groups, "+
			"and may stop its groups; Heartbeat would continue", "")
	}
	if len(cf.nodes) == config.MaxVoters+1 {
		cf.warn(p, fmt.Sprintf("the first %d nodes vote; %s and later nodes are non-voting",
			config.MaxVoters, name), "")
	}
	return nil
}

// addInterface is the setter of bcast.
func addInterface(cf *haCF, args []string, p problem.Place) error {
	return cf.addLink(&link{place: p, media: "bcast", iface: args[0], port: cf.port})
}

func (cf *haCF) addLink(l *link) error {
	if !config.IsInterfaceName(l.iface) {
		return fmt.Errorf("%q is not a valid interface name", l.iface)
	}
	if len(cf.links) == maxNames {
		return fmt.Errorf("there are more than %d links", maxNames)
	}
	for _, other := range cf.links {
		if other.iface != l.iface || other.ipv6 != l.ipv6 {
			continue
		}
		other.peers = append(other.peers, l.peers...)
		return nil
	}
	cf.links = append(cf.links, l)
	return nil
}

// addPeer returns the setter of ucast and ucast6.
func addPeer(media string) setter {
	return func(cf *haCF, args []string, p problem.Place) error {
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
		peers := []peer{{host: host, place: p.On(args[1])}}
		return cf.addLink(&link{place: p, media: media, iface: args[0], ipv6: ipv6, port: cf.port, peers: peers})
	}
}

// addMulticast returns the setter of mcast and mcast6: interface, multicast group, port,
// ttl, loop. Haven sends to each node's own address instead of the group.
func addMulticast(media string) setter {
	return func(cf *haCF, args []string, p problem.Place) error {
		if len(args) != 5 {
			return fmt.Errorf("it takes 5 values, not %d", len(args))
		}
		port, err := strconv.Atoi(args[2])
		if err != nil {
			return fmt.Errorf("%q is not a port", args[2])
		}
		return cf.addLink(&link{place: p, media: media, iface: args[0], ipv6: media == "mcast6", port: port})
	}
}

// durationSetter returns a setter for a positive duration.
func durationSetter(field func(*haCF) *time.Duration) setter {
	return func(cf *haCF, args []string, p problem.Place) error {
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
