package lab

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"haven/internal/process"
)

// ProcessTree is a program with all its descendants, including those that have
// left its session. It stands in for a PID namespace where none can be created:
// the processes can be killed together, and they end with the program that
// started the tree, even after a SIGKILL.
type ProcessTree struct {
	reaper *exec.Cmd
	stdin  io.Closer // the reaper kills the tree when this is closed
}

// StartProcessTree starts a command, and appends its output to a log in dir.
// Its environment is only c.Env. The calling program must use [Main].
func StartProcessTree(dir string, c Command) (*ProcessTree, error) {
	log, err := c.openLog(dir)
	if err != nil {
		return nil, err
	}
	defer log.Close()

	reaper := exec.Command("/proc/self/exe", append([]string{c.Path}, c.Args...)...)
	reaper.Dir = "/"
	reaper.Env = append([]string{roleVariable + "=" + roleReaper}, c.Env...)
	reaper.Stdout = log
	reaper.Stderr = log
	reaper.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // Ctrl-C is for the program, which then cleans up
	stdin, err := reaper.StdinPipe()
	if err != nil {
		return nil, err
	}
	if err := reaper.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", c.Name, err)
	}
	return &ProcessTree{reaper: reaper, stdin: stdin}, nil
}

// PID is the process above the tree. A SIGTERM to it has the effect of Kill.
func (t *ProcessTree) PID() int { return t.reaper.Process.Pid }

// Kill sends SIGKILL to all processes, and returns when they are gone.
func (t *ProcessTree) Kill() {
	t.stdin.Close()
	_ = t.reaper.Wait()
}

// runReaper is the process above a ProcessTree. As a subreaper (prctl(2)) it
// inherits every orphan of the tree.
func runReaper(command []string) error {
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("become a subreaper: %w", err)
	}
	childExited := make(chan os.Signal, 1)
	signal.Notify(childExited, syscall.SIGCHLD)
	terminated := make(chan os.Signal, 1)
	signal.Notify(terminated, syscall.SIGTERM)

	os.Unsetenv(roleVariable)
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		return err
	}

	closed := stdinClosed()
	for {
		select {
		case <-childExited:
			reapChildren()
		case <-terminated:
			return killDescendants()
		case <-closed:
			return killDescendants()
		}
	}
}

// killDescendants kills one generation after the other: the children of a killed
// process become those of this one. So a daemon never sees its services die.
func killDescendants() error {
	for {
		all, err := process.List()
		if err != nil {
			return err
		}
		for _, p := range all {
			if p.Parent == os.Getpid() {
				_ = unix.Kill(p.PID, unix.SIGKILL)
			}
		}
		time.Sleep(time.Millisecond)
		childrenLeft := reapChildren()
		if !childrenLeft {
			return nil
		}
	}
}

// reapChildren collects the children that have exited, without blocking.
func reapChildren() (childrenLeft bool) {
	for {
		pid, err := unix.Wait4(-1, nil, unix.WNOHANG, nil)
		if pid <= 0 {
			return !errors.Is(err, unix.ECHILD)
		}
	}
}

// stdinClosed returns a channel that is closed at the end of the standard input.
func stdinClosed() <-chan struct{} {
	closed := make(chan struct{})
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		close(closed)
	}()
	return closed
}
