package database

import (
	"context"
	"errors"
	"time"

	"haven/agents"
	"haven/agents/systemd"
	"haven/cluster/replication"
	"haven/internal/blocking"
	"haven/internal/diag"
	"haven/internal/process"
)

// Start promotes the server that has won the election. It never boots a server: a server that has been restarted since
// may have less than the position for which it was chosen.
func (a *Agent) Start(ctx context.Context, c *agents.Call) agents.Report {
	d, err := a.database(c.Resource)
	if err != nil {
		return agents.Fail("%w", err)
	}
	release, err := d.acquire(ctx, false)
	defer release()
	if err == nil {
		stop := d.watchPromotion(ctx)
		err = d.promote(ctx)
		stop()
	}
	if err != nil {
		m := diag.Of(err)
		m.Cause = redactPassword(d.password(), m.Cause)
		m.Output = diag.Output(redactPassword(d.password(), string(m.Output)))
		return agents.Fail("promote %s: %s", d.name, m)
	}
	return agents.Report{Outcome: agents.Running}
}

// Stop ends all writes. The server gets half of the timeout for a graceful demotion, and is then killed.
func (a *Agent) Stop(ctx context.Context, c *agents.Call) agents.Report {
	d, err := a.database(c.Resource)
	if err != nil {
		return agents.Fail("%w", err)
	}
	if d.jobLaunched() {
		return agents.Report{Outcome: agents.Stopped} // the job began with a read-only server
	}

	gracefulCtx, cancel := context.WithTimeout(ctx, process.Remaining(ctx)/2)
	defer cancel()
	release, err := d.acquire(gracefulCtx, true)
	defer release()
	if blocked := d.writesBlocked.Swap(false); blocked && c.Urgent {
		err = errWritesBlocked // a demotion would only delay the failover
	}
	if err == nil {
		err = d.demote(gracefulCtx)
	}
	if err == nil {
		return agents.Report{Outcome: agents.Stopped}
	}

	if killErr := d.kill(ctx, err); killErr != nil {
		return agents.Fail("%w; %w", err, killErr)
	}
	return agents.Reportf(agents.Stopped, "the server was killed: %v", err)
}

// demote ends the writes gracefully. After an error the server must be killed.
func (d *database) demote(ctx context.Context) error {
	wasHung := d.hung.Swap(false)
	if wasHung {
		return diag.New("the server is hung")
	}
	s := d.probe(ctx)
	switch {
	case !d.mayWrite(s):
		return d.stopForRestart(ctx, s)
	case s.mainExited():
		return errMainExited
	case isSuspended(s.Main):
		return diag.New("its main process is suspended")
	}

	server := d.server()
	drain := d.assignment().InSync
	_, err := blocking.Call(ctx, func(ctx context.Context) (any, error) { return nil, server.Demote(ctx, drain) })
	if err != nil {
		return diag.Errorf("demote: %w", err)
	}
	s = d.probe(ctx)
	if !s.stopped() && !s.readOnly() {
		return diag.New("the server is neither stopped nor read-only after its demotion")
	}
	d.recordStop(stopGraceful)
	return d.stopForRestart(ctx, s)
}

// stopForRestart stops a read-only server if a restart is pending.
func (d *database) stopForRestart(ctx context.Context, s observation) error {
	pending := d.restartPending.Swap(false)
	if !pending || s.stopped() || s.unidentified {
		return nil
	}
	return d.unit.Stop(ctx)
}

// killTimeout is how long to wait for a killed server to exit. A large server needs longer to free its memory, but does
// nothing else meanwhile.
const killTimeout = 2 * time.Second

// kill kills the server's processes. A process that is blocked on a hung disk lingers, but can never answer a client
// again. An unidentified server is left running.
func (d *database) kill(ctx context.Context, reason error) error {
	if unidentified, err := d.awaitIdentification(ctx); unidentified || err != nil {
		return err
	}
	d.stateMu.Lock()
	lingers := d.lastStop == stopKilled && errors.Is(reason, errMainExited)
	d.stateMu.Unlock()
	if !lingers { // that kill is repeated for as long as the disk hangs
		d.log.Warn("killing the database server", "reason", reason)
	}
	for {
		limited, cancel := context.WithTimeout(ctx, killTimeout)
		err := d.unit.Kill(limited)
		cancel()
		if err == nil {
			s := d.probe(ctx)
			mayRunOutsideUnit := s.Any == 0 && !s.stopped() && !s.readOnly()
			if s.Role == replication.RolePrimary || mayRunOutsideUnit {
				return diag.Errorf("a server may still be running outside the unit %s: stop it", d.name)
			}
		}
		if err == nil || errors.Is(err, systemd.ErrLingers) {
			d.recordStop(stopKilled)
			return nil
		}
		if process.Pause(ctx, minBackoff) != nil {
			return err
		}
	}
}

// recordStop records that the server no longer accepts writes.
func (d *database) recordStop(how stopKind) {
	_ = d.setMark(markReadOnly) // unknown is safe too
	d.stateMu.Lock()
	defer d.stateMu.Unlock()
	d.lastStop = how
	d.stoppedAt = time.Now()
}

// Monitor reports whether this node's server is the primary, and whether the primary is healthy.
func (a *Agent) Monitor(ctx context.Context, c *agents.Call) agents.Report {
	d, err := a.database(c.Resource)
	if err != nil {
		return agents.Fail("%w", err)
	}
	if d.jobLaunched() {
		return agents.Report{Outcome: agents.Stopped}
	}
	if c.Purpose == agents.FindStray && d.mark() == markReadOnly {
		// Another node's promotion may be waiting, while systemd is busy with this server's start. mayWrite needs only the role.
		return d.findStrayPrimary(ctx)
	}
	s := d.probe(ctx)
	hasEnded := s.stopped() || s.mainExited() // the unit's stop command may outlast the server
	if c.Purpose == agents.CheckHealth && c.MayRestart && hasEnded && d.unit.AwaitsPackage(ctx) {
		return agents.Reportf(agents.Upgrading, "%w", errUpgrading)
	}
	if c.Purpose == agents.CheckHealth {
		return d.monitor(ctx, s)
	}
	if d.mark() == markUnknown {
		s, _ = d.detectHang(ctx, s) // a replica that is starting would count as a primary
	}
	switch {
	case s.unidentified:
		return agents.Missing("%w", s.err)
	case !d.mayWrite(s):
		return agents.Report{Outcome: agents.Stopped}
	case s.readOnly():
		return agents.Fail("the promotion was interrupted, or the server was restarted")
	}
	return agents.Report{Outcome: agents.Running}
}

// findStrayPrimary reports whether somebody has promoted a server that was read-only.
func (d *database) findStrayPrimary(ctx context.Context) agents.Report {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	if state, err := blocking.Call(ctx, d.server().Observe); err == nil && state.Role == replication.RolePrimary {
		return agents.Report{Outcome: agents.Running}
	}
	return agents.Report{Outcome: agents.Stopped}
}

// Wait returns when the server's main process has ended.
func (a *Agent) Wait(ctx context.Context, c *agents.Call) error {
	d, err := a.database(c.Resource)
	if err != nil {
		return err
	}
	processes, err := d.unit.Processes(ctx)
	// systemd may not know the PID yet. If the server has exited, or runs outside its unit, Monitor detects that.
	for err == nil && processes.Main == 0 {
		pause := stepInterval
		if processes.Starting {
			pause = fastPollInterval
		}
		if err := process.Pause(ctx, pause); err != nil {
			return err
		}
		processes, err = d.unit.Processes(ctx)
	}
	if err != nil {
		return err
	}
	main, err := process.Read(processes.Main)
	if process.IsShortage(err) {
		return err
	}
	if err != nil {
		return nil // the process has just ended
	}
	defer d.wakeReconciler() // in maintenance, only the reconciler's report tells the cluster
	return main.Wait(ctx)
}
