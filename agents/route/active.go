package route

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"haven/agents"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/network"
)

// activeRoutes are the resources that run on this node. The caller of its methods must hold mu.
type activeRoutes struct {
	mu           sync.Mutex
	byDefinition map[string]map[string]*activeRoute // then by agents.Call.Key; Arm knows only the definition
	users        map[network.Route]int              // two groups may want the same route
	problems     atomic.Int32                       // the number of resources with a problem
}

// activeRoute is a running resource.
type activeRoute struct {
	config.Route
	log     *slog.Logger
	routes  []network.Route // the routes that the resource may have added
	problem error           // why one of the routes is missing
}

func definitionKey(r *config.Resource) string { return fmt.Sprint(r.Agent, r.Args, r.Params) }

// lookup returns the call's resource, or nil if it is not running.
func (s *activeRoutes) lookup(c *agents.Call) *activeRoute {
	return s.byDefinition[definitionKey(&c.Resource)][c.Key()]
}

// register records the call's resource as running, unless it already is, and returns it.
func (s *activeRoutes) register(c *agents.Call, x config.Route) *activeRoute {
	log := c.Log.With("group", c.Group, "resource", c.Resource.Name)
	if h := s.lookup(c); h != nil {
		h.log = log // its group may have been renamed
		return h
	}
	key := definitionKey(&c.Resource)
	if s.byDefinition[key] == nil {
		s.byDefinition[key] = map[string]*activeRoute{}
	}
	h := &activeRoute{Route: x, log: log}
	s.byDefinition[key][c.Key()] = h
	return h
}

// adopt is like register, and takes over the routes that an earlier daemon may have added.
func (s *activeRoutes) adopt(v *network.View, c *agents.Call, x config.Route) *activeRoute {
	h := s.register(c, x)
	if h.routes == nil {
		h.routes, _ = planRoutes(v, x) // if the interface is missing, no routes exist
		for _, r := range h.routes {
			s.users[r]++
		}
	}
	return h
}

// release removes the routes of a resource and unregisters it.
func (s *activeRoutes) release(v *network.View, c *agents.Call, h *activeRoute) error {
	if err := s.keepOnly(v, h, nil); err != nil {
		return err
	}
	s.setProblem(h, nil)
	text := definitionKey(&c.Resource)
	delete(s.byDefinition[text], c.Key())
	if len(s.byDefinition[text]) == 0 {
		delete(s.byDefinition, text)
	}
	return nil
}

func (s *activeRoutes) setProblem(h *activeRoute, err error) {
	if h.problem != nil {
		s.problems.Add(-1)
	}
	h.problem = err
	if err != nil {
		s.problems.Add(1)
	}
}

// ensure adds the routes that the resource needs now, and then removes those that it no longer needs.
func (s *activeRoutes) ensure(v *network.View, h *activeRoute, lifetime agents.Lifetime) (added bool, err error) {
	defer func() { s.setProblem(h, err) }()
	wanted, err := planRoutes(v, h.Route)
	if err != nil {
		return false, err
	}
	for _, r := range wanted {
		if !slices.Contains(h.routes, r) {
			h.routes = append(h.routes, r)
			s.users[r]++
		}
		fresh, err := v.PreferRoute(r, lifetime)
		if err != nil {
			return added, explainAddError(v, h.Route, err)
		}
		added = added || fresh
	}
	return added, s.keepOnly(v, h, wanted)
}

// explainAddError translates the kernel's error for a new route into its probable cause.
func explainAddError(v *network.View, x config.Route, err error) error {
	switch {
	case x.Source.IsValid() && len(v.Find(x.Source)) == 0:
		err = diag.Errorf("this node does not have the source address %s", x.Source)
	case x.Via.IsValid() && (errors.Is(err, unix.ENETUNREACH) || errors.Is(err, unix.EHOSTUNREACH)):
		err = diag.Errorf("its gateway %s is not in the subnet of any interface that is up; see ip address", x.Via)
	case errors.Is(err, unix.ENETDOWN):
		err = diag.New("its interface is down; see ip link")
	}
	return diag.Errorf("add the route to %s: %w", x.To, err)
}

// keepOnly gives up the resource's other routes, and removes those that have no other user.
func (s *activeRoutes) keepOnly(v *network.View, h *activeRoute, keep []network.Route) error {
	for i, r := range slices.Backward(h.routes) {
		if slices.Contains(keep, r) {
			continue
		}
		if s.users[r] == 1 {
			if err := s.remove(v, r); err != nil {
				return diag.Errorf("remove the route to %s: %w", r.To, err)
			}
		}
		s.users[r]--
		if s.users[r] == 0 {
			delete(s.users, r)
		}
		h.routes = slices.Delete(h.routes, i, i+1)
	}
	return nil
}

// remove removes a route. The kernel treats a missing source or metric as a wildcard, so the kernel may remove a
// similar route of another resource instead, which is then restored.
func (s *activeRoutes) remove(v *network.View, r network.Route) error {
	var similar []network.Route
	for o := range s.users {
		sameDestination := o.To == r.To && o.Table == r.Table
		if o != r && sameDestination && r.To.Addr().Is4() && v.HasRoute(o) {
			similar = append(similar, o)
		}
	}
	err := v.RemoveRoute(r)
	for i := 0; err == nil && i < len(similar) && v.HasRoute(r); i++ {
		err = v.RemoveRoute(r)
	}
	for _, o := range similar {
		_, _ = v.PreferRoute(o, nil) // if that fails, the other resource's monitor says so
	}
	return err
}

// verify returns an error if an IPv4 route is missing. Each Arm has just added the IPv6 routes.
func (h *activeRoute) verify(v *network.View) error {
	wanted, err := planRoutes(v, h.Route)
	for _, r := range wanted {
		if r.To.Addr().Is4() && !v.HasRoute(r) {
			return diag.Errorf("the route to %s is missing", h.To)
		}
	}
	return err
}
