package evidence

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/control"
	"haven/internal/phrase"
	"haven/problem"
	"haven/rehearsal"
)

var rehearsalFailed = problem.Declare("rehearsal-failed", problem.Kind{
	Meaning:           "A group has failed to start, to pass its checks or to stop in a rehearsal on a standby.",
	EndangersFailover: true,
})

// When a rehearsal is repeated although nothing is known to have changed. A repair may create a file that no stamp
// includes, so a failed one is repeated soon. The shorter intervals double each time.
const (
	repeatPassed       = 24 * time.Hour
	repeatUnwatched    = time.Hour // if the kernel has not told which files it has read, as in most containers
	firstRepeatFailed  = 30 * time.Second
	lastRepeatFailed   = 15 * time.Minute
	firstRepeatUnknown = 5 * time.Minute
)

// maxNotRehearsed limits api.Evidence.NotRehearsed, in characters. Each group has it in each node's report.
const maxNotRehearsed = 160

// record is what a node keeps about one definition of a group. Its slices are never modified.
type record struct {
	Machine string `json:"machine"` // see machineID
	Line    string `json:"line"`    // the digest of the definition

	Ran       mark                `json:"ran"`       // Stamp is that of the last real start, At the end of that run
	Trial     trial               `json:"trial"`     // the newest rehearsal
	Footprint rehearsal.Footprint `json:"footprint"` // of the newest rehearsal that had a sandbox
	// Passed has the needsOf those resources for which the sandbox is known to have everything. Unlike the rest, it
	// outlasts the definition.
	Passed []string `json:"passed"`
}

// needsOf returns a digest for each resource of a group, of what decides whether it can work in a sandbox: itself, and
// the services and mounts before it. Names, timeouts and other virtual IPs do not.
func needsOf(g *config.Group) (needs []string) {
	earlier := ""
	for _, r := range g.Resources {
		need := digest(earlier, r.Agent, r.Args, r.Params, r.Check)
		needs = append(needs, need)
		if r.Provides != config.ProvidesNothing && !r.Address {
			earlier = need
		}
	}
	return needs
}

// mark is a time, and the stamp of the node's files that it holds for.
type mark struct {
	At    time.Time `json:"at"`
	Stamp string    `json:"stamp"`
}

func (m mark) holdsFor(stamp string) bool { return m.Stamp != "" && m.Stamp == stamp }

// trial is a rehearsal that has ended.
type trial struct {
	mark
	Boot    string            `json:"boot"`
	Outcome control.Rehearsal `json:"outcome"`
	Repeats int               `json:"repeats"` // how many before it had the same verdict and stamp
	// Unjudged means that it has failed on the owner, as a control. That says nothing about the node as a standby.
	Unjudged bool `json:"unjudged"`
}

// isWellFormed reports whether a trial from a file can be used without a panic.
func (t trial) isWellFormed() bool {
	return t.Repeats >= 0 && (t.Outcome.Verdict != control.RehearsalFailed || t.Outcome.Failure != nil)
}

// add makes t the newest rehearsal of g.
func (r *record) add(t trial, g *config.Group) {
	if t.Outcome.Verdict == r.Trial.Outcome.Verdict && t.Stamp == r.Trial.Stamp {
		t.Repeats = r.Trial.Repeats + 1
	}
	r.Trial = t
	if t.Outcome.Verdict == control.RehearsalPassed {
		r.Passed = needsOf(g)
	}
}

// started records a real start. That refutes a failed rehearsal, and with it the trust in the sandbox.
func (r *record) started(m mark) {
	r.Ran = m
	if r.Trial.Outcome.Verdict == control.RehearsalFailed {
		r.Trial = trial{}
		r.Passed = nil
	}
}

// isOutdated reports whether the rehearsal should be repeated.
func (r *record) isOutdated(now time.Time, stamp, boot string) bool {
	t := r.Trial
	if !t.holdsFor(stamp) || t.Boot != boot || t.Unjudged || now.Before(t.At) {
		return true
	}
	backoff := time.Duration(1) << min(t.Repeats, 16)
	interval := repeatPassed
	switch t.Outcome.Verdict {
	case control.RehearsalPassed:
		if len(r.Footprint.Read) == 0 {
			interval = repeatUnwatched
		}
	case control.RehearsalFailed:
		interval = min(backoff*firstRepeatFailed, lastRepeatFailed)
	case control.RehearsalUnproven:
		interval = min(backoff*firstRepeatUnknown, repeatPassed)
	}
	return now.Sub(t.At) >= interval
}

// evidence returns what the record proves for the node's files as they are now. A failure does not expire with them:
// that something has changed does not show that it was the cause.
func (r *record) evidence(stamp string) (e api.Evidence) {
	t := r.Trial
	if t.Outcome.Verdict == control.RehearsalFailed {
		return api.Evidence{Kind: api.EvidenceFailed, Timestamp: t.At.UnixMilli()}
	}
	if r.Ran.holdsFor(stamp) {
		e = api.Evidence{Kind: api.EvidenceRan, Timestamp: r.Ran.At.UnixMilli()}
	}
	switch {
	case !t.holdsFor(stamp), t.Unjudged:
	case t.Outcome.Verdict == control.RehearsalUnproven:
		e.NotRehearsed = phrase.Shorten(t.Outcome.Reason, maxNotRehearsed)
	case t.At.UnixMilli() > e.Timestamp:
		e = api.Evidence{
			Kind: api.EvidenceRehearsed, Timestamp: t.At.UnixMilli(), Took: t.Outcome.Took,
			NotRehearsed: namesOf(t.Outcome.Omitted),
		}
	}
	return e
}

func namesOf(omitted []api.Omission) string {
	var names []string
	for _, o := range omitted {
		names = append(names, o.Resource)
	}
	return phrase.Shorten(phrase.And(names), maxNotRehearsed)
}

// failedTrial is what decides whether a failure in the sandbox is the standby's fault.
type failedTrial struct {
	group        *config.Group
	own          control.Rehearsal // has a Failure
	owner        control.Rehearsal // the control; zero if there is no owner
	triedNetwork bool
	hasPassed    bool
}

// judge returns the verdict and its reason. The group works on its owner, so what fails in a sandbox there too is
// missing from the sandbox. The exception is an edit that has broken both nodes while the old process keeps running.
func (f failedTrial) judge() (verdict control.RehearsalVerdict, reason string) {
	failure := f.own.Failure
	step := f.stepOf(failure)
	ownerStep := -1
	if f.owner.Failure != nil {
		ownerStep = f.stepOf(f.owner.Failure)
	}
	followsOmission := slices.ContainsFunc(f.own.Omitted, func(o api.Omission) bool {
		return f.indexOf(o.Resource) < f.indexOf(failure.Resource)
	})

	switch {
	case f.owner.Verdict == control.RehearsalPassed, ownerStep > step:
		return control.RehearsalFailed, ""
	case ownerStep == step && f.hasPassed && !f.triedNetwork:
		return control.RehearsalFailed, "it has passed before, and now fails on " + f.owner.Node + " too: it may not survive a restart there"
	case ownerStep == step:
		return control.RehearsalUnproven, failure.Resource + " fails in a sandbox on " + f.owner.Node + " too"
	case f.triedNetwork:
		return control.RehearsalUnproven, failure.Resource + " may need the network"
	case followsOmission:
		return control.RehearsalUnproven, failure.Resource + " may need " + namesOf(f.own.Omitted)
	}
	return control.RehearsalFailed, ""
}

func (f failedTrial) indexOf(resource string) int {
	return slices.IndexFunc(f.group.Resources, func(r config.Resource) bool { return r.Name == resource })
}

// stepOf says how far a rehearsal has come. A start and a check count as one step: which of them notices a process
// that exits early is a matter of timing.
func (f failedTrial) stepOf(failure *api.RehearsalFailure) int {
	if failure.Action == api.Stop {
		return 2*len(f.group.Resources) - f.indexOf(failure.Resource)
	}
	return f.indexOf(failure.Resource)
}

// problemOf returns the problem of a failed rehearsal. differsFrom is the owner if the group's files differ from its.
func problemOf(r control.Rehearsal, differsFrom string) problem.Problem {
	p := problem.Problem{
		Code:     rehearsalFailed,
		Subject:  problem.Subject{Group: r.Group, Resource: r.Failure.Resource, Node: r.Node},
		Level:    problem.Warn,
		Headline: r.Failure.Resource + " failed in a rehearsal on " + r.Node,
		Cause:    r.Failure.Cause,
		Output:   r.Failure.Output,
		Fix:      "correct the cause on " + r.Node + ", then: haven rehearse " + r.Group,
	}
	if r.Reason != "" {
		p.Cause += "\n" + r.Reason
	}
	if differsFrom != "" {
		p.Fix = "its files differ from those on " + differsFrom + ": haven files copy " + r.Group + " --from " + differsFrom + " --dry-run\n" +
			"otherwise " + p.Fix
	}
	return p
}
