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
// cluster's log has only who owns a group. Of a database it also reports a promotion, and data that
// is kept aside. The zero value is ready for use. It is not safe for concurrent use.
type Outages struct {
	groups      map[string]*availability
	round       uint64 // counts the statuses
	noNodesLeft bool   // no node is left to run groups, and that has been reported
}

// availability is what has been seen of one group.
type availability struct {
	node      string // where the group runs; empty: nowhere, or not seen yet
	downSince int64  // when the group stopped although wanted, in Unix milliseconds; 0: not known
	// watched means that the last status had quorum, and the group did not run or its node has been silent since.
	// A node that was cut off cannot tell how long an outage has lasted.
	watched      bool
	startUnknown bool   // the group's state became unknown without quorum, so downSince may be far too late
	quorum       bool   // the last status had quorum
	round        uint64 // of the last status that had the group
	// partitionGrant is the grant under which the group stopped while this node had no quorum, or 0. If the other nodes
	// have made another grant since, the group may have run on one of them meanwhile.
	partitionGrant uint64
	// served has the resources that the group had when it last ran completely.
	served []api.ResourceStatus

	firstSeen int64  // in Unix milliseconds
	primary   string // of its database
	// keptAside has what was reported, by node and path; nil: no database has been seen. An offline node lists
	// nothing, so entries are never removed.
	keptAside map[string]bool
}

// Observe takes the newest status and returns what has changed. An outage that has lasted longer
// than tolerated is a warning.
func (o *Outages) Observe(s *api.Status, now time.Time, tolerated time.Duration) []api.Notice {
	var notices []api.Notice
	if o.groups == nil {
		o.groups = map[string]*availability{}
	}
	o.round++
	self, _ := s.FindNode(s.Node)
	for i := range s.Groups {
		g := &s.Groups[i]
		x := o.groups[g.Name]
		if x == nil {
			x = &availability{firstSeen: now.UnixMilli()}
			o.groups[g.Name] = x
		}
		x.round = o.round
		x.startUnknown = x.startUnknown || self.SilentSince > 0 // this node is just back
		notices = append(notices, x.observe(s, g, now.UnixMilli(), tolerated)...)
		if s.Quorum && g.Database != nil {
			notices = append(notices, x.observeDatabase(g, now.UnixMilli())...)
		}
	}
	if len(o.groups) > len(s.Groups) {
		maps.DeleteFunc(o.groups, func(_ string, x *availability) bool { return x.round != o.round })
	}
	if !s.Quorum {
		return notices
	}
	was := o.noNodesLeft
	o.noNodesLeft = noNodesLeft(s)
	if o.noNodesLeft && !was {
		notices = append(notices, api.Notice{Timestamp: now.UnixMilli(), Level: api.LevelError, Kind: api.NoticeNoNodeLeft,
			Text: "no node is left to run the groups: all are shutting down or offline"})
	}
	return notices
}

func (x *availability) observe(s *api.Status, g *api.GroupStatus, now int64, tolerated time.Duration) (notices []api.Notice) {
	where, known := x.servesOn(g)
	if n, _ := s.FindNode(x.node); n.SilentSince > 0 && x.downSince == 0 {
		x.downSince = min(n.SilentSince, now) // counts only if the group turns out to have stopped
		x.watched = x.quorum                  // with many groups no status may fall into the takeover
	}
	if known && x.node != "" && x.node != where {
		if x.downSince == 0 {
			x.downSince = now
		}
		if !s.Quorum {
			x.partitionGrant = g.Grant
		}
		notices = append(notices, api.Notice{Timestamp: x.downSince, Level: api.LevelInfo, Kind: api.NoticeDown,
			Group: g.Name, Node: x.node, Text: fmt.Sprintf("%s is no longer running on %s", g.Name, x.node)})
	}
	x.startUnknown = x.startUnknown || x.mayHaveRunElsewhere(g)
	if where != "" && where != x.node {
		notices = append(notices, x.upNotice(g.Name, where, now, tolerated))
	}
	if known {
		x.node = where
	}
	if where != "" || !g.ShouldRun() {
		x.downSince = 0
		x.partitionGrant = 0
	}
	becameUnknown := !s.Quorum && !known && x.node != ""
	missedStop := becameUnknown && x.downSince == 0
	x.startUnknown = where == "" && (x.startUnknown || missedStop)
	x.quorum = s.Quorum
	x.watched = s.Quorum && where == ""
	return notices
}

// servesOn is like runsOn, but an outage goes on until the group that has started has also recovered. And the
// start of an added resource is no outage.
func (x *availability) servesOn(g *api.GroupStatus) (node string, known bool) {
	node, known = runsOn(g)
	if _, recovering := g.Recovery(); recovering && node != x.node {
		return "", known
	}
	if node != "" {
		x.served = g.Resources
	} else if x.hasOnlyGrown(g) {
		return x.node, known
	}
	return node, known
}

// hasOnlyGrown reports whether a group has got further resources, while all its earlier ones keep running.
func (x *availability) hasOnlyGrown(g *api.GroupStatus) bool {
	if len(g.Resources) <= len(x.served) {
		return false
	}
	return slices.EqualFunc(x.served, g.Resources[:len(x.served)], func(before, now api.ResourceStatus) bool {
		return now.Name == before.Name && now.Node == x.node && now.State == api.ResourceRunning
	})
}

func (x *availability) observeDatabase(g *api.GroupStatus, now int64) (notices []api.Notice) {
	d := g.Database
	if x.keptAside == nil {
		x.primary = d.Primary
		x.keptAside = map[string]bool{}
	}
	if g.State == api.GroupRunning && d.Primary != x.primary && d.Primary != "" { // a deleted group has no record
		x.primary = d.Primary
		notices = append(notices, api.Notice{Timestamp: now, Level: api.LevelInfo, Kind: api.NoticePromoted, Group: g.Name, Node: d.Primary,
			Text: fmt.Sprintf("the server on %s was promoted to primary of %s", d.Primary, g.Name)})
	}

	for _, server := range d.Servers {
		for _, path := range server.DivergedBackups {
			key := server.Node + " " + path
			if x.keptAside[key] {
				continue
			}
			x.keptAside[key] = true
			if changed, known := server.BackupTimes[path]; known && changed < x.firstSeen {
				continue // the backup was reported before this daemon started, and is still in the status
			}
			notices = append(notices, api.Notice{Timestamp: now, Level: api.LevelWarn, Kind: api.NoticeKeptAside, Group: g.Name, Node: server.Node,
				Text: fmt.Sprintf("%s has moved its old data of %s aside to %s; it may contain writes that the primary is missing, "+
					"so check it before you delete it", server.Node, g.Name, path)})
		}
	}
	return notices
}

// mayHaveRunElsewhere reports whether the others have granted the group anew while this node was cut off.
func (x *availability) mayHaveRunElsewhere(g *api.GroupStatus) bool {
	return x.partitionGrant != 0 && x.partitionGrant != g.Grant
}

// upNotice returns the notice that a group runs, with the length of its outage if that is known.
func (x *availability) upNotice(group, where string, now int64, tolerated time.Duration) api.Notice {
	n := api.Notice{Timestamp: now, Level: api.LevelInfo, Kind: api.NoticeUp, Group: group, Node: where,
		Text: fmt.Sprintf("%s is running on %s", group, where)}
	measured := x.watched && !x.startUnknown && x.downSince > 0
	lasted := time.Duration(now-x.downSince) * time.Millisecond
	if measured && lasted > 0 {
		n.Since = x.downSince
		n.Text += " after " + phrase.Duration(lasted) + " of downtime"
		if lasted > tolerated {
			n.Level = api.LevelWarn
		}
	}
	return n
}

// runsOn returns the node where all wanted resources of a group run, or "". known is false while the
// status cannot tell, such as after a restart of the owner's daemon.
func runsOn(g *api.GroupStatus) (node string, known bool) {
	all := true
	for _, r := range g.Resources {
		if r.Changing || r.Disabled {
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

// noNodesLeft reports whether groups should run, but every node that could run them is leaving or offline. That is
// reported at once, because soon no daemon may be left to send the report.
func noNodesLeft(s *api.Status) bool {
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
