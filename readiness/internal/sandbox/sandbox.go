// Package sandbox runs a function in a throw-away copy of this machine. The copy has the machine's files, users, units,
// host name and addresses, and its own systemd if the machine has one. Nothing in the copy reaches the machine:
//
//   - Each local file system that is used is the lower layer of an overlay whose upper layer is in memory. Sockets and
//     FIFOs do not work through an overlay. Network file systems and devices are absent.
//   - Its network interfaces lead nowhere.
//   - Its root has privileges only in a user namespace, and the kernel's settings are mounted read-only.
//   - It has its own process IDs, and limits on memory, writes and time.
//
// That guards against accidents, not against a hostile program: the user IDs are the machine's own.
//
// The calling program executes itself three times, and must pass each of these invocations to [Main]. The supervisor
// watches the sandbox from outside, init becomes the sandbox's process 1, and the payload runs the function. See
// namespaces(7), user_namespaces(7) and Documentation/filesystems/overlayfs.rst of Linux.
package sandbox

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"haven/internal/process"
)

// Command is the first argument with which the program executes itself. The second names the stage.
const Command = "sandbox"

// The stages.
const (
	stageSupervisor = "supervisor"
	stageInit       = "init"
	stagePayload    = "payload"
)

// Options describes one run.
type Options struct {
	Input           json.RawMessage // for the function
	HiddenMounts    []string        // mount points, without symbolic links, that get an empty file system; they need not exist
	HiddenFiles     []string        // files and directories that the sandbox does not have
	HiddenAddresses []netip.Addr    // addresses of the machine that the sandbox does not get
	Timeout         time.Duration   // of the whole run; required

	// OnIdle, if not nil, is called when the processes in the sandbox have begun to wait instead of working.
	OnIdle func() `json:"-"`
}

// Outcome is what a run has produced. The paths are sorted. The lists are incomplete if there are thousands of paths.
// No path is on one of the HiddenMounts. Opened is empty if the kernel does not allow fanotify(7).
type Outcome struct {
	Output  json.RawMessage // of the function
	Opened  []string        // files and directories
	Written []string        // files that were open for writing, and files, links and directories that were created or renamed
}

// Func runs inside the sandbox. Its output is encoded as JSON.
type Func func(input json.RawMessage) (output any, err error)

// spec is what each stage reads from its standard input.
type spec struct {
	Options
	Scope      string   // the systemd scope of the supervisor; empty if the machine has no systemd
	WriteLimit uint64   // bytes
	Needed     []string // mount points that are no longer deferred

	// The supervisor adds these.
	Overlays   []overlay
	Deferred   []string // mount points
	Running    running
	HasWatcher bool // init inherits watcherFD
	Network    networkCopy
}

// reply is what a stage writes to its standard output.
type reply struct {
	Outcome
	Error  string
	Needed []string // deferred mount points that the sandbox has tried to use; then there is no outcome
}

// Run makes a sandbox, runs the function that the program passes to [Main] in the sandbox, and removes the sandbox. It
// needs root. The function is interrupted, and begins again in a new sandbox, when it first uses a file system on a
// further device.
//
// When ctx ends, the sandbox is killed at once. The sandbox also ends with the calling process. An error means that the
// function has no result: the sandbox could not be made, has exceeded a limit, or was shut down from within. Run is
// safe for concurrent use, and concurrent sandboxes share one limit on memory; see [ErrCrowded].
func Run(ctx context.Context, o Options) (Outcome, error) {
	if os.Geteuid() != 0 {
		return Outcome{}, errors.New("a sandbox needs root")
	}
	memory, err := machineMemory.join(ctx)
	if err != nil {
		return Outcome{}, err
	}
	defer memory.release()

	ctx, cancel := context.WithTimeoutCause(ctx, o.Timeout, fmt.Errorf("the sandbox has reached its time limit of %v", o.Timeout))
	defer cancel()
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	go func() { abort(memory.watch(ctx)) }()

	s := spec{Options: o, WriteLimit: memory.limit / 2}
	for {
		r, err := runSupervisor(ctx, s, memory.limit)
		if err != nil {
			return Outcome{}, cmp.Or(context.Cause(ctx), err)
		}
		if len(r.Needed) == 0 {
			return r.Outcome, nil
		}
		s.Needed = append(s.Needed, r.Needed...)
	}
}

// runSupervisor starts the supervisor as process 1 of a PID namespace, so that the kernel ends all other processes when
// the supervisor exits. The supervisor's mounts go with its mount namespace.
func runSupervisor(ctx context.Context, s spec, memoryLimit uint64) (reply, error) {
	var stdout bytes.Buffer
	cmd := stageCommand(ctx, stageSupervisor)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Cloneflags: unix.CLONE_NEWPID | unix.CLONE_NEWNS}
	cmd.Stdout = &stdout
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return reply{}, err
	}
	if err := cmd.Start(); err != nil {
		return reply{}, fmt.Errorf("create the namespaces of a sandbox: %w", err)
	}

	// The supervisor does nothing until it has its spec. It exits when its input is closed, as by the death of this process.
	s.Scope, err = confine(ctx, cmd.Process.Pid, memoryLimit, s.Timeout)
	if err == nil {
		err = json.NewEncoder(stdin).Encode(s)
	}
	if err != nil {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		return reply{}, err
	}
	if s.OnIdle != nil {
		running, end := context.WithCancel(ctx)
		defer end()
		go notifyIdle(running, cmd.Process.Pid, s.OnIdle)
	}
	ended := cmd.Wait()

	var r reply
	if err := json.Unmarshal(stdout.Bytes(), &r); err != nil {
		return reply{}, fmt.Errorf("the sandbox has ended without a result: %w", cmp.Or(ended, err))
	}
	if r.Error != "" {
		return reply{}, errors.New(r.Error)
	}
	return r, nil
}

// stageCommand returns the command of a stage.
func stageCommand(ctx context.Context, stage string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, process.OwnExecutable, Command, stage)
	cmd.Args[0] = "haven-rehearsal"
	cmd.Dir = "/"
	cmd.Env = []string{"PATH=" + process.Path}
	return cmd
}

// Main runs a stage, and returns the exit code of the process. Call it before anything else if the program's first
// argument is [Command], and pass the second argument as stage.
func Main(stage string, f Func) int {
	var s spec
	var r reply
	err := json.NewDecoder(os.Stdin).Decode(&s)
	switch {
	case err != nil:
	case stage == stagePayload:
		r.Output, err = runPayload(s, f)
	case os.Getpid() != 1:
		// The other stages would change the mounts and files of whatever namespace they are in.
		err = errors.New("this command is only for havend's own use")
	case stage == stageSupervisor:
		r, err = supervise(s)
	case stage == stageInit:
		err = runInit(s)
	}

	if err != nil {
		r.Error = err.Error()
	}
	if err := json.NewEncoder(os.Stdout).Encode(r); err != nil {
		return 1
	}
	return 0
}

// startStage starts the next stage with its spec.
func startStage(cmd *exec.Cmd, s spec) error {
	text, err := json.Marshal(s)
	if err != nil {
		return err
	}
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	defer stdin.Close()
	if err := cmd.Start(); err != nil {
		return err
	}
	_, err = stdin.Write(text)
	return err
}
