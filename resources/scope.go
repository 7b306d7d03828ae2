package resources

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"haven/agents"
	"haven/cluster/api"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/process"
	"haven/internal/safefile"
)

// A scope tracks all processes of one operation. Each program gets a new session and an
// environment variable that names the operation. A process escapes only if it leaves its
// session, loses its parent and clears its environment.
type scope struct {
	token string
	since uint64 // start of the operation, in process.Ticks
	// record is the path of the file that describes the running operation to the next daemon.
	// Empty: none.
	record string
	output string // the output file of programs that daemonize
	// detach calls Options.Detach, and returns the new control group of the process, or "". nil: not wanted.
	detach func(ctx context.Context, pid int) string

	mu       sync.Mutex
	file     record
	recorded bool  // the record may exist
	refused  error // why a start was refused
	shortage error // the first error that was due to a shortage
}

// record holds the data that the next daemon needs to end an operation.
type record struct {
	Token     string            `json:"token"`
	Boot      string            `json:"boot"`
	Since     uint64            `json:"since"`
	Group     string            `json:"group"`
	Resource  string            `json:"resource"`
	ID        config.ResourceID `json:"id,omitzero"` // see config.Resource.ID
	Action    string            `json:"action"`
	Processes []process.ID      `json:"processes"`        // leaders of the operation's sessions
	Cgroup    string            `json:"cgroup,omitempty"` // to which Options.Detach has moved its long-lived programs
}

// killTimeout limits the wait for a killed process, which may be stuck in uninterruptible sleep.
const killTimeout = 3 * time.Second

// unkillableError is the error that lists the processes that survived SIGKILL.
type unkillableError struct{ processes []process.Process }

func (u *unkillableError) Error() string {
	return "still alive after SIGKILL: " + describeProcesses(u.processes)
}

// Message declares all of the error to be its cause.
func (u *unkillableError) Message() diag.Message { return diag.Message{Cause: u.Error()} }

// openScope begins an operation in the run directory.
func openScope(dir, boot, group string, r config.Resource, action string) *scope {
	random := make([]byte, 12)
	rand.Read(random) // never fails
	s := &scope{token: hex.EncodeToString(random), since: process.Ticks()}
	s.record = filepath.Join(dir, "operations", s.token+".json")
	s.output = filepath.Join(dir, "output", agents.Key(r.IDIn(group))+".log")
	s.file = record{Token: s.token, Boot: boot, Since: s.since, Group: group, Resource: r.Name, ID: r.ID, Action: action}
	return s
}

// writeRecord writes the record. It is written before the first program starts and
// again for each session.
func (s *scope) writeRecord(id *process.ID) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if id != nil {
		s.file.Processes = append(s.file.Processes, *id)
	}
	if s.record == "" {
		return nil
	}
	s.recorded = true
	if err := runFile(s.record).WriteJSON(s.file); err != nil {
		return diag.Errorf("record operation: %w", err)
	}
	return nil
}

// started reports whether the operation has run any program.
func (s *scope) started() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.file.Processes) > 0
}

// mayHaveForked returns false if the kernel has created no process since the operation's first program. That spares the
// search of the whole process table, which costs more than a short program.
func (s *scope) mayHaveForked() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	newest, err := os.ReadFile("/proc/sys/kernel/ns_last_pid") // see pid_namespaces(7)
	return err != nil || len(s.file.Processes) != 1 || strings.TrimSpace(string(newest)) != strconv.Itoa(s.file.Processes[0].PID)
}

// Processes selects the processes that the operation has started so far.
func (s *scope) Processes() process.Scope {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.file.scope()
}

// key returns the key of the operation's resource.
func (r record) key() string {
	resource := config.Resource{Name: r.Resource, ID: r.ID}
	return agents.Key(resource.IDIn(r.Group))
}

func (r record) scope() process.Scope {
	return process.Scope{Variable: operationVariable(r.Token), Sessions: r.Processes, Cgroup: r.Cgroup, Since: r.Since}
}

// kill kills all processes of the scope. The error names any survivors.
func (s *scope) kill() error {
	if !s.started() {
		return nil
	}
	return kill(s.Processes())
}

func kill(p process.Scope) error {
	ctx, cancel := context.WithTimeout(context.Background(), killTimeout)
	defer cancel()
	left, err := p.Kill(ctx)
	if len(left) > 0 {
		return &unkillableError{left}
	}
	return err
}

// drain waits until the scope is empty. When the context ends, it kills and returns the
// remaining processes.
func (s *scope) drain(ctx context.Context) (killed []process.Process, err error) {
	if !s.started() {
		return nil, nil
	}
	return drainProcesses(ctx, s.Processes())
}

func drainProcesses(ctx context.Context, p process.Scope) (killed []process.Process, err error) {
	for wait := time.Millisecond; ; wait = min(2*wait, 200*time.Millisecond) {
		members, err := p.Members()
		if err != nil || len(members) == 0 {
			return nil, err
		}
		if process.Pause(ctx, wait) != nil {
			return members, kill(p)
		}
	}
}

// close removes the record. Any remaining processes are meant to stay.
func (s *scope) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.recorded {
		return
	}
	// A stale record only costs the next daemon a search.
	_ = os.Remove(s.record)
}

// recordError passes on an error from writing the record only for a start, whose processes the
// next daemon must find. Other operations proceed without a record; otherwise a full run
// directory would make every stop fail.
func (s *scope) recordError(err error) error {
	if s.file.Action != string(api.Start) {
		return nil
	}
	if err != nil {
		s.refused = err
	}
	return err
}

// startProgram records a program and then starts it. The child closes execPipe, if any, just before the exec.
func (s *scope) startProgram(
	ctx context.Context, c process.Command, stdout, stderr, execPipe *os.File,
) (*exec.Cmd, process.ID, error) {
	if err := ctx.Err(); err != nil {
		return nil, process.ID{}, context.Cause(ctx)
	}
	if err := s.recordError(s.writeRecord(nil)); err != nil {
		return nil, process.ID{}, err
	}

	g, err := newGate(c, environment(s.token, c.Env), execPipe)
	if err != nil {
		return nil, process.ID{}, diag.Errorf("start %s: %w", c.Path, err)
	}
	defer g.close()
	g.cmd.Stdout = cmp.Or(c.StdoutFile, stdout)
	g.cmd.Stderr = stderr
	if c.StdinFile != nil {
		g.cmd.Stdin = c.StdinFile
	}
	if c.Stdin != "" {
		in, err := stdinFile(c.Stdin)
		if err != nil {
			return nil, process.ID{}, diag.Errorf("start %s: %w", c.Path, err)
		}
		defer in.Close()
		g.cmd.Stdin = in
	}

	if err := g.start(); err != nil {
		return nil, process.ID{}, diag.Errorf("start %s: %w", c.Path, err)
	}
	id, err := s.release(ctx, g, c.Daemonizes || execPipe != nil) // only Spawn passes a pipe
	if err != nil {
		_ = g.cmd.Process.Kill()
		_ = g.cmd.Wait()
		return nil, process.ID{}, diag.Errorf("start %s: %w", c.Path, err)
	}
	return g.cmd, id, nil
}

// release records the process that waits at a gate, and lets it exec its program.
func (s *scope) release(ctx context.Context, g *gate, longLived bool) (process.ID, error) {
	p, err := process.Read(g.cmd.Process.Pid)
	if err != nil {
		return process.ID{}, err
	}
	cgroup := ""
	if longLived && s.detach != nil {
		cgroup = s.detach(ctx, p.PID)
	}
	if cgroup != "" && s.file.Action == string(api.Start) { // a hook shares its cgroup with processes of earlier runs
		s.mu.Lock()
		s.file.Cgroup = cgroup
		s.mu.Unlock()
	}
	if err := s.recordError(s.writeRecord(&p.ID)); err != nil {
		return process.ID{}, err
	}
	return p.ID, g.pass()
}

// Run runs a program to completion, or kills the scope when the context ends.
func (s *scope) Run(ctx context.Context, c process.Command) (process.Output, error) {
	if c.Daemonizes {
		return s.runDaemonizing(ctx, c)
	}
	out, err := newCollector(c.SeparateStdout)
	if err != nil {
		return process.Output{}, err
	}
	cmd, _, err := s.startProgram(ctx, c, out.stdout.write, out.pipes[len(out.pipes)-1].write, nil)
	out.closeWriters()
	if err != nil {
		out.finish(0)
		return process.Output{}, err
	}

	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	select {
	case <-ended:
		out.finish(childGrace)
		if out.isPending() {
			out.finish(min(lingerTimeout, process.Remaining(ctx)/2))
		}
		o, err := out.output(exitCode(cmd))
		o.Killed = signaled(cmd)
		return explainExecFailure(c, o), err
	case <-ctx.Done():
	}
	killed := s.kill()
	out.finish(childGrace)
	o, _ := out.output(-1) // the timeout says more
	return o, s.overrunError(ctx, killed)
}

// overrunError returns the error of an operation that had to be killed.
func (s *scope) overrunError(ctx context.Context, killed error) error {
	if left, ok := errors.AsType[*unkillableError](killed); ok {
		return diag.Errorf("%w; %w", context.Cause(ctx), left)
	}
	return context.Cause(ctx)
}

// runDaemonizing runs a program whose children stay and may keep its output open:
// a pipe would break when the daemon ends, a file does not.
func (s *scope) runDaemonizing(ctx context.Context, c process.Command) (process.Output, error) {
	_ = os.MkdirAll(filepath.Dir(s.output), 0o755)
	f, err := os.OpenFile(s.output, os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o640)
	if err != nil { // running the program matters more than its output
		f, err = os.OpenFile(os.DevNull, os.O_RDWR, 0)
	}
	if err != nil {
		return process.Output{}, diag.Errorf("open output file: %w", err)
	}
	defer f.Close()
	_ = f.Truncate(0)

	cmd, _, err := s.startProgram(ctx, c, f, f, nil)
	if err != nil {
		return process.Output{}, err
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	if awaitBounded(ctx, ended, f) {
		return explainExecFailure(c, process.Output{Exit: exitCode(cmd), Killed: signaled(cmd), All: readHeadTail(f)}), nil
	}
	err = s.overrunError(ctx, s.kill())
	return process.Output{Exit: -1, All: readHeadTail(f)}, err
}

// Spawn starts a long-lived program. It returns only when the gate shell execs the program, so that a slow shell does
// not count as the program's uptime.
func (s *scope) Spawn(ctx context.Context, c process.Command) (int, error) {
	if _, err := os.Stat(c.Path); err != nil {
		return 0, err // clearer than the shell's message
	}
	log, err := safefile.Open(c.Log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o640)
	if err != nil {
		return 0, diag.Errorf("open log of %s: %w", c.Path, err)
	}
	defer log.Close()

	execDone, execPipe, err := os.Pipe()
	if err != nil {
		return 0, diag.Errorf("start %s: %w", c.Path, err)
	}
	defer execDone.Close()
	cmd, id, err := s.startProgram(ctx, c, log, log, execPipe)
	execPipe.Close()
	if err != nil {
		return 0, err
	}
	go func() { // reap the process; callers wait by process.ID
		// cmd.Wait alone would hold one of the threads that the daemon keeps for a shortage of processes.
		_ = id.Wait(context.Background())
		_ = cmd.Wait()
		if c.OnExit != nil {
			c.OnExit(exitCode(cmd))
		}
	}()

	// The shell closes its end when it execs or exits.
	stop := context.AfterFunc(ctx, func() { execDone.SetReadDeadline(time.Unix(1, 0)) })
	defer stop()
	_, _ = execDone.Read(make([]byte, 1))
	return id.PID, nil
}

// stdinFile returns a memfd with the text. Unlike a pipe, it never blocks if the program does not read.
func stdinFile(text string) (*os.File, error) {
	fd, err := unix.MemfdCreate("stdin", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, diag.Errorf("create its standard input: %w", err)
	}
	f := os.NewFile(uintptr(fd), "stdin")
	_, err = f.WriteString(text)
	if err == nil {
		_, err = f.Seek(0, io.SeekStart)
	}
	if err != nil {
		f.Close()
		return nil, diag.Errorf("create its standard input: %w", err)
	}
	return f, nil
}

func exitCode(cmd *exec.Cmd) int {
	if cmd.ProcessState == nil {
		return -1
	}
	if signaled(cmd) {
		return 128 + int(cmd.ProcessState.Sys().(syscall.WaitStatus).Signal())
	}
	return cmd.ProcessState.ExitCode()
}

func signaled(cmd *exec.Cmd) bool {
	if cmd.ProcessState == nil {
		return false
	}
	w, ok := cmd.ProcessState.Sys().(syscall.WaitStatus)
	return ok && w.Signaled()
}

func readHeadTail(f *os.File) string {
	info, err := f.Stat()
	if err != nil {
		return ""
	}
	var e headTail
	_, _ = io.Copy(&e, io.NewSectionReader(f, 0, info.Size()))
	return e.String()
}

func readRecord(path string) (record, error) {
	file := runFile(path)
	r, err := file.ReadJSON[record]()
	if err == nil && r.Token == "" {
		return record{}, file.Damaged(diag.New("no token in it"))
	}
	return r, err
}

func describeProcesses(list []process.Process) string {
	names := make([]string, len(list))
	for i, p := range list {
		names[i] = p.String()
	}
	return strings.Join(names, ", ")
}
