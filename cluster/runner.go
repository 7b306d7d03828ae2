package cluster

import (
	"cmp"
	"maps"
	"slices"
	"strings"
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

// addressTail is how long the kernel may keep the address of a node whose
// daemon has died after that node's right to it has lapsed, and a stop that
// follows a lapse, taken together.
const addressTail = 5 * time.Second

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
	if h.replica.log == nil || h.replica.log.applied == 0 {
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
	return h.replica.log != nil && h.replica.log.applied > 0
}

// here reports whether the log knows this very life of this node. Before that
// nothing that runs is stopped for want of a grant: the coordinator has not
// had its say about it yet.
func (h *host) here() bool {
	return h.replica.log != nil && !h.replica.healed && h.replica.log.state.Nodes[h.node].here(h.opts.Boot, h.opts.Start)
}

// keeps reports whether what runs of the group may go on running.
func (h *host) keeps(r *runner) bool {
	if r.lapsed || h.leaving || h.survived() {
		return false
	}
	if h.replica.log == nil || h.replica.log.applied == 0 {
		return !h.lapsed || h.outlives(r)
	}
	if !h.here() {
		return !h.lapsed || (h.replica.healed || !h.opts.Hold.IsZero()) && h.outlives(r)
	}
	g := h.replica.log.state.Groups[r.name]
	return g != nil && g.Owner == h.node && (sameResources(g.Group.Resources, r.def.Resources) || sameResources(g.definition(h.node).Resources, r.def.Resources))
}

// inspected takes what this node lacks for a group.
func (h *host) inspected(ev Inspected) {
	if h.looks[ev.Group] != ev {
		h.looks[ev.Group] = ev
		h.touchGroup(ev.Group)
	}
}

// ownedElsewhere reports whether the log has given the group to another node.
func (h *host) ownedElsewhere(r *runner) bool {
	if h.replica.log == nil {
		return false
	}
	g := h.replica.log.state.Groups[r.name]
	return g != nil && g.Owner != "" && g.Owner != h.node
}

// mayStart reports whether the next start may begin, and asks for permission
// if that is what is missing: an echo of a question begun after the decision
// to start, naming the term and the grant that is acted on.
func (h *host) mayStart(r *runner) bool {
	if h.lapsed || !h.here() {
		return false
	}
	if !r.wanting {
		r.wanting, r.decided = true, h.now
		h.replica.up.nudge(true)
	}
	g := h.replica.log.state.Groups[r.name]
	if h.lacksWatchdog(g) {
		return false
	}
	if r.permitIndex == g.Index && r.permitted.Boot >= r.decided.Boot {
		r.wanting = false
		return true
	}
	h.replica.up.nudge(false)
	return false
}

// runnerAsks are the groups for which permission to start is wanted.
func (h *host) runnerAsks() []Permission {
	var ask []Permission
	for _, target := range sortedKeys(h.shots) {
		if sh := h.shots[target]; sh.op == 0 && !sh.done {
			ask = append(ask, Permission{Fence: target})
		}
	}
	for _, r := range h.sorted() {
		if r.wanting {
			ask = append(ask, Permission{Start: r.name})
		}
	}
	return ask
}

// operate gives every group its next operation. One that rests is left alone until there
// is a change that may concern it, or its next monitor is due.
func (h *host) operate() {
	h.looked = h.looked[:0]
	for _, r := range h.sorted() {
		changed := r.topic.changed()
		if r.rests == changed && h.now.Boot < r.due {
			h.wakeIn(r.due - h.now.Boot)
			continue
		}
		h.looked = append(h.looked, r)
		wake, effects := h.wake, len(h.effects)
		h.wake = time.Hour
		h.advance(r)
		r.rests, r.due = 0, h.now.Boot+h.wake
		if len(h.effects) == effects && !r.wanting && (r.retry.IsZero() || h.now.Reached(r.retry)) && r.lifetime != LifetimeForever {
			r.rests = changed
		}
		h.wake = min(h.wake, wake)
	}
	if h.replica.log != nil {
		h.syncRunners()
	}
}

func (h *host) advance(r *runner) {
	h.rememberStay(r)
	if r.op != 0 {
		// Neither a lapse nor another owner waits for a slow start.
		if (r.lapsed || h.ownedElsewhere(r)) && !r.cancel && r.members[r.at].state == ResourceStarting {
			r.cancel = true
			h.emit(Cancel{ID: r.op})
		}
		return
	}
	untouched, unwatched := h.untouched(r)
	h.thaw(r, unwatched)
	for i, m := range r.members {
		if m.state == ResourceUnknown {
			if wait := m.next.Boot - h.now.Boot; wait > 0 {
				h.wakeIn(wait)
			} else if m.monitor == 0 {
				h.run(r, i, Probe)
			}
			return
		}
	}
	if r.allStopped() {
		r.lapsed = false
	}
	if untouched {
		r.wanting = false
		for i, m := range r.members {
			if unwatched {
				h.quiet(m)
			} else {
				h.monitor(r, i, m)
			}
		}
		return
	}
	if h.keeps(r) {
		if !h.unjudged(r) {
			h.advanceUp(r)
		}
	} else {
		r.wanting, r.contest, r.retry = false, Instant{}, Instant{}
		h.advanceDown(r, 0)
	}
	for i, m := range r.members {
		h.monitor(r, i, m)
	}
}

// cancelStarts ends what was about to start: what permitted it is void.
func (h *host) cancelStarts() {
	for _, r := range h.sorted() {
		r.wanting = false
		if r.op != 0 && !r.cancel && r.members[r.at].state == ResourceStarting {
			r.cancel = true
			h.emit(Cancel{ID: r.op})
		}
	}
}

// advanceDown stops what runs, right to left, down to the member first. At a
// lapse the addresses go first: they are what another node would answer for.
// A member that cannot be stopped holds those before it: they may be what it
// stands on.
func (h *host) advanceDown(r *runner, first int) {
	order := make([]int, 0, len(r.members))
	if r.lapsed {
		for i := len(r.members) - 1; i >= first; i-- {
			if r.members[i].res.Address {
				order = append(order, i)
			}
		}
	}
	for i := len(r.members) - 1; i >= first; i-- {
		if !r.lapsed || !r.members[i].res.Address {
			order = append(order, i)
		}
	}
	for _, i := range order {
		switch m := r.members[i]; m.state {
		case ResourceStopped:
		case ResourceStopFailed:
			return
		case ResourceBlocked:
			// No policy lets a node run what it has no right to.
			if !r.lapsed && !h.leaving && !h.ownedElsewhere(r) {
				return
			}
			fallthrough
		default:
			if h.quiet(m) {
				h.run(r, i, Stop)
			}
			return
		}
	}
}

// quiet reports whether no Monitor of the member is under way; one that is, is
// cut short.
func (h *host) quiet(m *member) bool {
	if m.monitor != 0 && !m.cut {
		m.cut = true
		h.emit(Cancel{ID: m.monitor})
	}
	return m.monitor == 0
}

// advanceUp starts what does not run, left to right. A member that failed is
// restarted together with the later ones only.
func (h *host) advanceUp(r *runner) {
	r.served = r.served || h.here()
	for i, m := range r.members {
		switch m.state {
		case ResourceRunning:
			continue
		case ResourceStopFailed, ResourceBlocked:
			return
		case ResourceFailed:
			h.advanceDown(r, i)
			return
		}
		// Stopped. What comes after it stands on it and is stopped before it starts.
		for _, later := range r.members[i+1:] {
			if later.state != ResourceStopped {
				h.advanceDown(r, i+1)
				return
			}
		}
		if h.exhausted(r) || m.lacks != "" {
			r.wanting = false
			return // the coordinator takes the group away
		}
		if !r.retry.IsZero() && !h.now.Reached(r.retry) {
			h.wakeIn(max(r.retry.Boot-h.now.Boot, 0))
			return
		}
		if h.quiet(m) && h.mayStart(r) {
			h.run(r, i, Start)
		}
		return
	}
	r.wanting = false
	if r.since == 0 {
		r.since = 1
		if r.touched {
			r.since = h.now.Wall
		}
	}
}

// exhausted reports whether this node has failed the group often enough that
// it must not be tried here again.
func (h *host) exhausted(r *runner) bool {
	if h.replica.log == nil {
		return true
	}
	g := h.replica.log.state.Groups[r.name]
	if g == nil || g.failedOn(h.node) != nil || len(g.Blocks) > 0 || !g.Wanted || g.Halted != "" {
		return true
	}
	count := map[string]int{}
	for _, f := range g.Failures {
		if f.Node == h.node {
			count[f.Resource] = f.Count
		}
	}
	for _, f := range r.failures {
		res := r.member(f.Resource)
		count[f.Resource]++
		if f.Fatal || f.Block || res == nil {
			return true
		}
		switch res.res.OnFailure {
		case config.FailMove, config.FailStop, config.FailBlock, config.FailFence:
			return true
		}
		if res.res.FailureLimit > 0 && count[f.Resource] >= res.res.FailureLimit {
			return true
		}
	}
	return false
}

// earlier are the definitions that come before the member's.
func (r *runner) earlier(i int) []config.Resource {
	var list []config.Resource
	for _, m := range r.members[:i] {
		list = append(list, m.res)
	}
	return list
}

func (h *host) run(r *runner, i int, a Action) {
	m := r.members[i]
	h.opSeq++
	op := Operation{ID: h.opSeq, Action: a, Group: r.name, Resource: m.res, Earlier: r.earlier(i), Timeout: m.res.MonitorTimeout}
	r.touched = r.touched || a != Probe
	switch a {
	case Probe:
		op.Cleaned = m.cleaned
	case Start:
		m.state, m.began = ResourceStarting, true
		op.Timeout = m.res.StartTimeout
		op.Before = h.hold
		if g := h.replica.log.state.Groups[r.name]; g != nil {
			op.Uncontested = g.Handed && m.under != g.Index // later somebody else may have come
			m.under = g.Index
		}
	case Stop:
		m.state = ResourceStopping
		op.Timeout = m.res.StopTimeout
		if !h.keeps(r) {
			r.since = 0
		}
	}
	r.op, r.at, r.cancel = op.ID, i, false
	if a != Stop {
		m.soft = "" // an interface is still down after the stop: the group would come straight back
	}
	h.touchGroup(r.name)
	h.emit(Operate{op})
}

// monitor asks a running member from time to time whether it still runs well.
// An address that does not run here is asked too: its interface may be down,
// and then it had better stay where it is; and it may have been put here by
// hand.
func (h *host) monitor(r *runner, i int, m *member) {
	standby := m.state == ResourceStopped && (m.res.Address || m.lacks != "")
	if m.state != ResourceRunning && !standby || m.monitor != 0 || r.op != 0 && (standby || r.at == i) || m.mute {
		return
	}
	if m.again {
		m.again = false
	} else {
		if m.res.MonitorInterval <= 0 && m.lacks == "" {
			return
		}
		if left := m.next.Boot - h.now.Boot; left > 0 {
			h.wakeIn(left)
			return
		}
	}
	h.opSeq++
	m.monitor, m.cut = h.opSeq, false
	m.next = h.now.Add(m.interval())
	h.emit(Operate{Operation{ID: m.monitor, Action: Monitor, Group: r.name, Resource: m.res, Earlier: r.earlier(i), Timeout: m.res.MonitorTimeout, Idle: standby}})
}

// lookAgain is how long the first look after something that a node lacks waits, and the
// longest. What the machine itself notices (Suspect) waits for neither.
const lookAgain, lookAgainMost = time.Second, 10 * time.Second

// interval is the time to the next monitor.
func (m *member) interval() time.Duration {
	if m.lacks != "" {
		return min(lookAgain<<min(m.looks, 5), lookAgainMost)
	}
	return m.res.MonitorInterval
}

// lack takes what this node lacks for a resource; empty: nothing. The node is out of the
// question for the group as long as that is so, and nothing has failed.
func (h *host) lack(r *runner, m *member, reason string) {
	if reason == "" {
		m.looks = 0
	} else {
		m.looks++
	}
	if m.lacks == reason {
		return
	}
	switch {
	case m.lacks == "":
		h.note("warn", "lacks", r.name, m.res.Name, "%s/%s cannot run here: %s", r.name, m.res.Name, reason)
	case reason == "":
		h.note("info", "lacks", r.name, m.res.Name, "%s/%s could run here again", r.name, m.res.Name)
	}
	m.lacks = reason
	h.touchGroup(r.name)
}

func (h *host) suspected(group, resource string) {
	if r := h.runners[group]; r != nil {
		if m := r.member(resource); m != nil {
			m.again = true
			h.stir(group)
		}
	}
}

// result takes the end of an operation.
func (h *host) result(ev Result) {
	ev.Reason = strings.TrimPrefix(ev.Reason, string(ev.Action)+": ") // it is said beside it
	for _, r := range h.sorted() {
		if r.op == ev.ID {
			r.op = 0
			h.touchGroup(r.name)
			h.ended(r, r.members[r.at], ev)
			return
		}
		for _, m := range r.members {
			if m.monitor == ev.ID {
				m.monitor = 0
				h.stir(r.name)
				h.monitored(r, m, ev)
				return
			}
		}
	}
}

// unasked begins the complaint about what was started here and now cannot be asked.
const unasked = "it cannot be asked how it is: "

func (h *host) ended(r *runner, m *member, ev Result) {
	m.reason, m.mute, m.cleaned, m.unjudged, m.unprobed = ev.Reason, ev.Outcome == Unmonitored, false, false, false
	if ev.Action == Probe && ev.Outcome == Unable && !m.res.Address && !h.opts.Hold.IsZero() && h.mayHaveStarted(r, m) {
		// A daemon of this boot may have started it, by an entry that this one has not heard is
		// decided. It is asked again when that is known.
		m.state, m.next = ResourceUnknown, h.now.Add(h.replica.keepalive())
		return
	}
	if ev.Outcome == Unable && (ev.Action == Start || m.lacks != "" || m.res.Address || !h.started(r, m)) {
		// Nothing of it can be here: nobody has started it, and nobody could have; it did not
		// run when it was first found missing; or it is an address, of which the kernel knows.
		m.state, m.reason = ResourceStopped, ""
		h.lack(r, m, ev.Reason)
		m.next = h.now.Add(m.interval())
		return
	}
	h.lack(r, m, "")
	if ev.Outcome == Unfinished {
		m.state = ResourceStopFailed
		h.fail(r, m, FailureReport{Action: ev.Action, Block: true, Reason: ev.Reason})
		return
	}
	switch ev.Action {
	case Probe:
		switch ev.Outcome {
		case Running, Soft, Unmonitored:
			m.state, m.reason = ResourceRunning, ""
			m.next = h.now
			if m.mute {
				h.note("info", "found", r.name, m.res.Name, "%s/%s counts as running here: %s", r.name, m.res.Name, ev.Reason)
				return
			}
			h.note("info", "found", r.name, m.res.Name, "%s/%s is running here already", r.name, m.res.Name)
		case Stopped:
			m.state, m.reason = ResourceStopped, ""
		case Unable: // it was started here, and a doubt ends nothing
			m.state, m.reason, m.soft, m.unprobed = ResourceRunning, "", unasked+ev.Reason, true
			m.next = h.now.Add(lookAgain)
			h.note("warn", "soft", r.name, m.res.Name, "%s/%s: %s", r.name, m.res.Name, m.soft)
		default:
			// Nobody knows whether it runs: it is stopped before anything else.
			m.state = ResourceFailed
			h.note("warn", "probe", r.name, m.res.Name, "%s/%s: the probe failed: %s", r.name, m.res.Name, ev.Reason)
		}
	case Start:
		switch ev.Outcome {
		case Contested:
			m.state = ResourceStopped
			if r.contest.IsZero() {
				r.contest = h.now
				h.note("info", "contested", r.name, m.res.Name, "%s/%s: another machine answers for it; it is tried again until the owner before must have let go", r.name, m.res.Name)
			}
			r.retry = h.now.Add(h.replica.keepalive() / 4)
			if h.over(r.contest, h.replica.grace()+addressTail) {
				m.state = ResourceFailed
				r.contest = Instant{}
				h.fail(r, m, FailureReport{Action: Start, Fatal: true, Reason: ev.Reason})
			}
		case Late:
			m.state = ResourceFailed
			r.retry = h.now.Add(h.replica.keepalive() / 4)
		case Running, Unmonitored, Soft:
			m.state, m.reason = ResourceRunning, ""
			r.contest = Instant{}
			m.next = h.now.Add(m.res.MonitorInterval)
			h.note("info", "started", r.name, m.res.Name, "%s/%s started", r.name, m.res.Name)
		default:
			m.state = ResourceFailed
			if r.cancel || r.lapsed || h.leaving {
				return // it was cut short; no failure of the resource
			}
			h.note("error", "start", r.name, m.res.Name, "%s/%s: start failed: %s", r.name, m.res.Name, ev.Reason)
			h.fail(r, m, FailureReport{Action: Start, Fatal: true, Reason: ev.Reason})
		}
	case Stop:
		if ev.Outcome == Stopped {
			m.state = ResourceStopped
			m.reason = ""
			h.note("info", "stopped", r.name, m.res.Name, "%s/%s stopped", r.name, m.res.Name)
			return
		}
		// A failed stop is never guessed away: nothing of the group starts
		// anywhere until an operator has looked at it.
		m.state = ResourceStopFailed
		h.note("error", "stop", r.name, m.res.Name, "%s/%s: stop failed: %s", r.name, m.res.Name, ev.Reason)
		h.fail(r, m, FailureReport{Action: Stop, Block: true, Reason: ev.Reason})
	}
}

// started reports whether a start of the resource here is on record: this node has been
// given the group with it in its present boot, and was not heard to have stopped it since.
func (h *host) started(r *runner, m *member) bool {
	return h.replica.log == nil || m.began || h.startedBy(h.replica.log.state, r, m)
}

func (h *host) startedBy(s *state, r *runner, m *member) bool {
	g := s.Groups[r.name]
	if ns := s.Nodes[h.node]; g == nil || !g.mayRunOn(h.node) || ns != nil && ns.Boot != h.opts.Boot {
		return false
	}
	return g.Granted == nil || slices.ContainsFunc(slices.Concat(g.Granted, g.Old), func(res config.Resource) bool {
		return sameResources([]config.Resource{res}, []config.Resource{m.res})
	})
}

// mayHaveStarted reports whether a start here is in an entry that is stored and that this
// daemon has not heard is decided: an earlier one of this boot may have acted on it.
func (h *host) mayHaveStarted(r *runner, m *member) bool {
	log := h.replica.log
	if log == nil || log.applied == log.last() || h.started(r, m) {
		return false
	}
	s, err := log.stateAtEnd(func(s *state) bool { return !h.startedBy(s, r, m) })
	return s == nil && err == nil
}

// rememberStarts keeps what the log says of starts here: the next one is of another
// history, which knows nothing of them.
func (h *host) rememberStarts() {
	for _, r := range h.runners {
		for _, m := range r.members {
			m.began = h.started(r, m)
		}
	}
}

func (h *host) monitored(r *runner, m *member, ev Result) {
	if m.cut {
		m.cut = false
		return // this node ended it itself
	}
	if r.op != 0 && r.members[r.at] == m {
		return // it is being started or stopped: what the monitor saw is old
	}
	if ev.Reason == "" && ev.Outcome != Stopped && ev.Outcome != Running && ev.Outcome != Unmonitored {
		ev.Reason = "the monitor found it " + string(ev.Outcome)
	}
	if m.unprobed && ev.Outcome != Unable {
		// Only a probe knows what is remembered of its start, such as that its status is of no use.
		m.unprobed, m.soft, m.state, m.next = false, "", ResourceUnknown, Instant{}
		h.touchGroup(r.name)
		return
	}
	soft := ""
	m.unjudged = false
	if m.state == ResourceStopped {
		lacks := ""
		if ev.Outcome == Unable {
			lacks = ev.Reason
		}
		if h.lack(r, m, lacks); lacks != "" {
			m.next = h.now.Add(m.interval())
		}
	}
	switch {
	case ev.Outcome == Unable && m.state == ResourceRunning && m.res.Address:
		// The kernel knows: it is gone, and cannot be here now. It has not failed.
		m.state = ResourceStopped
		h.lack(r, m, ev.Reason)
		m.next = h.now.Add(m.interval())
		return
	case ev.Outcome == Unable && m.state == ResourceRunning:
		soft = unasked + ev.Reason // a doubt ends nothing
	case m.state == ResourceStopped:
		switch ev.Outcome {
		case Running, Soft:
			m.state = ResourceRunning
			h.touchGroup(r.name)
			h.note("warn", "found", r.name, m.res.Name, "%s/%s runs here and was not started by Haven", r.name, m.res.Name)
		case Stopped:
			soft = ev.Reason
		}
	case m.state != ResourceRunning:
		return
	case ev.Outcome == Running || ev.Outcome == Unmonitored:
		if m.reason != ev.Reason {
			m.reason = ev.Reason
			h.touchGroup(r.name)
		}
	case ev.Outcome == Soft:
		soft = ev.Reason
	case ev.Outcome == Stopped && m.res.Address && h.lifetimeEnded(r, m):
		// The kernel has taken it away: it is started again, and has not failed.
		m.state, m.reason = ResourceFailed, "its kernel lifetime had ended"
		h.touchGroup(r.name)
	default:
		if ev.Reason == "" {
			ev.Reason = "it has stopped by itself"
		}
		if m.reason != ev.Reason {
			h.note("error", "failed", r.name, m.res.Name, "%s/%s: %s", r.name, m.res.Name, ev.Reason)
		}
		m.reason = ev.Reason
		if untouched, _ := h.untouched(r); untouched || m.res.OnFailure == config.FailIgnore {
			m.unjudged = m.res.OnFailure != config.FailIgnore
			h.touchGroup(r.name)
			return // it is shown, and that is all
		}
		h.fail(r, m, FailureReport{Action: Monitor, Reason: ev.Reason})
		m.state = ResourceFailed
		if m.res.OnFailure == config.FailBlock || m.res.OnFailure == config.FailFence {
			m.state = ResourceBlocked
		}
	}
	if soft != m.soft {
		m.soft = soft
		h.touchGroup(r.name)
		if soft != "" {
			h.note("warn", "soft", r.name, m.res.Name, "%s/%s: %s", r.name, m.res.Name, soft)
		}
	}
}

// judged takes what this node's copy of a resource is worth.
func (h *host) judged(ev Judged) {
	r := h.runners[ev.Group]
	if r == nil {
		return
	}
	for _, m := range r.members {
		if m.res.Name != ev.Resource {
			continue
		}
		h.sawCopy(m, ev.Standing.Whole)
		if m.worth == ev.Standing {
			continue
		}
		say := func(kind, before, now, begins, ends string) {
			switch {
			case before == "" && now != "":
				h.note("warn", kind, r.name, m.res.Name, "%s/%s "+begins+": %s", r.name, m.res.Name, now)
			case before != "" && now == "":
				h.note("info", kind, r.name, m.res.Name, "%s/%s "+ends, r.name, m.res.Name)
			}
		}
		if m.state == ResourceRunning {
			say("bound", m.worth.Sole, ev.Standing.Sole, "must stay here", "may leave this node again")
		} else {
			say("unfit", m.worth.Unfit, ev.Standing.Unfit, "cannot start here", "could start here again")
		}
		m.worth = ev.Standing
		h.touchGroup(r.name)
	}
}

// lifetimeEnded reports whether an address that is gone went with its kernel
// lifetime: the hold was about to end, or this daemon was not scheduled.
func (h *host) lifetimeEnded(r *runner, m *member) bool {
	if !h.paused.IsZero() && h.now.Longest(h.paused) <= m.res.MonitorInterval+time.Second {
		return true
	}
	return r.lifetime == LifetimeHold && h.now.Longest(h.replica.follow.contact) > 2*h.replica.keepalive()
}

func (h *host) fail(r *runner, m *member, f FailureReport) {
	h.failSeq++
	f.Number, f.Resource = h.failSeq, m.res.Name
	f.Stray = !r.served && h.opts.Hold.IsZero() // no previous daemon of this boot had a hold
	if f.Reason == "" {
		f.Reason = "no reason given"
	}
	r.failures = append(r.failures, f)
	h.touchGroup(r.name)
}

// state sums the group up for the report. "stopped" is a promise: everything
// is known to be stopped and nothing is under way.
func (r *runner) state(keeps bool) GroupState {
	switch {
	case r.any(ResourceStopFailed), r.any(ResourceBlocked):
		return GroupBlocked
	case r.any(ResourceUnknown):
		return GroupUnknown
	case r.op == 0 && r.allStopped() && !keeps:
		return GroupStopped
	case r.all(ResourceRunning):
		if keeps {
			return GroupRunning
		}
		return GroupStopping
	case r.any(ResourceFailed) && r.op == 0:
		return GroupFailed
	case r.allStopped() && r.op == 0:
		return GroupStopped
	case keeps:
		return GroupStarting
	}
	return GroupStopping
}

// stateOf is the state as reported. A runner that still holds an old definition
// knows nothing of the resources of the new one.
func (h *host) stateOf(r *runner) GroupState {
	state := r.state(h.keeps(r))
	if g := h.replica.log.state.Groups[r.name]; state == GroupStopped && g != nil && !sameResources(r.def.Resources, g.Group.Resources) {
		return GroupUnknown
	}
	return state
}

// renewReport looks at what runs here and reports whether that has changed.
func (h *host) renewReport() bool {
	renewed := h.report == 0 || h.told != len(h.runners)
	for _, r := range h.looked {
		if rep := h.reportOf(r); !sameReport(&rep, &r.told) {
			r.told, renewed = rep, true
		}
	}
	proved := h.checkReports()
	if !renewed && slices.Equal(proved, h.proved) {
		return false
	}
	h.proved, h.told = proved, len(h.runners)
	h.report++
	h.changed, h.stale = true, true
	return true
}

// reports are those of all groups, as told last.
func (h *host) reports() []GroupReport {
	all := make([]GroupReport, 0, len(h.runners))
	for _, r := range h.sorted() {
		if r.told.Group != "" {
			all = append(all, r.told)
		}
	}
	return all
}

func (h *host) reportOf(r *runner) GroupReport {
	s := h.replica.log.state
	rep := GroupReport{Group: r.name, State: h.stateOf(r), Since: r.since, Failures: slices.Clone(r.failures),
		Permanent: r.lifetime == LifetimeForever && r.lifetimeSet && !h.replica.busy()}
	if g := s.Groups[r.name]; g != nil {
		rep.Index = g.Index
	}
	if h.replica.healed {
		rep.Served = h.replica.apart(h.replica.follow.from, r.since)
	}
	if look, ok := h.looks[r.name]; ok && look.Digest == s.Digest {
		rep.Look, rep.Looked = cmp.Or(look.Lacks, fitting), look.Digest
	}
	rep.Resources = make([]ResourceStatus, 0, len(r.members))
	for _, m := range r.members {
		why := m.reason
		if m.lacks != "" {
			why, rep.Lacks = m.lacks, cmp.Or(rep.Lacks, m.res.Name+": "+m.lacks)
		}
		if m.soft != "" {
			why, rep.Soft = m.soft, rep.Soft || m.res.Address
		}
		rep.weigh(m.res.Name, m.worth)
		if y, ok := m.copyOf(); ok {
			rep.Copies = append(rep.Copies, y)
		}
		rep.Resources = append(rep.Resources, ResourceStatus{Name: m.res.Name, Agent: m.res.Agent, Node: h.node, State: m.state, Reason: why, Detail: m.worth.Detail})
	}
	return rep
}

// weigh adds what a member's copy of its data is worth: the worst counts.
func (rep *GroupReport) weigh(name string, s Standing) {
	rep.Worth.Rank = max(rep.Worth.Rank, s.Rank)
	if rep.Worth.Unfit == "" && s.Unfit != "" {
		rep.Worth.Unfit = name + ": " + s.Unfit
	}
	if rep.Worth.Sole == "" && s.Sole != "" {
		rep.Worth.Sole = name + ": " + s.Sole
	}
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

func sameReport(x, y *GroupReport) bool {
	return x.Group == y.Group && x.State == y.State && x.Index == y.Index && x.Since == y.Since && x.Served == y.Served && x.Soft == y.Soft && x.Lacks == y.Lacks && x.Look == y.Look && x.Looked == y.Looked && x.Worth == y.Worth && x.Permanent == y.Permanent &&
		slices.Equal(x.Resources, y.Resources) && slices.Equal(x.Copies, y.Copies) && slices.Equal(x.Failures, y.Failures)
}
