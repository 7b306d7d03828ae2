package instances

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"haven/cluster/api"
	"haven/control"
)

const (
	// answerTime is how long a request waits for the end of its job. Then the answer is that the job is pending.
	answerTime = 5 * time.Second
	// stepTimeout limits a reload or a restart of a unit that has no timeouts of its own.
	stepTimeout = 30 * time.Minute
	// By default the checks may fail for these times. A unit can be active long before its program answers.
	afterReloadTimeout  = 15 * time.Second
	afterRestartTimeout = time.Minute
)

// NoticeInstance is the kind of the notice that an operator has reloaded or restarted an instance.
const NoticeInstance api.NoticeKind = "instance"

var errSuperseded = errors.New("another command is reloading or restarting services on that node")

// job carries out one request. It outlives the call that has begun it.
type job struct {
	id     string
	cancel context.CancelCauseFunc
	done   chan struct{}

	mu     sync.Mutex
	result control.InstanceResult
}

// jobFor returns the job of a request, and begins that job if the request is new. A new job ends the previous one, whose
// command then stops. So an operator who has corrected a deployment need not wait for the verdict on the faulty one.
func (s *Supervisor) jobFor(r control.InstanceRequest, steps []step) (*job, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.job != nil && s.job.id == r.ID:
		return s.job, nil
	case len(steps) == 0:
		return nil, control.Errorf(api.CodeError, "the result on %s is unknown: its daemon has restarted, or %v", s.opts.Node, errSuperseded)
	case s.job != nil:
		s.job.cancel(errSuperseded)
	}

	ctx, cancel := context.WithCancelCause(context.Background())
	j := &job{id: r.ID, cancel: cancel, done: make(chan struct{})}
	j.result = control.InstanceResult{Node: s.opts.Node, Steps: r.Steps, Pending: "systemd"}
	s.job = j
	go func() {
		defer cancel(nil)
		err := s.carryOut(ctx, r, steps, j.setPending)
		s.forgetRead(ctx)
		failure := ""
		if err != nil {
			failure = s.opts.Censor.Clean(err.Error())
		}
		j.end(failure)
	}()
	return j, nil
}

func (j *job) setPending(text string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.result.Pending = text
}

func (j *job) end(failure string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.result.Pending = ""
	j.result.Error = failure
	close(j.done)
}

// await returns the job's result, or after answerTime how far the job is.
func (j *job) await(ctx context.Context) control.InstanceResult {
	select {
	case <-j.done:
	case <-ctx.Done():
	case <-time.After(answerTime):
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.result
}

// carryOut takes the steps, and then waits until the services work.
func (s *Supervisor) carryOut(ctx context.Context, r control.InstanceRequest, steps []step, setPending func(string)) error {
	v := s.newVerification(steps, setPending)
	for _, next := range steps {
		setPending(fmt.Sprintf("the %s of %s", next.action, next.service.Name))
		err := s.take(ctx, next)
		s.record(next, r.By, err)
		if err != nil {
			return fmt.Errorf("the %s of %s has failed: %w", next.action, next.service.Name, err)
		}
		if err := v.watchUnit(ctx, next.service); err != nil {
			return err
		}
	}
	timeout := afterReloadTimeout
	if slices.ContainsFunc(steps, func(x step) bool { return x.action == control.InstanceRestart }) {
		timeout = afterRestartTimeout
	}
	return v.await(ctx, cmp.Or(r.Timeout, timeout))
}

func (s *Supervisor) take(ctx context.Context, x step) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	if x.action == control.InstanceReload {
		return s.opts.Units.ReloadInstance(ctx, x.service.Everywhere, s.opts.Journal)
	}
	return s.opts.Units.RestartInstance(ctx, x.service.Everywhere, s.opts.Journal)
}

// record adds a step to the history. A failure is no warning, because the operator sees it, and the status reports what
// remains of it.
func (s *Supervisor) record(x step, by string, err error) {
	text := fmt.Sprintf("%sed %s on %s", x.action, x.service.Name, s.opts.Node)
	if err != nil {
		text = fmt.Sprintf("the %s of %s on %s has failed", x.action, x.service.Name, s.opts.Node)
	}
	s.opts.Log.Info(text, "by", by)
	s.opts.Record(api.Notice{
		Timestamp: time.Now().UnixMilli(), Level: api.LevelInfo, Kind: NoticeInstance,
		Node: s.opts.Node, Resource: x.service.Name, By: by, Text: text,
	})
}
