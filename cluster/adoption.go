package cluster

import (
	"fmt"
	"slices"
	"strings"

	"haven/cluster/placement"
)

// A group that has never had an owner may run already, because another manager has started it. If it runs
// whole on exactly one node, that node gets the grant, and nothing is stopped: the group is adopted.
//
// Until the log has decided that, a node leaves alone what it finds, as if the group were unmanaged. No lease,
// lifetime or watchdog would end it there. So the silence of such a node proves nothing, as in maintenance.

// adoption is the state of a group that may still be adopted.
type adoption struct {
	Open  bool     `json:"open,omitempty"`  // it has never had an owner, and its adoption was not refused
	Found []string `json:"found,omitempty"` // the nodes that have reported a part of it, and leave that alone
	Only  string   `json:"only,omitempty"`  // if set, the other nodes stop their parts
}

// openTo reports whether the node is to leave alone what it finds.
func (a *adoption) openTo(node string) bool { return a.Open && (a.Only == "" || a.Only == node) }

func (a *adoption) foundOn(node string) bool { return slices.Contains(a.Found, node) }

// forget is for a node that has been off.
func (a *adoption) forget(node string) {
	a.Found = slices.DeleteFunc(a.Found, func(n string) bool { return n == node })
}

// closeAdoption puts the group under the ordinary rules on all nodes but only, which may be "". The silence of a
// node that has left it alone counts again when that node knows of this entry.
func (s *state) closeAdoption(index uint64, g *groupState, only string) {
	was := g.Adoption
	g.Adoption = adoption{Open: only != "", Only: only}
	for _, node := range was.Found {
		if node == only {
			g.Adoption.Found = []string{node}
		} else if ns := s.Nodes[node]; ns != nil {
			ns.ThawIndex = index
		}
	}
}

// closeForFormerHolders keeps a new group from adopting what Haven itself has run as a part of another one.
func (s *state) closeForFormerHolders(index uint64) {
	for _, o := range s.formerHolders() {
		for _, g := range s.groups() {
			if g.Adoption.Open && g != o && !o.Adoption.Open && o.usedToContain(g.Group.Resources) {
				s.closeAdoption(index, g, "")
			}
		}
	}
}

// applyAdoption applies a recordFound or a recordUnadopted.
func (s *state) applyAdoption(index uint64, g *groupState, r *record) bool {
	switch {
	case g == nil || !g.Adoption.Open:
		return false
	case r.Kind == recordUnadopted:
		if r.Database != nil {
			for _, node := range r.Database.Doubted {
				g.doubtDatabase(node)
			}
		}
		s.closeAdoption(index, g, r.Node)
	case g.Adoption.openTo(r.Node) && !g.Adoption.foundOn(r.Node):
		g.Adoption.Found = append(g.Adoption.Found, r.Node)
	default:
		return false
	}
	return true
}

// onlyFinds reports whether a node owns nothing, and leaves a group alone. It is not fenced for its silence:
// its daemon may have been stopped, with the other manager still in charge.
func (s *state) onlyFinds(node string) bool {
	return slices.ContainsFunc(s.groups(), func(g *groupState) bool { return g.Adoption.foundOn(node) }) &&
		!slices.ContainsFunc(s.groups(), func(g *groupState) bool { return g.mayRunOn(node) })
}

// stillLeavesAlone reports whether a node has yet to put a group under its lease, though the adoption is over.
func (c *coordinator) stillLeavesAlone(node string, p *peer) bool {
	for name, r := range p.report {
		if g := c.log.state.Groups[name]; r.Foreign && g != nil && !g.Adoption.openTo(node) {
			return true
		}
	}
	return false
}

// noteFound proposes a record of a node that leaves the group alone.
func (c *coordinator) noteFound(name string, g *groupState) {
	if !g.Adoption.Open {
		return
	}
	for _, n := range c.mightRun(name, g) {
		if c.leavesAlone(n, g) && !g.Adoption.foundOn(n) {
			c.proposeOnce(aboutGroup(name), record{Kind: recordFound, Group: name, Node: n,
				Why: fmt.Sprintf("%s is found on %s, and left as it is until all its nodes have reported", name, n)})
		}
	}
}

// leavesAlone reports whether a node has said that it runs a part of the group for another manager.
func (c *coordinator) leavesAlone(node string, g *groupState) bool {
	p := c.peers[node]
	if p == nil || !g.Adoption.openTo(node) {
		return false
	}
	r := p.report[g.Group.Name]
	return r.Foreign && r.State != GroupStopped && !c.isOut(node)
}

// decideAdoption adopts a group, or has it stopped where it was found. It reports whether it was found at all.
func (c *coordinator) decideAdoption(name string, g *groupState) bool {
	finders := slices.DeleteFunc(slices.Clone(g.Adoption.Found), func(n string) bool { return !c.leavesAlone(n, g) })
	if len(finders) == 0 {
		return false
	}
	if len(c.unreported(name, g)) > 0 {
		return true
	}
	slices.Sort(finders)
	unadopted := record{Kind: recordUnadopted, Group: name}
	node, why := c.adopter(g, finders)
	switch {
	case why != "" && node != "" && c.stopsDependents(g, placement.Decision{}): // it runs whole, so this stop is on purpose
	case why != "":
		unadopted.Why = fmt.Sprintf("%s is not adopted, and is stopped where it was found: %s", name, why)
		unadopted.Database = c.otherPrimaries(g, finders)
		c.proposeOnce(aboutGroup(name), unadopted)
	case len(finders) > 1:
		others := slices.DeleteFunc(finders, func(n string) bool { return n == node })
		unadopted.Node, unadopted.Why = node, fmt.Sprintf("%s runs whole on %s: its parts on %s are stopped", name, node, strings.Join(others, " and "))
		c.proposeOnce(aboutGroup(name), unadopted)
	case len(g.Blocks) == 0:
		c.tryGrant(name, g, placement.Decision{Node: node})
	}
	return true
}

// unreported returns the nodes whose probes an adoption waits for. It does not wait for a silent node that
// has found nothing: the grant judges that one, like any other.
func (c *coordinator) unreported(name string, g *groupState) (nodes []string) {
	for _, n := range c.mightRun(name, g) {
		switch presence := c.presenceOf(n); {
		case presence == present:
			if r, known := c.peers[n].report[name]; known && r.State != GroupUnknown && r.Index >= g.Index {
				continue
			}
		case presence != awaited && (!g.Adoption.foundOn(n) || c.isOut(n)):
			continue
		}
		nodes = append(nodes, n)
	}
	return nodes
}

// adopter returns the node that may keep the group, or why there is none. Services may run on the other nodes
// too, as they often do beside an address that moves.
func (c *coordinator) adopter(g *groupState, finders []string) (node, whyNot string) {
	report := func(n string) GroupReport { return c.peers[n].report[g.Group.Name] }
	i := slices.IndexFunc(finders, func(n string) bool { return report(n).State == GroupRunning })
	if i < 0 {
		return "", "it runs only in part on " + finders[0] + missingPart(report(finders[0]))
	}
	node = finders[i]
	for _, other := range finders {
		r := report(other)
		twice := slices.ContainsFunc(r.Resources, func(res ResourceStatus) bool {
			def, _ := g.resource(res.Name)
			return res.State == ResourceRunning && (def.Address || def.Exclusive)
		})
		if other != node && (twice || r.State == GroupRunning) {
			return "", fmt.Sprintf("it runs on both %s and %s", node, other)
		}
	}
	return node, c.whyNotOn(g, node)
}

// missingPart names the first resource of a report that does not run.
func missingPart(r GroupReport) string {
	for _, res := range r.Resources {
		if res.State != ResourceRunning {
			return strings.TrimSuffix(fmt.Sprintf(" (%s is %s: %s", res.Name, res.State, res.Reason), ": ") + ")"
		}
	}
	return " (its line has changed)"
}

// whyNotOn returns why a node could not keep the group if it were the owner, or "". A better node is no
// reason: the group goes there later, by the ordinary rules.
func (c *coordinator) whyNotOn(g *groupState, node string) string {
	p := c.placeAsOwner(g, node)
	switch older := g.older(node); {
	case g.down().Code != "":
		return g.down().Text
	case !slices.Contains(g.Group.Nodes, node):
		return node + " is not one of its nodes"
	case p.On(node).Excludes():
		return p.On(node).Text
	case older != nil && !older.Presumed:
		return g.whyOld(node)
	}
	if other := c.foundBeside(g, node); other != "" && c.givesWay(g, c.log.state.Groups[other], node) {
		return "it must be apart from " + other + ", which is on " + node + " too"
	}
	return c.placer.missingWatchdog(g, node).Text // placement lets an owner keep a running group without one
}

// placeAsOwner returns the placement that a group would have if the node owned it.
func (c *coordinator) placeAsOwner(g *groupState, node string) placement.Decision {
	owned := *g
	owned.Owner = node
	return c.placer.place(&owned)
}

// givesWay reports whether g is to leave a node on which it is found beside a group that it must be apart from. Neither is
// granted beside the other, so one has to go: one that belongs elsewhere; a dependent, since the other one's stop may wait
// for it; or else the one that is listed later.
func (c *coordinator) givesWay(g, other *groupState, node string) bool {
	stays := func(g *groupState) bool { return c.placeAsOwner(g, node).Node == node && len(g.Group.After) == 0 }
	position := c.log.state.listed().position
	return !stays(g) || stays(other) && position[other.Group.Name] < position[g.Group.Name]
}

// foundBeside returns a group that must be apart from g, and is found whole on the node; or "". A mere part is stopped anyway.
func (c *coordinator) foundBeside(g *groupState, node string) string {
	for _, other := range c.log.state.apartFrom(g.Group.Name) {
		if o := c.log.state.Groups[other]; o != nil && c.leavesAlone(node, o) && c.peers[node].report[other].State == GroupRunning {
			return other
		}
	}
	return ""
}

// explainAdoption returns the reasons of a group that waits for its adoption, or nil.
func (c *coordinator) explainAdoption(name string, g *groupState) (why []Reason) {
	for _, n := range g.Adoption.Found {
		if ok, _ := c.notElsewhere(name, g, n, ""); !ok {
			why = append(why, Reason{Node: n, Code: placement.ReasonFound, Text: "it was found on " + n + ", and is left as it is"})
		}
	}
	if why == nil {
		return nil
	}
	unreported := c.unreported(name, g)
	for _, n := range c.mightRun(name, g) {
		if slices.Contains(unreported, n) {
			why = append(why, Reason{Node: n, Code: placement.ReasonAwaited, Text: "waiting for " + n + " to report"})
		} else if ok, _ := c.notElsewhere(name, g, n, c.required(g)); !ok && !g.Adoption.foundOn(n) {
			why = append(why, Reason{Node: n, Code: placement.ReasonWaitingStop, Text: n + " is not known to have stopped it"})
		}
	}
	return why
}

// adoptable reports whether this node is to leave alone what it finds of the group. The log in its store may
// be old, so it must be sure that no daemon has run the group here under a grant.
func (ln *localNode) adoptable(lg *localGroup) bool {
	r := ln.replica
	if !r.log.hasState() {
		return lg.wasAdoptable // a probe may end between giving up one log and receiving another
	}
	g := r.log.state.Groups[lg.name]
	if g == nil || !g.Adoption.openTo(ln.node) || lg.ranAsOwner || ln.survivedFencing() || r.twins.displaced() || r.removal.toldBy != "" {
		return false
	}
	return lg.foreign || ln.opts.NodeLease.IsZero() || g.Adoption.foundOn(ln.node) || ln.isIn() ||
		r.inContact() && !r.log.appliedPosition().before(r.elect.knownApplied.Position)
}

// followAdoption begins and ends the time in which this node leaves a group alone.
func (ln *localNode) followAdoption(lg *localGroup) {
	adoptable := ln.adoptable(lg)
	lg.wasAdoptable = adoptable
	if lg.foreign == adoptable {
		return
	}
	log := ln.replica.log
	if adoptable {
		lg.foreign = log.hasState() && log.state.Groups[lg.name].Adoption.foundOn(ln.node) ||
			slices.ContainsFunc(lg.resources, func(lr *localResource) bool { return lr.state != ResourceStopped && lr.state != ResourceUnknown })
		return
	}
	g := log.state.Groups[lg.name]
	lg.foreign, lg.unbound = false, true
	lg.lapsed = false // a lapse before it was found does not count
	ln.touchGroup(lg.name)
	if ln.lapsed && !ln.survivesLapse(lg) {
		lg.expire() // checkLapse has spared it
	}
	if g == nil || g.Owner != ln.node {
		lg.watchUntil = ln.now.Add(interferenceLasts)
		lg.presumeWhole()
	} else if lg.whole() && ln.mayKeep(lg) { // after a boot, the grant may be an old one that the store did not know to be decided
		ln.emit(Announce{Group: lg.name})
		for _, lr := range lg.resources {
			lr.adopted = lr.state == ResourceStopped
		}
	}
}

// whole reports whether all of the group runs here, as far as probes can tell.
func (lg *localGroup) whole() bool {
	return lg.any(ResourceRunning) && !slices.ContainsFunc(lg.resources, func(lr *localResource) bool {
		return lr.state != ResourceRunning && (lr.state != ResourceStopped || !lr.blind)
	})
}

// presumeWhole lets the scripts without a usable status count as running if all the rest does, so that they are stopped too.
func (lg *localGroup) presumeWhole() {
	if !lg.whole() {
		return
	}
	for _, lr := range lg.resources {
		if lr.state == ResourceStopped {
			lr.state, lr.noStatus = ResourceRunning, true
		}
	}
}

// monitoredForeign handles a monitor that began while the group could be adopted, and reports whether it has. What
// the other manager does is no failure. But it may have moved the whole group, so all of that is probed again.
func (ln *localNode) monitoredForeign(lg *localGroup, lr *localResource, ev Result) bool {
	runs := ev.Outcome == Running || ev.Outcome == Soft || ev.Outcome == Unmonitored
	if !lr.foreign || runs == (lr.state == ResourceRunning) || ev.Outcome == Unable && !lr.def.Address {
		return false
	}
	if !ln.adoptable(lg) {
		lr.suspect = true // the next monitor counts; an owner's address is restored by then
		return true
	}
	for _, other := range lg.resources {
		if other.state == ResourceRunning || other.state == ResourceStopped {
			other.state, other.next = ResourceUnknown, ln.now.Add(recheckMin)
		}
	}
	if ev.Outcome == Failed {
		lr.state, lr.reason = ResourceFailed, ev.Reason // a probe runs no check, and would pass again
	}
	ln.touchGroup(lg.name)
	return true
}
