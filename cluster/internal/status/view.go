package status

import (
	"maps"
	"reflect"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/consensus"
	"haven/cluster/internal/prediction"
	"haven/cluster/internal/step"
	"haven/cluster/placement"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

const (
	groupsPerStep = 128                  // the most groups that one Step computes; the view of a smaller cluster is never delayed
	stepPause     = 5 * time.Millisecond // the pause between two Steps of a pass

	// A pass is delayed for about as long as a takeover of all groups takes, so that the two do not compete for the
	// processors.
	delayPerGroup = 500 * time.Microsecond
	maxDelay      = time.Second
)

// draft is the coordinator's next view. A pass, which may take several Steps, brings all its groups up to date.
type draft struct {
	outdated clock.Instant // time of the oldest change since the last pass began; zero: none
	urgent   bool          // an operator waits for the effect of a request

	inPass      bool
	next        int           // position of the next group
	paused      clock.Instant // when the pass was last interrupted
	index       uint64        // newest entry when the pass began
	configIndex uint64        // the entry of the configuration when the pass began
	differs     bool          // groups differs from the groups of the last view

	groups []api.GroupStatus
	marks  []groupMark       // for each of groups
	needed map[string]string // by node: api.NodeStatus.Needed, as of the last pass
}

// groupMark says how current the status of a group is.
type groupMark struct {
	validAt step.Revision     // zero if the status must be built again in each pass
	version uint64            // the version of the view in which the group last changed
	needs   map[string]string // by node: why the group needs that node
}

// beginPass begins a pass over the given number of groups.
func (d *draft) beginPass(groups int, l *consensus.Log) {
	if d.groups == nil || groups != len(d.groups) {
		d.groups = make([]api.GroupStatus, groups)
		d.marks = make([]groupMark, groups)
		d.differs = true
	}
	d.outdated = clock.Instant{}
	d.urgent = false
	d.inPass = true
	d.next = 0
	d.index = l.Applied
	d.configIndex = l.State.ConfigIndex
}

// endPass ends a pass, and records for each node why it is needed, according to the first group that needs the node. A
// cluster whose configuration is inert (config.Cluster.Inert) needs no node.
func (d *draft) endPass(inert bool) {
	d.inPass = false
	d.needed = map[string]string{}
	if inert {
		return
	}
	for _, mark := range slices.Backward(d.marks) {
		maps.Copy(d.needed, mark.needs)
	}
}

// RefreshView builds a new view after a change, and sends the view to all nodes. A follower only checks whether the view
// that it has received is still current.
func (rep *Reporter) RefreshView() {
	if !rep.consensus.Active() {
		rep.expireView()
		return
	}
	d := &rep.draft
	if rep.step.Changed && d.outdated.IsZero() {
		d.outdated = rep.step.Now
	}
	if !rep.passIsDue() {
		return
	}
	if finished := rep.continuePass(); !finished {
		return
	}

	v := rep.buildStatus()
	v.Index = d.index
	if last := rep.view; last != nil && !d.differs {
		v.Version = last.Version
		v.Groups = last.Groups
		if reflect.DeepEqual(v, last) {
			return
		}
	} else {
		v.Groups = slices.Clone(d.groups)
	}

	rep.version++
	v.Version = rep.version
	rep.view = v
	rep.stale = false
	d.differs = false
	rep.step.Changed = true
	rep.coordinator.BroadcastView()
}

// expireView marks the view as stale when contact is lost. After a partition the first heartbeat arrives before the next
// view, and the old view would show groups as running that have long stopped. If no new view arrives within a deadtime,
// perhaps because nothing has changed, this node asks the coordinator for a full view.
func (rep *Reporter) expireView() {
	switch {
	case !rep.consensus.InContact():
		rep.stale = true
		rep.contactSince = clock.Instant{}
	case !rep.stale:
	case rep.contactSince.IsZero():
		rep.contactSince = rep.step.Now
	case rep.step.Now.Shortest(rep.contactSince) >= rep.consensus.Deadtime(): // no timer is needed: each heartbeat causes a Step
		rep.consensus.ConfirmView(0)
	}
}

// passIsDue reports whether a pass is to begin or continue now.
func (rep *Reporter) passIsDue() bool {
	d := &rep.draft
	if d.inPass {
		return rep.step.SurelyElapsed(d.paused, stepPause)
	}
	if d.outdated.IsZero() {
		return false
	}
	return d.urgent || rep.step.SurelyElapsed(d.outdated, rep.ViewDelay())
}

// continuePass computes up to groupsPerStep groups, and reports whether the pass is finished.
func (rep *Reporter) continuePass() bool {
	d := &rep.draft
	groups := rep.consensus.Log.State.OrderedGroups()
	if !d.inPass || len(groups) != len(d.groups) || d.configIndex != rep.consensus.Log.State.ConfigIndex {
		d.beginPass(len(groups), rep.consensus.Log)
	}

	forecast := prediction.NewForecast(rep.coordinator.Rules())
	for budget := groupsPerStep; d.next < len(groups); d.next++ {
		g := groups[d.next]
		mark := &d.marks[d.next]
		if rep.step.Cache.IsValid(g.Spec.Name, mark.validAt) {
			continue
		}
		if budget == 0 {
			d.paused = rep.step.Now
			rep.step.WakeIn(stepPause)
			return false
		}
		budget--

		var out api.GroupStatus
		deadline := rep.step.NextDeadline(func() {
			out = rep.groupStatus(g, nil)
			out.Outage = rep.outageOf(&out, g, d.next)
			if out.State == api.GroupRunning && g.Owner != "" {
				forecast.DescribeFailover(&out, g)
			}
			mark.needs = forecast.NeededNodes(g)
		})
		rep.step.WakeIn(deadline)
		mark.validAt = 0
		if deadline == step.Never && !rep.coordinator.IsInTransition(g) {
			mark.validAt = rep.step.Cache.Revision()
		}
		if !reflect.DeepEqual(&out, &d.groups[d.next]) {
			d.groups[d.next] = out
			mark.version = rep.version + 1
			d.differs = true
		}
	}

	d.endPass(rep.consensus.Config().Inert())
	if !d.outdated.IsZero() {
		rep.step.WakeIn(0) // for the next pass
	}
	return true
}

// ViewVersion implements [coordinator.ViewSource].
func (rep *Reporter) ViewVersion() uint64 { return rep.version }

// ExpediteView implements [coordinator.ViewSource].
func (rep *Reporter) ExpediteView() { rep.draft.urgent = true }

// ViewDelay implements [coordinator.ViewSource].
func (rep *Reporter) ViewDelay() time.Duration {
	groups := len(rep.consensus.Log.State.Groups)
	if groups <= groupsPerStep {
		return 0
	}
	return min(time.Duration(groups)*delayPerGroup, maxDelay)
}

// ViewSince implements [coordinator.ViewSource].
func (rep *Reporter) ViewSince(term, base uint64) *protocol.View {
	v := rep.view
	if v == nil || v.Term != term || rep.draft.differs {
		return nil
	}
	out := &protocol.View{Status: *v, Base: base, Total: len(v.Groups)}
	if base > 0 {
		out.Groups = nil
		for i, mark := range rep.draft.marks {
			if mark.version > base {
				out.Groups = append(out.Groups, v.Groups[i])
				out.At = append(out.At, i)
			}
		}
	}
	return out
}

// HandleView accepts a View from the coordinator, unless this node has a newer view or lacks the view's Base.
func (rep *Reporter) HandleView(m *protocol.Message) {
	following := rep.consensus.Follow
	v := m.View
	if rep.coordinator != nil || m.From != following.From || v.Term != following.Term {
		return
	}
	if v.Version <= following.View || v.Base > following.View {
		return
	}

	if m.Supports == api.PreviousVersion {
		v = withIneligible(v)
	}
	next := v.Status
	if v.Base > 0 {
		groups, ok := v.MergeGroups(rep.view)
		if !ok {
			rep.consensus.ConfirmView(0)
			return
		}
		next.Groups = groups
	}
	rep.view = &next
	rep.stale = false
	rep.consensus.ConfirmView(v.Version)
	rep.step.Changed = true
}

// withIneligible completes the view of a coordinator of version 0.6.0, which does not list the ineligible nodes. It does so
// for all groups, because this node's log may not show yet which of them have a service on all nodes.
func withIneligible(v *protocol.View) *protocol.View {
	completed := *v
	completed.Groups = slices.Clone(v.Groups)
	for i, g := range v.Groups {
		completed.Groups[i].Ineligible = placement.Ineligible(g.Why)
	}
	return &completed
}

// CurrentView returns the coordinator's newest view, or nil if this node has no quorum or no usable view. Callers must not
// modify it.
func (rep *Reporter) CurrentView() *api.Status {
	if !rep.hasUsableView() || !rep.Quorate() {
		return nil
	}
	return rep.view
}

// DropView forgets the view, because this node has stepped down or abandoned its lineage.
func (rep *Reporter) DropView() { rep.view = nil }

// Shows reports whether Status includes the changes of a log entry, or has no view to wait for.
func (rep *Reporter) Shows(index uint64) bool {
	log := rep.consensus.Log
	if index == 0 || log == nil || !rep.Quorate() {
		return true
	}
	return rep.view != nil && rep.view.Index >= min(index, log.Applied)
}
