package resources

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"time"

	"haven/agents"
	"haven/checks"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/process"
	"haven/resources/verdict"
)

// A resource's health check runs from its start to its stop. Only the agent says whether the resource is active on this
// node: a check can turn "running" into "unhealthy", and nothing else. So a service that hangs is never taken for
// stopped, and an answer from another machine never for a running resource.

// check is the running check of one resource. It has an engine of its own, because each start
// begins with no result.
type check struct {
	resource        protocol.MonitorNow
	name            string // for messages: its http check
	target          string // the check's key in the engine
	engine          *checks.Engine
	changed         chan struct{} // signals that the check's health has changed
	warmup          time.Duration // from the start until the check passed; 0: unknown. Only operations use this
	restartSeen     time.Time     // when a monitor last found a restart by hand in progress; only operations use this
	failureReported bool          // the last monitor has reported its last failed probe; only operations use this
}

func (c *check) health() checks.Health {
	h, _ := c.engine.Health(c.target)
	return h
}

// probeNow probes at once, and returns when there is a result or the context ends.
func (c *check) probeNow(ctx context.Context) checks.Health {
	before := c.health()
	c.engine.Retry(c.target)
	for {
		h := c.health()
		if h.Probes != before.Probes || h.Unable != "" {
			return h
		}
		if err := process.Pause(ctx, 10*time.Millisecond); err != nil {
			return h
		}
	}
}

// CheckTarget returns what a resource's check probes. A check without an address of its own probes where clients find
// the service: the nearest address before the resource in its group, or else 127.0.0.1.
func CheckTarget(op protocol.Operation) checks.Target {
	def := op.Resource.Check
	t := checks.Target{Check: def.HealthCheck, Subject: def.Subject}
	var local []netip.Addr
	for _, r := range slices.Backward(append(slices.Clone(op.Earlier), op.Resource)) {
		if a, ok := r.ServiceAddress(); ok && (!def.Source.IsValid() || def.Source.Is4() == a.Is4()) {
			local = append(local, a)
		}
	}
	local = append(local, netip.AddrFrom4([4]byte{127, 0, 0, 1}))
	t.Server = netip.AddrPortFrom(local[0], 0)
	hasAddress := def.Address.IsValid() || len(def.Addresses) > 0
	if !hasAddress && def.Type != config.CheckExec && slices.Contains(config.CheckTypes, def.Type) {
		t.Local = local
	}
	return t
}

// newCheck starts a check. If running is set, the check is assumed up until it reaches its failure threshold. changed
// is called whenever the check goes up or down.
func (m *Manager) newCheck(op protocol.Operation, running bool, changed func(protocol.MonitorNow)) *check {
	t := CheckTarget(op)
	c := &check{
		resource: protocol.MonitorNow{Group: op.Group, Resource: op.Resource.Name},
		name:     fmt.Sprintf("its %s check", t.Check.Type),
		target:   t.Key(), changed: make(chan struct{}, 1),
	}
	c.engine = checks.New(checks.Options{
		Programs: CheckPrograms{Programs{Dir: m.options.Dir, Boot: m.options.Boot, Purpose: "check"}},
		Types:    m.options.CheckTypes,
		AssumeUp: running,
		Log:      m.options.Log,
		Changed: func(string, checks.Health) {
			wakeUp(c.changed)
			changed(c.resource)
		},
	})
	c.engine.Set([]checks.Target{t})
	return c
}

// ensureCheck returns the resource's check, and starts it if it does not run or its definition has changed.
func (m *Manager) ensureCheck(ctx context.Context, op protocol.Operation) *check {
	key := operationKey(op)
	m.mu.Lock()
	c := m.checks[key]
	m.mu.Unlock()
	if c != nil && c.target == CheckTarget(op).Key() {
		return c
	}

	m.stopCheck(ctx, key)
	c = m.newCheck(op, op.Action == api.Monitor && !op.CheckFailing, func(s protocol.MonitorNow) { m.options.Deliver(s) })
	m.mu.Lock()
	defer m.mu.Unlock()
	m.checks[key] = c
	return c
}

// checkStopTimeout is how long an operation waits for the program of a check to end. The program
// could keep a file system busy, but may also hang in the kernel.
const checkStopTimeout = time.Second

// stopCheck ends the resource's check, if it has one.
func (m *Manager) stopCheck(ctx context.Context, key string) {
	m.mu.Lock()
	c := m.checks[key]
	delete(m.checks, key)
	m.mu.Unlock()
	if c == nil {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, checkStopTimeout)
	m.work.Go(func() {
		defer cancel()
		c.engine.Close()
	})
	<-ctx.Done()
}

// stopLaterChecks ends the checks of the resources after an expired address: probes fail while the address is missing.
// The next monitor of each resource starts its check again.
func (m *Manager) stopLaterChecks(ctx context.Context, op protocol.Operation) {
	for i := range op.Later {
		if op.Later[i].Check != nil {
			m.stopCheck(ctx, agents.Key(op.Later[i].IDIn(op.Group)))
		}
	}
}

// operateChecked is operate with the resource's check.
func (m *Manager) operateChecked(
	ctx context.Context, op protocol.Operation, standbyDone <-chan struct{},
) (outcome api.Outcome, reason diag.Message) {
	monitors := op.Action == api.Monitor && !op.Idle
	if !monitors || op.Resource.Check == nil {
		m.stopCheck(ctx, operationKey(op))
	}
	if op.NoStatus {
		outcome = api.Unmonitored
	} else {
		outcome, reason = m.operate(ctx, op, standbyDone)
	}

	if monitors && outcome == api.Soft && m.isRestarting(ctx, op) {
		m.awaitRestart(ctx, op)
		return api.Restarting, reason
	}
	if outcome == api.Upgrading {
		m.awaitRestart(ctx, op)
	}

	runs := outcome.CountsAsRunning()
	checkable := runs || (outcome == api.Unable && !op.Resource.Address)
	switch {
	case op.Resource.Check == nil:
	case op.Action == api.Start && runs:
		return m.awaitCheck(ctx, op, outcome, reason)
	case monitors && checkable:
		found, checkReason := m.checkOutcome(ctx, op)
		if found == api.Unhealthy && !isKnownToRun(outcome) {
			return api.Failed, checkReason
		}
		if found != api.Running {
			return found, checkReason
		}
	}
	return outcome, reason
}

// isKnownToRun reports whether the outcome of an agent's call shows that the resource runs. Otherwise a failing check
// may mean that the resource is dead, and has to be started again.
func isKnownToRun(outcome api.Outcome) bool { return outcome == api.Running || outcome == api.Soft }

// awaitCheck completes a start for which the agent has returned started and reason.
func (m *Manager) awaitCheck(
	ctx context.Context, op protocol.Operation, started api.Outcome, reason diag.Message,
) (api.Outcome, diag.Message) {
	m.markDirty(op, "") // for the next daemon: this start is not complete
	began := time.Now()
	c := m.ensureCheck(ctx, op)
	if op.CheckWait > 0 && isKnownToRun(started) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, op.CheckWait, diag.Errorf("%w after %s", errTimeout, op.CheckWait))
		defer cancel()
	}

	err := c.await(ctx, func() error { return m.verifyRunning(ctx, op, started) })
	switch {
	case err == nil:
		c.warmup = max(time.Since(began), time.Millisecond)
		m.updateMark(&verdict.Facts{Op: op}, started)
		return started, reason
	case c.health().Unable != "":
		return api.Late, diag.Of(err) // no failure: the resource is stopped, and started again
	case !errors.Is(context.Cause(ctx), errTimeout) || !isKnownToRun(started):
		return api.Failed, diag.Of(err)
	}
	m.updateMark(&verdict.Facts{Op: op}, started)
	m.scheduleMonitor(firstMonitorDelay, op) // the resource may have exited since the agent was last asked
	return api.Unhealthy, c.describeFailure()
}

// describeFailure returns the reason for the outcome Unhealthy.
func (c *check) describeFailure() diag.Message {
	return diag.Sprintf("%s fails: %s", diag.Own(c.name), cmp.Or(c.health().Failure(), diag.Message{Cause: "it has not passed yet"}))
}

// warmupOf returns Result.Warmup.
func (m *Manager) warmupOf(op protocol.Operation) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if c := m.checks[operationKey(op)]; c != nil && op.Action == api.Start {
		return c.warmup
	}
	return 0
}

// await waits until the check of a resource that has just been started passes. Until the first good probe it probes
// more often than the check's interval, so that a failover is not slowed down. verifyRunning returns an error if the
// resource is gone, and waiting is useless.
func (c *check) await(ctx context.Context, verifyRunning func() error) error {
	for wait := 25 * time.Millisecond; ; wait = min(2*wait, time.Second) {
		select {
		case <-c.changed:
		case <-time.After(wait):
		case <-ctx.Done():
		}
		h := c.health()
		switch {
		case ctx.Err() != nil:
			return diag.Errorf("%s did not pass (%w): %s",
				diag.Own(c.name), context.Cause(ctx),
				cmp.Or(diag.Split(h.Unable, ""), h.Failure(), diag.Message{Cause: "too few probes have completed"}))
		case h.Up:
			return nil
		case h.Passed.IsZero():
			c.engine.Retry(c.target)
		}
		if wait == time.Second {
			if err := verifyRunning(); err != nil {
				return diag.Errorf("it exited before %s passed: %w", diag.Own(c.name), err)
			}
		}
	}
}

// verifyRunning returns an error if the agent no longer finds the resource that it has just started.
func (m *Manager) verifyRunning(ctx context.Context, op protocol.Operation, started api.Outcome) error {
	if started == api.Unmonitored {
		return nil
	}
	op.Action = api.Monitor
	outcome, reason := m.operate(ctx, op, nil)
	gone := outcome == api.Stopped || outcome == api.Failed
	if gone && ctx.Err() == nil {
		return diag.Errorf("%s", cmp.Or(reason, diag.Message{Cause: "it is " + string(outcome)}))
	}
	return nil
}

// checkOutcome returns the outcome of a monitor according to the check of an active resource.
func (m *Manager) checkOutcome(ctx context.Context, op protocol.Operation) (api.Outcome, diag.Message) {
	reason, err := missingCheckFileContext(ctx, op.Resource)
	if err != nil {
		return api.Failed, diag.Of(err)
	}
	if reason != "" {
		m.stopCheck(ctx, operationKey(op)) // the check's failures say nothing about the resource
		m.inspectNow(op.Group)
		return api.Soft, diag.Message{Cause: reason} // not Unable: the resource can still be stopped
	}

	c := m.ensureCheck(ctx, op)
	h := c.health()
	if !h.Up && (c.failureReported || h.Probes == 0) {
		h = c.probeNow(ctx) // an operator may have repaired the service since the last probe
	}
	c.failureReported = false
	if h.Unable != "" {
		c.failureReported = true
		m.scheduleMonitor(shortageInterval, op)
		return api.Soft, diag.Sprintf("%s cannot run: %s", diag.Own(c.name), h.Unable)
	}
	if h.Up {
		return api.Running, diag.Message{}
	}

	left := op.Resource.StartTimeout - min(time.Since(h.Since), time.Since(c.restartSeen))
	if left > 0 && !h.Passed.IsZero() && m.restartedSince(ctx, op, h.Passed) {
		m.scheduleMonitor(min(left, time.Second), op)
		return api.Restarting, diag.Sprintf("it was restarted or reloaded, and %s has not passed since", diag.Own(c.name))
	}
	c.failureReported = true
	return api.Unhealthy, c.describeFailure()
}

// missingCheckFile returns the file that this node is missing to run the resource's check, as a reason, or "". No start
// can complete without that file. A file that one of the providers may mount is not missing.
func missingCheckFile(r config.Resource, providers []config.Resource) string {
	if r.Check == nil {
		return ""
	}
	call := &agents.Call{Earlier: providers}
	if r.Check.Type == config.CheckExec && len(r.Check.Command) > 0 {
		if reason := call.CheckProgramAs(r.Check.Command[0], cmp.Or(r.Check.User, "nobody")); reason != "" {
			return "its check cannot run: " + reason
		}
	}
	for _, path := range []string{r.Check.CA, r.Check.PasswordFile, r.Check.SecretFile} {
		if path == "" {
			continue
		}
		if _, err := os.Stat(path); errors.Is(err, os.ErrNotExist) && !call.MayProvide(path) {
			return "its check cannot run: " + path + " was not found on this node"
		}
	}
	return ""
}

// missingCheckFileContext is missingCheckFile for a running resource. It returns an error if the check's files hang,
// because the probe then hangs too.
func missingCheckFileContext(ctx context.Context, r config.Resource) (string, error) {
	if ctx.Err() != nil {
		return "", nil // the agent has used up the time
	}
	found := make(chan string, 1)
	go func() { found <- missingCheckFile(r, nil) }()
	select {
	case reason := <-found:
		return reason, nil
	case <-ctx.Done():
		return "", diag.Errorf("timed out looking for the files of its check: %w", context.Cause(ctx))
	}
}

// restartedSince reports whether an administrator or an upgrade has restarted or reloaded the resource after t. That is
// no failure: as after a start, the resource has the start timeout to pass its check.
func (m *Manager) restartedSince(ctx context.Context, op protocol.Operation, t time.Time) bool {
	a, ok := m.agent(op.Resource.Agent).(agents.Restartable)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), restartQueryTimeout)
	defer cancel()
	return ok && a.ChangedWithin(ctx, time.Since(t))
}

// restartQueryTimeout limits a question about a restart by hand. The question does not share the monitor's timeout,
// which the wait for that restart may have used up.
const restartQueryTimeout = 2 * time.Second

// isRestarting reports whether an administrator or an upgrade is restarting the resource now.
func (m *Manager) isRestarting(ctx context.Context, op protocol.Operation) bool {
	a, ok := m.agent(op.Resource.Agent).(agents.Restartable)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), restartQueryTimeout)
	defer cancel()
	return ok && a.IsRestarting(ctx)
}

// awaitRestart follows a monitor that has found a restart in progress. The check does not count until
// the restart has ended, and the next monitor follows soon.
func (m *Manager) awaitRestart(ctx context.Context, op protocol.Operation) {
	if op.Resource.Check != nil {
		m.ensureCheck(ctx, op).restartSeen = time.Now()
	}
	m.scheduleMonitor(time.Second, op)
}

// pauseChecks ends the checks of groups in maintenance, until the context ends. Afterwards the
// core monitors every resource, which starts its check again.
func (m *Manager) pauseChecks(ctx context.Context, v View) {
	for {
		changed := v.Changed()
		for key, s := range m.checkedResources() {
			if v.InMaintenance(s.Group) {
				m.stopCheck(ctx, key)
				m.options.Deliver(s) // in case the maintenance has just ended
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// checkedResources returns the resources whose checks run, by key.
func (m *Manager) checkedResources() map[string]protocol.MonitorNow {
	m.mu.Lock()
	defer m.mu.Unlock()
	all := map[string]protocol.MonitorNow{}
	for key, c := range m.checks {
		all[key] = c.resource
	}
	return all
}

// TestCheck runs the check of op's resource outside the cluster, and returns an error if it
// fails. For a start it waits as a start does; otherwise it probes once.
func (m *Manager) TestCheck(ctx context.Context, op protocol.Operation) error {
	c := m.newCheck(op, false, func(protocol.MonitorNow) {})
	defer c.engine.Close()
	if op.Action == api.Start {
		ctx, cancel := context.WithTimeoutCause(ctx, op.Resource.StartTimeout, errTimeout)
		defer cancel()
		return c.await(ctx, func() error { return nil })
	}
	h := c.probeNow(ctx)
	if h.Passed.IsZero() {
		reason := cmp.Or(diag.Split(h.Unable, ""), diag.Split(h.Reason, h.Cause), diag.Message{Cause: "no result"})
		return diag.Errorf("%s fails: %s", diag.Own(c.name), reason)
	}
	return nil
}
