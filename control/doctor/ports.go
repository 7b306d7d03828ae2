package doctor

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"haven/cluster/protocol"
	"haven/config"
	"haven/config/services"
	"haven/control"
	"haven/problem"
)

// A closed port is no fault by itself: a check may probe a port that no client needs. It is one if the port is open on
// another node of the group.

// The values of a fact about a port.
const (
	portOpen       = "open"
	portRestricted = "restricted" // open for some clients, but not for those in the network of the virtual IP
	portClosed     = "closed"
)

// portFacts returns whether the firewall lets clients reach each of the group's ports.
func portFacts(ctx context.Context, m *Machine, g *config.Group) (facts []protocol.Fact) {
	for _, e := range services.Endpoints(m.Cluster, g) {
		p, ok := m.packetTo(e)
		if !ok {
			continue
		}
		fact := protocol.Fact{Name: fmt.Sprintf("port %d/%s of %s", p.port, p.protocol, p.to.Addr()), Value: portOpen}
		fromNeighbour := p
		fromNeighbour.from = m.neighbourOf(p.to.Addr())
		if f, dropped, blocked := m.blockingFilter(ctx, fromNeighbour); blocked {
			fact.Value = portRestricted
			fact.Fault = fmt.Sprintf("%s blocks port %d/%s", f.name, p.port, p.protocol)
			fact.Fix = f.open(dropped)
			if _, _, forAll := m.blockingFilter(ctx, p); forAll {
				fact.Value = portClosed
			}
		}
		facts = append(facts, fact)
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

// neighbourOf returns the address of an imaginary client beside a virtual IP. It is no node's, because nodes often trust
// each other.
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

// factPorts is followed by a group's name. Its value is the result of portFacts in JSON.
const factPorts = "ports:"

// addPortFacts adds the state of the ports of this node's groups.
func addPortFacts(ctx context.Context, m *Machine, known map[string]string) {
	for _, g := range m.groups() {
		if facts := portFacts(ctx, m, g); len(facts) > 0 {
			text, _ := json.Marshal(facts) // strings cannot fail
			known[factPorts+g.Name] = string(text)
		}
	}
}

// comparePorts finds ports of a group that are blocked on one of its nodes, and less so on another.
func comparePorts(all []control.Diagnosis) {
	for i := range all {
		for _, key := range slices.Sorted(maps.Keys(all[i].Facts)) {
			group, isPorts := strings.CutPrefix(key, factPorts)
			if !isPorts {
				continue
			}
			for _, own := range decodePorts(all[i].Facts[key]) {
				if other := moreOpenOn(all, key, own); other != "" {
					all[i].Findings = append(all[i].Findings, control.Finding{
						Check: "ports", Level: problem.Crit, Symptom: "after a failover to this node, clients cannot connect",
						Headline: fmt.Sprintf("%s of group %s, which is open on %s", own.Fault, group, other), Fix: own.Fix,
					})
				}
			}
		}
	}
}

// moreOpenOn returns a node on which more clients reach a port, or "".
func moreOpenOn(all []control.Diagnosis, key string, port protocol.Fact) string {
	rank := []string{portClosed, portRestricted, portOpen}
	moreOpen := func(f protocol.Fact) bool {
		return f.Name == port.Name && slices.Index(rank, f.Value) > slices.Index(rank, port.Value)
	}
	for _, d := range all {
		if slices.ContainsFunc(decodePorts(d.Facts[key]), moreOpen) {
			return d.Node
		}
	}
	return ""
}

// decodePorts returns nothing for a text that is not valid.
func decodePorts(text string) (facts []protocol.Fact) {
	if json.Unmarshal([]byte(text), &facts) != nil {
		return nil
	}
	return facts
}
