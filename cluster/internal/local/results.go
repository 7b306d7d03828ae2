package local

import (
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
)

// Result handles the result of an operation.
func (ln *Node) Result(ev protocol.Result) {
	ev.Reason = strings.TrimPrefix(ev.Reason, string(ev.Action)+": ") // messages name the action themselves
	b := ln.collect(ev)
	if b == nil {
		return
	}
	lg := b.group
	if b.action == api.Monitor {
		ln.monitorsEnded(b)
	} else {
		lg.Op, lg.cancelled = 0, b.cancelled
		ln.InvalidateGroup(lg.name)
		for k, ev := range b.results {
			if lr := b.members[k]; ev.Outcome == api.NoResult && !ln.cannotWait(lg, ev.Action) {
				ln.repeat(lr, ev)
			} else {
				ln.ended(lg, lr, ev)
				lr.ran = lr.ran || lr.state == api.ResourceRunning
			}
		}
	}
	ln.reindex(lg)
}

// ended handles the result of a probe, start or stop.
func (ln *Node) ended(lg *localGroup, lr *localResource, ev protocol.Result) {
	seen := ev.Action == api.Stop && !lr.unprobed && !lr.noStatus // its status has called for the stop, whoever has started it
	lr.reason, lr.noStatus, lr.cleaned, lr.failedUnmanaged, lr.unprobed = ev.Reason, ev.Outcome == api.Unmonitored, false, false, false
	lr.failing, lr.watched = false, false
	lr.blind, lr.adopted = ev.Outcome == api.Blind, false
	if ev.Action == api.Probe && ev.Outcome == api.Unable && !lr.def.Address && !ln.Options.NodeLease.IsZero() && ln.mayHaveStarted(lg, lr) {
		// The previous daemon may have started it, under an entry that this one has not
		// applied yet. Probe again later.
		lr.state, lr.next = api.ResourceUnknown, ln.Now.Add(ln.consensus.Keepalive())
		return
	}
	if ev.Outcome == api.Unable && (ev.Action == api.Start || lr.lacks != "" || lr.def.Address || !seen && !ln.started(lg, lr)) {
		// The resource cannot be running: it was never started or seen, or was stopped when the lack
		// was first noticed, or is an address, which the kernel would show.
		lr.state, lr.reason = api.ResourceStopped, ""
		ln.setLacks(lg, lr, ev.Reason)
		lr.next = ln.Now.Add(lr.interval())
		return
	}
	ln.setLacks(lg, lr, "")
	if ev.Outcome == api.Unfinished {
		lr.state = api.ResourceStopFailed
		ln.fail(lg, lr, api.FailureReport{Action: ev.Action, Block: true, Reason: ev.Reason})
		return
	}
	switch ev.Action {
	case api.Probe:
		ln.probeEnded(lg, lr, ev)
		return
	case api.Start:
		ln.startEnded(lg, lr, ev)
	case api.Stop:
		ln.stopEnded(lg, lr, ev)
	}
	if lr.def.Address {
		// Monitor it soon, but not while other addresses still move, and not in a loop with a program that puts it back.
		lr.next, lr.suspect = ln.Now.Add(recheckMin), false
	}
}

func (ln *Node) probeEnded(lg *localGroup, lr *localResource, ev protocol.Result) {
	switch ev.Outcome {
	case api.Running, api.Soft, api.Unmonitored:
		lr.state, lr.reason = api.ResourceRunning, ""
		lr.next = ln.Now
		if lr.noStatus {
			ln.Note(api.LevelInfo, api.NoticeFound, lg.name, lr.def.Name, "%s/%s counts as running here: %s", lg.name, lr.def.Name, ev.Reason)
			return
		}
		ln.Note(api.LevelInfo, api.NoticeFound, lg.name, lr.def.Name, "%s/%s is running here already", lg.name, lr.def.Name)
	case api.Stopped, api.Blind:
		lr.state, lr.reason = api.ResourceStopped, ""
	case api.Unable: // it was started here, and an unknown state stops nothing
		lr.state, lr.reason, lr.soft, lr.unprobed = api.ResourceRunning, "", protocol.CannotCheck+ev.Reason, true
		lr.unchecked = true
		lr.next = ln.Now.Add(recheckMin)
		ln.Note(api.LevelWarn, api.NoticeSoft, lg.name, lr.def.Name, "%s/%s: %s", lg.name, lr.def.Name, lr.soft)
	default:
		// Its state is unknown, so stop it first.
		lr.state = api.ResourceFailed
		ln.Note(api.LevelWarn, api.NoticeProbeFailed, lg.name, lr.def.Name, "%s/%s: the probe failed: %s", lg.name, lr.def.Name, ev.Reason)
	}
}

// addressTail is how long an address may outlast its node's lease: the rest of the kernel
// lifetime, plus a stop.
const addressTail = 5 * time.Second

// startEnded handles the result of a start. A failure excludes this node, unless the start was
// late or cancelled. A contested address is retried first.
func (ln *Node) startEnded(lg *localGroup, lr *localResource, ev protocol.Result) {
	switch ev.Outcome {
	case api.Contested:
		lr.state = api.ResourceStopped
		if lr.contestedSince.IsZero() {
			lr.contestedSince = ln.Now
			ln.Note(api.LevelInfo, api.NoticeContested, lg.name, lr.def.Name,
				"%s/%s: another machine answers for it; retrying until the previous owner must have released it", lg.name, lr.def.Name)
		}
		lg.retry = ln.Now.Add(ln.consensus.Keepalive() / 4)
		if ln.MaybeElapsed(lr.contestedSince, ln.consensus.LongestGrace()+addressTail) {
			lr.state = api.ResourceFailed
			lr.contestedSince = clock.Instant{}
			ln.failStart(lg, lr, ev.Reason)
		}
	case api.Late:
		lr.state = api.ResourceFailed
		lg.retry = ln.Now.Add(ln.consensus.Keepalive() / 4)
	case api.Running, api.Unmonitored, api.Soft:
		lr.state, lr.reason = api.ResourceRunning, ""
		lr.contestedSince = clock.Instant{}
		lr.next = ln.Now.Add(lr.def.MonitorInterval)
		ln.Note(api.LevelInfo, api.NoticeStarted, lg.name, lr.def.Name, "%s/%s started", lg.name, lr.def.Name)
	default:
		lr.state = api.ResourceFailed
		if lg.cancelled || lg.lapsed || ln.Leaving {
			return // cancelled, so not a failure
		}
		ln.NoteFailure(api.NoticeStartFailed, lg.name, lr.def.Name, "%s/%s: start failed: %s", ev.Reason)
		ln.failStart(lg, lr, ev.Reason)
	}
}

// failStart queues a failed start. One is enough to exclude this node, so its neighbours add none to the log.
func (ln *Node) failStart(lg *localGroup, lr *localResource, reason string) {
	if !slices.ContainsFunc(lg.failures, func(f api.FailureReport) bool { return f.Fatal }) {
		ln.fail(lg, lr, api.FailureReport{Action: api.Start, Fatal: true, Reason: reason})
	}
}

func (ln *Node) stopEnded(lg *localGroup, lr *localResource, ev protocol.Result) {
	if ev.Outcome == api.Stopped {
		lr.state = api.ResourceStopped
		lr.reason, lr.began = "", false
		ln.Note(api.LevelInfo, api.NoticeStopped, lg.name, lr.def.Name, "%s/%s stopped", lg.name, lr.def.Name)
		return
	}
	// After a failed stop the resource may still run, so the group is blocked everywhere.
	lr.state = api.ResourceStopFailed
	ln.NoteFailure(api.NoticeStopFailed, lg.name, lr.def.Name, "%s/%s: stop failed: %s", ev.Reason)
	ln.fail(lg, lr, api.FailureReport{Action: api.Stop, Block: true, Reason: ev.Reason})
}

// fail queues a failure for the next report.
func (ln *Node) fail(lg *localGroup, lr *localResource, f api.FailureReport) {
	ln.failSeq++
	f.Number, f.Resource = ln.failSeq, lr.def.Name
	f.NeverRan = !lg.ranAsOwner && ln.Options.NodeLease.IsZero() // no previous daemon of this boot had a node lease
	if f.Reason == "" {
		f.Reason = "no reason given"
	}
	lg.failures = append(lg.failures, f)
	ln.InvalidateGroup(lg.name)
}

// started reports whether a start of the resource here is on record: the resource was granted
// to this node in its current boot, and no stop has been recorded since.
func (ln *Node) started(lg *localGroup, lr *localResource) bool {
	return ln.consensus.Log == nil || lr.began || ln.startedBy(ln.consensus.Log.State, lg, lr)
}

// startedBy is the part of started that the log's state s can tell.
func (ln *Node) startedBy(s *state.State, lg *localGroup, lr *localResource) bool {
	g := s.Groups[lg.name]
	if ns := s.Nodes[ln.Self]; g == nil || !g.MayRunOn(ln.Self) || ns != nil && ns.Boot != ln.Options.Boot {
		return false
	}
	return g.Granted == nil || slices.ContainsFunc(slices.Concat(g.Granted, g.Old), func(res config.Resource) bool { return state.SameResource(res, lr.def) })
}

// mayHaveStarted reports whether an entry that is stored but not yet applied grants the
// resource to this node. The previous daemon may have acted on it.
func (ln *Node) mayHaveStarted(lg *localGroup, lr *localResource) bool {
	log := ln.consensus.Log
	if log == nil || log.Applied == log.Last() || ln.started(lg, lr) {
		return false
	}
	s, err := log.StateAtEnd(func(s *state.State) bool { return !ln.startedBy(s, lg, lr) })
	return s == nil && err == nil
}

// RememberStarts copies the recorded starts from the log, because the next lineage will not
// have them.
func (ln *Node) RememberStarts() {
	for _, lg := range ln.Groups {
		for _, lr := range lg.resources {
			lr.began = ln.started(lg, lr)
		}
	}
}
