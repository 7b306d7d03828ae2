package cluster

import (
	"fmt"
	"maps"
	"slices"
)

// host is what may run on this node: its right to run anything, its side of every
// group, the shots it carries out, and its watchdog. It acts on the newest entries
// that the replica has applied and answers the coordinator, whichever node that is.
type host struct {
	*step
	replica *replica

	hold   Instant // until when this node may run what it runs
	lapsed bool    // that has ended
	paused Instant // end of the newest pause

	groups         map[string]*localGroup
	order          []*localGroup        // see sorted
	listed         uint64               // the change as of which every group that may run here has one
	visited        []*localGroup        // where something may have changed since the last look (operate)
	failSeq        int64                // of failures found here, over all groups
	report         uint64               // version of reports
	reportedGroups int                  // how many groups the newest has
	inspections    map[string]Inspected // by group, newest
	checks         []CheckReport        // in the order in which they were first decided
	reportedChecks []CheckReport        // those of the report
	sentTo         answerState

	fenceCalls   map[string]*fenceCall // by target
	permits      map[string]permit     // for shots, by target
	warnedFenced bool                  // told that it was fenced
	devices      map[string]DeviceStatus
	warnedSlow   bool // told that fence_delay is short for a device
	dog          watchdog
	noPing       bool // this node reaches none of the ping hosts
	leave        farewell
}

func newHost(s *step, r *replica) *host {
	return &host{
		step: s, replica: r,
		// What an earlier daemon of this boot left running may run on until its
		// deadline; without one nothing here has a right to run.
		hold: s.opts.Hold, lapsed: s.opts.Hold.IsZero() || s.now.Reached(s.opts.Hold),
		groups: map[string]*localGroup{}, inspections: map[string]Inspected{}, fenceCalls: map[string]*fenceCall{}, permits: map[string]permit{}, devices: map[string]DeviceStatus{},
	}
}

// sorted are the runners by name. Not to be changed.
func (h *host) sorted() []*localGroup {
	if h.order == nil {
		for _, name := range sortedKeys(h.groups) {
			h.order = append(h.order, h.groups[name])
		}
	}
	return h.order
}

// boundHere names the groups that run here and whose data is whole on this node
// alone, and says why.
func (h *host) boundHere() []string {
	var bound []string
	for _, lg := range h.sorted() {
		if untouched, _ := h.untouched(lg); untouched || lg.allStopped() {
			continue
		}
		var rep GroupReport
		for _, lr := range lg.resources {
			rep.weigh(lr.def.Name, lr.standing)
		}
		if rep.Worth.Sole != "" {
			bound = append(bound, fmt.Sprintf("%s (%s)", lg.name, rep.Worth.Sole))
		}
	}
	return bound
}

func (h *host) blocked() bool {
	for _, lg := range h.sorted() {
		if lg.any(ResourceStopFailed) {
			return true
		}
	}
	return false
}

// running names a group that is not known to be stopped.
func (h *host) running() string {
	for _, lg := range h.sorted() {
		if untouched, _ := h.untouched(lg); untouched && lg.op == 0 {
			continue
		}
		if !lg.allStopped() || lg.op != 0 {
			return lg.name
		}
	}
	return ""
}

// keptRunning names a group that runs here and is not to be touched.
func (h *host) keptRunning() string {
	for _, lg := range h.sorted() {
		if untouched, _ := h.untouched(lg); untouched && !lg.allStopped() {
			return lg.name
		}
	}
	return ""
}

// idle reports whether no operation is under way here.
func (h *host) idle() bool {
	for _, lg := range h.sorted() {
		if !lg.idle() {
			return false
		}
	}
	return true
}

// probed reports whether everything here has been asked once whether it runs,
// and whether there is a watchdog: a node is taken in only then, or a group
// would start on the node that was the first to know.
func (h *host) probed() bool {
	if h.watchdogPending() {
		return false
	}
	for _, lg := range h.sorted() {
		if lg.any(ResourceUnknown) {
			return false
		}
	}
	return h.replica.log.hasState()
}

// isIn reports whether the log knows this very life of this node. Before that
// nothing that runs is stopped for want of a grant: the coordinator has not
// had its say about it yet.
func (h *host) isIn() bool {
	return h.replica.log != nil && !h.replica.heal.pending && h.replica.log.state.Nodes[h.node].isIn(h.opts.Boot, h.opts.Start)
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
