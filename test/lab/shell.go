package lab

import (
	"bytes"
	"context"
	"errors"
	"os/exec"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// HostPath is the PATH of a host.
const HostPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// Script runs a script with /bin/sh and returns its output and exit code (128+N
// after signal N). start starts the shell, for example in a namespace. If the
// context ends first, Script kills the process group and returns an error.
func Script(ctx context.Context, start func(*exec.Cmd) error, input []byte, script string, args ...string) (out string, code int, err error) {
	cmd := exec.Command("/bin/sh", append([]string{"-c", script, "sh"}, args...)...)
	cmd.Dir = "/"
	cmd.Env = []string{"PATH=" + HostPath, "HOME=/root", "LANG=C.UTF-8", "TERM=dumb"}
	if input != nil {
		cmd.Stdin = bytes.NewReader(input)
	}
	var output bytes.Buffer
	cmd.Stdout = &output
	cmd.Stderr = &output
	cmd.WaitDelay = 2 * time.Second // background processes may keep the output open
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := start(cmd); err != nil {
		return "", -1, err
	}
	stop := context.AfterFunc(ctx, func() { _ = unix.Kill(-cmd.Process.Pid, unix.SIGKILL) })
	err = cmd.Wait()
	stop()
	var exit *exec.ExitError
	switch {
	case ctx.Err() != nil:
		return output.String(), -1, ctx.Err()
	case err == nil, errors.Is(err, exec.ErrWaitDelay):
		return output.String(), 0, nil
	case !errors.As(err, &exit):
		return output.String(), -1, err
	}
	status := exit.Sys().(syscall.WaitStatus)
	if status.Signaled() {
		return output.String(), 128 + int(status.Signal()), nil
	}
	return output.String(), status.ExitStatus(), nil
}

// WriteFileScript is a script for Script that writes its input to the file $1 with
// mode $2, atomically.
const WriteFileScript = `mkdir -p "${1%/*}/" && cat >"$1.new" && chmod "$2" "$1.new" && mv "$1.new" "$1"`

// Script runs a script in the node.
func (n *Node) Script(ctx context.Context, input []byte, script string, args ...string) (out string, code int, err error) {
	return Script(ctx, func(cmd *exec.Cmd) error {
		cmd.Env = append(cmd.Env, "HOSTNAME="+n.spec.Name, "HAVEN_BOOT_ID="+n.BootID())
		return n.inside(cmd.Start)
	}, input, script, args...)
}
