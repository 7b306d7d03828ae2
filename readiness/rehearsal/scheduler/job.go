package scheduler

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/control"
	"haven/internal/phrase"
	"haven/membership/peers"
	"haven/readiness/internal/sandbox"
	"haven/readiness/rehearsal"
	"haven/resources/rehearsalgate"
)

const (
	// answerTime is how long a request waits for the end of a rehearsal. Then the answer is that the rehearsal is
	// pending, and the caller repeats the request. So no call is longer than peers.SlowTimeout, however long a
	// rehearsal takes.
	answerTime = 10 * time.Second
	// jobTimeout limits a rehearsal together with its control, and the wait for the rehearsals of other groups.
	jobTimeout = time.Hour
)

// MethodRehearse has the node rehearse a group.
const MethodRehearse peers.Method[request, control.Rehearsal] = peers.NameRehearse

// request is the argument of MethodRehearse.
type request struct {
	control.RehearsalRequest
	// Line, if set, asks for a control: a rehearsal on the group's owner, with which a standby compares its own
	// failure. Line is the digest of the definition that the owner must have. The owner need not repeat a control that
	// is still valid.
	Line string `json:"line,omitempty"`
}

// job is one rehearsal of a group, with its control.
type job struct {
	id      string // the ID of the request; empty for an automatic rehearsal
	stamp   string // the stamp of the files when the job began
	cancel  context.CancelCauseFunc
	done    chan struct{}
	outcome control.Rehearsal // valid after done
}

// isRunning reports whether j is not nil and has not ended.
func (j *job) isRunning() bool {
	if j == nil {
		return false
	}
	select {
	case <-j.done:
		return false
	default:
		return true
	}
}

// withoutResult returns an outcome that has only a verdict and a reason.
func withoutResult(r control.RehearsalRequest, verdict control.RehearsalVerdict, reason string) control.Rehearsal {
	return control.Rehearsal{Group: r.Group, Node: r.Node, Verdict: verdict, Reason: reason}
}

// Rehearse passes a request to its node, which may be this one. The verdict may be control.RehearsalPending.
func (s *Scheduler) Rehearse(ctx context.Context, r control.RehearsalRequest) control.Rehearsal {
	return s.ask(ctx, request{RehearsalRequest: r})
}

func (s *Scheduler) ask(ctx context.Context, r request) control.Rehearsal {
	switch {
	case s.options.Published.IsUntrusted(r.Node):
		return withoutResult(r.RehearsalRequest, control.RehearsalUnproven, r.Node+" runs no groups")
	case r.Node == s.options.Node:
		return s.answer(ctx, r)
	case !s.options.Published.Status().IsPresent(r.Node):
		return withoutResult(r.RehearsalRequest, control.RehearsalPostponed, r.Node+" is not online")
	}

	ctx, cancel := context.WithTimeout(ctx, peers.SlowTimeout)
	defer cancel()
	outcome, err := MethodRehearse.Call(ctx, s.options.Call, r.Node, r)
	switch {
	case peers.IsUnanswered(err):
		return withoutResult(r.RehearsalRequest, control.RehearsalPostponed, "no response from "+r.Node)
	case err != nil:
		return withoutResult(r.RehearsalRequest, control.RehearsalUnproven, err.Error())
	}
	return outcome
}

// HandleRehearse handles MethodRehearse.
func (s *Scheduler) HandleRehearse(ctx context.Context, r peers.Request[request]) (control.Rehearsal, error) {
	return s.answer(ctx, r.Arg), nil
}

// answer rehearses on this node. It does not settle for a rehearsal that is in progress, because that rehearsal may
// have begun before a repair.
func (s *Scheduler) answer(ctx context.Context, r request) control.Rehearsal {
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	was, e := s.snapshot(r.Group)
	isControl := r.Line != ""
	switch {
	case e == nil, isControl && r.Line != was.line:
		return withoutResult(r.RehearsalRequest, control.RehearsalPostponed, r.Node+" does not have this definition of "+r.Group)
	case !was.canRehearse:
		outcome := withoutResult(r.RehearsalRequest, control.RehearsalUnproven, "it has no service that can be rehearsed")
		outcome.Omitted = was.omitted
		return outcome
	case isControl && s.reuseControl(e, was):
		return was.Trial.Outcome
	}

	for {
		s.mu.Lock()
		j := e.job
		if j == nil || !j.isRunning() && j.id != r.ID {
			j = s.begin(e, r.ID)
		}
		s.mu.Unlock()
		select {
		case <-j.done:
		case <-ctx.Done():
			return withoutResult(r.RehearsalRequest, control.RehearsalPending, "")
		}
		if j.id == r.ID {
			return j.outcome
		}
	}
}

// reuseControl reports whether the newest rehearsal can serve as a control again. A failing control may take a whole
// start timeout. So even an old failure is reused, and the control is then repeated in the background for the next
// request.
func (s *Scheduler) reuseControl(e *entry, was entry) bool {
	t := was.Trial
	if !t.Outcome.Control || t.Boot != s.options.Boot || !t.holdsFor(was.stamp(s.systemStamp, was.Footprint)) {
		return false
	}
	isOld := was.isOld(time.Now())
	if t.Outcome.Failure == nil {
		return t.Outcome.Verdict == control.RehearsalPassed && !isOld
	}
	s.locked(func() {
		if isOld && !e.job.isRunning() {
			s.begin(e, "")
		}
	})
	return true
}

// begin starts a job for a group that has none running. The caller holds mu.
func (s *Scheduler) begin(e *entry, id string) *job {
	ctx, abort := context.WithCancelCause(s.ctx)
	j := &job{id: id, stamp: e.current, cancel: abort, done: make(chan struct{})}
	s.starting++
	e.job = j
	was := *e
	go func() {
		defer abort(nil)
		ctx, cancel := context.WithTimeout(ctx, jobTimeout)
		defer cancel()
		t, footprint, err := s.try(ctx, was)
		if err == nil {
			j.outcome = s.conclude(e, t, footprint)
		} else {
			j.outcome = control.Rehearsal{Group: was.group.Name, Node: s.options.Node, Verdict: control.RehearsalPostponed, Reason: err.Error()}
			s.locked(func() { e.postpone(err) })
		}
		close(j.done)
		s.wakeUp()
	}()
	return j
}

// postpone notes a rehearsal that has no verdict. The cause is kept for the status because it may recur, unless the
// cause is a real operation, which ends by itself.
func (e *entry) postpone(cause error) {
	e.notBefore = time.Now().Add(postponeTime)
	if !errors.Is(cause, rehearsalgate.ErrBusy) {
		e.postponed = phrase.Shorten(cause.Error(), maxNotRehearsed)
	}
}

// try rehearses a group, and compares a failure with a control on the group's owner. An error means that the rehearsal
// is postponed.
func (s *Scheduler) try(ctx context.Context, was entry) (trial, rehearsal.Footprint, error) {
	t, result, err := s.runSandbox(ctx, was)
	if err != nil || t.Outcome.Failure == nil {
		return t, result.Footprint, err
	}

	c := comparison{group: was.group, own: t.Outcome}
	switch owner := s.ownerOf(was.group.Name); {
	case t.Outcome.Control:
		t.Outcome.Verdict = control.RehearsalUnproven
		t.Outcome.Reason = "it runs on this node"
		return t, result.Footprint, nil
	case owner == s.options.Node:
		err = rehearsalgate.ErrBusy
	case owner != "":
		c.owner, err = s.askOwner(ctx, was.definition, owner)
	}
	t.Outcome = c.judge()
	was.judgeRegression(&t, was.stamp(s.systemStamp, was.Footprint))
	lacksControl := c.owner.Verdict == control.RehearsalUnproven && c.owner.Failure == nil
	if lacksControl && was.Trial.Outcome.Verdict == control.RehearsalFailed && t.Outcome.Verdict != control.RehearsalFailed {
		err = errors.New(t.Outcome.Reason) // a control without a result is no sign of a repair
	}
	if err != nil || t.Outcome.Verdict != control.RehearsalFailed {
		return t, result.Footprint, err
	}

	footprint := result.Footprint.AwaitingRepair(was.Footprint)
	system := sync.OnceValue(s.systemStamp)
	stamp := was.stamp(system, result.Footprint)
	t.Fault = faultOf(t.Outcome, cmp.Or(result.Footprint.Settings(), stamp))
	if t.holdsFor(stamp) {
		t.Stamp = was.stamp(system, footprint)
	}
	return t, footprint, nil
}

func (s *Scheduler) ownerOf(group string) string {
	g, _ := s.options.Published.Status().FindGroup(group)
	return g.Owner
}

// askOwner has the owner rehearse as a control. No two nodes can wait for each other: the sandbox is free meanwhile,
// an owner asks nobody, and the wait ends when the group moves.
func (s *Scheduler) askOwner(ctx context.Context, d *definition, owner string) (control.Rehearsal, error) {
	r := request{Group: d.group.Name, Node: owner, ID: rand.Text(), Line: d.line}
	for {
		outcome := s.ask(ctx, r)
		switch {
		case ctx.Err() != nil:
			return outcome, context.Cause(ctx)
		case s.ownerOf(r.Group) != owner:
			return outcome, fmt.Errorf("%s has moved away from %s during the rehearsal", r.Group, owner)
		case outcome.Verdict == control.RehearsalPostponed:
			return outcome, fmt.Errorf("the rehearsal has failed, and %s cannot repeat it for comparison now: %s", owner, outcome.Reason)
		case outcome.Verdict != control.RehearsalPending:
			return outcome, nil
		}
	}
}

// runSandbox waits for its turn, and rehearses. A trial with a Failure is yet to be judged.
func (s *Scheduler) runSandbox(ctx context.Context, was entry) (t trial, result rehearsal.Result, err error) {
	o := &s.options
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	yield, leave, err := s.awaitTurn(ctx)
	if err != nil {
		return t, result, err
	}
	defer leave()
	if err := o.Gate.Enter(ctx, was.group, cancel); err != nil {
		return t, result, err
	}
	defer o.Gate.Leave(was.group)

	before := was.stamp(s.systemStamp, was.Footprint)
	plan := s.planOf(was.definition)
	result, err = o.Sandbox(ctx, plan, yield)
	if ctx.Err() != nil {
		return t, result, context.Cause(ctx)
	}
	if errors.Is(err, sandbox.ErrCrowded) {
		return t, result, err
	}
	if err == nil {
		err = checkReport(plan, result)
	}
	t = trial{Boot: o.Boot, Outcome: s.outcomeOf(plan, result, err)}
	if err != nil {
		if was.Trial.Outcome.Verdict == control.RehearsalFailed { // a sandbox without a result is no sign of a repair
			return t, result, errors.New(t.Outcome.Reason)
		}
		result.Footprint = was.Footprint
	}
	system := sync.OnceValue(s.systemStamp)
	if was.stamp(system, was.Footprint) == before && !result.Outdated { // otherwise the result has expired already
		t.Stamp = was.stamp(system, result.Footprint)
	}
	return t, result, nil
}

// planOf returns the plan for a rehearsal that begins now.
func (s *Scheduler) planOf(d *definition) rehearsal.Plan {
	o := &s.options
	plan := rehearsal.NewPlan(d.cluster, d.group, o.Registry, o.Node, o.HeartbeatDir)
	g, _ := o.Published.Status().FindGroup(d.group.Name)
	plan.Control = g.Owner == o.Node
	for _, r := range g.Resources {
		if g.State == api.GroupRunning && !r.Disabled && r.Check == "" && !r.Unmonitored { // with a check, Unmonitored is never set
			plan.Monitored = append(plan.Monitored, r.Name)
		}
	}
	return plan
}

// checkReport rejects a result that does not fit the plan. The services in a sandbox can forge the sandbox's report.
func checkReport(plan rehearsal.Plan, result rehearsal.Result) error {
	for _, failure := range result.Failures {
		isFailed := func(r config.Resource) bool { return r.Name == failure.Resource }
		if !slices.ContainsFunc(plan.Resources, isFailed) {
			return errors.New("the sandbox reports a failure of a resource that it was not given")
		}
	}
	return nil
}

// outcomeOf converts what the sandbox has returned, and removes passwords from it.
func (s *Scheduler) outcomeOf(plan rehearsal.Plan, result rehearsal.Result, err error) control.Rehearsal {
	censor := s.options.Censor
	outcome := control.Rehearsal{Group: plan.Group, Node: plan.Node, Omitted: plan.Omitted, Control: plan.Control}
	switch {
	case err != nil:
		outcome.Verdict = control.RehearsalUnproven
		outcome.Reason = censor.Clean(err.Error())
	case len(result.Failures) > 0:
		for _, f := range result.Failures {
			f.Cause = censor.Clean(f.Cause)
			f.Output = censor.CleanOutput(f.Output)
			outcome.Failures = append(outcome.Failures, f)
		}
		outcome.Failure = &outcome.Failures[0]
	default:
		outcome.Verdict = control.RehearsalPassed
		outcome.Took = result.Took.Milliseconds()
	}
	return outcome
}

// conclude records and publishes a rehearsal, and returns its outcome with the problems.
func (s *Scheduler) conclude(e *entry, t trial, footprint rehearsal.Footprint) control.Rehearsal {
	var was entry
	s.locked(func() { was = *e })
	status := s.options.Published.Status()
	g, _ := status.FindGroup(was.group.Name)
	obstacles := s.findObstacles(status, g, footprint)
	system := sync.OnceValue(s.systemStamp)
	stamp := was.stamp(system, footprint)
	ranHolds := was.Ran.holdsFor(was.stamp(system, was.Footprint))
	t.At = time.Now()
	if t.Outcome.Verdict != was.Trial.Outcome.Verdict {
		s.options.Log.Info("rehearsal has ended", "group", g.Name, "verdict", t.Outcome.Verdict, "reason", t.Outcome.Reason)
	}

	outcome := t.Outcome
	s.locked(func() {
		e.add(t)
		e.Footprint = footprint
		if ranHolds { // a new footprint changes the stamp, although no file has changed
			e.Ran.Stamp = stamp
		}
		e.current = stamp
		e.suspected = obstacles
		e.obstacles = obstacles
		e.notBefore = t.At
		e.postponed = ""
		e.unsaved = true
		outcome.Problems = e.problems(status, g.Owner)
	})
	s.publish()
	return outcome
}
