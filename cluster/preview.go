package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"haven/cluster/placement"
	"haven/config"
)

// preview returns what a configuration would do to groups and nodes, if it were in force now. It
// leaves out what is about to happen anyway.
func (c *coordinator) preview(o *Order) []Transition {
	next := o.Config
	s, err := unmarshalState(c.log.state.marshal())
	if err != nil {
		return nil
	}
	// The digest stays, and with it the nodes' inspections of unchanged groups.
	s.offer(c.log.applied+1, &Order{Config: next, Digest: s.Digest})
	if s.Pending != nil {
		s.activate(c.log.applied + 1)
	}
	before, after := c.without(""), c.in(s, o.Lacks)
	changes, known := c.previewTiming(next), map[*groupState]Transition{}
	for _, g := range s.groups() {
		ch := after.nextInOrder(g, known)
		if old := c.log.state.Groups[g.Group.Name]; old != nil {
			if was := before.nextInOrder(old, known); was.What == ch.What && was.To == ch.To && sameResources(old.Group.Resources, g.Group.Resources) {
				continue
			}
		}
		if ch.What == "" {
			continue
		}
		if itemize(&ch, c.log.state.Groups[g.Group.Name], g); ch.What == TransitionChange && len(ch.Stops) == 0 {
			ch.Text += ", and nothing is stopped"
		}
		if ch.Group, ch.From = g.Group.Name, g.Owner; s.frozen(g) {
			ch.Text += "; but not while " + s.frozenBy(g)
		}
		changes = append(changes, ch)
	}
	for _, n := range next.Nodes {
		if _, known := c.log.state.Config.Node(n.Name); !known {
			changes = append(changes, Transition{
				What: TransitionJoin, To: n.Name,
				Text: fmt.Sprintf("%s joins the cluster as soon as its daemon runs with this file and the key", n.Name),
			})
		}
	}
	for _, n := range c.log.state.Config.Nodes {
		if _, stays := next.Node(n.Name); !stays {
			changes = append(changes, Transition{
				What: TransitionLeave, From: n.Name,
				Text: fmt.Sprintf("%s leaves the cluster once it has stopped everything, said goodbye or been fenced", n.Name),
			})
		}
	}
	return changes
}

// in returns a prediction in which the state is s, and the nodes have inspected the groups that are
// new to them. They have found what is in lacks.
func (c *coordinator) in(s *state, lacks []Lack) prediction {
	w := c.without("")
	l, r := *c.log, *c.replica
	l.state, r.log = s, &l
	w.log, w.replica, w.peers = &l, &r, map[string]*peer{}
	for node, p := range c.peers {
		q := *p
		q.report = map[string]GroupReport{}
		maps.Copy(q.report, p.report)
		for name, g := range s.Groups {
			if old := c.log.state.Groups[name]; old != nil && slices.Contains(old.Group.Nodes, node) && sameResources(old.Group.Resources, g.Group.Resources) {
				continue
			}
			rep := q.report[name]
			rep.Lacks, rep.Inspection, rep.InspectedDigest, rep.Taken = "", inspectionOK, s.Digest, false
			if i := slices.IndexFunc(lacks, func(x Lack) bool { return x.Group == name && x.Node == node }); i >= 0 {
				rep.Inspection = lacks[i].Text
			}
			q.report[name] = rep
		}
		w.peers[node] = &q
	}
	return w
}

// next returns what the coordinator would do with a group. What is empty if that is nothing.
func (c prediction) next(g *groupState) Transition {
	name, from := g.Group.Name, g.Owner
	p := c.placer.place(g)
	if from == "" {
		return c.nextStart(g, p)
	}
	released := c.whyReleased(name, g, p) != ""
	if released && (g.Restart || g.Changed) { // it is placed anew when it has stopped
		stopped := *g
		stopped.Last, stopped.Owner = from, ""
		p = c.placer.place(&stopped)
	}
	to := cmp.Or(p.Node, p.Wait)
	switch old, check := c.placer.keepsOldDefinition(name, g), c.placer.fitness(g, from).Pending; {
	case g.Removed:
		return would(TransitionStop, "", "%s is stopped on %s and removed", name, from)
	case released && to == "":
		return would(TransitionStop, "", "%s stops on %s: %s", name, from, placement.Summary(p.Reasons))
	case released && to != from:
		return would(TransitionMove, to, "%s goes from %s to %s: %s", name, from, to, cmp.Or(p.Why(from), placement.Summary(p.Reasons)))
	case released:
		return would(TransitionRestart, to, "%s is stopped on %s and started again: its resources change", name, from)
	case p.Node != "" && p.Node != from && len(g.Blocks) == 0:
		return would(TransitionMove, to, "%s is taken over from %s by %s as soon as that is safe", name, from, to)
	case old != "":
		return would(TransitionStay, from, "%s keeps its old definition on %s, because no node can run the new one: %s", name, from, old)
	case g.redefined() && len(g.Blocks) > 0:
		return would(TransitionWait, from, "%s gets its new line after `haven resource cleanup %[1]s`: %s", name, g.describeBlock(g.Blocks[0]))
	case g.redefined():
		return would(TransitionChange, from, "%s gets its new line on %s", name, from)
	case check != "":
		return would(TransitionWait, from, "%s stays on %s if check %s passes there; otherwise it may move", name, from, check)
	}
	return Transition{}
}

// nextStart is next for a group without an owner.
func (c prediction) nextStart(g *groupState, p placement.Decision) Transition {
	switch name := g.Group.Name; {
	case g.Removed:
		return would(TransitionRemove, "", "%s is removed; it does not run", name)
	case len(g.Blocks) > 0:
		return would(TransitionNowhere, "", "%s starts nowhere: %s", name, g.describeBlock(g.Blocks[0]))
	case p.Node != "" && g.Adoption.Open: // a dry run probes nothing
		return would(TransitionStart, p.Node, "%s starts on %s, or is adopted where it runs already", name, p.Node)
	case p.Node != "":
		return would(TransitionStart, p.Node, "%s starts on %s", name, p.Node)
	case p.Wait != "":
		return would(TransitionWait, p.Wait, "%s waits for %s before it starts: %s", name, p.Wait, placement.Summary(p.Reasons))
	case g.nextRetry(p, c.placer.retries[name].count()) != "":
		return would(TransitionNowhere, "", "%s has failed, and starts at its next retry, or at once after `haven resource cleanup %[1]s`", name)
	default:
		return would(TransitionNowhere, "", "%s starts nowhere: %s", name, placement.Summary(p.Reasons))
	}
}

// would makes a predicted transition. The caller adds the group.
func would(what TransitionKind, to, format string, a ...any) Transition {
	return Transition{What: what, To: to, Text: fmt.Sprintf(format, a...)}
}

// itemize adds what happens to each resource, and how long that can take by the timeouts. old and g are the
// group before and after the new configuration; old may be nil.
func itemize(t *Transition, old, g *groupState) {
	var ch lineChange
	if old != nil && old.Owner != "" {
		ch.stops = old.definition(old.Owner).Resources
		if !g.Changed {
			ch.stops = g.Group.Resources // the same ones, with their new timeouts
		}
	}
	switch t.What {
	case TransitionChange:
		ch = g.change()
	case TransitionStart, TransitionRestart, TransitionMove:
		ch.starts = g.Group.Resources
	case TransitionStay:
		ch = lineChange{keeps: ch.stops}
	case TransitionStop:
	default:
		return
	}
	t.Stops, t.Starts, t.Keeps = namesOf(ch.stops), namesOf(ch.starts), namesOf(ch.keeps)
	slices.Reverse(t.Stops)
	if len(ch.stops) > 0 && len(ch.starts) > 0 {
		t.Within = (&config.Group{Resources: ch.stops}).StopBudget() + (&config.Group{Resources: ch.starts}).StartBudget()
	}
}
