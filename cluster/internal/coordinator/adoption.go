package coordinator

import (
	"fmt"
	"slices"
	"strings"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/cluster/protocol"
)

// stillReportsUnadopted reports whether a node still reports a group as awaiting adoption, although the adoption has
// ended. The node's lease does not cover such a group.
func (c *Coordinator) stillReportsUnadopted(node string, p *peer) bool {
	for name, r := range p.report {
		if g := c.log.State.Groups[name]; r.Foreign && g != nil && !g.Adoption.OpenTo(node) {
			return true
		}
	}
	return false
}

// decideFoundRunning records the nodes on which another manager has started the group.
func (c *Coordinator) decideFoundRunning(name string, g *state.Group) {
	if !g.Adoption.Possible() {
		return
	}
	for _, n := range c.possibleHosts(name, g) {
		if c.runsUnadopted(n, g) && !g.Adoption.FoundOn(n) {
			c.proposeOnce(&state.FoundRunningRecord{
				Group: name, Node: n,
				Reason: fmt.Sprintf("%s was found running on %s; it is left untouched until all its nodes have reported", name, n),
			})
		}
	}
}

// runsUnadopted reports whether a node has reported running resources of the group that another manager has started.
func (c *Coordinator) runsUnadopted(node string, g *state.Group) bool {
	p := c.peers[node]
	if p == nil || !g.Adoption.OpenTo(node) {
		return false
	}
	r := p.report[g.Spec.Name]
	return r.Foreign && r.State != api.GroupStopped && !c.isOut(node)
}

// decideAdoption either adopts a group that was found running, or has the group stopped. The result reports whether any
// node still runs the group unadopted.
func (c *Coordinator) decideAdoption(name string, g *state.Group) bool {
	foundOn := slices.DeleteFunc(slices.Clone(g.Adoption.Found), func(n string) bool { return !c.runsUnadopted(n, g) })
	if len(foundOn) == 0 {
		return false
	}
	awaitsRoles := func(n string) bool { return c.databases().AwaitsRoles(g, c.peers[n].report[name]) }
	if len(c.awaitedProbes(name, g)) > 0 {
		return true
	}
	if slices.ContainsFunc(foundOn, awaitsRoles) {
		c.placer.elections.Start(name, c.Now)
		return true
	}
	slices.Sort(foundOn)
	unadopted := &state.RefuseAdoptionRecord{Group: name}
	node, reason := c.chooseAdopter(g, foundOn)
	if node != "" {
		c.placer.startFailbackDelays(c.placeAsOwner(g, node))
	}
	runsCompletely := node != ""
	if reason != "" && runsCompletely && c.stopDependentsFirst(g, placement.Decision{}) {
		return true // this is a planned stop, so the dependents stop first
	}
	switch {
	case reason != "":
		unadopted.Reason = fmt.Sprintf("%s cannot be adopted, and is being stopped where it was found: %s", name, reason)
		unadopted.MayHaveDiverged = c.otherPrimaries(g, foundOn)
		c.proposeOnce(unadopted)
	case len(foundOn) > 1:
		others := slices.DeleteFunc(foundOn, func(n string) bool { return n == node })
		unadopted.Node = node
		unadopted.Reason = fmt.Sprintf("%s is fully running on %s: stopping its resources on %s", name, node, strings.Join(others, " and "))
		c.proposeOnce(unadopted)
	case len(g.Blocks) == 0:
		c.tryGrant(g, placement.Decision{Node: node})
	}
	return true
}

// awaitedProbes returns the nodes whose probes an adoption waits for. A silent node on which the group was not found is
// left out, because tryGrant treats such a node like any other silent node.
func (c *Coordinator) awaitedProbes(name string, g *state.Group) (nodes []string) {
	for _, n := range c.possibleHosts(name, g) {
		switch presence := c.presenceOf(n); {
		case presence == Present:
			if r, known := c.peers[n].report[name]; known && r.State != api.GroupUnknown && r.Index >= g.Index {
				continue
			}
		case presence != Awaited && (!g.Adoption.FoundOn(n) || c.isOut(n)):
			continue
		}
		nodes = append(nodes, n)
	}
	return nodes
}

// chooseAdopter returns the node that runs enough of the group for an adoption, and any obstacle to the adoption.
// Services on other nodes are no obstacle, because services often run on every node while only the virtual IP moves.
func (c *Coordinator) chooseAdopter(g *state.Group, foundOn []string) (node, obstacle string) {
	report := func(n string) protocol.GroupReport { return c.peers[n].report[g.Spec.Name] }
	runsEnough := func(n string) bool { return c.databases().RunsForAdoption(g, n, report(n)) }
	runsAll := func(n string) bool { return runsEnough(n) && report(n).State == api.GroupRunning }
	i := slices.IndexFunc(foundOn, runsAll)
	if i < 0 {
		i = slices.IndexFunc(foundOn, runsEnough)
	}
	if i < 0 && c.log.State.HasNewDatabase(g) && report(foundOn[0]).State == api.GroupRunning {
		return "", "the server on " + foundOn[0] + " is not known to have the data"
	}
	if i < 0 {
		return "", "it is only partially running on " + foundOn[0] + missingPart(report(foundOn[0]))
	}
	node = foundOn[i]
	for _, other := range foundOn {
		r := report(other)
		twice := slices.ContainsFunc(r.Resources, func(res api.ResourceStatus) bool {
			def, _ := g.Resource(res.Name)
			return res.State == api.ResourceRunning && (def.Address || def.Exclusive)
		})
		if other != node && (twice || runsAll(other)) {
			return "", fmt.Sprintf("it is running on both %s and %s", node, other)
		}
	}
	return node, c.whyNotAdoptable(g, node)
}

// missingPart names the first resource of a report that does not run.
func missingPart(r protocol.GroupReport) string {
	for _, res := range r.Resources {
		if res.State != api.ResourceRunning {
			return strings.TrimSuffix(fmt.Sprintf(" (%s is %s: %s", res.Name, res.State, res.Reason), ": ") + ")"
		}
	}
	return " (its resource list has changed)"
}

// whyNotAdoptable returns why a node could not keep the group as its owner, or "". A more suitable node does not
// prevent the adoption: the ordinary placement rules move the group later.
func (c *Coordinator) whyNotAdoptable(g *state.Group, node string) string {
	p := c.placeAsOwner(g, node)
	switch older := c.log.State.NewerCopyThan(g, node); {
	case g.DownReason().Code != "":
		return g.DownReason().Text
	case !slices.Contains(g.Spec.Nodes, node):
		return node + " is not one of its nodes"
	case p.On(node).Excludes():
		return p.On(node).Text
	case older != nil && !older.Presumed:
		return c.log.State.WhyOutdated(g, node)
	}
	if other := c.foundBeside(g, node); other != "" && c.mustYield(g, c.log.State.Groups[other], node) {
		return "it must not share a node with " + other + ", which is also on " + node
	}
	return c.placer.missingWatchdog(g, node).Text // placement skips this check for an owner whose group is running
}

// placeAsOwner returns the placement that a group would have if the node were the owner.
func (c *Coordinator) placeAsOwner(g *state.Group, node string) placement.Decision {
	owned := *g
	owned.Owner = node
	return c.placer.place(&owned)
}

// mustYield reports whether g must leave a node on which g was found together with other, against their anti-affinity.
// Neither group can be granted until one has left. A group yields if placement prefers another node, or if the group is
// a dependent, whose stop the other group's stop may wait for. If both could stay, the group that is listed later
// yields.
func (c *Coordinator) mustYield(g, other *state.Group, node string) bool {
	stays := func(g *state.Group) bool { return c.placeAsOwner(g, node).Node == node && len(g.Spec.After) == 0 }
	position := c.log.State.GroupPositions()
	return !stays(g) || stays(other) && position[other.Spec.Name] < position[g.Spec.Name]
}

// foundBeside returns a group that must be apart from g and was found running completely on the node, or "". A partly
// running group does not count, because such a group is stopped anyway.
func (c *Coordinator) foundBeside(g *state.Group, node string) string {
	for _, other := range c.log.State.ApartFrom(g.Spec.Name) {
		o := c.log.State.Groups[other]
		if o != nil && c.runsUnadopted(node, o) && c.peers[node].report[other].State == api.GroupRunning {
			return other
		}
	}
	return ""
}

// explainAdoption returns the reasons of a group that waits for its adoption, or nil.
func (c *Coordinator) explainAdoption(name string, g *state.Group) (reasons []api.Reason) {
	for _, n := range g.Adoption.Found {
		if ok, _ := c.knownStopped(name, g, n, ""); !ok && g.Adoption.FoundOn(n) {
			reasons = append(reasons, api.Reason{
				Node: n, Code: placement.ReasonFound,
				Text: "it was found running on " + n + ", and is left untouched",
			})
		}
	}
	if reasons == nil {
		return nil
	}
	unreported := c.awaitedProbes(name, g)
	for _, n := range unreported {
		reasons = append(reasons, api.Reason{
			Node: n, Code: placement.ReasonAwaited,
			Text: "waiting for " + n + " to report",
		})
	}
	// The grant of an adoption follows only when a single node is left that runs the group.
	for o := range c.obstaclesToStart(g, reasons[0].Node) {
		isExplained := slices.Contains(unreported, o.node) || o.kind == unconfirmedStop && g.Adoption.FoundOn(o.node)
		needsStart := o.kind == targetNotStopped || o.kind == prerequisiteAwaited // these follow a refused adoption
		if !isExplained && !needsStart {
			reasons = append(reasons, c.explainObstacle(g, o))
		}
	}
	return reasons
}
