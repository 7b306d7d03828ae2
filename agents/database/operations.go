package database

import (
	"context"
	"errors"
	"fmt"
	"time"

	"haven/agents"
	"haven/agents/systemd"
	"haven/cluster/replication"
	"haven/internal/process"
)

// Start promotes the server that has won the election. It never boots one: a server that has been
// restarted since may have less than the position for which it was chosen.
func (a *Agent) Start(ctx context.Context, c *agents.Call) agents.Report {
	d, err := a.database(c.Resource)
	if err != nil {
		return agents.Fail("%w", err)
	}
	release, err := d.take(ctx, false)
	defer release()
	if err == nil {
		err = d.promote(ctx, !c.Uncontested)
	}
	if err != nil {
		return agents.Fail("promote %s: %s", d.name, without(d.password(), err.Error()))
	}
	return agents.Report{Outcome: agents.Running}
}

func (d *database) promote(ctx context.Context, contested bool) error {
	task := d.assignment()
	server := d.server()
	if task.Duty != replication.Lead {
		return errors.New("the cluster has not chosen this node's server: haven resource move does that")
	}
	if d.jobLaunched() || d.unfinished() != nil {
		return errors.New("a copy or a rewind of its data is not finished")
	}

	s := d.look(ctx)
	began := time.Now()
	for s.err != nil && time.Since(began) < patience {
		if err := process.Pause(ctx, retrySoon); err != nil {
			break
		}
		s = d.look(ctx)
	}
	switch {
	case s.err != nil:
		return s.err
	case s.stopped():
		return errors.New("the server has ended since it was chosen")
	}

	if err := d.setMark(markWritable); err != nil {
		return err
	}
	d.state.Lock()
	d.ending = endedUnknown
	d.state.Unlock()
	if s.Role == replication.RolePrimary {
		return server.WaitFor(ctx, task.WaitFor)
	}
	err := server.Promote(ctx, task.WaitFor, contested)
	d.state.Lock()
	defer d.state.Unlock()
	d.promoted = time.Now()
	return err
}

// Stop ends all writes. The server gets half of the timeout for a graceful demotion, and is then killed.
func (a *Agent) Stop(ctx context.Context, c *agents.Call) agents.Report {
	d, err := a.database(c.Resource)
	if err != nil {
		return agents.Fail("%w", err)
	}
	if d.jobLaunched() {
		return agents.Report{Outcome: agents.Stopped} // it began with a read-only server
	}

	gentle, cancel := context.WithTimeout(ctx, process.Remaining(ctx)/2)
	defer cancel()
	release, err := d.take(gentle, true)
	defer release()
	if err == nil {
		err = d.demote(gentle)
	}
	if err == nil {
		return agents.Report{Outcome: agents.Stopped}
	}

	if failed := d.kill(ctx, err); failed != nil {
		return agents.Fail("%w; %w", err, failed)
	}
	return agents.Report{Outcome: agents.Stopped, Reason: "it was killed: " + err.Error()}
}

// demote ends the writes gracefully. After an error the server must be killed.
func (d *database) demote(ctx context.Context) error {
	wasHung := d.hung.Swap(false)
	if wasHung {
		return errors.New("the server or its disk hangs")
	}
	s := d.look(ctx)
	switch {
	case !d.mayWrite(s):
		return d.stopForRestart(ctx, s)
	case s.dying():
		return errMainEnded
	case suspended(s.Main):
		return errors.New("its main process is suspended")
	}

	server := d.server()
	drain := d.assignment().InSync
	_, err := abandon(ctx, func(ctx context.Context) (any, error) { return nil, server.Demote(ctx, drain) })
	if err != nil {
		return fmt.Errorf("demote: %w", err)
	}
	s = d.look(ctx)
	if !s.stopped() && !s.readOnly() {
		return errors.New("after its demotion it is neither stopped nor read-only")
	}
	d.ended(endedInOrder)
	return d.stopForRestart(ctx, s)
}

// stopForRestart stops a read-only server if a restart is pending.
func (d *database) stopForRestart(ctx context.Context, s observation) error {
	pending := d.restart.Swap(false)
	if !pending || s.stopped() {
		return nil
	}
	return d.unit.Stop(ctx)
}

// killTime is how long to wait for a killed server to exit. A large one needs longer to free its memory, but does
// nothing else meanwhile.
const killTime = 2 * time.Second

// kill kills the server's processes. One that is blocked on a hung disk lingers, but can never answer a client again.
func (d *database) kill(ctx context.Context, why error) error {
	d.log.Warn("killing the database server", "reason", why)
	for {
		limited, cancel := context.WithTimeout(ctx, killTime)
		err := d.unit.Kill(limited)
		cancel()
		if err == nil {
			s := d.look(ctx)
			mayRunOutsideUnit := s.Any == 0 && !s.stopped() && !s.readOnly()
			if s.Role == replication.RolePrimary || mayRunOutsideUnit {
				return fmt.Errorf("a server may still run outside the unit %s: stop it", d.name)
			}
		}
		if err == nil || errors.Is(err, systemd.ErrLingers) {
			d.ended(endedByKill)
			return nil
		}
		if process.Pause(ctx, retrySoon) != nil {
			return err
		}
	}
}

// ended records that the server no longer accepts writes.
func (d *database) ended(how ending) {
	_ = d.setMark(markReadOnly) // unknown is safe too
	d.state.Lock()
	defer d.state.Unlock()
	d.ending = how
}

// Monitor reports whether this node's server is the primary, and whether that is healthy.
func (a *Agent) Monitor(ctx context.Context, c *agents.Call) agents.Report {
	d, err := a.database(c.Resource)
	if err != nil {
		return agents.Fail("%w", err)
	}
	if d.jobLaunched() {
		return agents.Report{Outcome: agents.Stopped}
	}
	s := d.look(ctx)
	if !c.Probe && !c.Idle {
		return d.monitor(ctx, s)
	}
	if d.mark() == markUnknown {
		s, _ = d.examine(ctx, s) // a replica that is starting would count as a primary
	}
	switch {
	case !d.mayWrite(s):
		return agents.Report{Outcome: agents.Stopped}
	case s.readOnly():
		return agents.Fail("its promotion was broken off, or it has been restarted")
	}
	return agents.Report{Outcome: agents.Running}
}

// Wait returns when the server's main process has ended.
func (a *Agent) Wait(ctx context.Context, c *agents.Call) error {
	d, err := a.database(c.Resource)
	if err != nil {
		return err
	}
	now, err := d.unit.Processes(ctx)
	// systemd may not know the PID yet. If the server has exited, or runs outside its unit, Monitor detects that.
	for err == nil && now.Main == 0 {
		pause := stepEvery
		if now.Starting {
			pause = watchSoon
		}
		if err := process.Pause(ctx, pause); err != nil {
			return err
		}
		now, err = d.unit.Processes(ctx)
	}
	if err != nil {
		return err
	}
	main, err := process.Read(now.Main)
	if process.IsShortage(err) {
		return err
	}
	if err != nil {
		return nil // it has just ended
	}
	return main.Wait(ctx)
}
