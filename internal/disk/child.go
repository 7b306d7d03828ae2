package disk

import (
	"io"
	"os"
	"os/exec"
	"slices"

	"golang.org/x/sys/unix"
)

// proberName is the name of the child process that runs the probes. A thread that waits for a hung disk cannot be
// killed, so in the daemon such a thread would prevent a restart.
const proberName = "haven-disk-test"

// The command lines of the child processes of a Watcher and of a Writer.
var (
	proberArgs = []string{proberName}
	writerArgs = []string{proberName, "write"}
)

// init makes any program that contains this package act as one of those child processes.
func init() {
	switch {
	case slices.Equal(os.Args, proberArgs):
		runChild(serveProbes)
	case slices.Equal(os.Args, writerArgs):
		runChild(serveWrites)
	}
}

// runChild serves the parent's requests, and then exits.
func runChild(serve func(in io.Reader, out io.Writer)) {
	_ = os.WriteFile("/proc/self/comm", []byte(proberName), 0) // only for ps
	serve(os.Stdin, os.Stdout)
	unix.Exit(0)
}

// startSelf starts this program with another command line, and returns the child's standard input and output.
func startSelf(args []string) (*exec.Cmd, io.WriteCloser, io.Reader, error) {
	cmd := &exec.Cmd{
		Path: "/proc/self/exe", // the same version, even after an upgrade
		Args: args,
		Env:  []string{"GODEBUG=asyncpreemptoff=1"}, // the runtime's signals would interrupt I/O on CIFS and FUSE
		Dir:  "/",
	}
	requests, err := cmd.StdinPipe()
	if err != nil {
		return nil, nil, nil, err
	}
	answers, err := cmd.StdoutPipe()
	if err != nil {
		requests.Close()
		return nil, nil, nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, nil, nil, err
	}
	return cmd, requests, answers, nil
}
