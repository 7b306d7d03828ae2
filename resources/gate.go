package resources

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"haven/internal/process"
)

// gateScript is the shell script that launches every program. It waits until the daemon has
// recorded the process and reset its inherited settings, then execs the program. If the
// daemon is killed first, it exits.
//
// The daemon's own binary would take ten times as long to start as a shell, on every
// monitor. The script closes the extra descriptors first, because some shells run a program
// without a "#!" line themselves.
const gateScript = `umask 022; read word <&3 && exec 3<&- 4<&- && exec "$0" "$@"`

// gate holds a program back until pass is called.
type gate struct {
	cmd  *exec.Cmd
	open *os.File // the pipe that the shell waits on
}

// newGate prepares the gate for a command. Only the shell inherits the optional file execPipe, and closes it just
// before the exec. Every program of the daemon passes through newGate, which therefore refuses unsafe programs.
func newGate(c process.Command, env []string, execPipe *os.File) (*gate, error) {
	if err := c.CheckSafe(); err != nil {
		return nil, err
	}
	wait, open, err := os.Pipe()
	if err != nil {
		return nil, err
	}

	env, program := viaEnv(env, append([]string{c.Path}, c.Args...))
	g := &gate{open: open, cmd: &exec.Cmd{
		Path:        "/bin/sh",
		Args:        append([]string{"sh", "-c", gateScript}, program...),
		Env:         env,
		Dir:         c.Dir,
		ExtraFiles:  []*os.File{wait},
		SysProcAttr: &syscall.SysProcAttr{Setsid: true},
	}}
	if execPipe != nil {
		g.cmd.ExtraFiles = append(g.cmd.ExtraFiles, execPipe)
	}
	if g.cmd.Dir == "" {
		g.cmd.Dir = "/"
	}
	if c.User != "" {
		if err := process.SetUser(g.cmd, c.User); err != nil {
			g.close()
			return nil, err
		}
	}
	return g, nil
}

// viaEnv passes variables through env(1) if the shell would drop their names, such as
// parameters with a hyphen.
func viaEnv(env, program []string) (kept, with []string) {
	var lost []string
	for _, v := range env {
		name, _, _ := strings.Cut(v, "=")
		if strings.Trim(name, "_0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ") == "" {
			kept = append(kept, v)
		} else {
			lost = append(lost, v)
		}
	}
	if len(lost) > 0 {
		program = slices.Concat([]string{"/usr/bin/env"}, lost, program)
	}
	return kept, program
}

// start starts the shell at the daemon's priority. At a lower priority, the daemon would have to wait for the shell on
// a busy machine.
func (g *gate) start() error {
	// Descriptors that a library opened without O_CLOEXEC would leak into the program.
	_ = unix.CloseRange(3, ^uint(0)>>1, unix.CLOSE_RANGE_CLOEXEC)
	err := g.cmd.Start()
	g.cmd.ExtraFiles[0].Close()
	return err
}

// pass releases the program. It first resets the daemon's privileges, but not the limits of a confined process.
func (g *gate) pass() error {
	if process.Confinement() == "" {
		resetPriority(g.cmd.Process.Pid)
	}
	_, err := g.open.WriteString("go\n")
	return errors.Join(err, g.open.Close())
}

// resetPriority resets scheduling and OOM score. That is best effort: a daemon that may not reset these settings has not
// changed its own either.
func resetPriority(pid int) {
	_ = unix.SchedSetAttr(pid, &unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_NORMAL}, 0)
	_ = unix.Setpriority(unix.PRIO_PROCESS, pid, 0)
	_ = os.WriteFile(filepath.Join("/proc", strconv.Itoa(pid), "oom_score_adj"), []byte("0"), 0)
}

// close aborts a program that was not released.
func (g *gate) close() {
	g.open.Close()
	g.cmd.ExtraFiles[0].Close()
}

// environment returns a minimal environment that inherits nothing from the daemon.
func environment(token string, more []string) []string {
	env := []string{
		"PATH=" + process.Path,
		"HOME=/root", "LANG=C", "LC_ALL=C", "TERM=dumb", "SHELL=/bin/sh",
		operationVariable(token),
	}
	if mark := process.Confinement(); mark != "" {
		env = append(env, mark)
	}
	return append(env, more...)
}

// operationVariable returns the environment variable that marks all processes of an operation.
func operationVariable(token string) string { return "HAVEN_OPERATION=" + token }

// explainExecFailure replaces the shell's vague message when it cannot execute a program, for example
// because the interpreter is missing.
func explainExecFailure(c process.Command, out process.Output) process.Output {
	if out.Exit != 126 && out.Exit != 127 {
		return out
	}
	if _, reason := process.WhyNotRunnableAs(c.Path, c.User); reason != "" {
		out.All = reason
	}
	return out
}
