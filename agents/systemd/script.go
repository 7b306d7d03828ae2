package systemd

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	sd "github.com/coreos/go-systemd/v22/dbus"
	"github.com/godbus/dbus/v5"

	"haven/agents"
	"haven/internal/diag"
	"haven/internal/process"
	"haven/problem"
)

// Script wraps a, the agent of the script at path. The wrapper preserves the group's stop order at
// shutdown if the script delegates to systemctl, as Debian's init scripts and some OCF agents do.
//
// systemd would stop such units at once. So each resource that has started units gets a holder: an idle transient
// service that is ordered after those units and before havend. Unlike a drop-in, a holder needs no daemon-reload, and
// can be removed during the shutdown, when the script is due to stop.
func (u *Units) Script(a agents.Agent, path string) agents.Agent {
	unit := strings.TrimSuffix(filepath.Base(path), ".sh") + ".service"
	return &script{Agent: a, units: u, unit: unit, isInitScript: filepath.Base(filepath.Dir(path)) == "init.d"}
}

type script struct {
	agents.Agent
	units *Units
	unit  string // the unit with the script's name
	// isInitScript means that the script and that unit are the same service. The script then usually passes its actions
	// on to systemctl, which says "stopped" for a unit that is starting, and succeeds although a stop command has failed.
	isInitScript bool
}

// holderTimeout limits each systemd request around a script. If systemd does not answer, the script runs anyway.
const holderTimeout = 2 * time.Second

func holderName(c *agents.Call) string {
	return strings.TrimSuffix(ScopeName(c.ID().Group, c.ID().Name), ".scope") + ":order.service"
}

// Diagnose asks the script's agent.
func (s *script) Diagnose(ctx context.Context, c *agents.Call) []problem.Problem {
	return agents.Diagnose(ctx, s.Agent, c)
}

// Start holds the units that have become active during the script's start.
func (s *script) Start(ctx context.Context, c *agents.Call) agents.Report {
	before, err := s.activeUnits(ctx)
	r := s.Agent.Start(ctx, c)
	if r.Outcome != agents.Running && r.Outcome != agents.Unmonitored {
		return r
	}
	var started []string
	if err == nil {
		started, _ = s.activeUnits(ctx) // without an answer, hold fails too
		started = slices.DeleteFunc(started, func(name string) bool { return slices.Contains(before, name) })
	}
	s.hold(ctx, c, started)
	return r
}

// Monitor starts a holder if a probe finds a service that was started outside Haven. It does not take an init
// script's word that the service is stopped if systemd knows better.
func (s *script) Monitor(ctx context.Context, c *agents.Call) agents.Report {
	r := s.Agent.Monitor(ctx, c)
	if c.Purpose == agents.Probe && r.Outcome == agents.Running {
		s.hold(ctx, c, nil)
	}
	if !r.Outcome.SeemsStopped() || c.Purpose == agents.CheckHealth {
		return r
	}

	t := s.units.session()
	defer t.close()
	u, known := s.inspectUnit(ctx, t)
	if !known {
		return r
	}
	if !u.isSettled() {
		outcome := agents.Failed // as for a unit, a stop follows such a probe
		if c.Purpose.IsIdle() {
			outcome = agents.Running
		}
		return agents.Reportf(outcome, "its unit %s is %s", diag.Own(s.unit), diag.Own(u.describe()))
	}
	if report, found := s.units.findRemains(ctx, t, c, u); found {
		return report
	}
	return r
}

// inspectUnit returns the state of an init script's unit. known is false for other scripts, and if systemd does not answer.
func (s *script) inspectUnit(ctx context.Context, t *session) (u state, known bool) {
	if !s.isInitScript {
		return u, false
	}
	ctx, cancel := holderContext(ctx)
	defer cancel()
	u, err := t.inspect(ctx, s.unit)
	return u, err == nil
}

// holderContext returns a context for requests around a script. It leaves the operation half of its remaining time.
func holderContext(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, min(holderTimeout, process.Remaining(ctx)/2))
}

func (s *script) activeUnits(ctx context.Context) (names []string, err error) {
	ctx, cancel := holderContext(ctx)
	defer cancel()
	t := s.units.session()
	defer t.close()
	err = t.retry(ctx, func(ctx context.Context, b bus) error {
		names, err = b.Running(ctx)
		return err
	})
	return names, err
}

// hold starts the holder, unless the holder already runs or the script has no units.
func (s *script) hold(ctx context.Context, c *agents.Call, started []string) {
	ctx, cancel := holderContext(ctx)
	defer cancel()
	t := s.units.session()
	defer t.close()
	units, err := s.ownUnits(ctx, t, started)
	if err == nil && len(units) > 0 {
		if len(started) > 0 {
			s.release(ctx, t, c) // the holder of an earlier start, whose service has died
		}
		err = s.units.startHolder(ctx, t, c, units)
	}
	if err != nil {
		c.Log.Warn("a system shutdown may stop the units of a script before havend",
			"group", c.Group, "resource", c.Resource.Name, "error", err)
	}
}

// ownUnits returns the script's units with their members: the one with its name, and those just started
// that no other unit has pulled in. A false positive is harmless: that unit only stops later.
func (s *script) ownUnits(ctx context.Context, t *session, started []string) (units []string, err error) {
	if named, err := t.peek(ctx, s.unit); err == nil && !named.isDown() {
		started = append(started, s.unit)
	}
	for _, name := range started {
		if strings.HasPrefix(name, "haven-") {
			continue
		}
		u, err := t.query(ctx, name)
		if err != nil {
			return nil, err
		}
		startedByOthers := slices.ContainsFunc(u.StartedBy, func(by string) bool { return !slices.Contains(started, by) })
		hasDropIn := slices.Contains(u.DropIns, s.units.dropIn(u.ID))
		unrelated := name != s.unit && (startedByOthers || hasDropIn)
		if unrelated || slices.Contains(u.After, "havend.service") {
			continue
		}
		members, err := t.members(ctx, u, nil)
		if err != nil {
			return nil, err
		}
		for _, m := range managedUnits(u, members) {
			units = append(units, m.ID)
		}
	}
	slices.Sort(units)
	return slices.Compact(units), nil
}

func (u *Units) startHolder(ctx context.Context, t *session, c *agents.Call, units []string) error {
	if _, err := u.writeTarget(); err != nil {
		return err
	}
	if err := u.activateTarget(ctx, t); err != nil {
		return err
	}
	// The holder's job is not awaited, because that job waits for the jobs of the units.
	err := t.retry(ctx, func(ctx context.Context, b bus) error {
		return b.Hold(ctx, holderName(c), "Haven: stop order of "+c.Resource.Name+" of group "+c.Group, units)
	})
	if isErrorNamed(err, "UnitExists") {
		return nil
	}
	return err
}

// release stops the holder. If that fails, the holder stays, which only delays its units at a shutdown.
func (s *script) release(ctx context.Context, t *session, c *agents.Call) {
	_, _ = t.runJob(ctx, holderName(c), bus.StopNow)
}

// Stop runs the script's stop. For an init script, the stop of its unit must have succeeded too.
func (s *script) Stop(ctx context.Context, c *agents.Call) agents.Report {
	t := s.units.session()
	defer t.close()
	r := s.stopAndRelease(ctx, t, c)
	if !r.Outcome.SeemsStopped() {
		return r
	}
	u, known := s.inspectUnit(ctx, t)
	if !known {
		return r
	}
	if !u.isSettled() {
		last, err := t.pollUntil(ctx, t.peek, s.unit, state.isSettled)
		if err != nil {
			return stillBusy(s.unit, u)
		}
		u = last
	}
	unit := &Agent{units: s.units, unit: s.unit}
	return unit.finishStop(ctx, t, c, u, r.Cause)
}

// stillBusy returns the report of a stop whose script has exited before a unit has stopped.
func stillBusy(name string, u state) agents.Report {
	return agents.Report{
		Outcome: agents.Unfinished,
		Reason:  fmt.Sprintf("stop: the script has exited, but its unit %s is still %s", name, u.describe()),
	}
}

// stopAndRelease runs the script's stop, removes the holder, and waits for units that are still stopping.
func (s *script) stopAndRelease(ctx context.Context, t *session, c *agents.Call) agents.Report {
	limited, cancel := holderContext(ctx)
	defer cancel()
	holder, err := t.query(limited, holderName(c))
	if err != nil || holder.isDown() {
		return s.Agent.Stop(ctx, c)
	}

	running, end := context.WithCancel(ctx)
	released := make(chan struct{})
	go func() {
		defer close(released)
		s.releaseDuringShutdown(running, c)
	}()
	r := s.Agent.Stop(ctx, c)
	end()
	<-released
	if !r.Outcome.SeemsStopped() {
		return r
	}

	limited, cancel = holderContext(ctx)
	defer cancel()
	s.release(limited, t, c)
	// systemctl stop returns before the members of the unit have stopped.
	for _, name := range holder.After {
		if !strings.HasSuffix(name, ".service") {
			continue
		}
		u, err := t.pollUntil(ctx, t.peek, name, func(u state) bool { return u.Active != "deactivating" })
		if err != nil && u.Active != "" {
			return stillBusy(name, u)
		}
	}
	return r
}

// releaseDuringShutdown stops the holder during a shutdown, where the script's systemctl would wait for havend to exit.
// The holder is stopped only once that systemctl runs, because the script may have other work to do first. For a script
// that asks systemd in another way, the holder is stopped after half of the time.
func (s *script) releaseDuringShutdown(ctx context.Context, c *agents.Call) {
	t := s.units.session()
	defer t.close()
	deadline := time.Now().Add(process.Remaining(ctx) / 2)
	for process.Pause(ctx, 100*time.Millisecond) == nil {
		holder, err := t.peek(ctx, holderName(c))
		if err != nil || holder.Job == 0 {
			continue
		}
		if time.Now().After(deadline) || runsSystemctlStop(c.Runner) {
			s.release(ctx, t, c)
			return
		}
	}
}

// runsSystemctlStop reports whether one of an operation's processes is a systemctl that stops something.
func runsSystemctlStop(r process.Runner) bool {
	scope, ok := r.(interface{ Processes() process.Scope })
	if !ok {
		return true
	}
	members, _ := scope.Processes().Members() // after an error the time limit applies
	return slices.ContainsFunc(members, func(p process.Process) bool {
		b, _ := os.ReadFile("/proc/" + strconv.Itoa(p.PID) + "/cmdline")
		args := strings.Split(string(b), "\x00")
		return p.Command == "systemctl" && (slices.Contains(args, "stop") || slices.Contains(args, "--now"))
	})
}

func (c *connection) Running(ctx context.Context) (names []string, err error) {
	list, err := c.ListUnitsByPatternsContext(ctx, []string{"active", "activating", "reloading"}, nil)
	for _, u := range list {
		if slices.Contains(resourceTypes, filepath.Ext(u.Name)) {
			names = append(names, u.Name)
		}
	}
	return names, err
}

func (c *connection) Hold(ctx context.Context, name, description string, units []string) error {
	idle := process.Find("true")
	if idle == "" {
		return diag.New("the executable \"true\" was not found")
	}
	_, err := c.StartTransientUnitContext(ctx, name, "fail", []sd.Property{
		sd.PropDescription(description), sd.PropBefore(orderingTarget), sd.PropAfter(units...),
		sd.PropType("oneshot"), sd.PropRemainAfterExit(true), sd.PropExecStart([]string{idle}, false),
		{Name: "CollectMode", Value: dbus.MakeVariant("inactive-or-failed")},
	}, nil)
	return err
}
