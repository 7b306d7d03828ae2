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

	runners map[string]*runner
	order   []*runner            // see sorted
	listed  uint64               // the change as of which every group that may run here has one
	looked  []*runner            // where something may have changed since the last look (operate)
	failSeq int64                // of failures found here, over all groups
	report  uint64               // version of reports
	told    int                  // how many groups the newest has
	looks   map[string]Inspected // by group, newest
	checks  []CheckReport        // in the order in which they were first decided
	proved  []CheckReport        // those of the report
	said    spoken

	shots    map[string]*shooting // by target
	permits  map[string]permit    // for shots, by target
	stunned  bool                 // told that it was fenced
	devices  map[string]DeviceStatus
	slowShot bool // told that fence_delay is short for a device
	dog      dog
	noPing   bool // this node reaches none of the ping hosts
	leave    farewell
}

func newHost(s *step, r *replica) *host {
	return &host{
		step: s, replica: r,
		// What an earlier daemon of this boot left running may run on until its
		// deadline; without one nothing here has a right to run.
		hold: s.opts.Hold, lapsed: s.opts.Hold.IsZero() || s.now.Reached(s.opts.Hold),
		runners: map[string]*runner{}, looks: map[string]Inspected{}, shots: map[string]*shooting{}, permits: map[string]permit{}, devices: map[string]DeviceStatus{},
	}
}

// sorted are the runners by name. Not to be changed.
func (h *host) sorted() []*runner {
	if h.order == nil {
		for _, name := range sortedKeys(h.runners) {
			h.order = append(h.order, h.runners[name])
		}
	}
	return h.order
}

// boundHere names the groups that run here and whose data is whole on this node
// alone, and says why.
func (h *host) boundHere() []string {
	var bound []string
	for _, r := range h.sorted() {
		if untouched, _ := h.untouched(r); untouched || r.allStopped() {
			continue
		}
		var rep GroupReport
		for _, m := range r.members {
			rep.weigh(m.res.Name, m.worth)
		}
		if rep.Worth.Sole != "" {
			bound = append(bound, fmt.Sprintf("%s (%s)", r.name, rep.Worth.Sole))
		}
	}
	return bound
}

func (h *host) blocked() bool {
	for _, r := range h.sorted() {
		if r.any(ResourceStopFailed) {
			return true
		}
	}
	return false
}

// running names a group that is not known to be stopped.
func (h *host) running() string {
	for _, r := range h.sorted() {
		if untouched, _ := h.untouched(r); untouched && r.op == 0 {
			continue
		}
		if !r.allStopped() || r.op != 0 {
			return r.name
		}
	}
	return ""
}

// keptRunning names a group that runs here and is not to be touched.
func (h *host) keptRunning() string {
	for _, r := range h.sorted() {
		if untouched, _ := h.untouched(r); untouched && !r.allStopped() {
			return r.name
		}
	}
	return ""
}

// idle reports whether no operation is under way here.
func (h *host) idle() bool {
	for _, r := range h.sorted() {
		if !r.idle() {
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
	for _, r := range h.sorted() {
		if r.any(ResourceUnknown) {
			return false
		}
	}
	return h.replica.log.hasState()
}

// here reports whether the log knows this very life of this node. Before that
// nothing that runs is stopped for want of a grant: the coordinator has not
// had its say about it yet.
func (h *host) here() bool {
	return h.replica.log != nil && !h.replica.heal.pending && h.replica.log.state.Nodes[h.node].here(h.opts.Boot, h.opts.Start)
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
