package page

import (
	"cmp"
	"slices"

	"haven/cluster/api"
	"haven/config"
	"haven/control"
)

// phase is what a group did during a period. It names a class in page.css.
type phase string

const (
	running     phase = "run"
	outage      phase = "down"    // it should have run, and did not
	clusterDown phase = "all"     // an outage of the whole cluster
	stopped     phase = "stopped" // on purpose, as far as the history tells
	unknown     phase = "unknown"
)

// period lasts until the next one begins. An outage without a length is one that this node did not see.
type period struct {
	phase phase
	node  string // where it ran
	from  int64  // Unix milliseconds
}

// timeline is a group's history, reconstructed from this node's journal. The journal has the node's
// observations (up, down) and the cluster's decisions (grant, release). Only the decisions cover the times
// when the node was offline.
type timeline struct {
	periods []period
	owner   string
	// downSince is when this node saw the group go down, or 0. A grant does not reset it: the start may fail.
	downSince int64
	// ordered means that an operator has stopped the group since it last started.
	ordered bool
}

// clockSkew is the tolerated difference between the timestamps of observations and decisions, in milliseconds.
const clockSkew = 3000

// prerequisitesOf returns for each group those that it runs after, directly or through others.
func prerequisitesOf(s *api.Status, groups []*api.GroupStatus) map[string][]string {
	after := map[string][]string{}
	all := map[string][]string{}
	for i := range s.Groups {
		if g := &s.Groups[i]; len(g.After) > 0 {
			after[g.Name] = g.After
		}
	}
	for _, g := range groups {
		all[g.Name] = slices.Concat(g.After, config.Reachable(func(name string) []string { return after[name] }, g.After...))
	}
	return all
}

// timelinesOf returns the timelines of groups, up to now.
func timelinesOf(s *api.Status, groups []*api.GroupStatus, records []control.Record, now int64) []timeline {
	byGroup := map[string][]*api.Notice{}
	stops := map[string][]*api.Notice{} // by group
	for _, g := range groups {
		byGroup[g.Name] = nil
	}
	var common []*api.Notice // what concerns all groups
	begin := now             // the time of the first record
	var known int64          // the last contact with the majority
	for i := range records {
		n := &records[i].Notice
		begin = min(begin, n.Timestamp)
		if n.Index > 0 || n.Kind == api.NoticeLeaseExpired {
			known = max(known, n.Timestamp)
		}
		if n.Verb == api.OrderStop {
			stops[n.Group] = append(stops[n.Group], n)
		}
		switch n.Kind {
		case api.NoticeOutage: // it is recorded when it is over
			common = append(common, &api.Notice{Kind: api.NoticeDown, Timestamp: cmp.Or(n.Since, n.Timestamp)}, n)
		case api.NoticeIn:
			if n.Node == s.Node {
				common = append(common, n)
			}
		case api.NoticeGrant, api.NoticeRelease, api.NoticeUp, api.NoticeDown, api.NoticeOrder, api.NoticeForget:
			for name := range n.Groups() {
				if list, ok := byGroup[name]; ok {
					byGroup[name] = append(list, n)
				}
			}
		}
	}

	all := make([]timeline, len(groups))
	prerequisites := prerequisitesOf(s, groups)
	for i, g := range groups {
		notices := slices.Concat(byGroup[g.Name], common)
		for _, first := range prerequisites[g.Name] { // it stops with them
			notices = append(notices, stops[first]...)
		}
		slices.SortStableFunc(notices, func(a, b *api.Notice) int { return cmp.Compare(a.Timestamp, b.Timestamp) })
		all[i].begin(g, byGroup[g.Name], begin)
		for _, n := range notices {
			all[i].apply(s, n)
		}
		all[i].end(s, g, known, now)
	}
	return all
}

// begin finds where a group ran when the journal began: its first grant may have left the journal.
func (t *timeline) begin(g *api.GroupStatus, notices []*api.Notice, at int64) {
	t.owner = g.Owner
	if i := slices.IndexFunc(notices, func(n *api.Notice) bool { return n.Kind != api.NoticeOrder }); i >= 0 {
		t.owner = notices[i].Node
		if notices[i].Kind == api.NoticeGrant {
			t.owner = ""
		}
	}
	if t.owner != "" {
		t.enter(running, t.owner, at)
	}
}

func (t *timeline) last() period {
	if len(t.periods) == 0 {
		return period{}
	}
	return t.periods[len(t.periods)-1]
}

// enter begins a period, unless the last one is the same. It discards the periods that begin after from.
func (t *timeline) enter(p phase, node string, from int64) {
	for len(t.periods) > 0 && t.last().from > from {
		t.periods = t.periods[:len(t.periods)-1]
	}
	last := t.last()
	if last.phase == p && last.node == node {
		return
	}
	// A period of zero length is kept only if it is an outage.
	empty := len(t.periods) > 0 && last.from == from
	if empty && last.phase != outage && last.phase != clusterDown {
		t.periods = t.periods[:len(t.periods)-1]
	}
	t.periods = append(t.periods, period{p, node, from})
}

// interrupt ends the period in which the group runs, if it does.
func (t *timeline) interrupt(p phase, at int64) {
	if t.last().phase == running {
		t.enter(p, "", at)
		t.downSince = cmp.Or(t.downSince, at)
	}
}

// apply continues the timeline with the next notice.
func (t *timeline) apply(s *api.Status, n *api.Notice) {
	switch last := t.last(); n.Kind {
	case api.NoticeRelease:
		if n.Node == last.node { // else the next owner was seen first, by a clock that is behind
			t.interrupt(stopped, n.Timestamp)
		}
		t.owner = ""
	case api.NoticeDown:
		if n.Node == "" {
			t.interrupt(clusterDown, n.Timestamp)
		} else if n.Node == last.node {
			t.interrupt(outage, n.Timestamp)
		}
	case api.NoticeGrant:
		if last.node != n.Node {
			t.interrupt(outage, n.Timestamp)
		}
		t.markUnplannedStop(n.Timestamp)
		t.owner = n.Node
		t.ordered = false
		t.enter(running, n.Node, n.Timestamp)
	case api.NoticeUp:
		t.markUnplannedStop(n.Timestamp)
		t.markRunning(n)
	case api.NoticeOutage:
		t.resume(n)
	case api.NoticeOrder:
		t.applyOrder(n.Timestamp, n.Verb == api.OrderStop)
	case api.NoticeForget:
		t.ordered = true
		t.applyOrder(n.Timestamp, true)
	case api.NoticeIn:
		t.downSince = 0
	}
}

// markUnplannedStop turns a stop that nobody has ordered, and that has lasted until at, into an outage.
// This node may have been offline and missed it.
func (t *timeline) markUnplannedStop(at int64) {
	if last := t.last(); last.phase == stopped && !t.ordered && at-last.from >= clockSkew {
		t.enter(outage, "", last.from)
	}
}

// applyOrder follows an operator's order. One that stops the group ends its outage.
func (t *timeline) applyOrder(at int64, stops bool) {
	t.markUnplannedStop(at)
	if last := t.last(); stops && last.phase == outage {
		if at-last.from < clockSkew { // that was the stop itself
			t.periods = t.periods[:len(t.periods)-1]
			at = last.from
		}
		t.enter(stopped, "", at)
	}
	t.ordered = t.ordered || stops
	if t.last().phase == stopped { // this order may be the one that wants it again
		t.downSince = at
	}
}

// markRunning records that the group runs. An outage that the node has measured overrides the times of the decisions.
func (t *timeline) markRunning(n *api.Notice) {
	switch last := len(t.periods) - 1; {
	case t.downSince > 0 && t.last().phase == clusterDown:
		return // seen before the outage, whose start is an estimate: this node has not rejoined yet
	case n.Since > 0:
		// The group kept running between its release and its stop. An outage that does not overlap
		// this one had ended while this node was offline.
		overlaps := t.last().phase != running || t.last().from > n.Since
		t.periods = slices.DeleteFunc(t.periods, func(p period) bool {
			superseded := p.phase == stopped || p.phase == outage && overlaps
			return p.from == t.downSince && superseded
		})
		t.enter(outage, "", n.Since)
	case t.downSince > 0 && last > 0 && t.periods[last-1].phase == clusterDown:
		t.periods = t.periods[:last] // it is back later than the cluster
	}
	t.owner = n.Node
	t.downSince = 0
	t.enter(running, n.Node, n.Timestamp)
}

// resume ends an outage of the whole cluster. A group's owner then starts it again without a new grant.
func (t *timeline) resume(n *api.Notice) {
	since := cmp.Or(n.Since, n.Timestamp)
	switch last := t.last(); {
	case last.phase == running, last.phase == "", last.phase == stopped && t.ordered:
		return
	case last.phase == stopped: // its node was shut down
		t.enter(outage, "", last.from)
	}
	t.enter(clusterDown, "", since)
	t.downSince = n.Timestamp
	if t.owner != "" {
		t.enter(running, t.owner, n.Timestamp)
	}
}

// end makes the last period agree with the status. A node without quorum knows nothing after known.
func (t *timeline) end(s *api.Status, g *api.GroupStatus, known, now int64) {
	last := t.last()
	i := slices.IndexFunc(s.Nodes, func(n api.NodeStatus) bool { return n.Name == g.Owner && n.SilentSince > 0 })
	switch {
	case i >= 0:
		t.enter(unknown, "", min(s.Nodes[i].SilentSince, now))
	case g.State == api.GroupUnknown && s.Quorum:
		t.enter(unknown, "", now)
	case g.State == api.GroupUnknown:
		t.enter(unknown, "", cmp.Or(max(known, last.from), now))
	case g.State == api.GroupRunning:
		t.enter(running, g.Owner, max(now, last.from))
	case !g.ShouldRun():
		stop := s.OrderedBy[api.OrderKey(api.OrderStop, cmp.Or(g.StoppedWith, g.Name), "")]
		t.enter(stopped, "", max(last.from, cmp.Or(stop.Timestamp, now)))
	case t.downSince == 0 && last.phase != running:
		t.enter(outage, "", cmp.Or(last.from, now))
	default:
		t.enter(outage, "", cmp.Or(t.downSince, now))
	}
}
