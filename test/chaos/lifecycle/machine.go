package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"haven/test/chaos/campaign"
	"haven/test/lab/namespaces"
	"haven/test/lab/scenario"
)

const (
	// commandTimeout is how long a command may take. Haven's own limits are shorter.
	commandTimeout = 3 * time.Minute
	// stopTimeout is how long a daemon may take to stop these small services and end.
	stopTimeout = 30 * time.Second
	// queryTimeout is the timeout of a query to a daemon.
	queryTimeout = 5 * time.Second

	configFile = "/etc/haven/haven.toml"
	daemonPID  = "$(cat /run/lab-havend.pid)"
)

// bootScript sends the daemon's log through a pipe, as a container or runit does, into a file that
// survives a power cut.
const bootScript = `echo "--- boot" >>/root/log; mkfifo /var/log/havend.log
setsid cat <>/var/log/havend.log >>/root/log 2>&1 & echo $! >/run/reader.pid`

// machine is a host of the lab.
type machine struct {
	*namespaces.Host

	// power is held by a step that decides when the machine is switched on again.
	power sync.Mutex

	mu     sync.Mutex
	faults map[string]fault // by the name of the step
}

// fault is a condition of a machine that no command of Haven can repair. Both fields are
// scripts. It persists across reboots.
type fault struct{ begin, end string }

// install puts the programs on the machine, as a package does. dir is shared by all machines.
func (m *machine) install(ctx context.Context, bin, dir string) error {
	programs := map[string]string{
		"/usr/local/sbin/havend":        filepath.Join(bin, "havend"),
		"/usr/local/bin/haven":          filepath.Join(bin, "haven"),
		"/usr/local/bin/" + serviceName: "/proc/self/exe",
	}
	for to, from := range programs {
		program, err := os.ReadFile(from)
		if err != nil {
			return err
		}
		if err := m.Put(ctx, to, program, 0o755); err != nil {
			return err
		}
	}
	for g := group(1); g <= lastGroup; g++ {
		if err := m.Put(ctx, unitDir+g.unit(), fmt.Appendf(nil, unitScript, dir, g.unit()), 0o755); err != nil {
			return err
		}
	}
	return errors.Join(
		m.Put(ctx, "/usr/local/bin/systemctl", []byte(scenario.Systemctl), 0o755),
		m.Put(ctx, nameFile, []byte(m.Name()), 0o644),
		m.exec(ctx, bootScript))
}

// output runs a script. It is an error if the exit code is not 0.
func (m *machine) output(ctx context.Context, script string) (string, error) {
	return campaign.Output(ctx, m, commandTimeout, script)
}

func (m *machine) exec(ctx context.Context, script string) error {
	_, err := m.output(ctx, script)
	return err
}

// query decodes the answer of `haven --json WORDS`.
func (m *machine) query(ctx context.Context, words string, answer any) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	out, err := m.output(ctx, "exec haven --json "+words)
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(out), answer)
}

func (m *machine) isOn() bool { return m.PID() != 0 }

// socket returns the path of the daemon's control socket, for this program.
func (m *machine) socket() string { return fmt.Sprintf("/proc/%d/root/run/haven/haven.sock", m.PID()) }

// boot powers the machine on if it is off. The audit will notice if the daemon does not start.
func (m *machine) boot(ctx context.Context) error {
	if m.isOn() {
		return nil
	}
	if err := m.PowerOn(ctx); err != nil {
		return err
	}
	script := bootScript
	m.mu.Lock()
	for _, f := range m.faults {
		script += "\n" + f.begin
	}
	m.mu.Unlock()
	return m.exec(ctx, script+"\nsystemctl boot >/dev/null 2>&1 &")
}

// shutDown stops the daemon and switches the machine off.
func (m *machine) shutDown(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	return errors.Join(m.exec(ctx, "systemctl stop havend"), m.PowerCut())
}

// reinstall leaves the machine as if Haven had just been installed.
func (m *machine) reinstall(ctx context.Context) error {
	m.repair(ctx)
	return m.exec(ctx, "systemctl disable --now havend && rm -rf /etc/haven /var/lib/haven /run/haven /root/stale.toml")
}

// inject starts a fault, unless the machine already has it.
func (m *machine) inject(ctx context.Context, name string, f fault) error {
	m.mu.Lock()
	_, has := m.faults[name]
	m.faults[name] = f
	m.mu.Unlock()
	if has {
		return nil
	}
	return m.exec(ctx, f.begin)
}

// repair ends the named faults, or all, and returns the names of those that it has ended.
func (m *machine) repair(ctx context.Context, names ...string) (ended []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(m.faults)) {
		if len(names) == 0 || slices.Contains(names, name) {
			_ = m.exec(ctx, m.faults[name].end) // fails if the machine is off, which ends the fault too
			delete(m.faults, name)
			ended = append(ended, name)
		}
	}
	return ended
}

// runs reports whether the machine has a process of the group's service.
func (m *machine) runs(g group) bool { return len(m.processesOf(g)) > 0 }

// processesOf returns a path in /proc for each process of the group's service.
func (m *machine) processesOf(g group) []string {
	commands, _ := filepath.Glob(fmt.Sprintf("/proc/%d/root/proc/[0-9]*/cmdline", m.PID()))
	return slices.DeleteFunc(commands, func(path string) bool {
		line, _ := os.ReadFile(path)
		words := strings.Split(string(line), "\x00")
		return len(words) <= 2 || words[0] != serviceName || words[2] != g.name()
	})
}
