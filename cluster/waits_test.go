package cluster_test

import (
	"slices"
	"testing"
	"time"

	"haven/cluster"
	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/cluster/protocol"
	"haven/internal/clock"
	"haven/test/core/simulation"
)

const (
	// maxUnexplainedWait leaves a coordinator the time to notice that it has lost its majority, or that a disk is slow.
	maxUnexplainedWait = 4 * time.Second
	waitCheckInterval  = time.Second
)

// waitWatcher is a Core that fails a test if it has chosen a node for a group, and neither grants the group nor says why.
// That would mean that a condition for a grant is not among the coordinator's obstacles.
type waitWatcher struct {
	*cluster.Core
	t       *testing.T
	node    string
	checked clock.Instant
	since   map[string]clock.Instant // by group: the first of the consecutive checks that have found no explanation
}

// watchingWaits returns a function that starts a waitWatcher.
func watchingWaits(t *testing.T) simulation.NewCore {
	return func(o protocol.Options, now clock.Instant) (simulation.Core, error) {
		core, err := cluster.New(o, now)
		return &waitWatcher{Core: core, t: t, node: o.Node, checked: now}, err
	}
}

func (w *waitWatcher) Step(ev protocol.Event, now clock.Instant) []protocol.Effect {
	effects := w.Core.Step(ev, now)
	if elapsed := now.Longest(w.checked); elapsed >= waitCheckInterval {
		if elapsed >= maxUnexplainedWait {
			w.since = nil // the daemon was paused
		}
		w.check(now)
	}
	return effects
}

func (w *waitWatcher) check(now clock.Instant) {
	w.checked = now
	before := w.since
	w.since = nil
	if !w.Coordinates() {
		return
	}
	s := w.Status()
	w.since = map[string]clock.Instant{}
	for _, g := range s.Groups {
		if !hasOtherTarget(g) || explainsWait(s, g) {
			continue
		}
		since, known := before[g.Name]
		if !known {
			since = now
		}
		if waited := now.Longest(since); waited > maxUnexplainedWait {
			w.t.Errorf("%s has withheld the grant of %s for %v without a reason: %+v", w.node, g.Name, waited, g.Why)
			continue
		}
		w.since[g.Name] = since
	}
}

// hasOtherTarget reports whether placement has chosen a node that does not own the group.
func hasOtherTarget(g api.GroupStatus) bool {
	chosen := []placement.ReasonCode{
		placement.ReasonMoved, placement.ReasonLink, placement.ReasonFailback, placement.ReasonBest, placement.ReasonChecksPass,
		placement.ReasonFirst,
	}
	return slices.ContainsFunc(g.Why, func(r api.Reason) bool { return r.Node != g.Owner && slices.Contains(chosen, r.Code) })
}

// explainsWait reports whether the status says what a grant waits for. The log counts only if it has a fault.
func explainsWait(s *api.Status, g api.GroupStatus) bool {
	waits := []placement.ReasonCode{
		placement.ReasonAwaited, placement.ReasonWaitingStop, placement.ReasonWaitingTarget, placement.ReasonBootedAlone,
		placement.ReasonWaitingApart, placement.ReasonWaitingAfter, placement.ReasonSwitchover, placement.ReasonFrozen,
		placement.ReasonBlocked, placement.ReasonFencing, placement.ReasonOldLine,
	}
	if slices.ContainsFunc(waits, g.HasReason) {
		return true
	}
	hasSlowDisk := func(n api.NodeStatus) bool { return n.DiskSlow != "" }
	logHasFault := !s.Quorum || s.LogUnwritable != "" || slices.ContainsFunc(s.Nodes, hasSlowDisk)
	return logHasFault && g.HasReason(placement.ReasonWaitingLog)
}
