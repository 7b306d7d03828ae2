package local

import (
	"container/heap"
	"container/list"
	"iter"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/step"
	"haven/cluster/protocol"
)

// groupIndex finds the groups of this node that a step concerns, without visiting all groups.
type groupIndex struct {
	operated, synced step.Revision // the newest changes that operate and syncGroups have handled
	queue            []*localGroup // the groups that the next operate advances, even if unchanged
	timers           timers

	awaitingPermit groupSet // the groups that await a start permit, in the order of requestedAt
	unprobed       groupSet // the groups with a resource of unknown state
	active         groupSet // the groups that are not known to be stopped
	services       groupSet // the active groups that have resources other than addresses
	permanent      groupSet // the groups whose addresses must not expire
	runningHooks   groupSet // the groups with a running hook
	reported       groupSet // the groups that have been reported, in the order of localGroup.version
	diskBusy       bool     // whether the store's disk was busy at the last operate
}

// reindex must follow each change of the states of a group's resources.
func (ln *Node) reindex(lg *localGroup) {
	x := &ln.index
	active := lg.active()
	x.awaitingPermit.set(lg, lg.phase == groupAwaitingPermit)
	x.unprobed.set(lg, lg.anyIn(api.ResourceUnknown))
	x.active.set(lg, active)
	x.services.set(lg, active && !lg.def.AddressesOnly())
}

// forgetGroup drops a group that is stopped and no longer configured.
func (ln *Node) forgetGroup(lg *localGroup) {
	lg.on(groupStartWithdrawn)
	ln.dropDatabase(lg)
	ln.reindex(lg)
	ln.index.permanent.set(lg, false)
	ln.index.runningHooks.set(lg, false)
	ln.index.reported.set(lg, false)
	ln.index.timers.set(lg, 0)
	if lg.lifetime != protocol.LifetimeNodeLease {
		ln.leftoverLifetimes[lg.name] = true // the lifetime must stay in force until a new group has probed the addresses
	}
	delete(ln.groups, lg.name)
	ln.advanced = slices.DeleteFunc(ln.advanced, ln.isForgotten)
	ln.sortedCache = nil
	ln.forceFullReport()
}

// isForgotten reports whether forgetGroup has dropped the group.
func (ln *Node) isForgotten(lg *localGroup) bool { return ln.groups[lg.name] != lg }

// enqueue makes the next call of operate advance the group.
func (ln *Node) enqueue(lg *localGroup) {
	if !lg.queued {
		lg.queued = true
		ln.index.queue = append(ln.index.queue, lg)
	}
}

// forEachChanged yields the groups that a change after *seen may affect, and updates *seen.
func (ln *Node) forEachChanged(seen *step.Revision, yield func(*localGroup)) {
	since := *seen
	all := ln.Cache.AllInvalidatedSince(since)
	*seen = ln.Cache.Revision()
	if all {
		for _, lg := range ln.sortedGroups() {
			yield(lg)
		}
		return
	}
	for name := range ln.Cache.InvalidatedSince(since) {
		if lg := ln.groups[name]; lg != nil {
			yield(lg)
		}
	}
}

// takeDue appends to due the groups that are queued, have changed or whose timer has fired, and sorts the result by
// name.
func (ln *Node) takeDue(due []*localGroup) []*localGroup {
	x := &ln.index
	ln.forEachChanged(&x.operated, ln.enqueue)
	for len(x.timers) > 0 && x.timers[0].due <= ln.Now.Boot {
		ln.enqueue(x.timers[0])
		x.timers.set(x.timers[0], 0)
	}
	if busy := ln.consensus.DiskBusy(); busy != x.diskBusy { // see GroupReport.Permanent
		x.diskBusy = busy
		for lg := range x.permanent.all() {
			ln.enqueue(lg)
		}
	}

	for _, lg := range x.queue {
		lg.queued = false
		if !ln.isForgotten(lg) {
			due = append(due, lg)
		}
	}
	x.queue = x.queue[:0]
	slices.SortFunc(due, func(a, b *localGroup) int { return strings.Compare(a.name, b.name) })
	return due
}

// groupSet is a set of groups in the order of their insertion. The zero value is empty.
type groupSet struct {
	order  list.List
	places map[*localGroup]*list.Element
}

// set adds or removes a group. A group that is a member already keeps its place.
func (s *groupSet) set(lg *localGroup, member bool) {
	switch place := s.places[lg]; {
	case place != nil && !member:
		s.order.Remove(place)
		delete(s.places, lg)
	case place == nil && member:
		if s.places == nil {
			s.places = map[*localGroup]*list.Element{}
		}
		s.places[lg] = s.order.PushBack(lg)
	}
}

// all yields the members. The caller must not change the set meanwhile.
func (s *groupSet) all() iter.Seq[*localGroup] {
	return func(yield func(*localGroup) bool) {
		for e := s.order.Front(); e != nil; e = e.Next() {
			if !yield(e.Value.(*localGroup)) {
				return
			}
		}
	}
}

// backward yields the members, the newest first.
func (s *groupSet) backward() iter.Seq[*localGroup] {
	return func(yield func(*localGroup) bool) {
		for e := s.order.Back(); e != nil; e = e.Prev() {
			if !yield(e.Value.(*localGroup)) {
				return
			}
		}
	}
}

func (s *groupSet) empty() bool { return len(s.places) == 0 }

// timers is a heap of the groups that wait for a time, the earliest first.
type timers []*localGroup

// set sets the time, on CLOCK_BOOTTIME, at which a group is due; 0: never.
func (t *timers) set(lg *localGroup, due time.Duration) {
	if lg.due == due {
		return
	}
	if lg.due != 0 {
		heap.Remove(t, lg.timerIndex)
	}
	lg.due = due
	if due != 0 {
		heap.Push(t, lg)
	}
}

func (t timers) Len() int { return len(t) }

func (t timers) Less(i, j int) bool { return t[i].due < t[j].due }

func (t timers) Swap(i, j int) {
	t[i], t[j] = t[j], t[i]
	t[i].timerIndex, t[j].timerIndex = i, j
}

func (t *timers) Push(x any) {
	lg := x.(*localGroup)
	lg.timerIndex = len(*t)
	*t = append(*t, lg)
}

// Pop implements heap.Interface.
func (t *timers) Pop() any {
	last := (*t)[len(*t)-1]
	*t = (*t)[:len(*t)-1]
	return last
}
