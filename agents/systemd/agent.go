// Package systemd is the agent for systemd units. An Agent starts, stops and watches one unit, over D-Bus or systemd's
// private socket. If the unit does its work through other units, called its members, the agent waits for the members
// and watches them.
//
// While havend runs, each unit of its groups has a drop-in below /run/systemd/system, and all share one target. These
// keep systemd from restarting the units after a failure, and make systemd stop havend first at shutdown.
//
// An operation is complete when systemd has no job left for the unit. If the operation's context has no deadline, the
// unit's own timeouts apply; see jobWatch. After a timeout the unit is stopped and, if the unit allows that, killed. A
// stop after which the unit is still busy is Unfinished.
package systemd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/agents"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/phrase"
	"haven/problem"
)

// Agent runs one unit.
type Agent struct {
	units              *Units
	unit               string
	keptRunning        bool // a KeptUnit, and no resource
	hasEnvironmentFile bool // the unit belongs to a Service, whose starts may add environment variables
}

var (
	_ agents.Agent     = (*Agent)(nil)
	_ agents.Waiter    = (*Agent)(nil)
	_ agents.Diagnoser = (*Agent)(nil)
	_ agents.Preparer  = (*Agent)(nil)
)

// Metadata describes the unit without querying systemd.
func (a *Agent) Metadata(config.Resource) agents.Metadata {
	return agents.Metadata{
		Name:        a.unit,
		Summary:     "systemd unit " + a.unit,
		Usage:       "systemd:" + a.unit,
		NoRehearsal: agents.IsNFSServer(a.unit),
		Timing:      agents.ScriptTiming,
		Exclusive:   agents.IsStorage(a.unit),
	}
}

// Check rejects arguments and params.
func (a *Agent) Check(r config.Resource) error {
	if len(r.Args) > 0 || len(r.Params) > 0 {
		return diag.Errorf("systemd unit %s takes neither arguments nor params; configure it in its unit file, or use a template instance", a.unit)
	}
	return nil
}

// queryTimeout limits the queries of Diagnose.
const queryTimeout = 2 * time.Second

// Diagnose reports a unit that is missing, masked or invalid. It reports nothing if systemd is unreachable.
func (a *Agent) Diagnose(ctx context.Context, c *agents.Call) []problem.Problem {
	if c.Depth == agents.Survey {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	t := a.units.session()
	defer t.close()
	s, err := t.query(ctx, a.unit)
	if err != nil {
		return nil
	}
	if reason := a.unusableReason(s); reason != "" || c.Depth != agents.Review {
		return agents.Lacking(s.Load, reason)
	}
	return a.review(ctx, t, c.Resource)
}

// review warns if something other than Haven starts the unit, or if the unit may stop too slowly.
func (a *Agent) review(ctx context.Context, t *session, r config.Resource) (warnings []problem.Problem) {
	s, err := t.inspect(ctx, a.unit)
	if err != nil {
		return nil
	}

	if s.enabled() {
		warnings = append(warnings, agents.Warningf("enabled",
			"systemd unit %s is enabled: it is started at boot, even if this node is not the owner; run systemctl disable %[1]s", phrase.Shell(a.unit)))
	}
	if s.installedQuadlet() {
		warnings = append(warnings, agents.Warningf("quadlet", "systemd unit %s is started at boot, even if this node is not the owner; "+
			"remove [Install] from %s, and run systemctl daemon-reload", a.unit, s.Source))
	}
	for _, trigger := range s.TriggeredBy {
		if other, err := t.query(ctx, trigger); err == nil && other.enabled() {
			warnings = append(warnings, agents.Warningf(trigger,
				"systemd unit %s is also started by %s, which is enabled; run systemctl disable --now %[2]s, or use that unit as the resource",
				a.unit, phrase.Shell(trigger)))
		}
	}

	members, err := t.members(ctx, s, nil)
	if err == nil && len(members) == 0 && strings.HasSuffix(a.unit, ".target") {
		warnings = append(warnings, agents.Warningf("members", "no other unit is stopped together with systemd unit %s, "+
			"so Haven neither stops nor monitors the units that it starts; give those units PartOf=%[1]s", a.unit))
	}
	warnings = append(warnings, a.reviewTimers(members)...)
	overridden := r.StopTimeout > 0 && !r.OwnStopTimeout
	if overridden && strings.HasSuffix(a.unit, ".service") && !s.SendSIGKILL && s.StopTimeout > r.StopTimeout {
		warnings = append(warnings, agents.Warningf("timeout", "systemd unit %s must not be killed (SendSIGKILL=no) and may take %s to "+
			"stop, but its stop timeout here is %s: increase or remove stop in %s, or a slow stop counts as failed",
			a.unit, formatDuration(s.StopTimeout), formatDuration(r.StopTimeout), r.Table()))
	}
	return warnings
}

// unusableReason explains why a unit cannot be started; empty if it can.
func (a *Agent) unusableReason(s state) string {
	switch s.Load {
	case "loaded":
		return ""
	case "not-found":
		return fmt.Sprintf("systemd unit %s was not found on this node: install it, and run systemctl daemon-reload", a.unit)
	case "masked":
		return fmt.Sprintf("systemd unit %s is masked and cannot be started: systemctl unmask %[1]s", phrase.Shell(a.unit))
	}
	return fmt.Sprintf("systemd unit %s cannot be used (%s): %s", a.unit, s.Load, s.LoadError)
}

// installOrdering writes the drop-ins of units and makes systemd load them. The states must be current.
func (a *Agent) installOrdering(ctx context.Context, t *session, units []state) error {
	stale := false
	for _, s := range units {
		written, err := a.writeDropIn(s)
		if err != nil {
			return err
		}
		if written {
			s, err = t.query(ctx, s.ID) // systemd may load the drop-in with the unit
			if err != nil {
				return err
			}
		}
		stale = stale || s.NeedDaemonReload || !a.hasDropIn(s)
	}
	if stale {
		return a.units.reload(ctx, t)
	}
	return nil
}

// hasDropIn reports whether systemd has read a unit's drop-in.
func (a *Agent) hasDropIn(s state) bool { return slices.Contains(s.DropIns, a.units.dropIn(s.ID)) }

// Prepare installs the drop-in ahead of a start. A daemon-reload takes up to a second, or
// several on a slow machine, and a failover should not wait for that.
func (a *Agent) Prepare(ctx context.Context) error {
	t := a.units.session()
	defer t.close()
	s, err := t.query(ctx, a.unit)
	if err != nil {
		return diag.Errorf("prepare %s: %w", a.unit, err)
	}
	if a.unusableReason(s) != "" {
		return nil // Start reports the problem
	}
	members, err := t.members(ctx, s, nil)
	if err != nil {
		return diag.Errorf("prepare %s: %w", a.unit, err)
	}
	if err := a.installOrdering(ctx, t, managedUnits(s, members)); err != nil {
		return diag.Errorf("prepare %s: %w", a.unit, err)
	}
	if err := a.units.activateTarget(ctx, t); err != nil {
		return diag.Errorf("prepare %s: %w", a.unit, err)
	}
	return nil
}

// Release removes the drop-in of a stopped unit. During shutdown it does nothing, because
// /run is about to vanish.
func (a *Agent) Release(ctx context.Context) (released bool, err error) {
	t := a.units.session()
	defer t.close()
	s, members, err := t.queryWithMembers(ctx, a.unit, nil)
	if err != nil {
		return false, diag.Errorf("remove the drop-in of %s: %w", a.unit, err)
	}
	if !s.isDown() || anyMemberActive(members) {
		return false, nil
	}
	if t.isShuttingDown(ctx) {
		return true, nil
	}

	stale := false
	for _, u := range managedUnits(s, members) {
		if err := a.units.removeDropIn(u.ID); err != nil {
			return false, err
		}
		// systemd unloads most stopped units, so a reload is rarely needed.
		u, err := t.query(ctx, u.ID)
		stale = stale || err != nil || a.hasDropIn(u)
	}
	if !stale {
		return true, nil
	}
	if err := a.units.reload(ctx, t); err != nil {
		return false, diag.Errorf("remove the drop-in of %s (systemctl daemon-reload does the rest): %w", a.unit, err)
	}
	return true, nil
}
