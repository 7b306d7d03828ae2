package simulation

import (
	"fmt"
	"slices"
	"time"

	"haven/agents"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/resources/verdict"
)

// actualState is the actual state of a resource.
type actualState uint8

const (
	stateStopped actualState = iota
	stateRunning
)

// resource is a resource on one node, in one boot.
type resource struct {
	n     *node
	id    string // its config.ResourceID, as GROUP/RESOURCE
	key   string // GROUP/RESOURCE, as a daemon has last named it
	group string
	def   config.Resource // as last started or probed
	state actualState
	// op is the Start or Stop in progress. stuck is an abandoned one that cannot
	// be killed and may still complete.
	op    *operation
	stuck *operation

	hung      bool          // its check fails until it is stopped
	warmUntil time.Duration // its check fails until then, because it has just been started
	warmup    time.Duration // how long its last start waited for the check, if it passed

	operatedAt time.Duration // when its last operation of any kind began

	expires  time.Duration     // of an address that is no longer re-armed; zero: never
	lifetime protocol.Lifetime // kind of lifetime of an address
	// expired means that the kernel has removed this address, or that a probe has missed it and cannot tell why. It
	// lasts until the daemon knows that the address runs.
	expired bool

	// The current daemon's knowledge.
	knownRunning   bool // known to run
	unchecked      bool // the last check was Unable: if started here, it counts as running
	falselyRunning bool // its status has reported "running" regardless of the actual state
	stopUnable     bool // the last stop was Unable: if started here, the stop has failed
	unstoppable    bool // its last stop has not succeeded, or an operation could not be killed
	changedAt      time.Duration
	lastMonitor    monitorResult // of an address; zero: no MonitorNow will come

	foreign bool // another manager has started it, and it has not been adopted
	unarmed bool // its address still has the lifetime that the other manager gave it

	givenUp bool // a cleanup has left its stop to the operator, and no operation of it was requested since

	refusedIn string // the lineage that has found the foreign resource, and has refused to adopt it

	ran bool // it ran here, and no daemon has seen it stopped since

	mark verdict.Mark // as package resources records it
}

// isScript reports whether the agent is a script, whose status may be unusable.
func (r *resource) isScript() bool {
	return !r.def.Address && !r.def.Exclusive && r.def.Agent != "ipvs" && r.def.Replication == ""
}

// resourceFaults holds the faults injected into a resource on a node, until `repair`.
type resourceFaults struct {
	failStart, failStop, failMonitor bool
	hangStart, hangStop, hangMonitor bool
	unkillable                       bool          // a hung operation cannot be killed
	hangAll                          bool          // even the stop of a stopped resource hangs, as its probe does
	failCheck                        bool          // it runs, but its check fails
	warmup                           time.Duration // its check passes only this long after each start
	dieAfter                         time.Duration // it dies this long after each start
	slowStart, slowStop              time.Duration // it takes this long, within its timeout
	noStatus                         bool          // its status always says stopped
	soft                             bool          // its monitor returns a warning
	restarting                       bool          // an administrator is restarting it
	upgrading                        bool          // its package has stopped it, and the agent starts it again afterwards
	installing                       bool          // other packages are being installed
	alwaysRunning                    bool          // its status is always "running", even after a stop
	late                             bool          // its starts miss their deadline
	unable                           bool          // the node lacks a prerequisite: every operation returns Unable
	unanswered                       bool          // like unable, but the agent merely gets no answer, as from a frozen systemd
	shortage                         bool          // the node has a shortage: no operation of it has a result
	needsEarlier                     bool          // its agent fails while the resource before it is not running
	addressTaken                     bool          // a machine outside the cluster has the address
}

// lacksEarlier reports whether the operation fails because the resource before its own is not running.
func lacksEarlier(o *operation) bool {
	if !o.r.faults().needsEarlier || len(o.op.Earlier) == 0 {
		return false
	}
	earlier := o.n.findResource(o.op.Group, o.op.Earlier[len(o.op.Earlier)-1])
	return earlier == nil || earlier.state != stateRunning
}

// anyButNoStatus reports whether there is a fault other than an unusable status, which is permanent.
func (f *resourceFaults) anyButNoStatus() bool { return *f != resourceFaults{noStatus: f.noStatus} }

// reportShortage tells the daemon whether the node has a shortage.
func (n *node) reportShortage() {
	short := false
	for _, t := range n.faults {
		short = short || t.shortage
	}
	if n.daemon != nil && n.daemon.shortage != short {
		n.daemon.shortage = short
		n.deliver(protocol.ShortageChanged{Short: short})
	}
}

// present reports whether the resource runs, is being started, or an unkillable
// start may still complete.
func (r *resource) present() bool {
	if r.state == stateRunning {
		return true
	}
	starting := r.op != nil && r.op.op.Action == api.Start && r.op.outcome != api.AddressInUse
	mayStartLate := r.stuck != nil && r.stuck.op.Action == api.Start
	return starting || mayStartLate
}

// knownPresent reports whether the resource is present, and the daemon has seen it run or is operating on it.
func (r *resource) knownPresent() bool { return r.present() && (r.knownRunning || r.op != nil) }

func (r *resource) set(t actualState) {
	if r.state == t {
		return
	}
	r.state = t
	r.hung = false
	r.ran = r.ran || t == stateRunning
	r.foreign = r.foreign && t == stateRunning
	if !r.foreign {
		r.refusedIn = ""
	}
	r.unarmed = r.unarmed && t == stateRunning
	r.expires = 0
	r.lifetime = protocol.LifetimeNodeLease
	r.changedAt = r.n.w.now
	if s := r.server(); s != nil {
		s.syncWithResource(r)
	}
	if c := r.volumeCopy(); c != nil {
		c.primary = t == stateRunning
	}
	r.observeState()
	r.n.w.rules.checkOwnersOf(r)
	if r.def.Address {
		r.n.networkChanged()
	}
}

// operation is one call of an agent. It is a process group of its own: it
// survives the daemon and pauses with the machine.
type operation struct {
	op         protocol.Operation
	n          *node
	boot       int
	generation uint64 // of the daemon that issued it
	r          *resource
	begun      bool
	ended      bool
	cancelled  bool
	at         time.Duration // when it began
	due        time.Duration // when it ends, unless killed
	outcome    api.Outcome
	effect     actualState // the resource's state afterwards
	reason     string
	answer     agents.Outcome // of a probe or monitor, before the daemon has judged it

	overlapsRehearsal bool // it may have seen the processes in a sandbox
}

func (n *node) operate(op protocol.Operation) {
	o := &operation{op: op, n: n, boot: n.boots, generation: n.daemon.generation}
	n.followResource(op.Group, op.Resource)
	n.w.rules.checkOperation(o)
	if r := n.byKey[op.Group+"/"+op.Resource.Name]; r != nil {
		r.givenUp = false
	}
	n.daemon.ops = append(n.daemon.ops, o)
	o.meetSandboxes()
	n.w.push(n.w.between(200*time.Microsecond, 2*time.Millisecond), event{kind: evBegin, node: n, op: o})
}

// daemonAlive reports whether the daemon that issued the operation still runs.
func (o *operation) daemonAlive() bool {
	return o.n.daemon != nil && o.n.daemon.generation == o.generation && o.n.boots == o.boot
}

func (o *operation) begin() {
	n := o.n
	w := o.n.w
	if o.ended || !o.daemonAlive() {
		return
	}
	if o.cancelled {
		o.deliverResult(api.Failed, "cancelled")
		return
	}
	if n.daemon.paused {
		// The daemon launches operations, so this one waits until it resumes.
		w.push(time.Millisecond, event{kind: evBegin, node: n, op: o})
		return
	}
	now := n.clocks()
	if !o.op.Before.IsZero() && now.Reached(o.op.Before) {
		o.deliverResult(api.Late, "the right to begin had ended")
		return
	}
	if n.faultsOf(o.op.Group + "/" + o.op.Resource.Name).shortage {
		w.after(time.Second, func() { o.deliverResult(api.NoResult, "too many open files") })
		return
	}

	r := o.operand()
	o.r = r
	o.begun = true
	o.at = w.now
	r.operatedAt = w.now
	if o.op.Action == api.Start {
		tooLateToArm := o.op.Resource.Address && !o.op.Before.IsZero() && !n.shortLease && n.leaseLeft() < lastRearm
		if r.faults().late || tooLateToArm {
			o.deliverResult(api.Late, "too little time is left to arm the address's lifetime")
			return
		}
		r.def = o.op.Resource
	}
	if w.opts.Notes != nil {
		w.opts.Notes(fmt.Sprintf("%8.3f   %s begins %s of %s", w.now.Seconds(), n.name, o.op.Action, r.key))
	}
	w.rules.onOperationBegin(o)
	if w.violation != nil {
		return
	}
	if r.stuck != nil {
		// An unkillable operation is still running.
		o.outcome = api.Unfinished
		o.effect = r.state
		o.reason = "an earlier " + string(r.stuck.op.Action) + " is still alive"
		o.scheduleFinish(min(o.op.Timeout, 50*time.Millisecond))
		return
	}

	t := r.faults()
	switch o.op.Action {
	case api.Start:
		o.beginStart(r, t)
	case api.Stop:
		o.beginStop(r, t)
	default:
		o.beginCheck(r, t)
	}
}

func (o *operation) beginStart(r *resource, t *resourceFaults) {
	n := o.n
	w := o.n.w
	if s := r.server(); s != nil {
		s.recordStart(r.group)
	}
	r.op = o
	r.distrustStatus()
	o.outcome = api.Running
	o.effect = stateRunning
	if t.noStatus {
		o.outcome = api.Unmonitored
	}
	took := o.drawDuration(10*time.Millisecond, 800*time.Millisecond)
	switch {
	case t.unable:
		o.outcome = api.Unable
		o.effect = r.state
		o.reason = "its program is missing"
	case t.hangStart:
		o.outcome = api.Failed
		o.effect = stateStopped
		o.reason = "the start hangs"
		if t.unkillable {
			o.outcome = api.Unfinished
		}
		took = o.op.Timeout
	case n.hasAddressConflict(o):
		o.outcome = api.AddressInUse
		o.effect = r.state
		o.reason = "another machine answers for it"
	case t.failStart:
		o.outcome = api.Failed
		o.effect = stateStopped
		o.reason = "the start fails"
	case r.state == stateRunning:
		took = o.drawDuration(5*time.Millisecond, 50*time.Millisecond)
	case t.slowStart > 0:
		took = o.withinTimeout(t.slowStart, o.op.Resource.OwnStartTimeout)
	case r.server() != nil:
		r.server().beginPromotion(o)
	}
	if o.outcome == api.Running && o.op.Resource.Check != nil {
		took = o.awaitCheck(took)
	}
	o.observeStart()
	w.rules.checkOwnersOf(r)
	if o.effect == stateRunning && t.dieAfter > 0 {
		boot := o.n.boots
		w.after(took+t.dieAfter, func() {
			sameBoot := n.boots == boot && n.powered
			repaired := r.faults().dieAfter <= 0
			if sameBoot && r.state == stateRunning && !repaired {
				r.die(false)
			}
		})
	}
	o.scheduleFinish(took)
}

// withinTimeout limits the duration of a slow operation, unless a unit's own timeout applies.
func (o *operation) withinTimeout(d time.Duration, own bool) time.Duration {
	if own {
		return d
	}
	return min(d, o.op.Timeout)
}

// hasAddressConflict reports whether the probe for a duplicate address is answered.
func (n *node) hasAddressConflict(o *operation) bool {
	if !o.op.Resource.Address || o.op.Uncontested {
		return false
	}
	return o.r.faults().addressTaken || slices.ContainsFunc(n.w.nodes, func(other *node) bool {
		if other == n || !other.powered || other.suspended {
			return false
		}
		hasAddress := func(r *resource) bool { return r.state == stateRunning && sameDefinition(r.def, o.op.Resource) }
		return slices.ContainsFunc(other.resources, hasAddress) && n.w.net.sharesLink(n, other)
	})
}

func (o *operation) beginStop(r *resource, t *resourceFaults) {
	r.op = o
	r.distrustStatus()
	o.outcome = api.Stopped
	o.effect = stateStopped
	took := o.drawDuration(10*time.Millisecond, 600*time.Millisecond)
	switch {
	case t.unable:
		o.outcome = api.Unable
		o.effect = r.state
		o.reason = "its program is missing"
	case lacksEarlier(o):
		o.outcome = api.Failed
		o.effect = r.state
		o.reason = "the resource before it is down"
	case t.alwaysRunning:
		o.outcome = api.Failed
		o.effect = r.state
		o.reason = "its status still says that it runs"
	case t.hangAll:
		o.outcome = api.Failed
		o.effect = r.state
		o.reason = "the stop hangs"
		took = o.op.Timeout
	case r.state == stateStopped:
		took = o.drawDuration(5*time.Millisecond, 50*time.Millisecond)
	case t.hangStop:
		o.outcome = api.Failed
		o.effect = stateRunning
		o.reason = "the stop hangs"
		if t.unkillable {
			o.outcome = api.Unfinished
		}
		took = o.op.Timeout
	case t.failStop:
		o.outcome = api.Failed
		o.effect = stateRunning
		o.reason = "the stop fails"
	case t.slowStop > 0:
		took = o.withinTimeout(t.slowStop, o.op.Resource.OwnStopTimeout && !o.op.Urgent)
	}
	o.scheduleFinish(took)
}

// beginCheck begins a probe or monitor. Its outcome is determined when it ends.
func (o *operation) beginCheck(r *resource, t *resourceFaults) {
	took := o.drawDuration(5*time.Millisecond, 100*time.Millisecond)
	if o.op.CheckFailing && t.failCheck {
		took = min(took+o.op.Resource.Check.Timeout, o.op.Timeout) // the driver probes first, and may get no answer
	}
	if t.hangMonitor {
		took = o.op.Timeout
	}
	o.scheduleFinish(took)
}

// drawDuration draws a duration; addresses are quick.
func (o *operation) drawDuration(lo, hi time.Duration) time.Duration {
	if !o.n.w.opts.Noise {
		return lo
	}
	if o.op.Resource.Address {
		hi = 15 * time.Millisecond
		lo = time.Millisecond
	}
	return min(lo+time.Duration(o.n.w.agentRandom.Int64N(int64(max(hi-lo, 1)))), o.op.Timeout)
}

func (o *operation) scheduleFinish(after time.Duration) {
	if o.op.Timeout <= 0 {
		o.n.w.violate("contract", "%s: %s of %s/%s without a timeout",
			o.n.name, o.op.Action, o.op.Group, o.op.Resource.Name)
		return
	}
	o.due = o.n.w.now + after
	o.n.w.push(after, event{kind: evEnd, node: o.n, op: o})
}

// finish ends the operation, normally or by timeout.
func (o *operation) finish() {
	if o.ended || o.n.boots != o.boot || !o.n.powered || !o.begun {
		return
	}
	if o.needsHungDisk() {
		o.waitForDisk()
		return
	}
	if o.waitsForVolume() {
		return
	}
	r := o.r
	w := o.n.w
	switch o.op.Action {
	case api.Start, api.Stop:
		if r.stuck == nil {
			if o.outcome == api.Unfinished {
				o.abandon()
			} else {
				o.applyEffect(o.effect)
			}
		}
	default:
		o.finishCheck()
	}
	w.rules.onOperationEnd(o)
	o.deliverResult(o.outcome, o.reason)
}

// finishCheck determines the outcome of a probe or monitor.
func (o *operation) finishCheck() {
	r := o.r
	w := o.n.w
	t := r.faults()
	if o.op.Cleaned && t.noStatus && r.stuck == nil && r.state == stateRunning {
		// An operator who requests a cleanup has stopped the resource by hand.
		w.tracef("an operator stops %s on %s", r.key, o.n.name)
		r.set(stateStopped)
	}
	switch {
	case o.op.NoStatus && o.op.Resource.Check != nil && r.state == stateStopped:
		o.outcome = api.Failed
		o.reason = "its check fails"
	case o.op.NoStatus:
		o.outcome = api.Unmonitored
	case o.op.Action == api.Probe && t.hangMonitor && t.unkillable:
		o.outcome = api.Unfinished
		o.reason = "the probe cannot be killed"
	case lacksEarlier(o):
		o.outcome = api.Failed
		o.reason = "the resource before it is down"
	case t.upgrading && o.op.MayRestart && r.state == stateRunning:
		o.outcome = api.Upgrading
		o.reason = "it is stopped for the upgrade of its package"
	default:
		found := r.monitor()
		o.outcome = found.outcome
		o.reason = found.reason
		if o.findsUnhealthy() {
			o.outcome = api.Unhealthy
			o.reason = "its check fails"
		}
		r.falselyRunning = r.falselyRunning || t.alwaysRunning && o.outcome == api.Running
	}
	o.judgeAnswer()
}

// judgeAnswer turns the agent's answer to a probe or monitor into its outcome, by the rules of the real daemon.
func (o *operation) judgeAnswer() {
	t := o.r.faults()
	o.answer = agents.Outcome(o.outcome)
	switch {
	case !o.answer.Valid():
		return // the outcome is that of the resource's check
	case o.answer == agents.Unable && t.unanswered:
		o.answer = agents.Unanswered
	case o.answer == agents.Stopped && t.noStatus:
		o.answer = agents.Undetectable
	}
	outcome, reason := verdict.Of(o.facts())
	o.outcome = outcome
	o.reason = reason.String()
}

// facts returns what the daemon has observed of the operation.
func (o *operation) facts() *verdict.Facts {
	return &verdict.Facts{Op: o.op, Report: agents.Report{Outcome: o.answer, Reason: o.reason, Cause: o.reason}, Mark: o.r.mark}
}

// monitor returns what the resource's agent would report now.
func (r *resource) monitor() monitorResult {
	switch t := r.faults(); {
	case r.stuck != nil:
		return monitorResult{api.Unfinished, "an earlier " + string(r.stuck.op.Action) + " is still alive"}
	case t.unable:
		return monitorResult{api.Unable, "its program is missing"}
	case t.alwaysRunning:
		return monitorResult{outcome: api.Running}
	case t.hangMonitor:
		return monitorResult{api.Failed, "the monitor hangs"}
	case r.def.Address && r.n.isUnplugged() && r.state == stateRunning:
		return monitorResult{api.Soft, "its interface has no carrier"}
	case r.state == stateStopped && (t.soft || r.n.isUnplugged()) && r.def.Address:
		return monitorResult{api.Stopped, "its interface has no carrier"} // as it would say if it ran here
	case t.noStatus || r.state == stateStopped:
		return monitorResult{outcome: api.Stopped}
	case t.failMonitor || r.server() != nil && r.server().hung:
		return monitorResult{api.Failed, "it runs badly"}
	case t.restarting:
		return monitorResult{api.Restarting, "it is starting"}
	case t.soft:
		return monitorResult{api.Soft, "its monitor warns"}
	case r.volumeCopy() != nil:
		return r.volumeCopy().monitor()
	}
	return monitorResult{outcome: api.Running}
}

// applyEffect applies the operation's effect.
func (o *operation) applyEffect(effect actualState) {
	r := o.r
	w := o.n.w
	if r.op == o {
		r.op = nil
	}
	if o.op.Action == api.Stop && r.def.Address && r.state == stateStopped {
		effect = stateStopped // it has expired meanwhile, and a stop that fails does not add it again
	}
	if r.state != effect {
		switch {
		case effect == stateRunning && o.op.Drain > 0:
			w.tracef("%s starts %s, and forwards its old connections", o.n.name, r.key)
		case o.op.Action == api.Stop && o.op.Drain > 0:
			w.tracef("%s stops %s, and keeps its connections for %v", o.n.name, r.key, o.op.Drain)
		case effect == stateRunning:
			w.tracef("%s starts %s", o.n.name, r.key)
		case o.op.Action == api.Stop:
			w.tracef("%s stops %s", o.n.name, r.key)
		}
	}
	if o.op.Action == api.Stop && o.op.Drain > 0 && effect == stateStopped {
		o.n.drain(o.op)
	}
	if o.reason != "" {
		w.tracef("%s %s of %s: %s", o.n.name, o.op.Action, r.key, o.reason)
	}
	before := r.state
	r.set(effect)
	w.rules.checkOwnersOf(r)
	if effect == stateRunning && r.def.Address && before != effect {
		if !o.n.responsive() {
			// Added by a process that outlived its daemon: it is not re-armed.
			r.expires = w.now + w.lifetime(1)
		}
		o.n.setAddressTimer()
	}
}

// maxUnkillableTime is the longest lifetime of an unkillable operation.
const maxUnkillableTime = time.Minute

// abandon leaves an operation that cannot be killed behind; it may complete, or
// end without effect, much later.
func (o *operation) abandon() {
	r := o.r
	w := o.n.w
	if r.op == o {
		r.op = nil
	}
	r.stuck = o
	w.tracef("%s %s of %s cannot be killed", o.n.name, o.op.Action, r.key)
	boot := o.n.boots
	late := maxUnkillableTime / 2
	if w.opts.Noise {
		late = time.Second + time.Duration(w.agentRandom.Int64N(int64(maxUnkillableTime-time.Second)))
	}
	w.after(late, func() {
		if o.n.boots != boot || !o.n.powered || r.stuck != o {
			return
		}
		r.stuck = nil
		switch {
		case r.volumeCopy() != nil: // its role changes only with the kernel's consent
		case o.op.Action == api.Start:
			w.tracef("%s late start of %s completes", o.n.name, r.key)
			r.set(stateRunning)
		default:
			w.tracef("%s late stop of %s completes", o.n.name, r.key)
			r.set(stateStopped)
		}
		w.rules.checkOwnersOf(r)
	})
}

// deliverResult delivers the result to the daemon that started the operation.
func (o *operation) deliverResult(outcome api.Outcome, reason string) {
	if o.ended {
		return
	}
	o.ended = true
	if o.daemonAlive() {
		outcome, reason = o.passRehearsalGate(outcome, reason)
	}
	o.outcome = outcome
	o.reason = reason
	if !o.daemonAlive() {
		return
	}
	d := o.n.daemon
	if i := slices.Index(d.ops, o); i >= 0 {
		d.ops = slices.Delete(d.ops, i, i+1)
	}
	if o.r != nil {
		o.r.recordResult(o)
		o.r.recordMonitor(o)
		if o.r.expired && o.op.Action == api.Monitor && !o.op.Idle && outcome == api.Stopped {
			outcome = api.Expired
			reason = "it was not renewed in time"
		}
	}
	if o.op.Action == api.Start {
		d.lease.startEnded[o.op.Group] = o.n.clocks()
	}
	result := protocol.Result{
		ID: o.op.ID, Action: o.op.Action, Outcome: outcome, Reason: reason, Output: outputWith(reason), SelfFencing: o.selfFencing(),
	}
	reportsWarmup := o.op.Action == api.Start && o.op.Resource.Check != nil
	if reportsWarmup && o.begun {
		result.Warmup = o.r.warmup
	}
	o.n.deliver(result)
}

// distrustStatus marks the result of a script's start or stop as unknown.
func (r *resource) distrustStatus() {
	if r.isScript() {
		r.mark = verdict.Incomplete(r.op.op.Action)
	}
}

// recordResult records what the daemon now knows of the resource.
func (r *resource) recordResult(o *operation) {
	if (o.outcome == api.Stopped || o.outcome == api.Undetectable) && o.op.Action != api.Monitor {
		r.ran = false
	}
	r.updateMark(o)
	switch o.op.Action {
	case api.Monitor:
		if o.outcome == api.Failed {
			return // it may have been cut short
		}
		fallthrough
	case api.Probe:
		r.unchecked = o.outcome == api.Unable && !r.def.Address
	default:
		r.unchecked = false
	}
	if o.op.Action != api.Monitor {
		r.stopUnable = o.op.Action == api.Stop && o.outcome == api.Unable && !r.def.Address
		r.unstoppable = o.op.Action == api.Stop && o.outcome != api.Stopped || o.outcome == api.Unfinished
	}
	r.knownRunning = slices.Contains([]api.Outcome{api.Running, api.Unmonitored, api.Soft, api.Restarting, api.Upgrading, api.Unhealthy}, o.outcome)
	missedByProbe := r.def.Address && o.op.Action == api.Probe && o.outcome == api.Stopped
	r.expired = missedByProbe || r.expired && !(r.knownRunning && r.state == stateRunning)
}

// updateMark records whether the daemon believes the resource's status after an operation.
func (r *resource) updateMark(o *operation) {
	outcome := o.outcome
	if outcome == api.Unhealthy {
		outcome = api.Running // the agent has started it
	}
	if mark, changes := verdict.MarkAfter(o.facts(), outcome); changes {
		r.mark = mark
	}
}

// cancel kills an operation.
func (n *node) cancel(id uint64) {
	w := n.w
	i := slices.IndexFunc(n.daemon.ops, func(o *operation) bool { return o.op.ID == id })
	if i < 0 {
		return // its Result is on its way
	}
	o := n.daemon.ops[i]
	if o.cancelled || o.ended {
		return
	}
	o.cancelled = true
	w.after(w.between(time.Millisecond, 5*time.Millisecond), func() {
		if o.ended || o.n.boots != o.boot || !o.n.powered {
			return
		}
		o.kill("cancelled")
	})
}

// kill kills what the operation started, if it can be killed.
func (o *operation) kill(reason string) {
	switch {
	case o.ended:
	case !o.begun:
		o.deliverResult(api.Failed, reason)
	case o.op.Action != api.Start && o.op.Action != api.Stop:
		o.deliverResult(api.Failed, reason)
	case o.outcome == api.Unfinished && o.r.stuck == nil:
		o.reason = reason
		o.abandon()
		o.n.w.rules.onOperationEnd(o)
		o.deliverResult(api.Unfinished, "it cannot be killed")
	case o.r.stuck != nil:
		o.deliverResult(api.Unfinished, "it cannot be killed")
	default:
		effect := o.r.state
		if o.n.w.opts.Noise && o.n.w.agentRandom.IntN(2) == 0 && o.r.volumeCopy() == nil {
			effect = o.effect
		}
		o.outcome = api.Failed
		o.reason = reason
		o.applyEffect(effect)
		o.n.w.rules.onOperationEnd(o)
		o.deliverResult(api.Failed, reason)
	}
}

// endOrphanedOperations ends the operations the previous daemon of this boot left
// running: some complete just then, the rest are killed.
func (n *node) endOrphanedOperations() {
	for _, r := range n.resources {
		r.knownRunning = false
		r.unchecked = false
		r.stopUnable = false
		r.lastMonitor = monitorResult{}
		if o := r.op; o != nil && o.boot == n.boots {
			if n.w.opts.Noise && n.w.agentRandom.IntN(3) == 0 && o.outcome != api.Unfinished {
				o.finish()
			}
			o.kill("ended by the next daemon") // unless it has finished
		}
	}
}

// die ends a running resource from outside. With silent only a monitor, or the watch
// of an address, finds out; otherwise the daemon is notified at once.
func (r *resource) die(silent bool) {
	if r.state != stateRunning || r.op != nil {
		return
	}
	r.n.w.tracef("%s %s dies", r.n.name, r.key)
	r.n.w.rules.onResourceDied(r)
	if s := r.server(); s != nil {
		s.terminate()
	}
	r.set(stateStopped)
	if !silent {
		r.n.suspect(r)
	}
}

// suspect prompts the daemon to check a resource.
func (n *node) suspect(r *resource) {
	boot := n.boots
	n.w.after(n.w.between(time.Millisecond, 20*time.Millisecond), func() {
		if n.boots == boot && n.powered {
			n.deliver(protocol.MonitorNow{Group: r.group, Resource: r.def.Name})
		}
	})
}
