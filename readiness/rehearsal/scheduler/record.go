package scheduler

import (
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/control"
	"haven/internal/phrase"
	"haven/problem"
	"haven/readiness/rehearsal"
)

var rehearsalFailed = problem.Declare("rehearsal-failed", problem.Kind{
	Meaning: "In a rehearsal, a group has failed to start, to pass its health checks or to stop. A rehearsal is a trial start " +
		"in a sandbox on a standby, so a real failover to that node may fail too. A failure that the owner's sandbox shares " +
		"counts only if the service has passed before, and now fails to start, to listen or to stop.",
	Advice:            "Correct the cause on the standby, or on all nodes if `haven status` says so. Then run `haven rehearse GROUP`.",
	EndangersFailover: true,
})

// These are the intervals at which a rehearsal is repeated although nothing is known to have changed. A repair may
// create a file that no stamp includes, so a failed rehearsal is repeated soon. The shorter intervals double each time.
const (
	repeatPassed       = 24 * time.Hour
	repeatUnwatched    = time.Hour // if the kernel has not reported which files were read, as in most containers
	firstRepeatFailed  = 30 * time.Second
	lastRepeatFailed   = 15 * time.Minute
	firstRepeatUnknown = 5 * time.Minute
)

// maxNotRehearsed limits api.Evidence.NotRehearsed, in characters. Each node's report has such a text for each group.
const maxNotRehearsed = 160

// record is what a node keeps about one definition of a group. Its slices are never modified.
type record struct {
	Machine string `json:"machine"` // see machineID
	Line    string `json:"line"`    // the digest of the definition

	Ran       mark                `json:"ran"`       // Stamp is that of the last real start, At the end of that run
	Trial     trial               `json:"trial"`     // the newest rehearsal
	Footprint rehearsal.Footprint `json:"footprint"` // of the newest rehearsal that had a sandbox
	// Sound is the newest rehearsal before Trial that has found no fault of this node; see regression.go.
	Sound control.Rehearsal `json:"sound,omitzero"`
}

// mark is the time of a run or a rehearsal, and the stamp of the files with which that took place.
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
	Repeats int               `json:"repeats"`         // counts the preceding trials with the same verdict and stamp
	Fault   string            `json:"fault,omitempty"` // identifies the fault of a failed rehearsal; see faultOf
	// FailsOnOwner means that the rehearsal has failed only because it used to pass.
	FailsOnOwner bool `json:"fails_on_owner,omitempty"`
}

// isUnjudged reports whether the group has failed on the owner, as a control. That says nothing about the node as a standby.
func (t trial) isUnjudged() bool { return t.Outcome.Control && t.Outcome.Failure != nil }

// isWellFormed reports whether a trial from a file can be used without a panic.
func (t trial) isWellFormed() bool {
	return t.Repeats >= 0 && (t.Outcome.Verdict != control.RehearsalFailed || t.Outcome.Failure != nil)
}

// add makes t the newest rehearsal.
func (r *record) add(t trial) {
	if t.Outcome.Verdict == r.Trial.Outcome.Verdict && t.Stamp == r.Trial.Stamp {
		t.Repeats = r.Trial.Repeats + 1
	}
	if t.Repeats > 0 && t.Stamp != "" && extentOf(t.Outcome) == extentOf(r.Trial.Outcome) {
		t.Fault = r.Trial.Fault // no file has changed, so which ones were read is a matter of timing
	}
	r.Sound = r.lastSound()
	r.Trial = t
}

// extentOf says which resources have failed, and how far each has come. It leaves out what is a matter of timing: whether
// the start or a monitor has noticed an exit, and whether a packet was sent before that.
func extentOf(r control.Rehearsal) (text string) {
	for _, f := range r.Failures {
		text += fmt.Sprintln(f.Resource, f.Progress, f.Program)
	}
	return text
}

// faultOf returns the Subject.Part of a failed rehearsal. Most errors in a configuration end in the same exit, so only
// settings, a digest of the group's files, tells such errors apart.
func faultOf(r control.Rehearsal, settings string) string {
	isUnexplained := func(f api.RehearsalFailure) bool { return f.Program == "" }
	if slices.ContainsFunc(r.Failures, isUnexplained) {
		return problem.PartOf(extentOf(r), settings)
	}
	return problem.PartOf(extentOf(r))
}

// started records a real start. That refutes a failed rehearsal.
func (r *record) started(m mark) {
	r.Ran = m
	if r.Trial.Outcome.Verdict == control.RehearsalFailed {
		r.Trial = trial{}
		r.Sound = control.Rehearsal{}
	}
}

// isOutdated reports whether the rehearsal should be repeated.
func (r *record) isOutdated(now time.Time, stamp, boot string) bool {
	t := r.Trial
	return !t.holdsFor(stamp) || t.Boot != boot || t.isUnjudged() || r.isOld(now)
}

// isOld reports whether the rehearsal should be repeated although nothing is known to have changed.
func (r *record) isOld(now time.Time) bool {
	t := r.Trial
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
	return now.Before(t.At) || now.Sub(t.At) >= interval
}

// evidence returns what the record proves for the node's files as they are now. A failure does not expire when the
// files change, because a change does not prove that the cause has been repaired.
func (r *record) evidence(stamp string) (e api.Evidence) {
	t := r.Trial
	if t.Outcome.Verdict == control.RehearsalFailed {
		return api.Evidence{Kind: api.EvidenceFailed, Timestamp: t.At.UnixMilli()}
	}
	if r.Ran.holdsFor(stamp) {
		e = api.Evidence{Kind: api.EvidenceRan, Timestamp: r.Ran.At.UnixMilli()}
	}
	switch {
	case !t.holdsFor(stamp), t.isUnjudged():
	case t.Outcome.Partial:
		if e.Kind == "" {
			e = api.Evidence{Kind: api.EvidencePartial, Timestamp: t.At.UnixMilli()}
		}
		e.Partial = phrase.Shorten(t.Outcome.Reason, maxNotRehearsed)
		e.NotRehearsed = remainderOf(t.Outcome)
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

// remainderOf names what a partial rehearsal has not shown.
func remainderOf(r control.Rehearsal) string {
	var names []string
	for _, f := range r.Failures {
		names = append(names, f.Resource)
	}
	text := "the remaining steps of " + phrase.And(names)
	if len(r.Omitted) > 0 {
		text = namesOf(r.Omitted) + ", and " + text
	}
	return phrase.Shorten(text, maxNotRehearsed)
}

func namesOf(omitted []api.Omission) string {
	var names []string
	for _, o := range omitted {
		names = append(names, o.Resource)
	}
	return phrase.Shorten(phrase.And(names), maxNotRehearsed)
}

// problemOf returns the problem of a failed rehearsal. differsFrom is the owner if the group's files differ from the
// owner's, and otherwise empty.
func problemOf(t trial, differsFrom string) problem.Problem {
	r := t.Outcome
	p := problem.Problem{
		Code:  rehearsalFailed,
		Group: r.Group, Resource: r.Failure.Resource, Node: r.Node, Part: t.Fault,
		Level:    problem.Warn,
		Headline: r.Failure.Resource + " failed in a rehearsal on " + r.Node,
		Cause:    r.Failure.Cause,
		Output:   r.Failure.Output,
		Fix:      "correct the cause on " + r.Node + ", then: haven rehearse " + phrase.Shell(r.Group),
	}
	if r.Reason != "" {
		p.Cause += "\n" + r.Reason
	}
	if t.FailsOnOwner {
		p.Fix = "correct the cause on all nodes, then: haven rehearse " + phrase.Shell(r.Group) + "\n" +
			"if the service now needs what a sandbox lacks, such as another machine, let it really start: " +
			"haven resource move " + phrase.Shell(r.Group, r.Node)
	}
	if differsFrom != "" {
		p.Fix = "its files differ from those on " + differsFrom + ": haven files copy " + phrase.Shell(r.Group, "--from", differsFrom) + " --dry-run\n" +
			"otherwise " + p.Fix
	}
	return p
}
