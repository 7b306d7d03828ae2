package systemd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	sd "github.com/coreos/go-systemd/v22/dbus"
	"github.com/godbus/dbus/v5"

	"haven/agents"
	"haven/internal/diag"
	"haven/internal/nodefile"
	"haven/internal/phrase"
	"haven/internal/process"
)

// Service is a service that another agent starts and stops. It gets the same drop-in as a resource: systemd does not
// restart the service, and stops it after havend. A Service is safe for concurrent use.
type Service struct {
	agent   Agent
	main    atomic.Pointer[process.ID] // cached main process; saves a query while it is alive
	command atomic.Pointer[Command]    // see StartCommand
}

// Service returns the service of that name. It does not ask systemd.
func (u *Units) Service(name string) (*Service, error) {
	unit, err := unitName(name + ".service")
	if err == nil {
		u.noteService(unit)
	}
	return &Service{agent: Agent{units: u, unit: unit, hasEnvironmentFile: true}}, err
}

// Processes describes the running processes of a Service.
type Processes struct {
	Main     int  // 0: there is none
	Any      int  // Main, or else another one; 0: no process is left
	Starting bool // systemd does not count the service as started yet
	// Ended says how the main process has ended, once systemd knows that.
	Ended string
}

// ErrLingers means that processes remain after SIGKILL. They are blocked in the kernel and will never run again.
var ErrLingers = diag.New("its processes were killed, but are stuck in the kernel")

// MissingPrerequisite says why this node cannot run the service; empty if it can.
func (s *Service) MissingPrerequisite(ctx context.Context) string {
	if s.agent.units.checkRunning() != nil {
		return "systemd is not running on this node"
	}
	return agents.WhatIsMissing(ctx, &s.agent, &agents.Call{})
}

// Prepare installs the drop-in, so that a start needs no daemon-reload.
func (s *Service) Prepare(ctx context.Context) error {
	if err := s.agent.units.checkRunning(); err != nil {
		return err
	}
	return s.agent.Prepare(ctx)
}

// Release removes the drop-in, even while the service runs.
func (s *Service) Release(ctx context.Context) error {
	return s.withSession(func(t *session) error {
		if err := errors.Join(s.setEnvironment(nil), s.agent.units.removeDropIn(s.agent.unit)); err != nil {
			return err
		}
		return s.agent.units.reload(ctx, t)
	})
}

// withSession runs f in a session. It fails early without systemd, where requests would be retried until they time out.
func (s *Service) withSession(f func(*session) error) error {
	if err := s.agent.units.checkRunning(); err != nil {
		return err
	}
	t := s.agent.units.session()
	defer t.close()
	return f(t)
}

// Start returns when systemd counts the service as started. env has NAME=value for this start only.
// If the context ends first, the start continues in the background.
func (s *Service) Start(ctx context.Context, env ...string) error {
	a := &s.agent
	return s.withSession(func(t *session) error {
		current, err := t.query(ctx, a.unit)
		if err != nil {
			return err
		}
		if reason := a.unusableReason(current); reason != "" {
			return diag.New(reason)
		}

		t.resetFailed(ctx, current.ID)
		if err := errors.Join(a.installOrdering(ctx, t, []state{current}), s.setEnvironment(env)); err != nil {
			return err
		}
		_ = a.units.activateTarget(ctx, t) // Prepare reports this error

		result, err := t.runJob(ctx, current.ID, bus.Start)
		if err != nil && !errors.Is(err, errResultLost) {
			return diag.Errorf("start %s: %w", a.unit, err)
		}
		if err := s.setEnvironment(nil); err != nil {
			return err
		}
		current, err = t.inspect(ctx, a.unit)
		if err != nil {
			return err
		}
		if !current.isUp() {
			return diag.Errorf("start %s: %s; see journalctl -u %[1]s",
				phrase.Shell(a.unit), a.describeFailure(ctx, nil, a.notRunningReason(current, result), current, time.Time{}))
		}
		return nil
	})
}

// setEnvironment writes the file that the drop-in names. systemd reads the file at each start.
func (s *Service) setEnvironment(env []string) error {
	file := nodefile.Volatile(s.agent.units.environmentFile(s.agent.unit))
	if len(env) == 0 {
		return file.Remove()
	}
	var text strings.Builder
	for _, e := range env {
		name, value, _ := strings.Cut(e, "=")
		fmt.Fprintf(&text, "%s=\"%s\"\n", name, strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(value))
	}
	return file.Write([]byte(text.String()))
}

// startGrace is how long a stop waits for a start to end.
const startGrace = 15 * time.Second

// Stop stops the service as its unit specifies, and returns when no process is left. If the context ends
// first, the stop continues in the background.
func (s *Service) Stop(ctx context.Context) error {
	return s.withSession(func(t *session) error {
		// For a service that is starting, systemd skips ExecStop= and sends SIGTERM. PostgreSQL then waits
		// for all its clients to disconnect.
		starting, cancel := context.WithTimeout(ctx, startGrace)
		defer cancel()
		notStarting := func(now state) bool { return !strings.HasPrefix(now.Sub, "start") }
		_, _ = t.pollUntil(starting, t.peek, s.agent.unit, notStarting) // the stop would hit the same error

		_, err := t.runJob(ctx, s.agent.unit, t.stopMethod(ctx))
		if err == nil || errors.Is(err, errResultLost) || isErrorNamed(err, "NoSuchUnit") {
			_, err = t.pollUntil(ctx, t.inspect, s.agent.unit, s.isFullyStopped)
		}
		if err != nil {
			return diag.Errorf("stop %s: %w", s.agent.unit, err)
		}
		return s.setEnvironment(nil)
	})
}

func (s *Service) isFullyStopped(now state) bool {
	return now.isDown() && !s.agent.units.mayHaveProcesses(now)
}

// Kill ends all processes with SIGKILL, whatever SendSIGKILL= says, and returns when none is left. If the context ends
// while killed processes still exist, the error wraps ErrLingers.
func (s *Service) Kill(ctx context.Context) error {
	unit := s.agent.unit
	return s.withSession(func(t *session) error {
		kill := func(ctx context.Context, b bus) error { return b.Kill(ctx, unit) }
		// First the signal: an orderly stop must not get a chance to answer clients. The job then replaces a start.
		err := t.retry(ctx, kill)
		killed := err == nil
		stop := t.stopMethod(ctx)
		err = t.retry(ctx, func(ctx context.Context, b bus) error {
			_, err := stop(b, ctx, unit, nil)
			return err
		})
		if err == nil || isErrorNamed(err, "NoSuchUnit") {
			_, err = t.pollUntil(ctx, t.inspect, unit, func(now state) bool {
				if s.isFullyStopped(now) {
					return true
				}
				// systemd runs a further stop command after each kill.
				if err := t.retry(ctx, kill); err == nil {
					killed = true
				}
				return false
			})
		}
		switch {
		case err == nil:
			t.resetFailed(ctx, unit)
			return s.setEnvironment(nil)
		case killed && ctx.Err() != nil:
			err = ErrLingers
		}
		return diag.Errorf("kill %s: %w", unit, err)
	})
}

// Processes returns the current processes of the service. There are none if systemd is not running.
func (s *Service) Processes(ctx context.Context) (p Processes, err error) {
	if main := s.main.Load(); main != nil && !main.IsExiting() {
		return Processes{Main: main.PID, Any: main.PID}, nil
	}
	err = s.withSession(func(t *session) error {
		current, err := t.inspect(ctx, s.agent.unit)
		if err == nil {
			_, _ = s.storeCommand(current) // StartCommand reports the error
		}
		p.Starting = current.Active == "activating" || current.isIdle() && current.Job != 0
		main, readErr := process.Read(current.MainPID)
		mayBeAlive := process.IsShortage(readErr) || readErr == nil && !main.IsExiting()
		if current.MainPID == 0 || !mayBeAlive {
			p.Any = s.agent.units.anyProcess(current)
			p.Ended = current.describeEnd()
			return err
		}
		p.Main = current.MainPID
		p.Any = current.MainPID
		if current.isUp() && readErr == nil {
			s.main.Store(&main.ID)
		}
		return err
	})
	if errors.Is(err, ErrAbsent) {
		return p, nil
	}
	return p, err
}

// PID returns the main process, or else any other, or 0 if none is left.
func (s *Service) PID(ctx context.Context) (int, error) {
	p, err := s.Processes(ctx)
	return p.Any, err
}

// anyProcess returns a process in the control group of a unit, or 0.
func (u *Units) anyProcess(s state) int {
	if pids := u.processes(s); len(pids) > 0 {
		return pids[0]
	}
	return 0
}

// processes returns the processes in the control group of a unit (cgroups(7)). s must come from inspect.
func (u *Units) processes(s state) (pids []int) {
	for _, root := range []string{"sys/fs/cgroup", "sys/fs/cgroup/unified", "sys/fs/cgroup/systemd"} {
		if b, err := os.ReadFile(u.path(root, s.ControlGroup, "cgroup.procs")); err == nil && s.ControlGroup != "" {
			for field := range strings.FieldsSeq(string(b)) {
				pid, _ := strconv.Atoi(field) // the kernel writes only numbers
				pids = append(pids, pid)
			}
			return pids
		}
	}
	return nil
}

// Enabled reports whether systemd starts the service at boot.
func (s *Service) Enabled(ctx context.Context) (enabled bool, err error) {
	err = s.withSession(func(t *session) error {
		current, err := t.query(ctx, s.agent.unit)
		enabled = current.enabled()
		return err
	})
	return enabled, err
}

// Launch runs a command as a transient service of this name, and returns when the command has begun. The command
// outlives havend.
func (s *Service) Launch(ctx context.Context, description string, command ...string) error {
	return s.withSession(func(t *session) error {
		// The previous instance may not be unloaded yet.
		if _, err := t.pollUntil(ctx, t.peek, s.agent.unit, state.isDown); err != nil {
			return err
		}
		result, err := t.runJob(ctx, s.agent.unit, func(b bus, ctx context.Context, name string, done chan<- string) (uint32, error) {
			return b.Launch(ctx, name, description, command, done)
		})
		if err == nil && result != "done" {
			err = diag.New(result)
		}
		if err != nil && !errors.Is(err, errResultLost) {
			return diag.Errorf("start %s: %w", s.agent.unit, err)
		}
		return nil
	})
}

func (c *connection) Launch(ctx context.Context, name, description string, command []string, done chan<- string) (uint32, error) {
	id, err := c.StartTransientUnitContext(ctx, name, "fail", []sd.Property{
		sd.PropDescription(description), sd.PropType("exec"), sd.PropExecStart(command, false),
		{Name: "CollectMode", Value: dbus.MakeVariant("inactive-or-failed")},
	}, done)
	return uint32(id), err
}
