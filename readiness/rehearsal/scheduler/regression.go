package scheduler

import (
	"slices"
	"strings"

	"haven/checks"
	"haven/cluster/api"
	"haven/control"
)

// A failure that the owner's sandbox shares is usually the sandbox's fault. But if the resource used to pass, a broken
// configuration has probably reached all nodes, and only the owner's old processes keep the group working.

// isSound reports whether a standby's rehearsal has found no fault of the node.
func isSound(r control.Rehearsal) bool { return r.Verdict == control.RehearsalPassed || r.Partial }

// lastSound returns the newest rehearsal that has found no fault of the node, or the zero value.
func (r *record) lastSound() control.Rehearsal {
	if isSound(r.Trial.Outcome) {
		return r.Trial.Outcome
	}
	return r.Sound
}

// mayLackBackend reports whether a service runs and accepts connections, but fails its check. A healthy service does
// that in every sandbox once it has gained a backend outside its group.
func mayLackBackend(f api.RehearsalFailure) bool {
	return f.Progress == api.ProgressRunning && !strings.Contains(f.Cause, checks.CauseRefused)
}

// findRegression returns the first failure of a partial rehearsal whose resource has passed before, or nil.
func (r *record) findRegression(partial control.Rehearsal) *api.RehearsalFailure {
	before := r.lastSound()
	for _, failure := range partial.Failures {
		if mayLackBackend(failure) {
			continue
		}
		isSame := func(f api.RehearsalFailure) bool { return f.Resource == failure.Resource }
		// In a group that needs other machines, a service that looks for them may have passed only by being slow.
		passedAlone := before.Partial && failure.Network == api.NetworkUntried && !slices.ContainsFunc(before.Failures, isSame)
		if before.Verdict == control.RehearsalPassed || passedAlone {
			return &failure
		}
	}
	return nil
}

// judgeRegression turns a partial rehearsal into a failed one if a resource used to pass. A real start on this node with the
// present files, whose stamp is given, proves that only the sandbox is at fault.
func (r *record) judgeRegression(t *trial, stamp string) {
	if !t.Outcome.Partial || r.Ran.holdsFor(stamp) {
		return
	}
	if failure := r.findRegression(t.Outcome); failure != nil {
		t.Outcome.Verdict = control.RehearsalFailed
		t.Outcome.Partial = false
		t.Outcome.Failure = failure
		t.Outcome.Reason += "; it has passed before, so it may no longer start on any node"
		t.FailsOnOwner = true
	}
}
