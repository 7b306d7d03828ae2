package doctor

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"haven/config"
	"haven/config/services"
	"haven/problem"
)

// A closed port is not a fault by itself: a check may probe a port that no client needs. A closed port is a fault if
// the port is open on another node of the group.

// portState says whether the firewall lets clients reach one port of a group.
type portState struct {
	Name    string `json:"name"`
	Value   string `json:"value"`
	Blocked string `json:"blocked,omitempty"` // what blocks which port of which group
	Open    string `json:"open,omitempty"`    // the command that opens the port
}

// The values of a portState.
const (
	portOpen       = "open"
	portRestricted = "restricted" // open for some clients, but not for those in the network of the virtual IP
	portClosed     = "closed"
)

// portFacts returns whether the firewall lets clients reach each of the group's ports.
func portFacts(ctx context.Context, m *Machine, g *config.Group) (facts []portState) {
	for _, e := range services.Endpoints(m.Cluster, g) {
		p, ok := m.packetTo(e)
		if !ok {
			continue
		}
		state := portState{Name: fmt.Sprintf("port %d/%s of %s", p.port, p.protocol, p.to.Addr()), Value: portOpen}
		fromNeighbour := p
		fromNeighbour.from = m.neighbourOf(p.to.Addr())
		if f, dropped, blocked := m.blockingFilter(ctx, fromNeighbour); blocked {
			state.Value = portRestricted
			state.Blocked = fmt.Sprintf("%s blocks port %d/%s of group %s", f.name, p.port, p.protocol, g.Name)
			state.Open = f.open(dropped)
			if _, _, forAll := m.blockingFilter(ctx, p); forAll {
				state.Value = portClosed
			}
		}
		facts = append(facts, state)
	}
	return facts
}

// packetTo returns the packet of any client to an endpoint, if an interface is in the endpoint's network.
func (m *Machine) packetTo(e services.Endpoint) (packet, bool) {
	vip := e.Address.Addr()
	for _, i := range m.Interfaces {
		for _, network := range i.Prefixes {
			if network.Contains(vip) {
				to := netip.PrefixFrom(vip, network.Bits())
				return packet{in: i.Name, to: to, protocol: e.Protocol, port: int(e.Address.Port())}, true
			}
		}
	}
	return packet{}, false
}

// neighbourOf returns the address of an imaginary client beside a virtual IP. The address belongs to no node, because
// nodes often trust each other.
func (m *Machine) neighbourOf(vip netip.Addr) netip.Addr {
	a := vip.Next()
	isNode := func(n config.Node) bool { return slices.Contains(parseAddresses(n.Addresses), a) }
	for slices.ContainsFunc(m.Cluster.Nodes, isNode) {
		a = a.Next()
	}
	return a
}

// blockingFilter returns the first filter in force that drops p, and p with the rule that does.
func (m *Machine) blockingFilter(ctx context.Context, p packet) (f filter, dropped packet, blocked bool) {
	for _, f := range m.firewall(ctx) {
		if f.afterBoot {
			continue
		}
		if ok, rule := f.passes(p); !ok {
			p.rule = rule
			return f, p, true
		}
	}
	return filter{}, p, false
}

// factPorts has the result of portFacts in JSON.
const factPorts = "ports"

// addPortFacts adds the state of the ports of this node's groups.
func addPortFacts(ctx context.Context, m *Machine, known map[string]string) {
	for _, g := range m.groups() {
		if facts := portFacts(ctx, m, g); len(facts) > 0 {
			text, _ := json.Marshal(facts) // strings cannot fail
			known[groupFact(factPorts, g.Name)] = string(text)
		}
	}
}

// comparePorts finds the ports of a group that are blocked on one node, and less so on the other.
func comparePorts(own, other fact) problem.Problem {
	rank := []string{portClosed, portRestricted, portOpen}
	theirs := decodePorts(other.value)
	var names, blocked, fixes []string
	for _, port := range decodePorts(own.value) {
		moreOpen := func(s portState) bool {
			return s.Name == port.Name && slices.Index(rank, s.Value) > slices.Index(rank, port.Value)
		}
		if slices.ContainsFunc(theirs, moreOpen) && !slices.Contains(fixes, port.Open) {
			blocked = append(blocked, port.Blocked+", which is open on "+other.node)
			names = append(names, port.Name)
			fixes = append(fixes, port.Open)
		}
	}
	if len(blocked) == 0 {
		return problem.Problem{}
	}
	return problem.Problem{
		Subject:  problem.Subject{Part: strings.Join(names, ",")},
		Headline: blocked[0],
		Cause:    strings.Join(blocked[1:], "\n"),
		Fix:      strings.Join(fixes, "\n"),
	}
}

// decodePorts returns nothing for a text that is not valid.
func decodePorts(text string) (facts []portState) {
	if json.Unmarshal([]byte(text), &facts) != nil {
		return nil
	}
	return facts
}
