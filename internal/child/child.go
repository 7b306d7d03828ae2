// Package child runs the daemon's advisory work in short-lived child processes.
//
// The daemon has the highest priority and locked memory, and its leases keep the groups running. Code that reads whatever
// a machine contains may spin, hang or exhaust the memory, so that code must not run in the daemon. A child has a low
// priority, a deadline and a memory limit, and is the first victim of the OOM killer. Its programs have the same limits,
// and end with it. It gets its order and returns its result as JSON.
package child

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"haven/internal/blocking"
	"haven/internal/diag"
	"haven/internal/process"
)

// Command is the first argument with which havend acts as a child. The second is the name of a task.
const Command = "inspect"

const (
	// maxResult limits what a child may print, in bytes. The daemon decodes all of it.
	maxResult = 8 << 20
	// maxComplaint is how much of a child's standard error is kept, in bytes.
	maxComplaint = 4 << 10
	// exitTime is the part of a timeout that is left for a child to end its programs and to report.
	exitTime = 2 * time.Second
)

// Task is one kind of work. In and Out must survive encoding as JSON. It is safe for concurrent use.
type Task[In, Out any] struct {
	Name    string
	Timeout time.Duration
	// Do runs in the child. Its context ends shortly before Timeout.
	Do func(context.Context, In) (Out, error)

	// A child that waits for a hung disk cannot be killed. The gate keeps such children from piling up.
	gate blocking.Gate
}

// reply is what a child prints.
type reply[Out any] struct {
	Result  Out
	Failure diag.Message `json:",omitzero"`
}

// Run calls Do in a new child process, after any earlier child of the task has exited. It returns within Timeout. The
// error is that of Do, or says why the child has returned nothing.
func (t *Task[In, Out]) Run(ctx context.Context, order In) (Out, error) {
	timedOut := diag.Errorf("the child process of havend has not finished within %s", diag.Own(t.Timeout.String()))
	ctx, cancel := context.WithTimeoutCause(ctx, t.Timeout, timedOut)
	defer cancel()
	return blocking.CallGated(ctx, &t.gate, func(ctx context.Context) (Out, error) {
		var r reply[Out]
		if err := run(ctx, t.Name, order, &r); err != nil {
			return r.Result, err
		}
		if r.Failure != (diag.Message{}) {
			return r.Result, errorOf(r.Failure)
		}
		return r.Result, nil
	})
}

// run starts a child, waits until it has exited, and decodes what it has printed.
func run(ctx context.Context, name string, order, result any) error {
	input, err := json.Marshal(order)
	if err != nil {
		return err
	}
	stdout, stderr := &limitedBuffer{limit: maxResult}, &limitedBuffer{limit: maxComplaint}
	cmd := exec.CommandContext(ctx, process.OwnExecutable, Command, name)
	cmd.Args[0] = processName
	programs := process.Scope{Variable: process.ConfinedVariable + "=" + rand.Text(), Since: process.Ticks()}
	cmd.Env = []string{"PATH=" + process.Path, "GOMAXPROCS=1", programs.Variable}
	cmd.Dir = "/"
	cmd.Stdin = bytes.NewReader(input)
	cmd.Stdout = stdout
	cmd.Stderr = stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL}

	err = cmd.Run()
	if err != nil {
		killPrograms(ctx, programs)
	}
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.As(err, new(*exec.ExitError)):
		complaint, _, _ := strings.Cut(string(stderr.data), "\n")
		return errorOf(diag.Message{
			Cause:  fmt.Sprintf("the child process of havend has failed (%s)", cmd.ProcessState),
			Output: diag.Output(process.Printable(complaint)),
		})
	case err != nil:
		return diag.Errorf("havend cannot start a child process: %w", err)
	case stdout.isCut:
		return diag.New("the child process of havend has returned more than 8 MiB")
	}
	return json.Unmarshal(stdout.data, result)
}

// killPrograms ends the programs of a child that had no chance to do so. A program that waits for a hung disk exits when
// the disk answers, so the result is of no use.
func killPrograms(ctx context.Context, programs process.Scope) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), exitTime)
	defer cancel()
	_, _ = programs.Kill(ctx)
}

// errorOf is the inverse of diag.Of.
func errorOf(m diag.Message) error {
	if m.Output == "" {
		return diag.New(m.Cause)
	}
	return diag.Errorf("%s: %s", diag.Own(m.Cause), m.Output)
}

// limitedBuffer is a writer that keeps the first bytes.
type limitedBuffer struct {
	limit int
	data  []byte
	isCut bool
}

func (b *limitedBuffer) Write(p []byte) (int, error) {
	kept := min(len(p), b.limit-len(b.data))
	b.data = append(b.data, p[:kept]...)
	b.isCut = b.isCut || kept < len(p)
	return len(p), nil
}

// Server is the child's side of a Task.
type Server interface {
	name() string
	serve() error
}

func (t *Task[In, Out]) name() string { return t.Name }

func (t *Task[In, Out]) serve() error {
	var order In
	if err := json.NewDecoder(os.Stdin).Decode(&order); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), t.Timeout-exitTime)
	defer cancel()
	result, err := t.Do(ctx, order)
	r := reply[Out]{Result: result}
	if err != nil {
		r.Failure = diag.Of(err)
	}
	return json.NewEncoder(os.Stdout).Encode(r)
}

// Main is the main function of a child. It carries out the named task, and returns the exit code.
func Main(name string, tasks ...Server) int {
	err := fmt.Errorf("there is no task %q", name)
	for _, task := range tasks {
		if task.name() == name {
			restrict()
			err = task.serve()
		}
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}
