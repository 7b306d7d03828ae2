package databasetest

import (
	"cmp"
	"context"
	"errors"
	"os/exec"
	"strings"
	"syscall"

	"haven/internal/process"
)

// Runner is a process.Runner for a server's tools.
type Runner struct{}

// Run implements process.Runner.
func (Runner) Run(ctx context.Context, c process.Command) (process.Output, error) {
	as, err := credential(c.User)
	if err != nil {
		return process.Output{}, err
	}
	var stdout, rest strings.Builder
	cmd := exec.CommandContext(ctx, c.Path, c.Args...)
	cmd.Dir = cmp.Or(c.Dir, "/")
	cmd.Env = append([]string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL=C"}, c.Env...)
	cmd.Stdin = strings.NewReader(c.Stdin)
	cmd.Stdout = &rest
	cmd.Stderr = &rest
	if c.SeparateStdout {
		cmd.Stdout = &stdout
	}
	if c.StdinFile != nil {
		cmd.Stdin = c.StdinFile
	}
	if c.StdoutFile != nil {
		cmd.Stdout = c.StdoutFile
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: as, Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }

	err = cmd.Run()
	if ctx.Err() != nil {
		return process.Output{}, context.Cause(ctx)
	}
	if err != nil && !errors.As(err, new(*exec.ExitError)) {
		return process.Output{}, err
	}
	return process.Output{
		Exit:   cmd.ProcessState.ExitCode(),
		Stdout: stdout.String(),
		All:    stdout.String() + rest.String(),
	}, nil
}
