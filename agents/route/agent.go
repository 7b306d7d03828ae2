// Package route has the agents that add routes: route and IPsrcaddr.
//
// The agents never change a route of the node. They add their own routes, marked with network.Protocol, which take
// precedence. So whatever happens to the daemon, the node keeps the routes that it had.
//
// The kernel silently removes IPv4 routes when their interface goes down or their source address is removed. The agents
// restore the routes after each change of the network, and report no failure meanwhile.
package route

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"haven/agents"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/network"
)

// Agent is one of the two agents. It works in the network namespace of the process.
type Agent struct {
	metadata agents.Metadata
	*activeRoutes
}

var (
	_ agents.Agent     = (*Agent)(nil)
	_ agents.Diagnoser = (*Agent)(nil)
	_ agents.Expiring  = (*Agent)(nil)
)

// New returns the agents route and IPsrcaddr. They know of each other's routes.
func New() (route, source *Agent) {
	h := &activeRoutes{byDefinition: map[string]map[string]*activeRoute{}, users: map[network.Route]int{}}
	timing := agents.Timing{Start: 5 * time.Second, Stop: 5 * time.Second, Monitor: 5 * time.Second, Interval: 5 * time.Second}
	route = &Agent{activeRoutes: h, metadata: agents.Metadata{
		Name:     config.RouteAgent,
		Summary:  "an IPv4 or IPv6 route that moves with its group",
		Usage:    "route::to::via[::key=value…]",
		Replaces: []string{"Route"},
		Provides: config.ProvidesNothing,
		Timing:   timing,
		Params: []agents.Param{
			{Name: "to", Required: true, Doc: "the destination network, or default"},
			{Name: "via", Doc: "the gateway, or the interface for a route without a gateway"},
			{Name: "dev", Doc: "the interface; default: the one that reaches the gateway"},
			{Name: "src", Doc: "source address for the node's own packets, or none; default in the IPv4 main table: " +
				"the group's virtual IP in the gateway's subnet"},
			{Name: "table", Doc: "the number of the routing table; default: the main table"},
			{Name: "metric", Doc: "the metric; without one, the route takes precedence over the node's own route"},
		},
	}}
	source = &Agent{activeRoutes: h, metadata: agents.Metadata{
		Name:     config.SourceAgent,
		Aliases:  []string{config.OCFSourceAgent},
		Summary:  "makes a virtual IP the source address of the node's outgoing connections",
		Usage:    "IPsrcaddr::address",
		Provides: config.ProvidesNothing,
		Timing:   timing,
		Params: []agents.Param{
			{Name: "ipaddress", Required: true, Doc: "the source address"},
			{Name: "destination",
				Doc: "use the source address only for this network; default: for the address's subnet and the default route"},
		},
	}}
	return route, source
}

// Metadata describes the agent.
func (a *Agent) Metadata(config.Resource) agents.Metadata { return a.metadata }

// Check validates the definition.
func (*Agent) Check(r config.Resource) error {
	_, err := config.ParseRoute(r, nil)
	return err
}

// parseCall returns the call's definition, and a view that is at least as new as the call.
func parseCall(c *agents.Call) (config.Route, *network.View, error) {
	x, err := config.ParseRoute(c.Resource, c.Earlier)
	if err != nil {
		return x, nil, err
	}
	v, err := network.Current()
	return x, v, err
}

// Start adds the routes.
func (a *Agent) Start(_ context.Context, c *agents.Call) agents.Report {
	x, v, err := parseCall(c)
	if err != nil {
		return agents.Fail("%w", err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	h := a.register(c, x)
	if _, err := a.ensure(v, h, c.Lifetime); err != nil {
		return agents.Fail("%w", errors.Join(err, a.release(v, c, h)))
	}
	return agents.Report{Outcome: agents.Running}
}

// Stop removes the routes that no other resource holds.
func (a *Agent) Stop(_ context.Context, c *agents.Call) agents.Report {
	x, v, err := parseCall(c)
	if err != nil {
		return agents.Fail("%w", err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	h := a.adopt(v, c, x)
	if err := a.release(v, c, h); err != nil {
		return agents.Fail("%w", err)
	}
	return agents.Report{Outcome: agents.Stopped}
}

// Monitor reports a missing route as Soft: Arm restores the route as soon as the kernel allows that, and a restart
// would not help.
func (a *Agent) Monitor(_ context.Context, c *agents.Call) agents.Report {
	x, v, err := parseCall(c)
	if err != nil {
		return agents.Missing("%w", err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	h := a.lookup(c)
	switch {
	case h == nil && c.Purpose == agents.Probe:
		return a.probe(v, c, x)
	case h == nil:
		return agents.Report{Outcome: agents.Stopped}
	case h.problem == nil:
		a.setProblem(h, h.verify(v))
	}
	if h.problem != nil {
		return agents.Reportf(agents.Soft, "%v", h.problem)
	}
	return agents.Report{Outcome: agents.Running}
}

// probe handles the routes of an earlier daemon. A route does not show which group has added it, and the kernel cannot
// be queried for a single IPv6 route. So a route counts as running if this node has an earlier address of its group,
// and Arm adds what is missing. Otherwise the route is removed as a leftover.
func (a *Agent) probe(v *network.View, c *agents.Call, x config.Route) agents.Report {
	var followsAddress, running bool
	for i := range c.Earlier {
		if ip, ok := c.Earlier[i].ServiceAddress(); ok && c.Earlier[i].Address {
			followsAddress = true
			running = running || hasAddress(v, ip)
		}
	}

	h := a.adopt(v, c, x)
	if !followsAddress {
		unshared := func(r network.Route) bool { return a.users[r] == 1 }
		running = x.To.Addr().Is4() && h.verify(v) == nil && slices.ContainsFunc(h.routes, unshared)
	}
	if running {
		return agents.Report{Outcome: agents.Running}
	}
	if err := a.release(v, c, h); err != nil {
		return agents.Fail("%w", err)
	}
	return agents.Report{Outcome: agents.Undetectable}
}

// hasAddress reports whether the node has ip on an interface other than lo. A zone selects the interface.
func hasAddress(v *network.View, ip netip.Addr) bool {
	return slices.ContainsFunc(v.Find(ip.WithZone("")), func(own network.Address) bool {
		l := v.Interface(own.Index)
		if l == nil || l.Loopback() {
			return false
		}
		return ip.Zone() == "" || l.HasName(ip.Zone())
	})
}

// Arm renews the lifetime of IPv6 routes, and restores missing routes. Only the lack of a lifetime is an
// error; Monitor reports the rest.
func (a *Agent) Arm(_ context.Context, resources []config.Resource, lifetime agents.Lifetime, recheck bool) []agents.Armed {
	results := make([]agents.Armed, len(resources))
	_, err := lifetime()
	v, viewErr := network.Current()
	a.mu.Lock()
	defer a.mu.Unlock()
	for i := range resources {
		results[i].Err = errors.Join(err, viewErr)
		if results[i].Err != nil {
			continue
		}
		for _, h := range a.byDefinition[definitionKey(&resources[i])] {
			if !recheck && h.problem == nil && h.To.Addr().Is4() {
				continue
			}
			added, _ := a.ensure(v, h, lifetime)
			if added {
				h.log.Warn("restored a missing route", "to", h.To)
			}
		}
	}
	return results
}

// Announce does nothing, because neighbours need not know about a route.
func (*Agent) Announce(context.Context, ...config.Resource) error { return nil }

// Watch reports the changes of the network. Haven's own addresses count only while a route may be waiting for one.
func (a *Agent) Watch(ctx context.Context, changed func()) error {
	v, err := network.Shared()
	if err != nil {
		return diag.Errorf("watch the network: %w", err)
	}
	unsubscribe := v.Subscribe(func(c network.Change) {
		if !c.Own || a.problems.Load() > 0 {
			changed()
		}
	})
	defer unsubscribe()

	changed() // covers changes before the subscription
	<-ctx.Done()
	return ctx.Err()
}
