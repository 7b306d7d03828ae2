package control

import (
	"context"
	"errors"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/control/goal"
)

const (
	// settleTime is how long a service must run before a wait reports success. The service is monitored within that
	// time: many scripts report a successful start of a process that exits at once.
	settleTime = 2 * time.Second
	// quietTime is how long a wait may be silent before the Waiter shows what is pending.
	quietTime = 2 * time.Second

	// IdleTimeout ends a wait that has no deadline, if nothing has happened for that long. An operation
	// in progress counts as something happening, so a slow resource gets all of its own timeouts.
	IdleTimeout = time.Minute
	// MaxWait ends such a wait even if steps continue, because a group can be retried forever. The period begins again
	// if a start is showing its progress then, such as the check of a large file system.
	MaxWait = time.Hour
)

// Await passes the present status and each new one to isReached, until that returns true. Otherwise it returns the
// *Error that has ended the watch: ctx has ended, or the daemon does not answer. ctx should have a deadline.
func (c *Client) Await(ctx context.Context, isReached func(Report) bool) error {
	for report, err := range c.Watch(ctx) {
		if err != nil || isReached(report) {
			return err
		}
	}
	return Errorf(api.CodeDisconnected, "the connection to havend at %s has ended: see %s", c.socket, LogCommand)
}

// Waiter follows the effect of requests. It is not safe for concurrent use.
type Waiter struct {
	// Excused names groups that the requests are not meant to bring up, so that they may stay down. Set it before Wait.
	Excused []string

	updates <-chan update
	stop    context.CancelFunc
	before  Report // the status from before the requests
}

// update is one element of the stream of statuses.
type update struct {
	report Report
	err    error
}

// NewWaiter begins to watch the status. Call NewWaiter before the requests are sent, so that the Waiter sees all of
// their steps and downtime, and call Close afterwards.
func (c *Client) NewWaiter(ctx context.Context) (*Waiter, error) {
	w := c.newWaiter(ctx)
	select {
	case first := <-w.updates:
		if first.err != nil {
			w.Close()
			return nil, first.err
		}
		w.before = first.report
		return w, nil
	case <-ctx.Done():
		w.Close()
		return nil, c.connectionError(ctx, ctx.Err())
	}
}

func (c *Client) newWaiter(ctx context.Context) *Waiter {
	ctx, stop := context.WithCancel(context.WithoutCancel(ctx)) // Wait says why its context has ended
	updates := make(chan update)
	go func() {
		for report, err := range c.Watch(ctx) {
			select {
			case updates <- update{report, err}:
			case <-ctx.Done():
				return
			}
		}
	}()
	return &Waiter{updates: updates, stop: stop}
}

// Close ends the watch.
func (w *Waiter) Close() { w.stop() }

// Wait returns when each request has taken effect, or cannot. accepted has the cluster's answers; a refusal is
// returned as it is. The other results have Code 0 and the new state, or the reason for the failure. The last one
// lists the groups that have changed. A newly started service must stay up for two seconds.
//
// If the deadline of ctx passes, Code is api.CodeTimeout and Text names what was still pending. Without
// a deadline, IdleTimeout and MaxWait apply. show is called with a line of progress whenever a long wait
// has news, and before a node is reset. Call Wait once.
func (w *Waiter) Wait(ctx context.Context, requests []api.Request, accepted []api.RequestResult,
	show func(string)) ([]api.RequestResult, error) {
	run := newWaitRun(requests, accepted, w.Excused, show)
	defer run.stopTimers()
	limit := time.NewTicker(MaxWait)
	defer limit.Stop()
	if _, limited := ctx.Deadline(); limited {
		run.idle.Stop()
		run.idleTimeout = 0
		limit.Stop()
	}
	run.observe(w.before)

	for !run.finished() {
		select {
		case u := <-w.updates:
			if u.err != nil {
				return nil, stillInEffect(u.err)
			}
			run.observe(u.report)
		case <-run.quiet.C:
			run.showPending()
		case <-run.settle.C:
			return run.results(), nil
		case <-limit.C:
			if !run.activity.ShowsProgress() {
				return run.results(), nil
			}
		case <-run.idle.C:
			return run.results(), nil
		case <-ctx.Done():
			if errors.Is(ctx.Err(), context.Canceled) {
				return nil, stillInEffect(&Error{Code: api.CodeError, Text: "interrupted"})
			}
			return run.results(), nil
		}
	}
	return run.results(), nil
}

// stillInEffect adds to an error that has ended a wait that the requests are not undone.
func stillInEffect(err error) error {
	code := api.CodeError
	if e, ok := errors.AsType[*Error](err); ok {
		code = e.Code
	}
	return Errorf(code, "%v\nthe command remains in effect; follow it with: haven status --watch", err)
}

// awaited is one request of a wait.
type awaited struct {
	request  api.Request
	accepted api.RequestResult
	goal     *goal.Goal // nil if there is nothing to wait for
	progress goal.Progress
}

// finished reports whether the request gives no reason to wait any longer.
func (a *awaited) finished() bool { return a.goal == nil || a.progress.Final && !a.progress.Fresh }

// needsEvaluation reports whether a new status can change the result. A failure stands. A success does not, because
// the group may stop while the wait goes on for another request.
func (a *awaited) needsEvaluation() bool {
	failed := a.finished() && a.progress.Code != api.CodeOK
	return a.goal != nil && !failed
}

// waitRun is one call of Waiter.Wait.
type waitRun struct {
	requests []*awaited
	activity goal.Activity
	show     func(string)
	shown    string // the newest line about what is pending
	settling bool   // all goals are reached, and settle is running

	idleTimeout         time.Duration // 0: none
	settle, quiet, idle *time.Timer
}

func newWaitRun(requests []api.Request, accepted []api.RequestResult, excused []string, show func(string)) *waitRun {
	run := &waitRun{
		show: show, idleTimeout: IdleTimeout,
		settle: time.NewTimer(settleTime), quiet: time.NewTimer(quietTime), idle: time.NewTimer(IdleTimeout),
	}
	run.settle.Stop()
	for i, req := range requests {
		a := &awaited{request: req, accepted: accepted[i]}
		if a.accepted.Code == api.CodeOK && (!a.accepted.Unchanged || req.Verb == api.RequestConfig) {
			a.goal = goal.New(req, a.accepted)
			a.goal.Excuse(excused)
		}
		run.requests = append(run.requests, a)
	}
	return run
}

func (r *waitRun) stopTimers() {
	r.settle.Stop()
	r.quiet.Stop()
	r.idle.Stop()
}

func (r *waitRun) finished() bool {
	return !slices.ContainsFunc(r.requests, func(a *awaited) bool { return !a.finished() })
}

// observe takes a new status, evaluates the goals, and sets the timers. It does not show each stop and start, because
// the results say the same; showPending reports those that take long.
func (r *waitRun) observe(report Report) {
	steps, resets := r.activity.Observe(report.Status, time.UnixMilli(report.Timestamp))
	for _, reset := range resets {
		r.show(reset)
		r.quiet.Reset(quietTime)
	}

	reached := true
	var busy, wasBusy bool
	for _, a := range r.requests {
		if !a.needsEvaluation() {
			continue
		}
		wasBusy = wasBusy || a.progress.Busy
		a.progress = a.goal.Evaluate(report.Status)
		reached = reached && a.progress.Final
		busy = busy || a.progress.Busy
	}

	switch {
	case !reached:
		r.settle.Stop()
	case !r.settling:
		r.settle.Reset(settleTime)
	}
	r.settling = reached

	switch {
	case r.idleTimeout == 0:
	case busy:
		r.idle.Stop()
	case wasBusy, len(steps)+len(resets) > 0:
		r.idle.Reset(r.idleTimeout)
	}
}

// showPending says what the first request that has not taken effect waits for, if that is news.
func (r *waitRun) showPending() {
	r.quiet.Reset(quietTime)
	i := slices.IndexFunc(r.requests, func(a *awaited) bool { return a.goal != nil && !a.progress.Final })
	if i >= 0 && r.requests[i].progress.Text != r.shown {
		r.shown = r.requests[i].progress.Text
		r.show("waiting: " + r.shown)
	}
}

// results returns the results as they stand. A request that has not taken effect has timed out.
func (r *waitRun) results() []api.RequestResult {
	var results []api.RequestResult
	for _, a := range r.requests {
		results = append(results, r.resultOf(a))
	}
	if len(results) > 0 {
		results[len(results)-1].Groups = r.activity.Outcomes()
	}
	return results
}

func (r *waitRun) resultOf(a *awaited) api.RequestResult {
	switch {
	case a.goal == nil:
		return a.accepted
	case !a.progress.Final:
		return a.accepted.WithOutcome(api.CodeTimeout, a.progress.Text)
	case a.progress.Code != api.CodeOK:
		return a.accepted.WithOutcome(a.progress.Code, a.progress.Text)
	}
	result := a.accepted.WithOutcome(api.CodeOK, a.progress.Text+r.activity.Remarks(a.request.Group))
	if !a.accepted.NotPermanent && result.Caveat == "" { // the goal says whether the addresses are permanent by now
		result.Warn(a.accepted.Caveat)
	}
	return result
}
