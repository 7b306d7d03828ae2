package cluster

import (
	"slices"
	"time"

	"haven/config"
)

// runner is this node's side of one group: what of it runs here, and what is
// to be done about it. It acts on the newest entry about the group and on this
// node's right to run anything, and has one operation under way at a time.
type runner struct {
	name    string
	def     config.Group // the definition being acted on; replaced only while all is stopped
	members []*member

	op     uint64 // Start, Stop or Probe under way; 0: none
	at     int    // the member it is about
	cancel bool   // it has been cancelled

	served  bool // this daemon has run it as its owner
	touched bool // it has started or stopped something

	lapsed bool // the right to run it has lapsed and not all of it has stopped since

	// permission to start: the newest grant index a coordinator has named, and
	// the own send time of the question. A start needs one begun after its
	// decision.
	permitIndex uint64
	permitted   Instant
	wanting     bool

	// contest is when a start first found the resource on another machine, and
	// retry when it is tried again.
	contest Instant
	retry   Instant
	decided Instant

	stay        stay
	unwatched   bool     // in maintenance when it was last looked at
	lifetime    Lifetime // of its addresses, as wanted
	lifetimeSet bool     // the kernel has it

	failures []FailureReport // not yet in the log
	cleaned  uint64          // newest cleanup carried out
	since    int64           // it runs, but for restarts, in Unix milliseconds; 1: since before this daemon began

	topic  *topic
	synced uint64        // the change as of which it follows the log
	rests  uint64        // the change as of which nothing is to be done about it before due; 0: something is
	due    time.Duration // on CLOCK_BOOTTIME
	told   GroupReport   // the newest
}

type member struct {
	res      config.Resource
	state    ResourceState
	reason   string
	soft     string   // a monitor's complaint that changes nothing
	began    bool     // this daemon has called its start, or a history that it gave up has one on record
	under    uint64   // the grant under which it was called last
	lacks    string   // what this node lacks for it, as last seen; empty: nothing
	looks    int      // how often that has been seen in a row
	worth    Standing // of this node's copy of its data
	whole    uint64   // see CopyReport
	unsure   bool     // the next verdict may have been asked for too early to say whole
	monitor  uint64   // Monitor under way
	next     Instant
	mute     bool // it has no usable status
	cleaned  bool // an operator has cleaned up after it, and it has not been probed since
	cut      bool // that Monitor has been cancelled
	again    bool // a Suspect came: monitor at once
	unprobed bool // it was started here, and the probe could not ask it

	unjudged bool // its monitor found it failed while it was not to be touched
}

func newRunner(g config.Group, lapsed bool) *runner {
	r := &runner{name: g.Name, def: g, lapsed: lapsed}
	for _, res := range g.Resources {
		r.members = append(r.members, &member{res: res, state: ResourceUnknown})
	}
	return r
}

// syncRunners makes the runners follow the state: one for each group this node
// may run, and for each it still has something of.
func (h *host) syncRunners() {
	if !h.replica.log.hasState() {
		return
	}
	h.dog.looked = true
	s := h.replica.log.state
	if h.listed != h.changes.common { // else no group has come
		h.listed = h.changes.common
		for name, g := range s.Groups {
			if h.runners[name] != nil || !slices.Contains(g.Group.Nodes, h.node) && !g.mayRunOn(h.node) {
				continue
			}
			def := g.definition(h.node)
			if !g.grantedTo(h.node) {
				def.Resources = append(slices.Clone(def.Resources), g.Old...)
			}
			r := newRunner(def, h.lapsed)
			r.topic = h.changes.topic(name)
			h.runners[name], h.order = r, nil
		}
	}
	for _, r := range h.sorted() {
		changed := r.topic.changed()
		if r.synced == changed {
			continue
		}
		r.synced, r.rests = changed, 0
		if g := s.Groups[r.name]; g != nil {
			r.follow(g, g.definition(h.node), g.grantedTo(h.node))
			// What the log has, be it through a snapshot, need not be reported again.
			stored := g.Reported[h.node+" "+h.opts.Start]
			r.failures = slices.DeleteFunc(r.failures, func(f FailureReport) bool { return f.Number <= stored })
		} else if r.allStopped() && r.idle() {
			delete(h.runners, r.name)
			h.order = nil
			h.looked = slices.DeleteFunc(h.looked, func(x *runner) bool { return x == r })
		}
	}
}

// follow takes over what the log says of the group: a definition whose
// resources changed only once everything of the old one has stopped, and an
// operator's cleanup.
func (r *runner) follow(g *groupState, def config.Group, granted bool) {
	if sameResources(r.def.Resources, def.Resources) {
		r.def = def
		for i, m := range r.members {
			m.res = def.Resources[i]
		}
	} else if !r.touched && r.idle() && granted {
		// This daemon has done nothing to the group yet, and the definition it knew
		// was an old one (a snapshot's): what runs here was granted under the present.
		fresh := newRunner(def, r.lapsed)
		r.def, r.members = fresh.def, fresh.members
	} else if r.allStopped() && r.idle() {
		fresh := newRunner(def, false)
		for _, m := range fresh.members {
			if old := r.member(m.res.Name); old != nil && sameResources([]config.Resource{old.res}, []config.Resource{m.res}) {
				m.state = ResourceStopped
			}
		}
		r.def, r.members = fresh.def, fresh.members
	}
	if g.Cleaned > r.cleaned {
		r.cleaned = g.Cleaned
		for _, m := range r.members {
			if m.state == ResourceStopFailed || m.state == ResourceBlocked || m.state == ResourceFailed {
				m.state, m.reason, m.cleaned, m.next = ResourceUnknown, "", true, Instant{}
			}
		}
	}
}

func (r *runner) member(name string) *member {
	for _, m := range r.members {
		if m.res.Name == name {
			return m
		}
	}
	return nil
}

func (r *runner) all(state ResourceState) bool {
	return !slices.ContainsFunc(r.members, func(m *member) bool { return m.state != state })
}

// idle reports whether no operation of the group is under way.
func (r *runner) idle() bool {
	return r.op == 0 && !slices.ContainsFunc(r.members, func(m *member) bool { return m.monitor != 0 })
}

func (r *runner) allStopped() bool { return r.all(ResourceStopped) }

func (r *runner) any(state ResourceState) bool {
	return slices.ContainsFunc(r.members, func(m *member) bool { return m.state == state })
}

// lapse is told that this node's right to run groups has ended. It reports
// whether anything has to be stopped.
func (r *runner) lapse() bool {
	r.permitIndex, r.wanting = 0, false
	if r.allStopped() && r.op == 0 {
		return false
	}
	r.lapsed = true
	return true
}

// earlier are the definitions that come before the member's.
func (r *runner) earlier(i int) []config.Resource {
	var list []config.Resource
	for _, m := range r.members[:i] {
		list = append(list, m.res)
	}
	return list
}
