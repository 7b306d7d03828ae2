package keepalived

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/config"
	"haven/internal/phrase"
	"haven/problem"
)

// router is a vrrp_instance with its counterparts on the other nodes.
type router []*instance

// group is a set of routers that move together: a vrrp_sync_group, or one router.
type group struct {
	name      string
	routers   []router
	directors []string // directors that belong to its addresses
}

// instancesOn returns the group's instances on a node.
func (g *group) instancesOn(node string) []*instance {
	return slices.DeleteFunc(slices.Concat(g.routers...), func(i *instance) bool { return i.node != node })
}

// buildGroups matches the nodes' instances with each other and groups those that move together.
func (r *reader) buildGroups(nodes []*node) []*group {
	var routers []router
	for _, n := range nodes {
		earlier := indexRouters(routers)
		for _, i := range n.instances {
			if at := r.findRouter(routers, earlier, i); at >= 0 {
				routers[at] = append(routers[at], i)
			} else {
				routers = append(routers, router{i})
			}
		}
	}

	var groups []*group
	var names config.Names
	bySyncGroup := map[string]*group{}
	for _, each := range routers {
		r.compareInstances(each, len(nodes))
		first := each[0]
		if g := bySyncGroup[first.sync]; g != nil {
			g.routers = append(g.routers, each)
			continue
		}
		g := &group{name: names.Take(cmp.Or(first.sync, first.name)), routers: []router{each}}
		groups = append(groups, g)
		if first.sync != "" {
			bySyncGroup[first.sync] = g
		}
	}
	return groups
}

// routerIndex has the positions of routers, in order.
type routerIndex struct {
	byName map[string][]int
	byID   map[int][]int
}

func indexRouters(routers []router) routerIndex {
	index := routerIndex{byName: map[string][]int{}, byID: map[int][]int{}}
	for at, each := range routers {
		index.byName[each[0].name] = append(index.byName[each[0].name], at)
		index.byID[each[0].routerID] = append(index.byID[each[0].routerID], at)
	}
	return index
}

// findRouter returns the position of the router that an instance belongs to, or -1. It matches by virtual_router_id,
// then by name. earlier has the routers of the previous files.
func (r *reader) findRouter(routers []router, earlier routerIndex, i *instance) int {
	free := func(each router) bool { return each[len(each)-1].node != i.node }
	same := func(each router) bool {
		sameID := i.routerID != 0 && each[0].routerID == i.routerID
		return free(each) && sameID && each[0].is6() == i.is6()
	}
	first := func(candidates []int, matches func(router) bool) int {
		for _, at := range candidates {
			if matches(routers[at]) {
				return at
			}
		}
		return -1
	}
	if at := first(earlier.byName[i.name], same); at >= 0 {
		return at
	}
	if at := first(earlier.byID[i.routerID], same); at >= 0 {
		return at
	}
	at := first(earlier.byName[i.name], free)
	if at >= 0 {
		r.warn(i.place, fmt.Sprintf("vrrp_instance %s has a different virtual_router_id on %s than on %s, "+
			"so with keepalived both nodes held the virtual IPs at once",
			i.name, i.node, routers[at][0].node), "")
	}
	return at
}

// compareInstances warns about differences between the nodes.
func (r *reader) compareInstances(all router, nodes int) {
	first := all[0]
	if len(all) < nodes {
		r.warn(first.place, fmt.Sprintf("vrrp_instance %s is not in the file of every node", first.name), "")
	}
	for _, i := range all[1:] {
		if i.secret != first.secret {
			r.warn(i.place, fmt.Sprintf("authentication of %s differs between %s and %s, so with keepalived both nodes held the virtual IPs at once", i.name,
				i.node, first.node), "")
		}
		if i.sync != first.sync {
			r.warn(i.place, fmt.Sprintf("%s is not in the same vrrp_sync_group on %s and on %s: the one on %s is used",
				i.name, i.node, first.node, first.node), "")
		}
		for _, pair := range [][2]*instance{{first, i}, {i, first}} {
			for _, a := range pair[0].addresses {
				at := findAddress(a, pair[0], pair[1].addresses)
				if at < 0 {
					r.warn(a.place, fmt.Sprintf("%s has the address %s on %s and not on %s: in Haven the group has that address on either node",
						i.name, a.id(), pair[0].node, pair[1].node), "")
				} else if a.bits != pair[1].addresses[at].bits {
					r.warn(a.place, fmt.Sprintf("the prefix length of %s differs between the nodes: the one on %s is used", a.ip, first.node), "")
				}
			}
		}
	}
}

// ranked returns the router's instances, highest priority first. Of equal ones, MASTER comes first.
func (all router) ranked() router {
	ranked := slices.Clone(all)
	slices.SortStableFunc(ranked, func(a, b *instance) int {
		switch {
		case a.priority != b.priority:
			return b.priority - a.priority
		case a.master == b.master:
			return 0
		case a.master:
			return -1
		}
		return 1
	})
	return ranked
}

func (all router) nodes() []string {
	var names []string
	for _, i := range all {
		names = append(names, i.node)
	}
	return names
}

// findAddress returns the index of an instance's address among the addresses of other nodes, or -1. A link-local
// address on an interface of another name is the same address, unless the instance has the address on both interfaces.
func findAddress(a address, i *instance, others []address) int {
	is := func(a address) func(address) bool { return func(b address) bool { return a.id() == b.id() } }
	if at := slices.IndexFunc(others, is(a)); at >= 0 {
		return at
	}
	return slices.IndexFunc(others, func(b address) bool { return a.ip == b.ip && !slices.ContainsFunc(i.addresses, is(b)) })
}

// mergeAddresses merges the addresses of all nodes. If an interface's name differs between nodes, the
// route selects the interface.
func (r *reader) mergeAddresses(all router) []address {
	var addresses []address
	for _, i := range all {
		for _, a := range i.addresses {
			at := findAddress(a, i, addresses)
			if at < 0 {
				addresses = append(addresses, a)
			} else if b := &addresses[at]; a.nic != b.nic && config.IsIPv6LinkLocal(a.ip) {
				r.warn(a.place, fmt.Sprintf("%s is on %s here, but on %s on another node: a link-local address needs an explicit interface, so %s is used",
					a.ip, a.nic, b.nic, b.nic), fmt.Sprintf("give the interface that name on this node too: "+
					"ip link property add dev %s altname %s", phrase.Shell(a.nic), phrase.Shell(b.nic)))
			} else if a.nic != b.nic && b.nic != "" {
				r.warn(a.place,
					fmt.Sprintf("%s is on %s here, but on %s on another node: the interface is omitted, and Haven finds it from the route to the address",
						a.ip, a.nic, b.nic), "")
				b.nic = ""
			}
		}
	}
	return addresses
}

// convertGroup converts a group.
func (r *reader) convertGroup(g *group) config.Group {
	words := slices.Concat(r.groupAddresses(g), r.convertRoutes(g), g.directors)
	nodes := g.candidates()
	best := nodes[0]
	result := config.Group{
		Name:      g.name,
		Preferred: len(nodes),
		Requires:  config.RequiresNothing,
		Hooks:     r.convertHooks(g, nodes),
	}
	if len(words) == 0 {
		words = []string{config.DummyAgent}
	}
	hasAddresses := slices.ContainsFunc(slices.Concat(g.routers...), func(i *instance) bool { return len(i.addresses) > 0 })
	if !hasAddresses && (best.listsAddresses || !result.Hooks.Any()) {
		r.losses = append(r.losses, problem.Problem{Place: best.place, Headline: g.name + " is left without a virtual IP",
			Fix: "in a copy of the file, correct its addresses (see the warnings) or delete the instance; then convert again"})
	}

	delayed := false
	for _, c := range nodes {
		result.Nodes = append(result.Nodes, c.node)
		delayed = delayed || c.delay > 0
		if c.master && !best.master && c.maxPriority < best.maxPriority {
			r.warn(c.place, fmt.Sprintf("%s is MASTER on %s, but %s has the higher priority, and so becomes the preferred node", g.name,
				c.node, best.node),
				"put the preferred node first in the group's line")
		}
	}

	// A node that loses by weight is a BACKUP, whereas a need without a weight runs the failed hook.
	hooksTell := result.Hooks.Failed != nil || result.Hooks.Standby != nil
	policy := r.choosePolicy(g.name, nodes, !delayed && !hooksTell)
	result.AutoFailback = policy.failback
	result.MoveByWeight = policy.byWeight
	result.Preference = policy.preference
	result.Needs = r.convertTracks(nodes, policy.plain)
	if policy.failback || (policy.byWeight && policy.preference > 0) {
		r.failbackInstances = append(r.failbackInstances, best.instance)
	}

	result.Text = strings.Join(append([]string{strings.Join(result.Nodes, ",")}, words...), " ")
	for _, word := range words {
		resource, _ := config.ParseWord(word)
		result.Resources = append(result.Resources, resource)
	}
	return result
}

// groupAddresses returns the addresses of all routers as words of a line. It warns about routers that
// disagree with the first.
func (r *reader) groupAddresses(g *group) (words []string) {
	first := g.routers[0].ranked()
	for _, each := range g.routers {
		if own := each.ranked()[0]; own.nopreempt != first[0].nopreempt {
			r.warn(own.place, fmt.Sprintf("only one of %s and %s has nopreempt, but both are in %s: the setting of %s is used",
				first[0].name, own.name, g.name, first[0].name), "check the group's auto_failback")
		}
		if !slices.Equal(each.ranked().nodes(), first.nodes()) {
			r.warn(each[0].place,
				fmt.Sprintf("%s prefers different nodes than %s, but both are in %s: the preference of %[2]s is used", each[0].name,
					first[0].name, g.name), "")
		}
		for _, a := range r.mergeAddresses(each) {
			if other := r.addressGroups[a.id()]; other != "" {
				r.warn(a.place, fmt.Sprintf("%s is already an address of %s: it is omitted from %s", a.id(),
					other, g.name), "")
				continue
			}
			r.addressGroups[a.id()] = g.name
			words = append(words, a.text())
		}
	}
	return words
}

// failbackDelay returns the longest preempt_delay of the preferred nodes. Haven has one for all groups.
func (r *reader) failbackDelay() (longest time.Duration) {
	for _, i := range r.failbackInstances {
		longest = max(longest, i.delay)
	}
	for _, i := range r.failbackInstances {
		if i.delay != longest {
			r.warn(i.place, fmt.Sprintf("%s fails back to %s after %s, not after %s, because Haven has one failback_delay for all groups",
				i.name, i.node, config.FormatDuration(longest), config.FormatDuration(i.delay)), "")
		} else if longest > 0 {
			r.warn(i.place, "preempt_delay becomes failback_delay, which doubles with each further move of a group within an hour", "")
		}
	}
	return longest
}
