package route

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"haven/agents"
	"haven/config"
	"haven/internal/network"
	"haven/problem"
)

// Diagnose implements agents.Diagnoser.
func (a *Agent) Diagnose(_ context.Context, c *agents.Call) []problem.Problem {
	found := agents.Lacking(a.missingPrerequisite(c))
	if c.Depth == agents.Review {
		found = append(found, agents.Finding(agents.Doubtful, warning(c.Definition, len(c.Earlier)))...)
	}
	return found
}

// missingPrerequisite reports what would make a start fail: a missing interface or source, or a gateway in no subnet.
// So a typo is found before the group is stopped to apply the change. An earlier script may provide any of these.
func (a *Agent) missingPrerequisite(c *agents.Call) (part, reason string) {
	x, v, err := parseCall(c)
	if err != nil || len(c.InterfaceCreators()) > 0 {
		return "", ""
	}
	if x.Interface != "" && v.InterfaceByName(x.Interface) == nil {
		return "interface", "interface " + x.Interface + " does not exist"
	}
	a.mu.Lock()
	running := a.lookup(c) != nil
	a.mu.Unlock()
	if running || x.Inherited {
		return "", "" // a lost route must not cause a failover
	}

	switch {
	case x.Source.IsValid() && len(v.Find(x.Source)) == 0 && !slices.ContainsFunc(c.Earlier, isAddress(x.Source)):
		return "source", fmt.Sprintf("its source %s is neither an address of this node nor a virtual IP before it in the line: correct src, or the order",
			x.Source)
	case x.Via.IsValid() && !x.Via.IsLinkLocalUnicast() && !mayReachGateway(v, x, c.Earlier):
		where := "this node"
		if x.Interface != "" {
			where = x.Interface
		}
		return "gateway", fmt.Sprintf("its gateway %s is in no subnet of %s: correct it, or put a virtual IP in that subnet before the route", x.Via, where)
	}
	return "", ""
}

func isAddress(want netip.Addr) func(config.Resource) bool {
	return func(r config.Resource) bool {
		a, ok := r.ServiceAddress()
		return ok && a.WithZone("") == want
	}
}

// mayReachGateway reports whether the gateway may be on-link once the earlier resources run. It returns true
// if that cannot be determined.
func mayReachGateway(v *network.View, x config.Route, earlier []config.Resource) bool {
	flow := network.Flow{To: x.Via}
	link := v.InterfaceByName(x.Interface)
	if link != nil {
		flow.Index = link.Index
	}
	onLink := func(own network.Address) bool { return link == nil || own.Index == link.Index }
	if slices.ContainsFunc(v.Covering(x.Via), onLink) {
		return true
	}
	if r, found, err := v.RouteTo(flow); err != nil || found && !r.Via.IsValid() {
		return true
	}
	// The kernel cannot be queried for the connected routes of a specific table.
	return leadsToGateway(v, x, link, earlier) || x.Table != 0
}

// leadsToGateway reports whether an earlier address or route may put the gateway on link, or on any interface if link
// is nil.
func leadsToGateway(v *network.View, x config.Route, link *network.Interface, earlier []config.Resource) bool {
	for i := range earlier {
		r := &earlier[i]
		if r.IsRoute() {
			y, err := config.ParseRoute(*r, nil)
			connected := err == nil && !y.Inherited && !y.Via.IsValid()
			if connected && y.To.Contains(x.Via) {
				return true
			}
			continue
		}

		a, ok := r.ServiceAddress()
		if !ok || a.Is4() != x.Via.Is4() {
			continue
		}
		subnet, nic := r.SubnetAndInterface()
		if link != nil && nic != "" && !link.HasName(nic) {
			continue
		}
		subnetUnknown := !subnet.IsValid() && len(v.Covering(a)) == 0
		if subnet.Contains(x.Via) || subnetUnknown {
			return true
		}
	}
	return false
}

// warning warns of a route that can start, but probably does not behave as intended.
func warning(g *config.Group, i int) string {
	r := g.Resources[i]
	x, _ := config.ParseRoute(r, g.Resources[:i])
	if slices.ContainsFunc(g.Resources, isAddress(x.Via)) && !x.Via.IsLinkLocalUnicast() {
		return fmt.Sprintf("its gateway %s is the group's own virtual IP: use the address of the next router", x.Via)
	}
	first := slices.IndexFunc(g.Resources, func(r config.Resource) bool { return r.Address })
	if late, _ := config.ParseRoute(r, g.Resources); first > i || late.Source != x.Source {
		return r.Name + " should come after the virtual IP that it uses: the route may need that address to start, " +
			"and is then removed together with the address if havend crashes"
	}

	v, err := network.Shared()
	sourceChosen := r.Params["src"] != "" || slices.Contains(r.Args, "src=none") || x.Source.IsValid()
	inMainIPv4Table := x.To.Addr().Is4() && x.Table == 0
	if err != nil || sourceChosen || !inMainIPv4Table {
		return ""
	}
	for _, own := range v.Covering(x.Via) {
		for k := range i {
			if a, ok := g.Resources[k].ServiceAddress(); ok && own.Subnet().Contains(a) {
				return fmt.Sprintf("this route remains if havend crashes: add ::src=%s so that it is removed with that address, or ::src=none", a)
			}
		}
	}
	return ""
}
