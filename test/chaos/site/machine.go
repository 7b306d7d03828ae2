package site

import (
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"haven/test/chaos/campaign"
	"haven/test/chaos/span"
	"haven/test/lab"
	"haven/test/lab/namespaces"
)

const (
	// CommandTimeout is how long a command may take. Haven's own limits are shorter.
	CommandTimeout = 3 * time.Minute
	// QueryTimeout is the timeout of a query to a daemon.
	QueryTimeout = 5 * time.Second
)

// The daemon's log goes through a pipe, as in a container or under runit, into a file that survives a power cut.
const (
	// LogPipe is the daemon's standard output and standard error.
	LogPipe = "/var/log/havend.log"
	// LogReaderPIDFile has the PID of the process that reads LogPipe.
	LogReaderPIDFile = "/run/reader.pid"

	logFile    = "/root/log"
	bootScript = `echo "--- boot" >>` + logFile + `; mkfifo ` + LogPipe + `
setsid cat <>` + LogPipe + ` >>` + logFile + ` 2>&1 & echo $! >` + LogReaderPIDFile
)

// Machine is a host of the site.
type Machine struct {
	*lab.Node

	// KeepOff is held by a caller that decides when the machine is switched on again. Only the callers honor it.
	KeepOff sync.Mutex

	shell     *namespaces.Host
	network   *Network
	systemctl net.Listener
	job       sync.Mutex // systemctl runs one job at a time

	mu       sync.Mutex // held for each change of the power or of the daemon
	closed   bool
	enabled  bool    // the daemon starts at boot
	daemon   *daemon // the one that was started last, or nil
	ownExit  error   // of the last daemon that has ended by itself
	frozen   int     // the number of faults that pause the whole machine
	paused   int     // the number of faults that pause the daemon
	absences span.History

	// These are guarded by mu too.
	chooseVersion func() Version // nil: the programs never change
	version       Version        // the one that was chosen last

	damageMu sync.Mutex
	damage   map[string]Damage // by name
}

// Damage is a condition of a machine that no command of Haven can repair. Both fields are scripts. It persists across
// reboots.
type Damage struct{ Begin, End string }

func (m *Machine) String() string { return m.Name() }

// install puts the programs on the machine, as a package does.
func (m *Machine) install(ctx context.Context, spec Spec) error {
	programs := spec.programs()
	programs[Program] = "/proc/self/exe"
	files := map[string]string{
		"/usr/local/bin/systemctl": systemctlScript,
		"/etc/hostname":            m.Name() + "\n",
		NameFile:                   m.Name(),
	}
	maps.Copy(files, spec.Scripts)
	for to, from := range programs {
		program, err := os.ReadFile(from)
		if err != nil {
			return err
		}
		files[to] = string(program)
	}
	for path, content := range files {
		if err := m.Put(ctx, path, content, 0o755); err != nil {
			return err
		}
	}
	return nil
}

// Output runs a script. If its exit code is not 0, the error is a [campaign.ExitError].
func (m *Machine) Output(ctx context.Context, script string) (string, error) {
	return campaign.Output(ctx, m.shell, CommandTimeout, script)
}

// Exec is Output without the output.
func (m *Machine) Exec(ctx context.Context, script string) error {
	_, err := m.Output(ctx, script)
	return err
}

// Query decodes the answer of `haven --json WORDS`.
func (m *Machine) Query(ctx context.Context, words string, answer any) error {
	ctx, cancel := context.WithTimeout(ctx, QueryTimeout)
	defer cancel()
	out, err := m.Output(ctx, "exec haven --json "+words)
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(out), answer)
}

// Put writes a file atomically, as a program on the machine would.
func (m *Machine) Put(ctx context.Context, path, content string, mode fs.FileMode) error {
	return m.shell.Put(ctx, path, []byte(content), mode)
}

// Path returns where this program finds a file on the machine's disk, even while the machine is off.
func (m *Machine) Path(file string) string { return lab.PrivatePath(m.Dir(), file) }

// LivePath returns where this program finds any file of the machine, such as one in /run, during the current boot.
func (m *Machine) LivePath(file string) string { return fmt.Sprintf("/proc/%d/root%s", m.PID(), file) }

// LogFile returns the path of the daemon's log of all boots, for this program.
func (m *Machine) LogFile() string { return m.Path(logFile) }

// IsOn reports whether the machine has power.
func (m *Machine) IsOn() bool { return m.PID() != 0 }

// ifStillOn returns err, unless it may be due to a loss of power.
func (m *Machine) ifStillOn(err error) error {
	if !m.IsOn() {
		return nil
	}
	return err
}

// PowerCut pulls the plug.
func (m *Machine) PowerCut() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.absences.Begin(time.Now())
	m.Node.PowerCut()
}

// PowerOn switches the machine on if it is off, but starts no program, as a rescue system does.
func (m *Machine) PowerOn() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.IsOn() || m.closed {
		return nil
	}
	return m.powerOn()
}

// powerOn restores the network faults too. The caller holds m.mu.
func (m *Machine) powerOn() error {
	m.frozen = 0
	m.paused = 0
	if err := m.Node.PowerOn(); err != nil {
		return err
	}
	return m.network.ReapplyCuts(m.Name())
}

// Boot switches the machine on if it is off, and starts its programs. It does not wait for the daemon to answer.
func (m *Machine) Boot() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.IsOn() || m.closed {
		return nil
	}
	if err := m.powerOn(); err != nil {
		return err
	}
	return m.ifStillOn(m.finishBoot())
}

// finishBoot restores the damage, and starts the programs. The caller holds m.mu, or is the only user of m.
func (m *Machine) finishBoot() error {
	script := bootScript
	m.damageMu.Lock()
	for _, d := range m.damage {
		script += "\n" + d.Begin
	}
	m.damageMu.Unlock()
	// The damage may have nothing left to break.
	if err := m.Exec(context.Background(), script+"\ntrue"); err != nil {
		return err
	}
	if _, err := m.StartEcho(); err != nil || !m.enabled {
		return err
	}
	return m.startDaemon()
}

// shutdownTimeout is how long a daemon may take to stop small services and end.
const shutdownTimeout = 30 * time.Second

// ShutDown stops the daemon, and switches the machine off.
func (m *Machine) ShutDown() error {
	defer m.PowerCut()
	return m.StopDaemon(shutdownTimeout)
}

// Freeze pauses all processes of the machine, until each call has had its Thaw or the machine reboots.
func (m *Machine) Freeze() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.frozen++
	m.absences.Begin(time.Now())
	return m.ifStillOn(m.Pause())
}

// Thaw undoes one Freeze.
func (m *Machine) Thaw() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.frozen == 0 {
		return nil // it was rebooted
	}
	m.frozen--
	if m.frozen > 0 {
		return nil
	}
	err := m.ifStillOn(m.Resume())
	if m.paused > 0 {
		_ = m.daemon.Pause() // it may have been killed
	}
	m.endAbsence()
	return err
}

// Reinstall leaves the machine as if Haven had just been installed.
func (m *Machine) Reinstall(ctx context.Context) error {
	m.Repair(ctx)
	return m.Exec(ctx, "systemctl disable --now havend && rm -rf /etc/haven "+StateDir+" "+RunDir+" "+BackupFile)
}

// Break begins a damage, unless the machine already has one of that name.
func (m *Machine) Break(ctx context.Context, name string, d Damage) error {
	m.damageMu.Lock()
	_, has := m.damage[name]
	m.damage[name] = d
	m.damageMu.Unlock()
	if has {
		return nil
	}
	return m.Exec(ctx, d.Begin)
}

// Repair ends the named damage, or all, and returns the names of what it has ended.
func (m *Machine) Repair(ctx context.Context, names ...string) (ended []string) {
	m.damageMu.Lock()
	defer m.damageMu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(m.damage)) {
		if len(names) == 0 || slices.Contains(names, name) {
			_ = m.Exec(ctx, m.damage[name].End) // fails if the machine is off, which ends the damage too
			delete(m.damage, name)
			ended = append(ended, name)
		}
	}
	return ended
}

func (m *Machine) hasDamage() bool {
	m.damageMu.Lock()
	defer m.damageMu.Unlock()
	return len(m.damage) > 0
}

// close keeps the machine from being booted again.
func (m *Machine) close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.closed = true
	if m.systemctl != nil {
		m.systemctl.Close()
	}
}
