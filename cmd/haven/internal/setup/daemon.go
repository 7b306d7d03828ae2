package setup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/supervisor"
	"haven/control"
	"haven/internal/phrase"
)

// startCommand returns the shell command that starts the daemon, for use in messages.
func startCommand(env *cli.Env) string {
	if unit := env.Instance.Unit(); unit != "" {
		return "systemctl start " + phrase.Shell(strings.TrimSuffix(unit, ".service"))
	}
	return env.CommandLine("run")
}

// startDaemon starts the daemon, and returns when the daemon is ready. A unit is enabled first: the other nodes count
// on this node as soon as its daemon runs, even if this command is killed then. So the daemon has to come back after a
// reboot.
func (inst *installer) startDaemon(ctx context.Context) (err error) {
	if at := inst.listen.String(); at != "" {
		if err := errors.Join(os.RemoveAll(inst.env.Instance.Listen()), writeNew(inst.env.Instance.Listen(), at+"\n")); err != nil {
			return err
		}
	}
	if unit := inst.env.Instance.Unit(); unit == "" {
		inst.spawned, err = supervisor.Start(ctx, inst.env.Instance, inst.env.Socket)
	} else {
		err = enableAndStart(ctx, unit)
	}
	if err != nil {
		return fmt.Errorf("%w; see %s", err, inst.env.LogCommand())
	}
	return nil
}

// enableAndStart enables a systemd unit, then starts it.
func enableAndStart(ctx context.Context, unit string) error {
	if err := systemctl(ctx, "enable", unit); err != nil {
		return err
	}
	return systemctl(ctx, "start", unit)
}

// disableDaemon stops the daemon permanently, and returns when the daemon has ended.
func disableDaemon(ctx context.Context, env *cli.Env) error {
	unit := env.Instance.Unit()
	if unit == "" {
		return supervisor.Stop(ctx, env.Instance)
	}
	err := systemctl(ctx, "disable", "--now", unit)
	if err == nil {
		_ = systemctl(ctx, "reset-failed", unit) // a removed node's daemon ends with an error
	}
	return err
}

// checkCommandLine returns the command that checks whether this instance's next daemon would start.
func checkCommandLine(ctx context.Context, env *cli.Env) ([]string, error) {
	if env.Instance.Unit() == "" {
		program, err := supervisor.FindDaemon()
		return slices.Concat([]string{program}, env.Instance.Flags(), []string{"--check"}), err
	}
	shown, _ := exec.CommandContext(ctx, "systemctl", "show", "--property=ExecStart", "--value",
		env.Instance.Unit()).Output()
	var running []string
	if env.Instance.IsDefault() { // an unprivileged witness could forge its command line
		running = runningCommand(env.Socket)
	}

	argv := nextCommand(string(shown), running)
	if len(argv) == 0 {
		return nil, fmt.Errorf("systemctl show %s reports no executable", phrase.Shell(env.Instance.Unit()))
	}
	if name := env.Instance.Name; name != "" { // root does not trust the files of a witness: the check runs as its user
		argv = append([]string{
			"systemd-run", "--quiet", "--wait", "--pipe", "--collect",
			"-pDynamicUser=yes", "-pUser=haven-" + name,
			"-pStateDirectory=haven@" + name, "-pStateDirectoryMode=0700",
			"-pRuntimeDirectory=haven@" + name, "-pRuntimeDirectoryPreserve=yes",
		}, argv...)
	}
	return append(argv, "--check"), nil
}

// printBootHint tells the operator how to start the daemon at boot without systemd.
func (inst *installer) printBootHint() {
	if self, err := os.Executable(); err == nil && inst.spawned && !inst.env.JSON {
		inst.env.Printf("The daemon is running, but will not start at boot. Add this line with crontab -e:\n@reboot %s --dir %s run >>%s 2>&1\n",
			self, inst.env.Instance.Dir, inst.env.Instance.Log())
	}
}

// CheckStart runs havend --check with the binary and the flags that the next start would use.
func CheckStart(ctx context.Context, env *cli.Env) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	argv, err := checkCommandLine(ctx, env)
	if err != nil {
		return err
	}
	return runCheck(ctx, argv)
}

// runCheck runs havend --check. An error keeps the lines of the output, which may list steps or point into a file.
func runCheck(ctx context.Context, argv []string) error {
	out, err := exec.CommandContext(ctx, argv[0], argv[1:]...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w%s", strings.Join(argv, " "), err, strings.TrimRight("\n"+string(out), "\n"))
	}
	return nil
}

// nextCommand returns the command in a unit's ExecStart, as systemctl shows it. The output of systemctl has neither
// quotes nor the values of variables, which the command of the running daemon supplies.
func nextCommand(execStart string, running []string) []string {
	_, line, _ := strings.Cut(execStart, "argv[]=")
	line, _, _ = strings.Cut(line, " ; ")
	argv := strings.Fields(line)
	if len(argv) == 0 {
		return running
	}
	if len(running) == 0 {
		return argv
	}
	hasVariables := strings.Contains(line, "$")
	sameArguments := strings.Join(argv[1:], " ") == strings.Join(running[1:], " ")
	if hasVariables || sameArguments {
		return append(argv[:1], running[1:]...)
	}
	return argv
}

// runningCommand returns the command of the process that listens at a socket, or nil.
func runningCommand(socket string) []string {
	line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", control.DaemonPID(socket)))
	if err != nil {
		return nil
	}
	return strings.Split(strings.TrimSuffix(string(line), "\x00"), "\x00")
}

func systemctl(ctx context.Context, args ...string) error {
	if err := runProgram(exec.CommandContext(ctx, "systemctl", args...)); err != nil {
		return fmt.Errorf("systemctl %s: %w", phrase.Shell(args...), err)
	}
	return nil
}

// runProgram runs a command. An error includes the command's output on one line.
func runProgram(command *exec.Cmd) error {
	out, err := command.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w: %s", err, strings.Join(strings.Fields(string(out)), " "))
	}
	return nil
}
