package health

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/internal/phrase"
)

// Outages follows the status and reports when groups go down and come up, on any node. The
// cluster's log has only who owns a group. The zero value is ready for use. It is not safe for
// concurrent use.
type Outages struct {
	groups   map[string]*service
	round    uint64 // counts the statuses
	deserted bool   // no node is left to run groups, and that has been reported
}

// service is what has been seen of one group.
type service struct {
	node  string // where it runs; empty: nowhere, or not seen yet
	since int64  // when it stopped although it is wanted, in Unix milliseconds; 0: not known
	// watched means that the last status had quorum, and the group did not run or its node has been silent since.
	// A node that was cut off cannot tell how long an outage has lasted.
	watched bool
	blind   bool   // its state became unknown without quorum, so it may have stopped long before downSince
	quorum  bool   // the last status had it
	round   uint64 // of the last status that had the group
	// cutOff is the grant under which it stopped while this node had no quorum, or 0. If the others have made
	// another since, it may have run there meanwhile.
	cutOff uint64
}

// Observe takes the newest status and returns what has changed. An outage that has lasted longer
// than tolerated is a warning.
func (o *Outages) Observe(s *api.Status, now time.Time, tolerated time.Duration) []api.Notice {
	var notices []api.Notice
	if o.groups == nil {
		o.groups = map[string]*service{}
	}
	o.round++
	self, _ := node(*s, s.Node)
	for i := range s.Groups {
		g := &s.Groups[i]
		x := o.groups[g.Name]
		if x == nil {
			x = new(service)
			o.groups[g.Name] = x
		}
		x.round = o.round
		x.blind = x.blind || self.SilentSince > 0 // this node is just back
		notices = append(notices, x.observe(s, g, now.UnixMilli(), tolerated)...)
	}
	if len(o.groups) > len(s.Groups) {
		maps.DeleteFunc(o.groups, func(_ string, x *service) bool { return x.round != o.round })
	}
	if !s.Quorum {
		return notices
	}
	was := o.deserted
	o.deserted = deserted(s)
	if o.deserted && !was {
		notices = append(notices, api.Notice{Timestamp: now.UnixMilli(), Level: api.LevelError, Kind: api.NoticeDeserted,
			Text: "no node is left to run the groups: each one is shutting down or away"})
	}
	return notices
}

func (x *service) observe(s *api.Status, g *api.GroupStatus, now int64, tolerated time.Duration) (notices []api.Notice) {
	where, known := runsOn(g)
	if n, _ := node(*s, x.node); n.SilentSince > 0 && x.since == 0 {
		x.since = min(n.SilentSince, now) // counts only if the group turns out to have stopped
		x.watched = x.quorum              // with many groups no status may fall into the takeover
	}
	if known && x.node != "" && x.node != where {
		if x.since == 0 {
			x.since = now
		}
		if !s.Quorum {
			x.cutOff = g.Grant
		}
		notices = append(notices, api.Notice{Timestamp: x.since, Level: api.LevelInfo, Kind: api.NoticeDown,
			Group: g.Name, Node: x.node, Text: fmt.Sprintf("%s no longer runs on %s", g.Name, x.node)})
	}
	x.blind = x.blind || x.mayHaveRunElsewhere(g)
	if where != "" && where != x.node {
		notices = append(notices, x.up(g.Name, where, now, tolerated))
	}
	if known {
		x.node = where
	}
	if where != "" || !g.ShouldRun() {
		x.since = 0
		x.cutOff = 0
	}
	becameUnknown := !s.Quorum && !known && x.node != ""
	missedStop := becameUnknown && x.since == 0
	x.blind = where == "" && (x.blind || missedStop)
	x.quorum = s.Quorum
	x.watched = s.Quorum && where == ""
	return notices
}

// mayHaveRunElsewhere reports whether the others have granted the group anew while this node was cut off.
func (x *service) mayHaveRunElsewhere(g *api.GroupStatus) bool {
	return x.cutOff != 0 && x.cutOff != g.Grant
}

// up returns the notice that a group runs, with the length of its outage if that is known.
func (x *service) up(group, where string, now int64, tolerated time.Duration) api.Notice {
	n := api.Notice{Timestamp: now, Level: api.LevelInfo, Kind: api.NoticeUp, Group: group, Node: where,
		Text: fmt.Sprintf("%s runs on %s", group, where)}
	measured := x.watched && !x.blind && x.since > 0
	lasted := time.Duration(now-x.since) * time.Millisecond
	if measured && lasted > 0 {
		n.Since = x.since
		n.Text += ", after an outage of " + phrase.Duration(lasted)
		if lasted > tolerated {
			n.Level = api.LevelWarn
		}
	}
	return n
}

// runsOn returns the node where all resources of a group run, or "". known is false while the
// status cannot tell, such as after a restart of the owner's daemon.
func runsOn(g *api.GroupStatus) (node string, known bool) {
	all := true
	for _, r := range g.Resources {
		if r.Changing {
			continue
		}
		if r.State == api.ResourceUnknown {
			return "", false
		}
		node = r.Node
		all = all && r.State == api.ResourceRunning
	}
	if !all {
		return "", true
	}
	return node, node != ""
}

// deserted reports whether groups should run, but every node that could run them is leaving or offline.
// That is reported at once, because soon no daemon may be left to do it.
func deserted(s *api.Status) bool {
	if s.Maintenance {
		return false
	}
	gone := []api.NodeState{api.NodeLeaving, api.NodeLeft, api.NodeOffline, api.NodeFenced}
	for _, n := range s.Nodes {
		if !n.Witness && (n.Maintenance || !slices.Contains(gone, n.State)) {
			return false
		}
	}
	return slices.ContainsFunc(s.Groups, func(g api.GroupStatus) bool {
		return g.ShouldRun() && !g.Maintenance && !g.Unmanaged
	})
}
