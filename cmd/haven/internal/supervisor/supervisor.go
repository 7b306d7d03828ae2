// Package supervisor is haven run: without systemd, it does what the unit does. The supervisor is a separate process
// from the daemon because process 1 of a container has to wait for any child, and would take the exit codes of the
// daemon's own programs.
package supervisor

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"haven/cluster/api"
	"haven/config"
	"haven/internal/instance"
)

// Other commands tell the supervisor by signals to start and to stop the daemon. They find the supervisor by a record
// lock (fcntl(2)), which names its holder and ends with that process.
const (
	signalStart = unix.SIGUSR1
	signalStop  = unix.SIGUSR2

	supervisorLock = 0 // offset in the lock file; locked while the supervisor runs
	daemonLock     = 1 // likewise, while its daemon runs

	restartDelay = 100 * time.Millisecond
)

// supervisor is the state of haven run.
type supervisor struct {
	instance     instance.Instance
	messages     io.Writer
	lock         *os.File
	daemon, join int  // process IDs; 0: not running
	wanted       bool // the daemon should be running
	exiting      bool // the supervisor exits once its children have
	code         int  // the supervisor's exit code
}

// supervise runs an instance's daemon, and restarts the daemon after each exit. If the instance is not a node yet,
// supervise runs haven join with these arguments first. It returns the exit code after SIGTERM, or when no restart can
// help. It takes over the signals and all children of the process.
func supervise(i instance.Instance, join []string, messages io.Writer) (code int, err error) {
	s := &supervisor{instance: i, messages: messages}
	// Install the handlers before taking the lock, through which other commands find and signal this process.
	signals := make(chan os.Signal, 64)
	signal.Notify(signals, unix.SIGCHLD, unix.SIGTERM, unix.SIGINT, unix.SIGHUP, signalStart, signalStop)
	if err := errors.Join(i.MakeDir(), os.MkdirAll(s.instance.RunDir(), 0o700)); err != nil {
		return 0, err
	}
	s.lock, err = os.OpenFile(lockFile(i), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return 0, err
	}
	defer s.lock.Close()
	if err := s.setLock(supervisorLock, unix.F_WRLCK); err != nil {
		return 0, fmt.Errorf("haven run is already running in %s: %w", s.instance.Dir, err)
	}
	if err := s.begin(join); err != nil {
		return 0, err
	}

	for !s.exiting || s.daemon != 0 || s.join != 0 {
		if s.wanted && s.daemon == 0 {
			if err := s.startDaemon(); err != nil {
				return 0, err
			}
		}
		s.handle(<-signals)
	}
	return s.code, nil
}

// begin decides whether to join, start the daemon or wait. An interrupted join is repeated, which completes the join.
func (s *supervisor) begin(join []string) error {
	_, err := os.Stat(s.instance.Config())
	isNode := err == nil || s.instance.HasStore()
	_, err = os.Stat(s.instance.SetupMarker())
	interrupted := err == nil
	if len(join) > 0 && (!isNode || interrupted) {
		return s.startJoin(join)
	}
	s.wanted = isNode
	if !isNode {
		fmt.Fprintf(s.messages, "haven: %s has no node yet: waiting for haven init or haven join\n", s.instance.Dir)
	}
	return nil
}

func (s *supervisor) startJoin(args []string) error {
	token := os.Getenv("HAVEN_TOKEN")
	if file := os.Getenv("HAVEN_TOKEN_FILE"); file != "" {
		text, err := config.ReadLimited(file)
		token = string(text)
		if err != nil {
			fmt.Fprintf(s.messages, "haven: read the token: %v\n", err) // a join that was cut off may need no token
		}
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := s.child(self, slices.Concat([]string{"join"}, s.instance.Flags(), args))
	cmd.Stdin = strings.NewReader(token)
	s.join, err = spawn(cmd)
	return err
}

func (s *supervisor) startDaemon() error {
	program, err := FindDaemon()
	if err != nil {
		return err
	}
	s.daemon, err = spawn(s.child(program, s.instance.Flags()))
	if err != nil {
		return err
	}
	return s.setLock(daemonLock, unix.F_WRLCK)
}

// child returns a command that gets no token, and ends if this process is killed.
func (s *supervisor) child(program string, args []string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "HAVEN_TOKEN=") })
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	// a terminal's signals come through this process
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: unix.SIGTERM, Setpgid: true}
	return cmd
}

// spawn starts a command that is not waited for with cmd.Wait.
func spawn(cmd *exec.Cmd) (pid int, err error) {
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	pid = cmd.Process.Pid
	return pid, cmd.Process.Release()
}

func (s *supervisor) handle(sig os.Signal) {
	switch sig {
	case unix.SIGCHLD:
		s.reap()
	case unix.SIGHUP:
		sendSignal(s.daemon, unix.SIGHUP)
	case signalStart:
		s.wanted = true
		s.exiting = false
	case signalStop:
		s.stopSupervising()
		sendSignal(s.daemon, unix.SIGTERM)
	default:
		s.wanted = false
		s.exiting = true
		sendSignal(s.daemon, unix.SIGTERM)
		sendSignal(s.join, unix.SIGTERM)
	}
}

// stopSupervising keeps the daemon from being restarted, and lets the supervisor exit. As PID 1 the supervisor keeps
// running, because its exit would kill the command that is cleaning up.
func (s *supervisor) stopSupervising() {
	s.wanted = false
	if os.Getpid() != 1 {
		s.exiting = true
	}
}

// reap waits for every child that has ended, also for the orphans that process 1 inherits.
func (s *supervisor) reap() {
	for {
		var status syscall.WaitStatus
		pid, _ := syscall.Wait4(-1, &status, syscall.WNOHANG, nil)
		code := status.ExitStatus()
		if status.Signaled() {
			code = 128 + int(status.Signal())
		}
		switch {
		case pid <= 0:
			return
		case pid == s.join && code == 0:
			s.join = 0
		case pid == s.join:
			s.join = 0
			s.code = code
			s.exiting = !s.wanted // a daemon that runs may have a vote
		case pid == s.daemon:
			s.daemonEnded(code)
		}
	}
}

func (s *supervisor) daemonEnded(code int) {
	s.daemon = 0
	switch {
	case !s.wanted:
		s.code = cmp.Or(s.code, code)
	case code == int(api.CodeUsage) || code == int(api.CodeBadConfig): // no restart cures these
		s.code = code
		s.stopSupervising()
	default:
		time.Sleep(restartDelay)
		return
	}
	_ = s.setLock(daemonLock, unix.F_UNLCK) // the lock ends with this process at the latest
}

func (s *supervisor) setLock(offset int64, kind int16) error {
	return unix.FcntlFlock(s.lock.Fd(), unix.F_SETLK, &unix.Flock_t{Type: kind, Start: offset, Len: 1})
}

// sendSignal signals a process, if there is one. One that has just ended needs no signal.
func sendSignal(pid int, sig syscall.Signal) {
	if pid > 0 {
		_ = unix.Kill(pid, sig)
	}
}

// FindDaemon returns the havend that belongs to this haven.
func FindDaemon() (string, error) {
	self, _ := os.Executable()
	dir := filepath.Dir(self)
	for _, path := range []string{dir + "/havend", dir + "/../sbin/havend", "havend"} {
		if path, err := exec.LookPath(path); err == nil {
			return filepath.Clean(path), nil
		}
	}
	return "", fmt.Errorf("find havend beside %s, or in $PATH: %w", self, fs.ErrNotExist)
}

func lockFile(i instance.Instance) string { return filepath.Join(i.RunDir(), "supervisor.lock") }
