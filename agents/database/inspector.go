package database

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"time"

	"haven/cluster/replication"
	"haven/config"
	"haven/internal/blocking"
	"haven/internal/diag"
	"haven/internal/phrase"
	"haven/internal/process"
	"haven/problem"
)

const (
	// inspectInterval is the time between two inspections.
	inspectInterval = 2 * time.Second
	// confirmDelay is the time before a changed result is checked again. A file that is being written, or a role change
	// that is under way, is not worth a warning.
	confirmDelay = 500 * time.Millisecond
	// inspectTimeout limits an inspection, and validateTimeout a run of the server's program that checks its files.
	inspectTimeout  = 4 * time.Second
	validateTimeout = 15 * time.Second
	// hangTimeout is how long commits must wait to count as hanging. The loss of a replica delays them for about 3 s.
	hangTimeout = 8 * time.Second
	// failureTimeout is how long inspections must keep failing until that is a finding.
	failureTimeout = 30 * time.Second
	// maxFindingText bounds each text of a finding, in characters.
	maxFindingText = 400
)

// inspected is what the inspector adds to every report.
type inspected struct {
	version     string
	findings    []problem.Problem
	settings    []replication.Setting
	commitsHang bool
	received    replication.Position
}

// addInspected completes a report. The caller holds stateMu.
func (d *database) addInspected(r *replication.Report) {
	switch r.Role {
	case replication.RoleStopped, replication.RoleCopying, replication.RoleRewind:
		d.inspected = inspected{version: d.inspected.version} // the next server process may have other settings
	}
	r.Version = d.inspected.version
	if r.Role != replication.RoleStopped { // a stopped server's findings say why the server does not start
		r.Findings = d.inspected.findings
	}
	r.Received = replication.Position{}
	if r.Role == replication.RoleReplica || r.Role == replication.RoleDetached {
		r.Received = d.inspected.received
	}
	r.Settings = d.inspected.settings
	r.CommitsHang = d.inspected.commitsHang && r.Role == replication.RolePrimary
}

// inspector keeps asking the running server what endangers a failover. The inspector has a goroutine of its own and
// changes nothing, so it never delays the reconciler, and also reports while the reconciler is stuck.
type inspector struct {
	*database
	waitingSince map[string]time.Time // by the names in Commits.Waits
	validatedKey string               // the Validation.Key for which invalid was computed
	invalid      []problem.Problem
	volatile     volatileWatch
	position     replication.Position // the last Inspection.Received
	failingSince time.Time            // zero if the last inspection was complete
	failure      error                // the first error since failingSince: a finding must not change with every attempt
}

func (in *inspector) run(ctx context.Context) {
	delay := confirmDelay
	for process.Pause(ctx, delay) == nil {
		role := in.lastReport().Role
		if role != replication.RolePrimary && role != replication.RoleReplica && role != replication.RoleDetached {
			in.waitingSince = nil
			in.failingSince = time.Time{}
			delay = confirmDelay
			continue
		}
		_, changed := in.inspect(ctx)
		if changed && process.Pause(ctx, confirmDelay) == nil {
			result, _ := in.inspect(ctx)
			in.publishInspected(result)
		}
		delay = inspectInterval
	}
}

func (d *database) publishInspected(result inspected) {
	d.stateMu.Lock()
	defer d.stateMu.Unlock()
	d.inspected = result
	if d.reportedSerial == d.assigned.serial { // otherwise the first report on the new task includes the result
		d.publishLocked(d.assigned, d.reported)
	}
}

// inspect asks the server once. Anything that cannot be determined keeps its last published value.
func (in *inspector) inspect(ctx context.Context) (result inspected, changed bool) {
	in.stateMu.Lock()
	published := in.inspected
	in.stateMu.Unlock()
	result = published
	server := in.server()

	unprotected, commitsErr := in.watchCommits(ctx, server)
	if commitsErr == nil {
		result.commitsHang = in.commitsHang()
	}

	limited, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	found, err := blocking.Call(limited, server.Inspect)
	err = cmp.Or(err, commitsErr)
	in.validate(ctx, found.Validation)
	in.trust.inspect(&found)
	in.guard.inspect(&found)
	task := in.assignment()
	result.received = in.watchReceived(found.Received, task)
	if task.Primary.IsZero() { // another manager may still run the server
		found.Unfit = nil
	}
	findings := slices.Concat(unprotected, in.invalid, found.Findings, unfitFindings(task.group, found.Unfit), in.watchFailure(err))
	if in.lastReport().Role == replication.RolePrimary {
		in.recordOrigin(ctx, primaryTerm(in.Node, task.PromotedAt))
		findings = append(findings, in.volatile.findings(ctx, server)...) // the replicas have the same tables
	}
	if err != nil {
		findings = append(findings, published.findings...)
	}
	if err == nil || len(published.settings) == 0 {
		result.settings = found.Settings
	}
	result.version = cmp.Or(process.Printable(found.Version), published.version)
	result.findings = in.bound(findings)
	return result, !reflect.DeepEqual(result, published)
}

// watchFailure notes the outcome of an inspection. It returns a finding if inspections keep failing, because the
// guarantee that no write is lost relies on inspections.
func (in *inspector) watchFailure(err error) []problem.Problem {
	if err == nil {
		in.failingSince = time.Time{}
		return nil
	}
	in.log.Debug("cannot inspect the database server", "error", err)
	if in.failingSince.IsZero() {
		in.failingSince = time.Now()
		in.failure = err
	}
	if time.Since(in.failingSince) < failureTimeout {
		return nil
	}
	return []problem.Problem{{
		Code:     replication.Degrades,
		Part:     "inspection",
		Headline: "Haven cannot inspect the server",
		Cause:    "Haven cannot inspect the server, so it may miss settings that endanger a failover",
		Output:   diag.Output(in.failure.Error()),
		Fix:      "correct the cause of this error; the server's log may have details",
	}}
}

// watchCommits notes what a primary's commits wait for. It returns a finding if commits do not wait although the
// cluster counts on synchronous replication.
func (in *inspector) watchCommits(ctx context.Context, server serverHandle) ([]problem.Problem, error) {
	if in.lastReport().Role != replication.RolePrimary {
		in.waitingSince = nil
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	commits, err := blocking.Call(ctx, server.Commits)
	if err != nil {
		return nil, err
	}

	task := in.assignment()
	leads := task.Duty == replication.Lead
	if leads && commits.Synchronous && len(task.WaitFor) == 0 { // no commit may be under way, but the next one will wait
		commits.Waits = append(commits.Waits, "release")
	}
	since := map[string]time.Time{}
	for _, wait := range commits.Waits {
		since[wait] = cmp.Or(in.waitingSince[wait], time.Now())
	}
	in.waitingSince = since

	mustWait := leads && len(task.InSync) > 0 && server.replication != config.Asynchronous
	if commits.Synchronous || !mustWait {
		return nil, nil
	}
	return []problem.Problem{{
		Code:  replication.LosesWrites,
		Part:  "synchronous",
		Cause: "synchronous replication has been switched off in the server, so commits do not wait for a replica",
		Fix:   "find out what switches it off; Haven switches it on again within " + phrase.Duration(enforceInterval),
	}}, nil
}

func (in *inspector) commitsHang() bool {
	for _, since := range in.waitingSince {
		if time.Since(since) >= hangTimeout {
			return true
		}
	}
	return false
}

// validate runs a validation unless its result is known.
func (in *inspector) validate(ctx context.Context, v Validation) {
	if v.Run == nil || v.Key == in.validatedKey {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, validateTimeout)
	defer cancel()
	invalid, err := blocking.Call(ctx, v.Run)
	if err != nil {
		in.log.Debug("cannot validate the configuration of the database server", "error", err)
		return
	}
	in.validatedKey = v.Key
	in.invalid = invalid
}

// bound makes findings fit for a heartbeat: few, short, and without the password. Of findings with the same text, the
// first stays.
func (d *database) bound(findings []problem.Problem) (bounded []problem.Problem) {
	replication.SortFindings(findings)
	clean := func(text string) string { return phrase.Shorten(redactPassword(d.password(), text), maxFindingText) }
	for _, f := range findings {
		f.Part = clean(f.Part)
		f.Cause = clean(f.Cause)
		f.Output = diag.Output(clean(string(f.Output)))
		f.Fix = clean(f.Fix)
		isRepeated := slices.ContainsFunc(bounded, func(other problem.Problem) bool { return other.Cause == f.Cause })
		if !isRepeated && len(bounded) < replication.MaxFindings {
			bounded = append(bounded, f)
		}
	}
	return bounded
}

// unfitFindings turns settings into findings. All settings that haven database prepare can fix share one finding.
func unfitFindings(group string, settings []Setting) (findings []problem.Problem) {
	var fixable []problem.Problem
	var lines []string
	for _, s := range settings {
		f := problem.Problem{
			Code:     cmp.Or(s.Code, replication.Degrades),
			Part:     s.Name,
			Headline: "a setting is unsafe for failover",
			Cause:    s.Reason,
		}
		switch {
		case s.Line == "":
			f.Fix = cmp.Or(s.Fix, "correct "+cmp.Or(s.File, "the server's configuration"))
			findings = append(findings, f)
		case !s.Preamble:
			f.Cause += " (" + s.describeFix() + ")"
			f.Fix = replication.PrepareCommand(group)
			f.Headline = "the server is not prepared for failover"
			if s.addsCertificate() {
				f.Headline = noCertificateHeadline
			}
			fixable = append(fixable, f)
			lines = append(lines, s.Line)
		}
	}
	if len(fixable) == 0 {
		return findings
	}
	replication.SortFindings(fixable)
	worst := fixable[0]
	worst.Part = "unprepared/" + problem.PartOf(lines...)
	if more := len(fixable) - 1; more > 0 {
		worst.Cause += fmt.Sprintf(", and %s", phrase.Count(more, "more unsafe setting"))
	}
	return append(findings, worst)
}
