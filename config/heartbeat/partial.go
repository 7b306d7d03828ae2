package heartbeat

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"haven/config"
	"haven/config/haventoml"
	"haven/problem"
)

// Source is a directory with a node's ha.cf and haresources.
type Source struct {
	Node string // empty: this machine if it is a node, otherwise unknown
	Dir  string
}

// NodeFiles is what the files of one Source say.
type NodeFiles struct {
	Source
	// HaCF and Haresources are the texts of these files.
	HaCF, Haresources string
	// Groups are the groups of this haresources.
	Groups []config.Group
	// Respawns lists the supervised commands, except Heartbeat's own daemons.
	Respawns []Respawn
}

// Partial is the part of a Heartbeat configuration that Haven supports, with a record of the rest.
type Partial struct {
	// Loaded is the configuration. It has the links and fence devices of all sources, and the groups and other
	// settings of the first. A node address that could not be determined is empty.
	Loaded *haventoml.Loaded
	// Nodes has an entry for each source, in their order.
	Nodes []NodeFiles
	// Interfaces has each node's interface on each link, in the order of the nodes' addresses. It is empty for IPv6.
	Interfaces map[string][]string
	// Unsupported lists the settings that were omitted because they have no equivalent.
	Unsupported problem.List
	// RunsDopd reports whether Heartbeat runs DRBD's outdate-peer daemon.
	RunsDopd bool
}

// LoadPartial is like Load, for files that are to be converted rather than run. It reads the files of one or more
// nodes but not authkeys, works on a machine outside the cluster, and records unsupported features instead of
// failing on them.
func LoadPartial(sources []Source, o Options) (*Partial, error) {
	local, err := LocalName(sources[0].Dir, o.Node)
	if err != nil {
		return nil, err
	}

	var result Partial
	var cf *haCF
	var rs *haresources
	var others []*reader
	for _, s := range sources {
		isNamed := s.Node != "" || o.Node != ""
		s.Node = cmp.Or(strings.ToLower(s.Node), local)
		nodeCF, nodeRS, err := readNode(s, true)
		if err != nil {
			return nil, err
		}
		if isNamed {
			nodeCF.requireNode(s.Node)
		}
		result.Nodes = append(result.Nodes,
			NodeFiles{Source: s, HaCF: nodeCF.text, Haresources: nodeRS.text, Groups: nodeRS.groups, Respawns: nodeCF.respawns})
		if cf == nil {
			cf = nodeCF
			rs = nodeRS
			continue
		}
		cf.merge(nodeCF, s.Node)
		others = append(others, &nodeRS.reader)
	}

	c := cf.buildCluster(rs, local, o)
	for _, n := range result.Nodes[1:] {
		cf.configureGroups(n.Groups, &c, o)
	}
	result.Loaded, err = validate(c, cf, rs, local, others...)
	if err != nil {
		return nil, err
	}
	result.Interfaces = cf.interfaces()
	result.Unsupported = cf.omitted
	result.RunsDopd = cf.runsDopd
	return &result, nil
}

// interfaces implements Partial.Interfaces.
func (cf *haCF) interfaces() map[string][]string {
	all := map[string][]string{}
	for _, node := range cf.nodes {
		all[node] = make([]string, len(cf.links))
		for i, l := range cf.links {
			if !l.ipv6 {
				all[node][i] = l.interfaceOf(node)
			}
		}
	}
	return all
}

// merge adds the links and fence devices of another node's file, and reports how the rest differs.
func (cf *haCF) merge(other *haCF, node string) {
	other.odd.Annotate(other.errors)
	cf.errors = append(cf.errors, other.errors...)
	if !slices.Equal(slices.Sorted(slices.Values(cf.nodes)), slices.Sorted(slices.Values(other.nodes))) {
		cf.fail(other.places["nodes"], "the nodes are not those of "+cf.file, "give the files of one cluster")
	}
	cf.warnings = appendNew(cf.warnings, config.LimitProblems(append(other.odd.Warnings(), other.warnings...)))
	cf.omitted = appendNew(cf.omitted, other.omitted)
	cf.unsupportedDevice = cmp.Or(cf.unsupportedDevice, other.unsupportedDevice)
	cf.runsIpfail = cf.runsIpfail || other.runsIpfail
	cf.runsDopd = cf.runsDopd || other.runsDopd
	for _, d := range other.fencing {
		cf.addDevice(d, other.places["fencing "+d.Name])
	}
	cf.mergeLinks(other.links, node)

	for _, s := range other.settingsMissingIn(cf) {
		cf.reportUnsupported(s.place, fmt.Sprintf("%s does not have this line, and its settings apply to all nodes", cf.file), "")
	}
	for _, s := range cf.settingsMissingIn(other) {
		cf.warn(s.place, fmt.Sprintf("%s does not have this line, but it now applies to %s too", other.file, node), "")
	}
}

// appendNew appends the problems that all does not have yet for another file.
func appendNew(all, more problem.List) problem.List {
	for _, p := range more {
		if !slices.ContainsFunc(all, func(q problem.Problem) bool { return q.Headline == p.Headline }) {
			all = append(all, p)
		}
	}
	return all
}

func (cf *haCF) settingsMissingIn(other *haCF) []setting {
	return slices.DeleteFunc(slices.Clone(cf.settings), func(s setting) bool {
		return slices.ContainsFunc(other.settings, func(o setting) bool { return o.text == s.text })
	})
}

// mergeLinks joins each link with the link of another node that is most likely its other end. A link that only one of
// the two nodes has carried no heartbeats.
func (cf *haCF) mergeLinks(theirs []*link, node string) {
	ours := cf.links
	unpaired := slices.Clone(ours)
	for _, isOtherEnd := range []func(a, b *link) bool{sharePeerNetwork, shareInterfaceName, shareFamily} {
		unpaired = slices.DeleteFunc(unpaired, func(l *link) bool {
			i := slices.IndexFunc(theirs, func(end *link) bool { return isOtherEnd(l, end) })
			if i < 0 {
				return false
			}
			l.join(theirs[i], node)
			theirs = slices.Delete(theirs, i, i+1)
			return true
		})
	}
	for _, l := range slices.Concat(unpaired, theirs) {
		cf.warn(l.place, fmt.Sprintf("the link on %s is omitted, because not all nodes have it", l.iface), "")
	}
	cf.links = slices.DeleteFunc(ours, func(l *link) bool { return slices.Contains(unpaired, l) })
}

func shareFamily(a, b *link) bool { return a.ipv6 == b.ipv6 }

func shareInterfaceName(a, b *link) bool { return a.iface == b.iface && shareFamily(a, b) }

// sharePeerNetwork reports whether the ucast lines of two links lead to the same /24. ha.cf has no masks.
func sharePeerNetwork(a, b *link) bool {
	if len(a.peers) == 0 || len(b.peers) == 0 {
		return false
	}
	x, _ := netip.ParseAddr(a.peers[0].host) // a name is in no network
	y, _ := netip.ParseAddr(b.peers[0].host)
	return x.Is4() && netip.PrefixFrom(x, 24).Contains(y)
}

// join adds what another node's file says about the link.
func (l *link) join(end *link, node string) {
	l.ifaces[node] = end.iface
	for _, p := range end.peers {
		i := slices.IndexFunc(l.peers, func(known peer) bool { return known.host == p.host })
		if i < 0 {
			l.peers = append(l.peers, p)
		} else {
			l.peers[i].senders = append(l.peers[i].senders, p.senders...)
		}
	}
}

// reportUnsupported reports a Heartbeat feature that Haven does not have. That is an error for Load. LoadPartial only
// records the feature, because the rest is still worth converting.
func (cf *haCF) reportUnsupported(p problem.Place, what, fix string) {
	if cf.partial {
		cf.omitted = config.LimitProblems(append(cf.omitted, problem.Problem{Place: p, Headline: what, Fix: fix}))
	} else {
		cf.fail(p, what, fix)
	}
}

// reportIgnored reports a setting that has no effect on where and when a service runs.
func (cf *haCF) reportIgnored(p problem.Place, name, reason string) {
	cf.note(p, fmt.Sprintf("%s has no effect: %s", name, reason), "")
}

// Respawn is a command that Heartbeat keeps running on every node.
type Respawn struct {
	User    string
	Command []string
}

// Equal reports whether both run the same command as the same user.
func (r Respawn) Equal(other Respawn) bool {
	return r.User == other.User && slices.Equal(r.Command, other.Command)
}

// Unit returns the lines of an equivalent systemd unit. Like Heartbeat, the unit runs the command
// in a shell and does not restart it after exit code 100.
func (r Respawn) Unit() []string {
	escaper := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "%", "%%", "$", "$$")
	command := escaper.Replace(strings.Join(r.Command, " "))
	return []string{
		"[Service]",
		"User=" + r.User,
		`ExecStart=/bin/sh -c "exec ` + command + `"`,
		"Restart=always",
		"RestartPreventExitStatus=100",
		"[Install]",
		"WantedBy=multi-user.target",
	}
}
