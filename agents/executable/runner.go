package executable

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"haven/agents"
	"haven/internal/process"
	"haven/internal/safefile"
)

const (
	// killTimeout limits the wait for killed processes.
	killTimeout = time.Second
	// outputLimit is how many bytes are kept of the beginning of a program's output, and of its end.
	outputLimit = 32 << 10
)

// runner is the agents.Runner of an executable. Run keeps its programs in the executable's process group, which
// Pacemaker kills after a timeout.
type runner struct {
	scope process.Scope
	log   string // the output file of programs that daemonize
}

func newRunner(stateDir, key string) *runner {
	return &runner{
		scope: process.Scope{Variable: "HAVEN_ACTION=" + rand.Text(), Since: process.Ticks()},
		log:   filepath.Join(stateDir, key+".log"),
	}
}

// command prepares a program. The program does not inherit the parameters, which may be secret.
func (r *runner) command(c agents.Command) (*exec.Cmd, error) {
	inherited := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "OCF_RESKEY_") })
	cmd := exec.Command(c.Path, c.Args...)
	cmd.Env = slices.Concat(inherited, []string{"LC_ALL=C", r.scope.Variable}, c.Env)
	cmd.Dir = cmp.Or(c.Dir, "/")
	cmd.SysProcAttr = &syscall.SysProcAttr{}
	if c.Stdin != "" {
		cmd.Stdin = strings.NewReader(c.Stdin)
		cmd.WaitDelay = killTimeout // the program's children may hold the pipe open
	}
	if c.User != "" {
		return cmd, process.SetUser(cmd, c.User)
	}
	return cmd, nil
}

// outputFile returns a file for a program's output. A pipe would break the children that the program leaves running.
func (r *runner) outputFile(c agents.Command) (*os.File, error) {
	if c.Daemonizes {
		_ = os.Mkdir(filepath.Dir(r.log), 0o755) // the directory normally exists
		return safefile.Open(r.log, os.O_CREATE|os.O_TRUNC|os.O_RDWR|os.O_APPEND, 0o640)
	}
	fd, err := unix.MemfdCreate("output", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), "output"), nil
}

// Run implements agents.Runner.
func (r *runner) Run(ctx context.Context, c agents.Command) (agents.Output, error) {
	if ctx.Err() != nil {
		return agents.Output{}, context.Cause(ctx)
	}
	cmd, err := r.command(c)
	if err != nil {
		return agents.Output{}, err
	}
	all, err := r.outputFile(c)
	if err != nil {
		return agents.Output{}, fmt.Errorf("create the output file of %s: %w", c.Path, err)
	}
	defer all.Close()
	stdout := all
	if c.SeparateStdout {
		stdout, err = r.outputFile(agents.Command{})
		if err != nil {
			return agents.Output{}, fmt.Errorf("create the output file of %s: %w", c.Path, err)
		}
		defer stdout.Close()
	}
	cmd.Stdout = stdout
	cmd.Stderr = all

	out, err := r.wait(ctx, cmd)
	out.All = readEnds(all)
	if !c.SeparateStdout {
		return out, err
	}
	out.All = readEnds(stdout) + out.All
	text, readErr := io.ReadAll(io.NewSectionReader(stdout, 0, process.MaxStdout+1))
	if len(text) > process.MaxStdout {
		return out, cmp.Or(err, process.ErrOutputTooLong)
	}
	out.Stdout = string(text)
	return out, cmp.Or(err, readErr)
}

// wait runs a program, and kills all programs of the action if the context ends first.
func (r *runner) wait(ctx context.Context, cmd *exec.Cmd) (agents.Output, error) {
	if err := cmd.Start(); err != nil {
		return agents.Output{}, err
	}
	scope := r.scope
	if p, err := process.Read(cmd.Process.Pid); err == nil {
		scope.Known = []process.ID{p.ID} // the program may clear its environment
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()

	select {
	case err := <-ended:
		if cmd.ProcessState == nil {
			return agents.Output{}, err
		}
		if status := cmd.ProcessState.Sys().(syscall.WaitStatus); status.Signaled() {
			return agents.Output{Exit: 128 + int(status.Signal()), Killed: true}, nil
		}
		return agents.Output{Exit: cmd.ProcessState.ExitCode()}, nil
	case <-ctx.Done():
		limit, cancel := context.WithTimeout(context.Background(), killTimeout)
		defer cancel()
		_, err := scope.Kill(limit)
		return agents.Output{Exit: -1}, errors.Join(context.Cause(ctx), err)
	}
}

// readEnds returns a file without its middle, if it is long.
func readEnds(f *os.File) string {
	head, _ := io.ReadAll(io.NewSectionReader(f, 0, outputLimit))
	info, err := f.Stat()
	if err != nil {
		return string(head)
	}
	tail, _ := io.ReadAll(io.NewSectionReader(f, max(outputLimit, info.Size()-outputLimit), outputLimit))
	return string(head) + string(tail)
}

// Spawn implements agents.Runner.
func (r *runner) Spawn(_ context.Context, c agents.Command) (int, error) {
	cmd, err := r.command(c)
	if err != nil {
		return 0, err
	}
	log, err := safefile.Open(c.Log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o640)
	if err != nil {
		return 0, fmt.Errorf("open the log of %s: %w", c.Path, err)
	}
	defer log.Close()
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.SysProcAttr.Setsid = true
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	go func() { _ = cmd.Wait() }() // an early exit must not leave a zombie that looks alive
	return cmd.Process.Pid, nil
}
