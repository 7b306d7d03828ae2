package cluster

import (
	"slices"
	"strings"
	"time"

	"haven/config"
)

// result handles the result of an operation.
func (ln *localNode) result(ev Result) {
	ev.Reason = strings.TrimPrefix(ev.Reason, string(ev.Action)+": ") // messages name the action themselves
	b := ln.collect(ev)
	if b == nil {
		return
	}
	lg := b.group
	if b.action == Monitor {
		ln.monitorsEnded(b)
	} else {
		lg.op, lg.cancelled = 0, b.cancelled
		ln.touchGroup(lg.name)
		for k, ev := range b.results {
			if lr := b.members[k]; ev.Outcome == NoResult && !ln.cannotWait(lg, ev.Action) {
				ln.repeat(lr, ev)
			} else {
				ln.ended(lg, lr, ev)
				lr.ran = lr.ran || lr.state == ResourceRunning
			}
		}
	}
	ln.reindex(lg)
}

// cannotCheck begins the reason of a started resource whose status cannot be checked.
const cannotCheck = "its status cannot be checked: "

// ended handles the result of a probe, start or stop.
func (ln *localNode) ended(lg *localGroup, lr *localResource, ev Result) {
	seen := ev.Action == Stop && !lr.unprobed && !lr.noStatus // its status has called for the stop, whoever has started it
	lr.reason, lr.noStatus, lr.cleaned, lr.failedUnmanaged, lr.unprobed = ev.Reason, ev.Outcome == Unmonitored, false, false, false
	lr.failing, lr.watched = false, false
	lr.blind, lr.adopted = ev.Outcome == Blind, false
	if ev.Action == Probe && ev.Outcome == Unable && !lr.def.Address && !ln.opts.NodeLease.IsZero() && ln.mayHaveStarted(lg, lr) {
		// The previous daemon may have started it, under an entry that this one has not
		// applied yet. Probe again later.
		lr.state, lr.next = ResourceUnknown, ln.now.Add(ln.replica.keepalive())
		return
	}
	if ev.Outcome == Unable && (ev.Action == Start || lr.lacks != "" || lr.def.Address || !seen && !ln.started(lg, lr)) {
		// The resource cannot be running: it was never started or seen, or was stopped when the lack
		// was first noticed, or is an address, which the kernel would show.
		lr.state, lr.reason = ResourceStopped, ""
		ln.setLacks(lg, lr, ev.Reason)
		lr.next = ln.now.Add(lr.interval())
		return
	}
	ln.setLacks(lg, lr, "")
	if ev.Outcome == Unfinished {
		lr.state = ResourceStopFailed
		ln.fail(lg, lr, FailureReport{Action: ev.Action, Block: true, Reason: ev.Reason})
		return
	}
	switch ev.Action {
	case Probe:
		ln.probeEnded(lg, lr, ev)
		return
	case Start:
		ln.startEnded(lg, lr, ev)
	case Stop:
		ln.stopEnded(lg, lr, ev)
	}
	if lr.def.Address {
		// Monitor it soon, but not while other addresses still move, and not in a loop with a program that puts it back.
		lr.next, lr.suspect = ln.now.Add(recheckMin), false
	}
}

func (ln *localNode) probeEnded(lg *localGroup, lr *localResource, ev Result) {
	switch ev.Outcome {
	case Running, Soft, Unmonitored:
		lr.state, lr.reason = ResourceRunning, ""
		lr.next = ln.now
		if lr.noStatus {
			ln.note(LevelInfo, NoticeFound, lg.name, lr.def.Name, "%s/%s counts as running here: %s", lg.name, lr.def.Name, ev.Reason)
			return
		}
		ln.note(LevelInfo, NoticeFound, lg.name, lr.def.Name, "%s/%s is running here already", lg.name, lr.def.Name)
	case Stopped, Blind:
		lr.state, lr.reason = ResourceStopped, ""
	case Unable: // it was started here, and an unknown state stops nothing
		lr.state, lr.reason, lr.soft, lr.unprobed = ResourceRunning, "", cannotCheck+ev.Reason, true
		lr.unchecked = true
		lr.next = ln.now.Add(recheckMin)
		ln.note(LevelWarn, NoticeSoft, lg.name, lr.def.Name, "%s/%s: %s", lg.name, lr.def.Name, lr.soft)
	default:
		// Its state is unknown, so stop it first.
		lr.state = ResourceFailed
		ln.note(LevelWarn, NoticeProbeFailed, lg.name, lr.def.Name, "%s/%s: the probe failed: %s", lg.name, lr.def.Name, ev.Reason)
	}
}

// addressTail is how long an address may outlast its node's lease: the rest of the kernel
// lifetime, plus a stop.
const addressTail = 5 * time.Second

// startEnded handles the result of a start. A failure excludes this node, unless the start was
// late or cancelled. A contested address is retried first.
func (ln *localNode) startEnded(lg *localGroup, lr *localResource, ev Result) {
	switch ev.Outcome {
	case Contested:
		lr.state = ResourceStopped
		if lr.contestedSince.IsZero() {
			lr.contestedSince = ln.now
			ln.note(LevelInfo, NoticeContested, lg.name, lr.def.Name,
				"%s/%s: another machine answers for it; retrying until the previous owner must have released it", lg.name, lr.def.Name)
		}
		lg.retry = ln.now.Add(ln.replica.keepalive() / 4)
		if ln.maybeElapsed(lr.contestedSince, ln.replica.longestGrace()+addressTail) {
			lr.state = ResourceFailed
			lr.contestedSince = Instant{}
			ln.failStart(lg, lr, ev.Reason)
		}
	case Late:
		lr.state = ResourceFailed
		lg.retry = ln.now.Add(ln.replica.keepalive() / 4)
	case Running, Unmonitored, Soft:
		lr.state, lr.reason = ResourceRunning, ""
		lr.contestedSince = Instant{}
		lr.next = ln.now.Add(lr.def.MonitorInterval)
		ln.note(LevelInfo, NoticeStarted, lg.name, lr.def.Name, "%s/%s started", lg.name, lr.def.Name)
	default:
		lr.state = ResourceFailed
		if lg.cancelled || lg.lapsed || ln.leaving {
			return // cancelled, so not a failure
		}
		ln.noteFailure(NoticeStartFailed, lg.name, lr.def.Name, "%s/%s: start failed: %s", ev.Reason)
		ln.failStart(lg, lr, ev.Reason)
	}
}

// failStart queues a failed start. One is enough to exclude this node, so its neighbours add none to the log.
func (ln *localNode) failStart(lg *localGroup, lr *localResource, reason string) {
	if !slices.ContainsFunc(lg.failures, func(f FailureReport) bool { return f.Fatal }) {
		ln.fail(lg, lr, FailureReport{Action: Start, Fatal: true, Reason: reason})
	}
}

func (ln *localNode) stopEnded(lg *localGroup, lr *localResource, ev Result) {
	if ev.Outcome == Stopped {
		lr.state = ResourceStopped
		lr.reason, lr.began = "", false
		ln.note(LevelInfo, NoticeStopped, lg.name, lr.def.Name, "%s/%s stopped", lg.name, lr.def.Name)
		return
	}
	// After a failed stop the resource may still run, so the group is blocked everywhere.
	lr.state = ResourceStopFailed
	ln.noteFailure(NoticeStopFailed, lg.name, lr.def.Name, "%s/%s: stop failed: %s", ev.Reason)
	ln.fail(lg, lr, FailureReport{Action: Stop, Block: true, Reason: ev.Reason})
}

// fail queues a failure for the next report.
func (ln *localNode) fail(lg *localGroup, lr *localResource, f FailureReport) {
	ln.failSeq++
	f.Number, f.Resource = ln.failSeq, lr.def.Name
	f.NeverRan = !lg.ranAsOwner && ln.opts.NodeLease.IsZero() // no previous daemon of this boot had a node lease
	if f.Reason == "" {
		f.Reason = "no reason given"
	}
	lg.failures = append(lg.failures, f)
	ln.touchGroup(lg.name)
}

// started reports whether a start of the resource here is on record: the resource was granted
// to this node in its current boot, and no stop has been recorded since.
func (ln *localNode) started(lg *localGroup, lr *localResource) bool {
	return ln.replica.log == nil || lr.began || ln.startedBy(ln.replica.log.state, lg, lr)
}

// startedBy is the part of started that the log's state s can tell.
func (ln *localNode) startedBy(s *state, lg *localGroup, lr *localResource) bool {
	g := s.Groups[lg.name]
	if ns := s.Nodes[ln.node]; g == nil || !g.mayRunOn(ln.node) || ns != nil && ns.Boot != ln.opts.Boot {
		return false
	}
	return g.Granted == nil || slices.ContainsFunc(slices.Concat(g.Granted, g.Old), func(res config.Resource) bool { return sameResource(res, lr.def) })
}

// mayHaveStarted reports whether an entry that is stored but not yet applied grants the
// resource to this node. The previous daemon may have acted on it.
func (ln *localNode) mayHaveStarted(lg *localGroup, lr *localResource) bool {
	log := ln.replica.log
	if log == nil || log.applied == log.last() || ln.started(lg, lr) {
		return false
	}
	s, err := log.stateAtEnd(func(s *state) bool { return !ln.startedBy(s, lg, lr) })
	return s == nil && err == nil
}

// rememberStarts copies the recorded starts from the log, because the next lineage will not
// have them.
func (ln *localNode) rememberStarts() {
	for _, lg := range ln.groups {
		for _, lr := range lg.resources {
			lr.began = ln.started(lg, lr)
		}
	}
}
