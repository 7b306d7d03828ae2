package process

import (
	"io"
	"os"
	"os/exec"
	"slices"

	"golang.org/x/sys/unix"
)

// OwnExecutable is the path that runs this very version of the program, even after an upgrade has replaced or removed
// its file. It is valid only for this process and the children that it starts itself.
const OwnExecutable = "/proc/self/exe"

// A Helper is a child process that runs this very program, and waits for disks in its parent's place. A thread that waits
// for a hung disk cannot be killed, so in a daemon such a thread would prevent a restart. The parent sends its requests
// to the helper's standard input, and reads the replies from its standard output. docs/internals/extending.md
// compares it with the other kinds of child processes.
type Helper struct {
	// Args is the command line by which the child recognizes its role. Args[0] is the name that ps shows.
	Args []string
	// Env has further environment variables, as NAME=VALUE. The child inherits none.
	Env []string
}

// ServeIfChild returns at once, unless this process was started as the helper. In that case it calls serve, and exits
// when serve returns. Call it from an init function, so that any program that can start the helper can also act as it.
func (h Helper) ServeIfChild(serve func()) {
	if !slices.Equal(os.Args, h.Args) {
		return
	}
	_ = os.WriteFile("/proc/self/comm", []byte(h.Args[0]), 0) // only for ps
	serve()
	unix.Exit(0)
}

// Start starts the helper, and returns the pipes to it. The caller must wait for the command.
func (h Helper) Start() (cmd *exec.Cmd, requests io.WriteCloser, replies io.Reader, err error) {
	cmd = &exec.Cmd{
		Path: OwnExecutable,
		Args: h.Args,
		Env:  append([]string{"GODEBUG=asyncpreemptoff=1"}, h.Env...), // the runtime's signals would interrupt I/O on CIFS and FUSE
		Dir:  "/",
	}
	requests, err = cmd.StdinPipe()
	if err != nil {
		return nil, nil, nil, err
	}
	replies, err = cmd.StdoutPipe()
	if err != nil {
		requests.Close()
		return nil, nil, nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, nil, nil, err
	}
	return cmd, requests, replies, nil
}
