package site

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"syscall"
	"time"

	"haven/control"
	"haven/test/chaos/span"
	"haven/test/lab"
)

// This file does for the daemon what systemd would do.

const (
	havend        = "/usr/local/sbin/havend"
	haven         = "/usr/local/bin/haven"
	daemonPIDFile = "/run/havend.pid"
	// DaemonPID is a word for a script on the machine, which expands to the PID of the daemon.
	DaemonPID = "$(cat " + daemonPIDFile + ")"

	restartDelay = 100 * time.Millisecond
)

// finalCodes are the exit codes after which the daemon is not restarted: those of wrong flags and a wrong
// configuration.
var finalCodes = []int{64, 78}

// daemon is one process of havend. Machine.mu guards its fields.
type daemon struct {
	*lab.Process
	killed  bool // it has got SIGKILL
	stopped bool // it must not be restarted
}

func (d *daemon) isRunning() bool { return d != nil && d.Running() }

// exitCode returns the code of a daemon that has ended, or -1 if a signal has ended it.
func (d *daemon) exitCode() int {
	if exit, ok := errors.AsType[*exec.ExitError](d.Err()); ok {
		return exit.ExitCode()
	}
	return 0
}

// Enable starts the daemon now and at every boot.
func (m *Machine) Enable() error {
	m.setEnabled(true)
	return m.StartDaemon()
}

func (m *Machine) setEnabled(enabled bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.enabled = enabled
}

// StartDaemon starts the daemon, unless it runs or the machine is off. It does not wait for the daemon to answer.
func (m *Machine) StartDaemon() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.startDaemon()
}

// startDaemon is StartDaemon for a caller that holds m.mu.
func (m *Machine) startDaemon() error {
	boot := m.PID()
	if boot == 0 || m.daemon.isRunning() {
		return nil
	}
	if err := m.installChosenVersion(); err != nil {
		return err
	}
	script := "echo $$ >" + daemonPIDFile + "; exec " + havend + " >>" + LogPipe + " 2>&1"
	p, err := m.Start(lab.Command{Name: "havend", Path: "/bin/sh", Args: []string{"-c", script}})
	if err != nil {
		return m.ifStillOn(err)
	}
	m.daemon = &daemon{Process: p}
	m.paused = 0
	m.endAbsence()
	go m.supervise(m.daemon, boot)
	return nil
}

// supervise records the end of a daemon, and restarts it. boot is the machine's PID at its start.
func (m *Machine) supervise(d *daemon, boot int) {
	<-d.Done()
	m.mu.Lock()
	if m.daemon == d {
		m.absences.Begin(time.Now())
	}
	if !d.killed && !d.stopped && m.PID() == boot {
		m.ownExit = fmt.Errorf("havend on %s has ended by itself, with code %d", m, d.exitCode())
	}
	m.mu.Unlock()

	time.Sleep(restartDelay)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.daemon == d && !d.stopped && m.PID() == boot && !slices.Contains(finalCodes, d.exitCode()) {
		_ = m.startDaemon() // the audit notices a daemon that does not answer
	}
}

// OwnExit returns an error if a daemon has ever ended without being stopped or killed, and without a loss of power.
func (m *Machine) OwnExit() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.ownExit
}

// CrashDaemon kills the daemon, which is restarted at once. It is an error if none runs.
func (m *Machine) CrashDaemon() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.daemon.isRunning() {
		return fmt.Errorf("no daemon runs on %s", m)
	}
	m.killDaemon()
	return nil
}

// KillDaemon kills the daemon, which stays down until StartDaemon or the next boot.
func (m *Machine) KillDaemon() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.daemon != nil {
		m.daemon.stopped = true
		m.killDaemon()
	}
}

func (m *Machine) killDaemon() {
	m.absences.Begin(time.Now())
	m.daemon.killed = true
	m.daemon.Kill()
}

// StopDaemon sends SIGTERM and waits. It is an error if the daemon fails, or outlasts the timeout without being paused.
func (m *Machine) StopDaemon(timeout time.Duration) error {
	d := m.terminateDaemon()
	if d == nil {
		return nil
	}
	_ = d.Wait(timeout) // the exit code is read below

	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case d.Running() && m.paused == 0 && m.frozen == 0:
		return fmt.Errorf("havend on %s, told to stop, has not ended after %v", m, timeout)
	case !d.Running() && d.exitCode() > 0:
		return fmt.Errorf("havend on %s, told to stop, ended with code %d", m, d.exitCode())
	}
	return nil // also when another fault has killed it meanwhile
}

// terminateDaemon cancels any restart, and sends SIGTERM. It returns nil if no daemon runs.
func (m *Machine) terminateDaemon() *daemon {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.daemon == nil {
		return nil
	}
	m.daemon.stopped = true
	if err := m.daemon.Signal(syscall.SIGTERM); err != nil {
		return nil
	}
	return m.daemon
}

// PauseDaemon pauses the daemon, until each call has had its ResumeDaemon or the daemon is restarted.
func (m *Machine) PauseDaemon() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.daemon.isRunning() && m.daemon.Pause() == nil {
		m.paused++
		m.absences.Begin(time.Now())
	}
}

// ResumeDaemon undoes one PauseDaemon.
func (m *Machine) ResumeDaemon() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.paused == 0 {
		return // it was restarted
	}
	m.paused--
	if m.paused == 0 && m.frozen == 0 {
		_ = m.daemon.Resume() // it may have been killed
		m.endAbsence()
	}
}

// endAbsence ends the current absence, unless the daemon is still down or paused. The caller holds m.mu.
func (m *Machine) endAbsence() {
	if m.daemon.isRunning() && m.frozen == 0 && m.paused == 0 {
		m.absences.End()
	}
}

// Absences returns the spans since t in which the daemon was down or paused, and so could not stop a service.
func (m *Machine) Absences(t time.Time) []span.Span {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.absences.After(t)
}

// DaemonHostPID returns the PID of the daemon in this program's PID namespace, or 0 if none runs.
func (m *Machine) DaemonHostPID() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.daemon.isRunning() {
		return 0
	}
	return m.daemon.PID()
}

// Dial returns a new client of the daemon, which the caller closes.
func (m *Machine) Dial() *control.Client { return control.Dial(m.LivePath(RunDir + "/haven.sock")) }

// Status asks the daemon for its status.
func (m *Machine) Status(ctx context.Context) (control.Report, error) {
	ctx, cancel := context.WithTimeout(ctx, QueryTimeout)
	defer cancel()
	client := m.Dial()
	defer client.Close()
	return client.Status(ctx)
}
