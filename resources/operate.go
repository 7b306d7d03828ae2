package resources

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"time"

	"haven/agents"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/process"
	"haven/resources/verdict"
)

// operate runs one operation and returns its outcome. It first waits for standbyDone, if
// that is not nil.
func (m *Manager) operate(
	ctx context.Context, op protocol.Operation, standbyDone <-chan struct{},
) (outcome api.Outcome, reason diag.Message) {
	if standbyDone != nil {
		select {
		case <-standbyDone:
		case <-ctx.Done():
			return api.Unfinished, diag.Sprintf("%s on %s: %v: %v", op.Action, m.options.Node, context.Cause(ctx), errStandbyTimeout)
		}
	}
	if err := m.checkShortage(op); err != nil {
		return api.NoResult, verdict.WhyNoResult(op.Action, err)
	}

	call := &agents.Call{
		Group: op.Group, Resource: op.Resource, Earlier: op.Earlier, Later: op.Later,
		Uncontested: op.Uncontested, Grant: op.Grant, Origin: op.Origin, Restart: op.Restart, Urgent: op.Urgent,
		SparesJob: op.SparesJob, Drain: op.Drain,
		Purpose: purposeOf(op), MayRestart: op.MayRestart, Cleaned: op.Cleaned,
		Foreign: op.Foreign, Adopt: op.Adopt, Log: m.options.Log,
		AcceptsLoss: op.AcceptsLoss, MayUsePeer: op.MayUsePeer, Permit: m.permitOf(op.Resource),
		Progress: func(text string) { m.options.Deliver(protocol.Progressed{ID: op.ID, Text: text}) },
	}
	found, err := m.findAgent(ctx, op)
	if errors.Is(err, errFindTimeout) {
		return api.Failed, diag.Of(err)
	}
	if err != nil {
		return m.outcomeWithoutAgent(ctx, call, op.Action, err)
	}

	_, isAddress := found.Agent.(agents.Expiring)
	key := call.Key()
	if isAddress {
		ended := m.watchAddress(found.Agent, op.Action, call)
		defer func() { ended(outcome, reason.String()) }()
	}
	if isAddress && op.Action != api.Stop {
		m.renewer.beginStart(op.Group)
		defer m.renewer.endStart(op.Group)
	}

	switch op.Action {
	case api.Start:
		if late := m.beforeStart(ctx, op, call, isAddress); late != "" {
			return api.Late, diag.Message{Cause: late}
		}
	case api.Stop:
		// From now on, do not restore the resource or report it as missing.
		m.renewer.release(key)
		m.unwatch(key)
	}

	err = m.prepareCall(op, found, key)
	if process.IsShortage(err) {
		return api.NoResult, verdict.WhyNoResult(op.Action, err)
	}
	if err != nil {
		return api.Unfinished, diag.Sprintf("%s on %s: %v", op.Action, m.options.Node, err)
	}

	endDrain := m.limitDrain(ctx, op, found.Agent, call)
	outcome, reason = m.execute(ctx, op, found, call)
	endDrain()
	if op.Action == api.Probe && outcome == api.Soft {
		outcome = api.Running // a probe only asks whether the resource is active on this node
	}
	if foundShared(m.options.Registry, m.view.Load(), op, outcome) {
		// Otherwise a node that is the standby of one group would keep stopping the resource that it runs for the other
		// group.
		return api.Stopped, diag.Message{Cause: "it may be running, but it also belongs to another group"}
	}
	m.track(op, found.Agent, call, outcome)
	if outcome == api.Upgrading {
		m.reportInstallation(func() bool { return true }) // or the group could be granted to this node again at once
	}

	if cause := m.whyExpired(op, key, outcome); cause != "" {
		m.stopLaterChecks(ctx, op)
		return api.Expired, diag.Message{Cause: cause}
	}
	return outcome, reason
}

// purposeOf returns the question that a probe or monitor puts to the agent.
func purposeOf(op protocol.Operation) agents.Purpose {
	switch {
	case op.Action == api.Probe:
		return agents.Probe
	case op.Watch:
		return agents.FindStray
	case op.Idle:
		return agents.CheckIdle
	}
	return agents.CheckHealth
}

// foundShared reports whether a standby's monitor has found a resource that another group of the active configuration
// has too. view may be nil.
func foundShared(reg *agents.Registry, view *View, op protocol.Operation, outcome api.Outcome) bool {
	found := op.Watch && outcome.CountsAsFound()
	if !found || view == nil {
		return false
	}
	c, _ := (*view).Config()
	return c != nil && agents.IsShared(reg, c, op.Group, op.Resource)
}

// whyExpired returns why the lifetime of an address ran out, if a monitor has found the address missing for that
// reason. Otherwise it returns "".
func (m *Manager) whyExpired(op protocol.Operation, key string, outcome api.Outcome) string {
	lostAddress := op.Resource.Address && op.Action == api.Monitor && !op.Idle && outcome == api.Stopped
	if !lostAddress {
		return ""
	}
	return m.renewer.expiryCause(key)
}

// beforeStart prepares a start. It returns why the start is too late, or "". expiring means that the resource gets a
// lifetime in the kernel.
func (m *Manager) beforeStart(ctx context.Context, op protocol.Operation, call *agents.Call, expiring bool) (late string) {
	if !op.Before.IsZero() && m.options.Now().Reached(op.Before) {
		return fmt.Sprintf("not started: the permission to start had expired on %s", m.options.Node)
	}
	if expiring {
		call.Lifetime = m.renewer.startLifetime(op)
		if _, err := call.Lifetime(); err != nil {
			return fmt.Sprintf("not started on %s: %v", m.options.Node, err)
		}
	}
	if m.options.BeforeAddress != nil && op.Resource.Address {
		half, cancel := context.WithTimeout(ctx, op.Timeout/2)
		defer cancel()
		m.options.BeforeAddress(half, op.Group)
	}
	return ""
}

var errFindTimeout = diag.New("timed out looking for its agent")

// findAgent returns the agent, if it accepts the definition. The search reads directories, which can hang.
func (m *Manager) findAgent(ctx context.Context, op protocol.Operation) (agents.Found, error) {
	var found agents.Found
	ended := make(chan error, 1)
	search := func() {
		var err error
		found, err = m.options.Registry.Find(op.Resource.Agent)
		if err == nil {
			err = found.Agent.Check(op.Resource)
		} else if errors.Is(err, agents.ErrNotFound) {
			err = diag.OwnError(err) // the error quotes only the agent's name
		}
		ended <- err
	}
	if agents.IsAddress(op.Resource.Agent) { // the agent of an address is built in
		search()
		return found, <-ended
	}
	go search()
	select {
	case err := <-ended:
		return found, err
	case <-ctx.Done():
		return agents.Found{}, diag.Errorf("%w: %w", errFindTimeout, context.Cause(ctx))
	}
}

// isExternal reports whether an agent is a program on the disk, rather than built in.
func isExternal(found agents.Found) bool {
	return found.Kind == agents.Heartbeat || found.Kind == agents.LSB || found.Kind == agents.OCF
}

// wrap returns the agent to call: see Options.Script.
func (m *Manager) wrap(found agents.Found) agents.Agent {
	if m.options.Script != nil && isExternal(found) {
		return m.options.Script(found.Agent, found.Path)
	}
	return found.Agent
}

// prepareCall writes the records that the next daemon needs, and ends the leftovers of earlier operations. It fails if
// a leftover is still alive.
func (m *Manager) prepareCall(op protocol.Operation, found agents.Found, key string) error {
	changes := op.Action == api.Start || op.Action == api.Stop
	if a := agents.StandbyOf(found.Agent, op.Resource); a != nil && changes {
		// A stop leaves standby settings, which must be retired eventually.
		if err := m.recordStandby(key, standbyResource{op.Group, op.Resource}); err != nil {
			m.options.Log.Warn("cannot record a standby resource; its settings may stay on this node",
				"group", op.Group, "resource", op.Resource.Name, "error", err)
		}
	}
	if err := m.killLeftovers(key, changes); err != nil {
		return err
	}
	isScript := found.Kind == agents.Heartbeat || found.Kind == agents.LSB
	if isScript && changes {
		m.markDirty(op, "")
	}
	return nil
}

// detacher returns the detach function for a scope whose programs may outlive it, or nil.
func (m *Manager) detacher(group string, r config.Resource) func(ctx context.Context, pid int) string {
	if m.options.Detach == nil {
		return nil
	}
	return func(ctx context.Context, pid int) string {
		ctx, cancel := context.WithTimeout(ctx, detachTimeout)
		defer cancel()
		id := r.IDIn(group)
		if err := m.options.Detach(ctx, id.Group, id.Name, pid); err != nil {
			m.options.Log.Info("starting this service in havend's control group",
				"group", group, "resource", r.Name, "reason", err)
			return ""
		}
		cgroup := process.Cgroup(pid)
		if cgroup == process.Cgroup(os.Getpid()) {
			return "" // the process has not moved yet, and the daemon's other programs are not part of the service
		}
		return cgroup
	}
}

// execute calls the agent in a new scope, observes what else matters, and returns the outcome that verdict.Of makes of
// it. Some observations end processes, or cost time, so each is made only if the facts before it leave the question open.
func (m *Manager) execute(
	ctx context.Context, op protocol.Operation, found agents.Found, call *agents.Call,
) (outcome api.Outcome, reason diag.Message) {
	a := m.wrap(found)
	s := openScope(m.options.Dir, m.options.Boot, op.Group, op.Resource, string(op.Action))
	if op.Action == api.Start {
		s.detach = m.detacher(op.Group, op.Resource)
	}
	call.Runner = shortageScope{s}

	report, late := m.call(ctx, a, op.Action, call)
	missing := report.Outcome.SeemsStopped() || report.Outcome == agents.Unable || report.Outcome == agents.Unanswered
	if op.Action == api.Monitor && missing {
		retry := m.renewer.handleMissing(ctx, call.Key())
		if retry {
			report, late = m.call(ctx, a, op.Action, call)
		}
	}

	m.noteFailure(ctx, report)
	if _, isAddress := a.(agents.Expiring); isAddress { // the agents of addresses and routes run no program
		report.Cause = report.Reason
	}

	f := &verdict.Facts{Op: op, Report: report}
	service := serviceOf(&m.options, op, found)
	service.remember(s, report.Outcome) // while the operation's own record still exists
	m.closeScope(ctx, s, f, late)
	service.observeStop(ctx, s, f)
	m.observeShortage(s, f)
	observeStart(s, call, f)
	m.observeMark(f)
	service.observeProbe(f)

	outcome, reason = verdict.Of(f)
	m.updateMark(f, outcome)
	return outcome, reason
}

// observeStart finds out whether a start has failed for a reason that lies with the node.
func observeStart(s *scope, call *agents.Call, f *verdict.Facts) {
	if f.Outcome() != api.Failed {
		return
	}
	if !s.started() {
		f.Refused = s.refused
	}
	if call.Lifetime != nil {
		_, err := call.Lifetime()
		f.LeaseEnded = err != nil
	}
}

// noteFailure calls Options.NoteFailure. ctx is that of the operation.
func (m *Manager) noteFailure(ctx context.Context, report agents.Report) {
	if m.options.NoteFailure == nil {
		return
	}
	if ctx.Err() != nil {
		report.Failure = agents.TimedOut
	}
	m.options.NoteFailure(report.Failure)
}

// track begins or ends the renewal and watching of a resource, according to the outcome.
func (m *Manager) track(op protocol.Operation, a agents.Agent, call *agents.Call, outcome api.Outcome) {
	key := call.Key()
	switch outcome {
	case api.Running, api.Soft, api.Unmonitored:
		if holder, ok := a.(agents.Expiring); ok {
			m.renewer.add(key, op.Group, op.Resource, holder, op.Action == api.Start)
		}
		if waiter, ok := a.(agents.Waiter); ok && outcome != api.Unmonitored {
			m.watch(key, waiter, call)
		}
	case api.Stopped, api.Undetectable:
		if op.Action == api.Probe {
			m.renewer.release(key)
		}
	}
}

// outcomeWithoutAgent returns the outcome when the agent is missing or rejects the definition. If
// an earlier resource's file system may provide the agent, the resource counts as stopped
// until then.
func (m *Manager) outcomeWithoutAgent(
	ctx context.Context, c *agents.Call, action api.Action, err error,
) (api.Outcome, diag.Message) {
	switch {
	case action == api.Stop || m.options.Registry.MissingPrerequisite(ctx, c) != "":
		return api.Unable, diag.Of(err).Or(invalidDefinition)
	case action == api.Start:
		return api.Failed, diag.Sprintf("start on %s: %v", m.options.Node, err)
	}
	return api.Stopped, diag.Of(err).Or(invalidDefinition)
}

// invalidDefinition is the cause of an error that begins by quoting the configuration.
const invalidDefinition = "its definition is invalid"

// call calls the agent and turns a panic into a failure. If the agent does not return in
// time, late will carry its report.
func (m *Manager) call(
	ctx context.Context, a agents.Agent, action api.Action, c *agents.Call,
) (report agents.Report, late <-chan agents.Report) {
	done := make(chan agents.Report, 1)
	go func() {
		defer func() {
			if p := recover(); p != nil {
				m.options.Log.Error("agent panicked", "group", c.Group, "resource", c.Resource.Name, "action", action,
					"panic", p, "stack", string(debug.Stack()))
				done <- agents.Fail("the agent panicked: %v", p)
			}
		}()
		done <- invoke(ctx, a, action, c)
	}()
	select {
	case report = <-done:
		return report, nil
	case <-ctx.Done():
	}

	limit := time.NewTimer(returnTimeout)
	defer limit.Stop()
	select {
	case report = <-done:
		return report, nil
	case <-limit.C:
		return agents.Report{}, done
	}
}

// invoke calls the agent's method for the action. If a prerequisite is missing, starts and
// monitors of idle resources return Unable.
func invoke(ctx context.Context, a agents.Agent, action api.Action, c *agents.Call) agents.Report {
	switch action {
	case api.Start:
		if reason := agents.WhatIsMissing(ctx, a, c); reason != "" {
			return agents.Missing("%s", diag.Own(reason))
		}
		return a.Start(ctx, c)
	case api.Stop:
		return a.Stop(ctx, c)
	case api.Probe, api.Monitor:
		report := a.Monitor(ctx, c)
		failedUnstarted := report.Outcome == agents.Failed && (c.Purpose == agents.Probe || c.Purpose == agents.CheckIdle)
		stoppedIdle := report.Outcome.SeemsStopped() && c.Purpose == agents.CheckIdle
		if failedUnstarted || stoppedIdle {
			if reason := agents.WhatIsMissing(ctx, a, c); reason != "" {
				return agents.Missing("%s", diag.Own(reason))
			}
		}
		return report
	}
	return agents.Fail("unknown action %q", action)
}
