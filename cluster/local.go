package cluster

import (
	"slices"
	"time"

	"haven/config"
)

// localGroup is this node's side of one group: what of it runs here, and what is
// to be done about it. It acts on the newest entry about the group and on this
// node's right to run anything, and has one operation under way at a time.
type localGroup struct {
	name      string
	def       config.Group // the definition being acted on; replaced only while all is stopped
	resources []*localResource

	op        uint64 // Start, Stop or Probe under way; 0: none
	at        int    // the member it is about
	cancelled bool   // it has been cancelled

	served  bool // this daemon has run it as its owner
	touched bool // it has started or stopped something

	lapsed bool // the right to run it has lapsed and not all of it has stopped since

	// permission to start: the newest grant index a coordinator has named, and
	// the own send time of the question. A start needs one begun after its
	// decision.
	permitIndex  uint64
	permitted    Instant
	awaitsPermit bool

	// contest is when a start first found the resource on another machine, and
	// retry when it is tried again.
	contest Instant
	retry   Instant
	askedAt Instant

	policy      keepPolicy
	unwatched   bool     // in maintenance when it was last looked at
	lifetime    Lifetime // of its addresses, as wanted
	lifetimeSet bool     // the kernel has it

	failures []FailureReport // not yet in the log
	cleaned  uint64          // newest cleanup carried out
	since    int64           // it runs, but for restarts, in Unix milliseconds; 1: since before this daemon began

	topic     *topic
	synced    uint64        // the change as of which it follows the log
	settledAt uint64        // the change as of which nothing is to be done about it before due; 0: something is
	due       time.Duration // on CLOCK_BOOTTIME
	reported  GroupReport   // the newest
}

type localResource struct {
	def       config.Resource
	state     ResourceState
	reason    string
	soft      string   // a monitor's complaint that changes nothing
	began     bool     // this daemon has called its start, or a history that it gave up has one on record
	grant     uint64   // the grant under which it was called last
	lacks     string   // what this node lacks for it, as last seen; empty: nothing
	lackCount int      // how often that has been seen in a row
	standing  Standing // of this node's copy of its data
	whole     uint64   // see CopyReport
	unsure    bool     // the next verdict may have been asked for too early to say whole
	monitor   uint64   // Monitor under way
	next      Instant
	noStatus  bool // it has no usable status
	cleaned   bool // an operator has cleaned up after it, and it has not been probed since
	cancelled bool // that Monitor has been cancelled
	suspect   bool // a Suspect came: monitor at once
	unprobed  bool // it was started here, and the probe could not ask it

	failedUnmanaged bool // its monitor found it failed while it was not to be touched
}

func newLocalGroup(g config.Group, lapsed bool) *localGroup {
	lg := &localGroup{name: g.Name, def: g, lapsed: lapsed}
	for _, res := range g.Resources {
		lg.resources = append(lg.resources, &localResource{def: res, state: ResourceUnknown})
	}
	return lg
}

// syncGroups makes the runners follow the state: one for each group this node
// may run, and for each it still has something of.
func (h *host) syncGroups() {
	if !h.replica.log.hasState() {
		return
	}
	h.dog.hadLog = true
	s := h.replica.log.state
	if h.listed != h.changes.common { // else no group has come
		h.listed = h.changes.common
		for name, g := range s.Groups {
			if h.groups[name] != nil || !slices.Contains(g.Group.Nodes, h.node) && !g.mayRunOn(h.node) {
				continue
			}
			def := g.definition(h.node)
			if !g.grantedTo(h.node) {
				def.Resources = append(slices.Clone(def.Resources), g.Old...)
			}
			lg := newLocalGroup(def, h.lapsed)
			lg.topic = h.changes.topic(name)
			h.groups[name], h.order = lg, nil
		}
	}
	for _, lg := range h.sorted() {
		changed := lg.topic.changed()
		if lg.synced == changed {
			continue
		}
		lg.synced, lg.settledAt = changed, 0
		if g := s.Groups[lg.name]; g != nil {
			lg.follow(g, g.definition(h.node), g.grantedTo(h.node))
			// What the log has, be it through a snapshot, need not be reported again.
			stored := g.Reported[h.node+" "+h.opts.Start]
			lg.failures = slices.DeleteFunc(lg.failures, func(f FailureReport) bool { return f.Number <= stored })
		} else if lg.allStopped() && lg.idle() {
			delete(h.groups, lg.name)
			h.order = nil
			h.visited = slices.DeleteFunc(h.visited, func(x *localGroup) bool { return x == lg })
		}
	}
}

// follow takes over what the log says of the group: a definition whose
// resources changed only once everything of the old one has stopped, and an
// operator's cleanup.
func (lg *localGroup) follow(g *groupState, def config.Group, granted bool) {
	if sameResources(lg.def.Resources, def.Resources) {
		lg.def = def
		for i, lr := range lg.resources {
			lr.def = def.Resources[i]
		}
	} else if !lg.touched && lg.idle() && granted {
		// This daemon has done nothing to the group yet, and the definition it knew
		// was an old one (a snapshot's): what runs here was granted under the present.
		fresh := newLocalGroup(def, lg.lapsed)
		lg.def, lg.resources = fresh.def, fresh.resources
	} else if lg.allStopped() && lg.idle() {
		fresh := newLocalGroup(def, false)
		for _, lr := range fresh.resources {
			if old := lg.resource(lr.def.Name); old != nil && sameResources([]config.Resource{old.def}, []config.Resource{lr.def}) {
				lr.state = ResourceStopped
			}
		}
		lg.def, lg.resources = fresh.def, fresh.resources
	}
	if g.Cleaned > lg.cleaned {
		lg.cleaned = g.Cleaned
		for _, lr := range lg.resources {
			if lr.state == ResourceStopFailed || lr.state == ResourceBlocked || lr.state == ResourceFailed {
				lr.state, lr.reason, lr.cleaned, lr.next = ResourceUnknown, "", true, Instant{}
			}
		}
	}
}

func (lg *localGroup) resource(name string) *localResource {
	for _, lr := range lg.resources {
		if lr.def.Name == name {
			return lr
		}
	}
	return nil
}

func (lg *localGroup) all(state ResourceState) bool {
	return !slices.ContainsFunc(lg.resources, func(lr *localResource) bool { return lr.state != state })
}

// idle reports whether no operation of the group is under way.
func (lg *localGroup) idle() bool {
	return lg.op == 0 && !slices.ContainsFunc(lg.resources, func(lr *localResource) bool { return lr.monitor != 0 })
}

func (lg *localGroup) allStopped() bool { return lg.all(ResourceStopped) }

func (lg *localGroup) any(state ResourceState) bool {
	return slices.ContainsFunc(lg.resources, func(lr *localResource) bool { return lr.state == state })
}

// lapse is told that this node's right to run groups has ended. It reports
// whether anything has to be stopped.
func (lg *localGroup) lapse() bool {
	lg.permitIndex, lg.awaitsPermit = 0, false
	if lg.allStopped() && lg.op == 0 {
		return false
	}
	lg.lapsed = true
	return true
}

// earlier are the definitions that come before the member's.
func (lg *localGroup) earlier(i int) []config.Resource {
	var list []config.Resource
	for _, lr := range lg.resources[:i] {
		list = append(list, lr.def)
	}
	return list
}
