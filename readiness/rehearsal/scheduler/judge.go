package scheduler

import (
	"slices"
	"strings"

	"haven/agents"
	"haven/cluster/api"
	"haven/config"
	"haven/control"
)

// comparison decides whether a failure in the sandbox is the standby's fault. The group works on its owner, so what stops
// a service at the same point in the owner's sandbox is missing from the sandbox, not from the standby.
type comparison struct {
	group *config.Group
	own   control.Rehearsal // the standby's rehearsal, which has Failures
	owner control.Rehearsal // the control; zero if there is no owner
}

// standing is the result of a comparison for one resource.
type standing int

const (
	level     standing = iota // the standby has come as far as the owner, or further
	behind                    // the standby is at fault
	undecided                 // nothing shows whose fault the failure is
)

// judge returns the standby's outcome with its verdict.
func (c comparison) judge() control.Rehearsal {
	outcome := c.own
	var reasons []string
	isLevel := true
	for _, failure := range c.own.Failures {
		found, reason := c.compare(failure)
		// After an undecided failure a later service may fail merely because the earlier service is not running.
		if found == behind && (isLevel || failure.Progress == api.ProgressNotInstalled) {
			outcome.Verdict = control.RehearsalFailed
			outcome.Failure = &failure
			outcome.Reason = reason
			return outcome
		}
		if isLevel {
			reasons = append(reasons, reason)
		}
		isLevel = isLevel && found == level
	}
	outcome.Verdict = control.RehearsalUnproven
	outcome.Partial = isLevel
	outcome.Reason = strings.Join(reasons, "; ")
	return outcome
}

// compare judges the failure of one resource. The reason may be empty if the standby is behind.
func (c comparison) compare(own api.RehearsalFailure) (found standing, reason string) {
	failures := c.owner.Failures
	i := slices.IndexFunc(failures, func(f api.RehearsalFailure) bool { return c.stepOf(f) == c.stepOf(own) })
	switch {
	case own.Program != "" && c.lacksProgram(own):
		return behind, "" // even if the owner lacks the program too: a process outlives the removal of its program
	case i < 0 && c.ownerHasPassed(own):
		return behind, ""
	case i >= 0 && (own.Action == api.Stop || own.Progress.Known() && failures[i].Progress.Known()):
		return c.compareProgress(own, failures[i])
	case c.lacksProgram(own):
		return behind, ""
	case c.owner.Node == "", own.Action == api.Stop && len(failures) > 0:
		return c.withoutControl(own)
	}
	return undecided, own.Resource + " fails in a sandbox, and " + c.owner.Node + " has no rehearsal result to compare with"
}

// ownerHasPassed reports whether a control has tried a step for which it reports no failure.
func (c comparison) ownerHasPassed(own api.RehearsalFailure) bool {
	switch {
	case !c.owner.Control:
		return false
	case c.owner.Failure == nil:
		return c.owner.Verdict == control.RehearsalPassed
	}
	return own.Action != api.Stop || c.stepOf(*c.owner.Failure) > c.stepOf(own)
}

// compareProgress judges a step that has failed on both nodes.
func (c comparison) compareProgress(own, owner api.RehearsalFailure) (found standing, reason string) {
	isNetworkAlike := (own.Network == api.NetworkTried) == (owner.Network == api.NetworkTried)
	if own.Action == api.Stop || own.Progress == owner.Progress && isNetworkAlike {
		return level, own.Resource + " " + describe(own) + ", as on " + c.owner.Node
	}
	reason = own.Resource + " " + describe(own) + ", while in a sandbox on " + c.owner.Node + " it " + describe(owner)
	missesNetwork := own.Network == api.NetworkUntried && owner.Network == api.NetworkTried
	switch {
	case owner.Progress.Before(own.Progress), own.Progress == owner.Progress && !missesNetwork:
		return level, reason
	case own.Progress.IsAlive() && 2*own.Waited < owner.Waited:
		return undecided, reason // the standby is slower, and was still working when its time was up
	case !missesNetwork && mightEndAlike(own, owner):
		return undecided, reason
	}
	return behind, reason
}

// mightEndAlike reports whether the service has ended so late on the standby that the owner may only have stopped
// watching too early to see the same.
func mightEndAlike(own, owner api.RehearsalFailure) bool {
	mayBeAhead := own.Progress == api.ProgressExited && owner.Progress.IsAlive() ||
		own.Progress == api.ProgressNotExecuted && owner.Progress == api.ProgressStarting
	return mayBeAhead && 3*own.Waited >= 2*owner.Waited
}

// withoutControl judges a step that no control can try: the group has no owner, or fails in the owner's sandbox before
// the stop.
func (c comparison) withoutControl(own api.RehearsalFailure) (found standing, reason string) {
	switch {
	case own.Network == api.NetworkTried, own.Network == api.NetworkUnclear:
		return undecided, own.Resource + " may need the network"
	case len(c.omittedBefore(own.Resource)) > 0:
		return undecided, own.Resource + " may need " + namesOf(c.own.Omitted)
	}
	return behind, ""
}

// lacksProgram reports whether a program is missing, and cannot be on the storage that the rehearsal has omitted.
func (c comparison) lacksProgram(own api.RehearsalFailure) bool {
	call := agents.Call{Earlier: c.omittedBefore(own.Resource)}
	return own.Progress == api.ProgressNotInstalled && !call.MayProvide(own.Program)
}

func (c comparison) omittedBefore(resource string) (omitted []config.Resource) {
	for _, r := range c.group.Resources[:c.indexOf(resource)] {
		if slices.ContainsFunc(c.own.Omitted, func(o api.Omission) bool { return o.Resource == r.Name }) {
			omitted = append(omitted, r)
		}
	}
	return omitted
}

func (c comparison) indexOf(resource string) int {
	return slices.IndexFunc(c.group.Resources, func(r config.Resource) bool { return r.Name == resource })
}

// stepOf numbers the steps of a rehearsal. A start and a monitor count as one step: which of them notices a process
// that exits early is a matter of timing.
func (c comparison) stepOf(failure api.RehearsalFailure) int {
	if failure.Action == api.Stop {
		return 2*len(c.group.Resources) - c.indexOf(failure.Resource)
	}
	return c.indexOf(failure.Resource)
}

var progressTexts = map[api.Progress]string{
	api.ProgressNotInstalled: "cannot be executed",
	api.ProgressNotExecuted:  "fails before its program is executed",
	api.ProgressExited:       "exits",
	api.ProgressStarting:     "does not complete its start",
	api.ProgressRunning:      "runs with a failing check",
}

// describe says how far a service has come, as the predicate of a sentence.
func describe(f api.RehearsalFailure) string {
	switch {
	case f.Action == api.Stop:
		return "starts, but does not stop"
	case f.Network == api.NetworkTried:
		return "tries to use the network and " + progressTexts[f.Progress]
	}
	return progressTexts[f.Progress]
}
