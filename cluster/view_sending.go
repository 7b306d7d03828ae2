package cluster

import (
	"reflect"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/coordinator"
	"haven/cluster/protocol"
)

// refreshView makes a new view after a change, and sends it to all nodes.
func (c *Core) refreshView() {
	if !c.consensus.Active() || !c.draftGroups() {
		return
	}
	r, d := c.consensus, &c.coordinator.Draft
	v := c.buildStatus()
	v.Index = d.Index
	if last := r.View; last != nil && !d.Differs {
		if v.Version, v.Groups = last.Version, last.Groups; reflect.DeepEqual(v, last) {
			return
		}
	} else {
		v.Groups = slices.Clone(d.Groups)
	}
	r.ViewSeq++
	v.Version, d.Differs = r.ViewSeq, false
	r.View, c.Changed = v, true
	c.coordinator.BroadcastView()
}

// draftGroups works out the next slice of groups if that is due, and reports whether it has ended a pass.
func (c *Core) draftGroups() bool {
	d, s := &c.coordinator.Draft, c.consensus.Log.State
	if c.Changed && d.Outdated.IsZero() {
		d.Outdated = c.Now
	}
	if d.Passing && !c.SurelyElapsed(d.Paused, coordinator.ViewPause) ||
		!d.Passing && (d.Outdated.IsZero() || !d.Urgent && !c.SurelyElapsed(d.Outdated, coordinator.ViewDelay(len(s.Groups)))) {
		return false
	}
	groups := c.coordinator.Groups()
	if !d.Passing || len(groups) != len(d.Groups) || d.ConfigIndex != s.ConfigIndex {
		d.Begin(len(groups), c.consensus.Log)
	}
	forecast := c.coordinator.NewForecast()
	for left := coordinator.ViewSlice; d.Next < len(groups); d.Next++ {
		g, mark := &groups[d.Next], &d.Marks[d.Next]
		changed, open := g.Topic.Changed(), c.PendingTimers
		if mark.ValidAt == changed {
			continue
		}
		if left--; left < 0 {
			d.Paused = c.Now
			c.WakeIn(coordinator.ViewPause)
			return false
		}
		status := c.groupStatus(g.Group, nil)
		if status.State == api.GroupRunning && g.Owner != "" {
			status.Stranded = forecast.Stranded(g.Group)
		}
		mark.ValidAt = c.coordinator.SettledAt(g.Group, changed, open)
		if !reflect.DeepEqual(&status, &d.Groups[d.Next]) {
			d.Groups[d.Next], mark.Version, d.Differs = status, c.consensus.ViewSeq+1, true
		}
	}
	if d.Passing = false; !d.Outdated.IsZero() {
		c.WakeIn(0) // for the next pass
	}
	return true
}

// viewed takes a View from the coordinator, if it is newer than the last one and builds on that.
func (c *Core) viewed(m *protocol.Message) {
	r, v := c.consensus, m.View
	if c.coordinator != nil || m.From != r.Follow.From || v.Term != r.Follow.Term || v.Version <= r.Follow.View || v.Base > r.Follow.View {
		return
	}
	next := v.Status
	if v.Base > 0 {
		var ok bool
		if next.Groups, ok = v.MergeGroups(r.View); !ok {
			r.Follow.View = 0 // asks for all of it
			return
		}
	}
	r.View, r.Follow.View, c.Changed = &next, v.Version, true
}

// Shows reports whether Status shows what an entry of the log has changed. With many groups that
// takes a moment longer than the Reply to an order.
func (c *Core) Shows(index uint64) bool {
	r := c.consensus
	return index == 0 || r.Log == nil || !c.quorate() || r.View != nil && r.View.Index >= min(index, r.Log.Applied)
}
