package databasetest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"haven/agents/systemd"
)

// Service is a database.Service of plain child processes. Set its fields before the first Start.
type Service struct {
	// IsStarting makes the unit of a running server seem not to have finished its start.
	IsStarting atomic.Bool

	// Command runs the server in the foreground. To use the environment of Start, run the server by sh -c 'exec …'.
	Command []string
	// User runs the server, if the test runs as root; empty: the test's user.
	User string
	// StopSignal goes to the main process at Stop; zero: SIGTERM.
	StopSignal syscall.Signal
	// Ready is polled until it returns nil, and Start returns only then; nil: Start returns at once.
	Ready func(context.Context) error
	// Log is the file that gets the output.
	Log string

	mu   sync.Mutex
	last *processSet
}

// processSet is the processes of one start. They all inherit one pipe as descriptor 3. The pipe identifies even a
// process that has its own session or has lost its parent, and closes when the last process exits.
type processSet struct {
	main   *os.Process
	pipe   string // as in /proc/PID/fd
	exited chan struct{}
}

// running returns nil if no process is left.
func (s *Service) running() *processSet {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last != nil {
		select {
		case <-s.last.exited:
			s.last = nil
		default:
		}
	}
	return s.last
}

// Start implements database.Service.
func (s *Service) Start(ctx context.Context, env ...string) error {
	r := s.running()
	if r == nil {
		var err error
		r, err = s.spawn(env)
		if err != nil {
			return err
		}
	}
	for s.Ready != nil {
		err := s.Ready(ctx)
		if err == nil {
			break
		}
		select {
		case <-r.exited:
			return fmt.Errorf("the server has ended: %w", err)
		case <-ctx.Done():
			return errors.Join(context.Cause(ctx), err)
		case <-time.After(pollInterval):
		}
	}
	return nil
}

func (s *Service) spawn(env []string) (*processSet, error) {
	as, err := credential(s.User)
	if err != nil {
		return nil, err
	}
	log, err := os.OpenFile(s.Log, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	ours, theirs, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer theirs.Close()

	cmd := exec.CommandContext(context.Background(), s.Command[0], s.Command[1:]...)
	cmd.Dir = "/"
	cmd.Env = append(os.Environ(), env...)
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.ExtraFiles = []*os.File{theirs}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: as, Pdeathsig: syscall.SIGKILL}
	r := &processSet{exited: make(chan struct{})}
	r.pipe, err = os.Readlink(fmt.Sprint("/proc/self/fd/", theirs.Fd()))
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return nil, errors.Join(err, ours.Close())
	}

	r.main = cmd.Process
	go func() {
		defer close(r.exited)
		defer ours.Close()
		_ = cmd.Wait()
		_, _ = io.Copy(io.Discard, ours)
	}()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last = r
	return r, nil
}

// Stop implements database.Service.
func (s *Service) Stop(ctx context.Context) error {
	r := s.running()
	if r == nil {
		return nil
	}
	_ = r.main.Signal(cmp.Or(s.StopSignal, syscall.SIGTERM)) // the process may just have ended
	select {
	case <-r.exited:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Kill implements database.Service.
func (s *Service) Kill(ctx context.Context) error {
	for r := s.running(); r != nil; r = s.running() {
		_ = r.main.Kill() // the process may have ended
		files, _ := filepath.Glob("/proc/[0-9]*/fd/3")
		for _, file := range files {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(filepath.Dir(file))))
			if target, _ := os.Readlink(file); target == r.pipe && pid != os.Getpid() {
				_ = syscall.Kill(pid, syscall.SIGKILL)
			}
		}
		select {
		case <-r.exited:
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(10 * pollInterval):
		}
	}
	return nil
}

// PID implements database.Service.
func (s *Service) PID(context.Context) (int, error) {
	if r := s.running(); r != nil {
		return r.main.Pid, nil
	}
	return 0, nil
}

// Processes implements database.Service.
func (s *Service) Processes(ctx context.Context) (systemd.Processes, error) {
	pid, err := s.PID(ctx)
	return systemd.Processes{Main: pid, Any: pid, Starting: s.IsStarting.Load()}, err
}

// StartCommand implements database.Service.
func (s *Service) StartCommand() (systemd.Command, error) {
	return systemd.Command{Args: s.Command, User: s.User}, nil
}

// credential returns nil if the test's own user is to be kept.
func credential(name string) (*syscall.Credential, error) {
	if name == "" || os.Geteuid() != 0 {
		return nil, nil
	}
	u, err := user.Lookup(name)
	if err != nil {
		return nil, err
	}
	uid, _ := strconv.ParseUint(u.Uid, 10, 32)
	gid, _ := strconv.ParseUint(u.Gid, 10, 32)
	return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}, nil
}
