package database

import (
	"context"
	"errors"
	"os"

	"haven/config"
	"haven/internal/blocking"
	"haven/internal/diag"
	"haven/internal/process"
)

// Haven stops or kills a server because it may be accepting writes as the cluster's primary. That cannot be true of a
// server that Haven has neither started nor queried since the node booted: Haven has not promoted such a server, and a
// former primary restarts read-only. If such a server cannot be located, or rejects Haven's connection, it is
// unidentified. An unidentified server counts as a missing prerequisite of its node, and is left running.

// isIdentified reports whether Haven has started or queried the server since the node booted.
func (d *database) isIdentified() bool { return d.responded.Load() || d.mark() != markUnknown }

// isRefusal reports whether a failed probe would fail again, as opposed to a server that is starting, busy or hung.
func (s observation) isRefusal() bool {
	if errors.Is(s.err, ErrUnidentified) {
		return true
	}
	transient := s.Starting || s.mainExited() || provesAlive(s.err) || errors.Is(s.err, errUnresponsive)
	return !transient && !process.IsShortage(s.err)
}

// unidentifiedError marks the reason for a refusal with ErrUnidentified.
func unidentifiedError(reason error) error {
	if errors.Is(reason, ErrUnidentified) {
		return reason
	}
	return diag.Errorf("%w: %w", ErrUnidentified, reason)
}

// awaitIdentification reports whether the server is unidentified. While systemd does not respond, that may be unknown.
func (d *database) awaitIdentification(ctx context.Context) (unidentified bool, err error) {
	for !d.isIdentified() {
		s := d.probe(ctx)
		if !errors.Is(s.err, errUnitStateUnknown) {
			return s.unidentified, nil
		}
		if process.Pause(ctx, minBackoff) != nil {
			return false, s.err
		}
	}
	return false, nil
}

// identify returns an error if the server's files cannot be located or managed, or if the server is running and
// unidentified. It closes the connection afterwards.
func (d *database) identify(ctx context.Context) error {
	defer d.dropServer()
	if _, err := blocking.Call(ctx, d.server().Directories); errors.Is(err, ErrUnidentified) {
		return err
	}
	if checker, ok := d.server().Server.(Checker); ok {
		if _, err := blocking.Call(ctx, func(context.Context) (any, error) { return nil, checker.CheckManageable() }); err != nil && ctx.Err() == nil {
			return err
		}
	}
	if d.isIdentified() {
		return nil
	}
	if s := d.probe(ctx); s.unidentified {
		return s.err
	}
	return nil
}

// WhyUnidentified says why Haven refuses to manage this node's server of a resource. It returns "" if the server is
// identified or not installed, and if this process lacks the privileges to find out. It changes nothing.
func (a *Agent) WhyUnidentified(ctx context.Context, r config.Resource) string {
	def, err := a.parseDefinition(r)
	isDaemon := a.host.Secret != nil
	if err != nil || !isDaemon && (a.Runner == nil || os.Geteuid() != 0) {
		return ""
	}
	d := a.newDatabase(def, r)
	if d.isIdentified() || d.unit.MissingPrerequisite(ctx) != "" {
		return ""
	}
	if err := d.identify(ctx); err != nil {
		return diag.Cause(err) // read-only users see this text
	}
	return ""
}

// isRunning reports whether this node's server of a resource has a process.
func (a *Agent) isRunning(ctx context.Context, r config.Resource) bool {
	def, err := a.parseDefinition(r)
	if err != nil {
		return false
	}
	unit, _ := a.Unit(def.unit) // parseDefinition has validated the name
	pid, _ := unit.PID(ctx)
	return pid != 0
}
