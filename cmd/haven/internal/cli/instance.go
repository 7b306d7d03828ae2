package cli

import (
	"path/filepath"
	"slices"
	"strings"

	"haven/control"
	"haven/internal/instance"
	"haven/internal/nodefile"
	"haven/internal/phrase"
)

// RemovalMessage returns the message that this machine's daemon has left if its node has been removed, or "".
func (env *Env) RemovalMessage() string {
	if env.Socket != env.Instance.Socket() {
		return ""
	}
	text, _ := nodefile.Durable(filepath.Join(env.Instance.StateDir(), control.RemovedFile)).Read() // the daemon's log explains a damaged file
	return strings.TrimSpace(string(text))
}

// HeartbeatDirectory is where Heartbeat has its files.
const HeartbeatDirectory = "/etc/ha.d"

// SelectInstance selects an instance, and its socket unless --socket names another.
func (env *Env) SelectInstance(i instance.Instance) {
	env.Instance = i
	if env.Socket == control.DefaultSocket {
		env.Close()
		env.Socket = i.Socket()
	}
}

// CommandLine returns the haven command line that runs words against the selected instance.
func (env *Env) CommandLine(words string) string {
	return strings.Join(slices.Concat([]string{"haven"}, env.Instance.Flags(), []string{words}), " ")
}

// LogCommand returns the shell command that shows the end of the daemon's log, for use in messages.
func (env *Env) LogCommand() string {
	if unit := env.Instance.Unit(); unit != "" {
		return "journalctl -u " + phrase.Shell(strings.TrimSuffix(unit, ".service")) + " -n 20"
	}
	return "tail " + env.Instance.Log()
}
