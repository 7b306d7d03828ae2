package doctor

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"haven/problem"
)

// filter is a set of firewall rules that an incoming packet has to pass.
type filter struct {
	name      string // the subject of "blocks"
	afterBoot bool   // the filter is in force only after the next boot or reload
	// passes reports whether the rules may accept a packet. If not, rule is as in packet.
	passes func(p packet) (ok bool, rule string)
	// explain returns the finding for dropped packets of peers.
	explain func(dropped []packet) []problem.Problem
	// open returns the remedy for a dropped packet of a client.
	open func(dropped packet) string
}

// readFirewall reads the rules and sends nothing: an outgoing packet would create a conntrack
// entry that lets replies in, and hide the problem until the next boot. The filters may run programs with ctx.
func readFirewall(ctx context.Context, m *Machine) []filter {
	if state, _ := m.Run(ctx, "firewall-cmd", "--state"); strings.TrimSpace(state) == "running" {
		return readFirewalld(ctx, m)
	}
	if status, _ := m.Run(ctx, "ufw", "status", "verbose"); strings.HasPrefix(status, "Status: active") {
		return []filter{ufwFilter(status)}
	}
	rules, _ := m.Run(ctx, "nft", "list", "ruleset")
	return nftFilters(m, rules)
}

// checkFirewall finds rules that drop the packets of peers.
func checkFirewall(ctx context.Context, m *Machine) (found []problem.Problem) {
	for _, f := range m.firewall(ctx) {
		if f.afterBoot && len(found) > 0 {
			continue // the remedy covers that too
		}
		if dropped := m.blocked(f.passes); len(dropped) > 0 {
			found = append(found, f.explain(dropped)...)
		}
	}
	return found
}

// firewall returns the result of readFirewall, which it calls once: each firewall-cmd starts Python.
func (m *Machine) firewall(ctx context.Context) []filter {
	if !m.firewallRead {
		m.filters = readFirewall(ctx, m)
		m.firewallRead = true
	}
	return m.filters
}

// packet is the first packet that a peer sends on a link, or a client to a service.
type packet struct {
	in       string       // the interface
	from     netip.Addr   // zero: anybody, or there is no peer yet
	to       netip.Prefix // this node's address or a virtual IP, with the length of its network
	protocol string
	port     int
	rule     string // the rule that drops the packet; empty: no rule accepts the packet
}

func (p packet) String() string {
	if !p.from.IsValid() {
		return fmt.Sprintf("port %d/%s on %s", p.port, p.protocol, p.in)
	}
	return fmt.Sprintf("port %d/%s from %s on %s", p.port, p.protocol, p.from, p.in)
}

// droppingRule says which rule drops p, as the cause of a finding.
func (p packet) droppingRule() string {
	if p.rule == "" {
		return "no rule accepts it"
	}
	return "the rule `" + strings.Join(strings.Fields(p.rule), " ") + "` drops it"
}

// source returns what a remedy allows: the link's network, or a peer behind a router.
func (p packet) source() string {
	if p.from.IsValid() && !p.to.Contains(p.from) {
		return p.from.String()
	}
	return p.to.Masked().String()
}

// family chooses by the packet's IP version.
func (p packet) family(v4, v6 string) string {
	if p.to.Addr().Is4() {
		return v4
	}
	return v6
}

// senders returns the peers' addresses on the link of a local address, or a zero address if the
// link has no peer.
func (m *Machine) senders(local netip.Addr) (from []netip.Addr) {
	link := slices.Index(m.linkAddresses(), local)
	if link < 0 {
		return nil
	}
	for _, peer := range m.Cluster.Nodes {
		if a := parseAddresses(peer.Addresses); peer.Name != m.Node && link < len(a) && a[link].Is4() == local.Is4() {
			from = append(from, a[link])
		}
	}
	if from == nil {
		return []netip.Addr{{}}
	}
	return from
}

// packets returns a packet, without a protocol, for each link and peer.
func (m *Machine) packets() (all []packet) {
	for _, i := range m.interfacesWith(m.linkAddresses()) {
		if m.Cluster == nil {
			all = append(all, packet{in: i.Name, to: i.Prefixes[0], port: m.port()})
		}
		for _, to := range i.Prefixes {
			for _, from := range m.senders(to.Addr()) {
				all = append(all, packet{in: i.Name, from: from, to: to, port: m.port()})
			}
		}
	}
	return all
}

// blocked returns a dropped packet for each link and peer that lacks UDP. Only haven join needs
// TCP, so that counts only on a node that has no peer yet. The remedies open both, for later joins.
func (m *Machine) blocked(passes func(packet) (ok bool, rule string)) (dropped []packet) {
	all := m.packets()
	for _, p := range all {
		protocols := []string{"udp"}
		if m.Cluster != nil && len(m.Cluster.Nodes) == 1 {
			protocols = append(protocols, "tcp")
		}
		for _, protocol := range protocols {
			p.protocol = protocol
			if ok, rule := passes(p); !ok {
				p.rule = rule
				dropped = append(dropped, p)
				break
			}
		}
	}
	if m.Cluster == nil && len(dropped) < len(all) {
		return nil // the open interface may be the one for the cluster
	}
	return dropped
}

// joinFixes joins the remedies for packets, each once.
func joinFixes(packets []packet, remedy func(packet) string) string {
	var all []string
	for _, p := range packets {
		if fix := remedy(p); !slices.Contains(all, fix) {
			all = append(all, fix)
		}
	}
	return strings.Join(all, "; ")
}

// match is a three-valued result of testing a packet; min is "and", max is "or". To avoid false
// alarms, a rule accepts if it may match, and drops only if it certainly does.
type match int

const (
	no match = iota
	maybe
	yes
)

func matchIf(holds bool) match {
	if holds {
		return yes
	}
	return no
}

func (m match) not() match { return yes - m }

func anyOf(values []string, is func(string) match) (m match) {
	for _, v := range values {
		m = max(m, is(strings.TrimSpace(v)))
	}
	return m
}

// toPort matches a port or range: 694, 600-700, 600:700.
func (p packet) toPort(ports string) match {
	first, last, ranged := strings.Cut(strings.ReplaceAll(ports, ":", "-"), "-")
	if !ranged {
		last = first
	}
	low, err := strconv.Atoi(first)
	high, err2 := strconv.Atoi(last)
	if err != nil || err2 != nil {
		return maybe
	}
	return matchIf(low <= p.port && p.port <= high)
}

// hasProtocol matches a protocol's name or number.
func (p packet) hasProtocol(name string) match {
	return matchIf(name == p.protocol || name == map[string]string{"tcp": "6", "udp": "17"}[p.protocol])
}

// onInterface matches a name, which may end with a wildcard.
func (p packet) onInterface(name string) match {
	start := strings.TrimRight(name, "*+")
	return matchIf(name == p.in || start != name && strings.HasPrefix(p.in, start))
}

func (p packet) fromAddress(text string) match { return p.within(p.from, text) }
func (p packet) toAddress(text string) match   { return p.within(p.to.Addr(), text) }

// within matches one of the packet's addresses with an address, a network or a range.
func (p packet) within(a netip.Addr, text string) match {
	ends := parseAddresses(strings.Split(text, "-"))
	network, err := netip.ParsePrefix(text)
	switch {
	case len(ends) == 0 || err != nil && strings.ContainsAny(text, "/ "):
		return maybe
	case ends[0].Is4() != p.to.Addr().Is4() || ends[0].IsLoopback():
		return no
	case !a.IsValid():
		return maybe
	case err == nil:
		return matchIf(network.Contains(a))
	}
	return matchIf(!a.Less(ends[0]) && !ends[len(ends)-1].Less(a))
}
