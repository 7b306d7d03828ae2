package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/supervisor"
	"haven/config/haventoml"
	"haven/control"
	"haven/internal/instance"
	"haven/membership/invitation"
)

// addInstanceFlags lets every command address one of the daemons of this machine.
func addInstanceFlags(env *Env, root *cobra.Command) {
	var name, dir string
	root.PersistentFlags().StringVar(&name, "instance", "", "the witness havend@`NAME` of this machine")
	root.PersistentFlags().StringVar(&dir, "dir", "", "the daemon that has all its files in this `directory` (default: $HAVEN_DIR)")
	root.PersistentPreRunE = func(*cobra.Command, []string) error {
		chosen, err := instance.Choose(name, dir)
		if err != nil {
			return Usagef("%v", err)
		}
		env.SelectInstance(chosen)
		return nil
	}
}

// SelectInstance selects an instance, and its socket unless --socket names another.
func (env *Env) SelectInstance(i instance.Instance) {
	env.instance = i
	if env.socket == control.DefaultSocket {
		env.socket = i.Socket()
	}
}

// CommandLine returns the haven command line that runs words against the selected instance.
func (env *Env) CommandLine(words string) string {
	return strings.Join(slices.Concat([]string{"haven"}, env.instance.Flags(), []string{words}), " ")
}

// startCommand returns the shell command that starts the daemon, for use in messages.
func startCommand(env *Env) string {
	if unit := env.instance.Unit(); unit != "" {
		return "systemctl start " + strings.TrimSuffix(unit, ".service")
	}
	return env.CommandLine("run")
}

// LogCommand returns the shell command that shows the end of the daemon's log, for use in messages.
func (env *Env) LogCommand() string {
	if unit := env.instance.Unit(); unit != "" {
		return "journalctl -u " + strings.TrimSuffix(unit, ".service") + " -n 20"
	}
	return "tail " + env.instance.Log()
}

// explainNoDaemon explains why no daemon answers. It returns "" if the client's own advice for havend.service fits.
func explainNoDaemon(env *Env) string {
	if env.socket != env.instance.Socket() {
		return ""
	}
	none := isUnconfigured(env)
	if others := instance.Named(); none && len(others) > 0 {
		var names []string
		for _, i := range others {
			names = append(names, i.Name)
		}
		return fmt.Sprintf("this machine is a witness of other clusters: choose one with --instance %s", strings.Join(names, ", --instance "))
	}
	switch {
	case none:
		return fmt.Sprintf("havend does not answer, and there is no %s: create a cluster with haven init, or join one with haven join ADDRESS",
			env.instance.Config())
	case env.instance.Usual():
		return ""
	case env.instance.Name != "":
		return fmt.Sprintf("havend does not answer at %s: systemctl status havend@%s; %s", env.socket, env.instance.Name, env.LogCommand())
	}
	return fmt.Sprintf("havend does not answer at %s: %s starts it; %s", env.socket, env.CommandLine("run"), env.LogCommand())
}

// The range of ports for witnesses that cannot use the cluster's port, which may need root or be taken by
// another cluster.
const (
	firstWitnessPort = 6940
	witnessPorts     = 100
)

// chooseInstanceAndPorts chooses the instance and the ports of a machine that joins. port is the value of --port.
func (inst *installer) chooseInstanceAndPorts(g *invitation.Guest, port uint16) error {
	if !g.Witness && (inst.env.instance.Name != "" || os.Geteuid() != 0) {
		if inst.env.instance.Name != "" {
			return Usagef("an instance of havend@.service has no privileges, so it can only be a witness: add --witness")
		}
		return Errorf(api.CodeNoPermission, "only root can make this machine a node: run this as root, or add --witness")
	}
	if inst.env.instance.Usual() && os.Geteuid() != 0 {
		own, err := instance.OfUser()
		if err != nil {
			return Usagef("%v: choose a directory with --dir", err)
		}
		inst.env.SelectInstance(own)
	}
	inst.listen = g.Listen
	switch {
	case port != 0:
		g.Ports = []int{int(port)}
	case g.Listen.Port != 0:
		g.Ports = []int{int(g.Listen.Port)}
	case g.Witness && !inst.env.instance.Usual():
		taken := otherInstancePorts(inst.env)
		for p := firstWitnessPort; p < firstWitnessPort+witnessPorts; p++ {
			if !slices.Contains(taken, p) {
				g.Ports = append(g.Ports, p)
			}
		}
	}
	return nil
}

// otherInstancePorts returns the ports in the files of the other instances. Their daemons may be stopped just now.
func otherInstancePorts(env *Env) (ports []int) {
	for _, other := range instance.Named() {
		if file, err := haventoml.Load(other.Config()); err == nil && other != env.instance {
			for _, n := range file.Cluster.Nodes {
				ports = append(ports, n.Port)
			}
		}
	}
	return ports
}

// startDaemon starts the daemon, and returns when it is ready. A unit is enabled first: the others count on this
// node as soon as its daemon runs, even if this command is killed then. So it has to come back after a reboot.
func (inst *installer) startDaemon(ctx context.Context) (err error) {
	if at := inst.listen.String(); at != "" {
		if err := errors.Join(os.RemoveAll(inst.env.instance.Listen()), writeNew(inst.env.instance.Listen(), at+"\n")); err != nil {
			return err
		}
	}
	if unit := inst.env.instance.Unit(); unit == "" {
		inst.spawned, err = supervisor.Start(ctx, inst.env.instance, inst.env.socket)
	} else {
		err = enableAndStart(ctx, unit)
	}
	if err != nil {
		return fmt.Errorf("%w; %s", err, inst.env.LogCommand())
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

// disableDaemon stops the daemon for good, and returns when it has ended.
func disableDaemon(ctx context.Context, env *Env) error {
	unit := env.instance.Unit()
	if unit == "" {
		return supervisor.Stop(ctx, env.instance)
	}
	err := systemctl(ctx, "disable", "--now", unit)
	if err == nil {
		_ = systemctl(ctx, "reset-failed", unit) // a removed node's daemon ends with an error
	}
	return err
}

// restartDaemon restarts the daemon, and returns when the new one is ready.
func restartDaemon(ctx context.Context, env *Env) error {
	if unit := env.instance.Unit(); unit != "" {
		return systemctl(ctx, "restart", unit)
	}
	return supervisor.Restart(ctx, env.instance, env.socket)
}

// checkCommandLine returns the command that checks whether this instance's next daemon would start.
func checkCommandLine(ctx context.Context, env *Env) ([]string, error) {
	if env.instance.Unit() == "" {
		program, err := supervisor.FindDaemon()
		return slices.Concat([]string{program}, env.instance.Flags(), []string{"--check"}), err
	}
	shown, _ := exec.CommandContext(ctx, "systemctl", "show", "--property=ExecStart", "--value", env.instance.Unit()).Output()
	var running []string
	if env.instance.Usual() { // an unprivileged witness could forge its command line
		running = runningCommand(env.socket)
	}
	argv := nextCommand(string(shown), running)
	if len(argv) == 0 {
		return nil, fmt.Errorf("systemctl show %s names no program", env.instance.Unit())
	}
	if name := env.instance.Name; name != "" { // root does not trust the files of a witness: the check runs as its user
		argv = append([]string{"systemd-run", "--quiet", "--wait", "--pipe", "--collect", "-pDynamicUser=yes", "-pUser=haven-" + name,
			"-pStateDirectory=haven@" + name, "-pStateDirectoryMode=0700", "-pRuntimeDirectory=haven@" + name, "-pRuntimeDirectoryPreserve=yes"}, argv...)
	}
	return append(argv, "--check"), nil
}

// printBootHint tells the operator how to start the daemon at boot without systemd.
func (inst *installer) printBootHint() {
	if self, err := os.Executable(); err == nil && inst.spawned && !inst.env.JSON {
		inst.env.Printf("Its daemon runs, but nothing starts it at boot. Add this line with crontab -e:\n@reboot %s --dir %s run >>%s 2>&1\n",
			self, inst.env.instance.Dir, inst.env.instance.Log())
	}
}
