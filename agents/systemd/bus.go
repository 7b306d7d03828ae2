package systemd

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	sd "github.com/coreos/go-systemd/v22/dbus"
	"github.com/godbus/dbus/v5"

	"haven/internal/diag"
)

// bus is a connection to systemd (org.freedesktop.systemd1(5)).
type bus interface {
	// Peek reads only ID, Load, Active, Sub, Job and JobType. It is much faster than Query, for which
	// systemd searches its directories.
	Peek(ctx context.Context, unit string) (state, error)
	// PeekMain also reads a service's Type and MainPID.
	PeekMain(ctx context.Context, unit string) (state, error)
	// Query reads the properties common to all unit types, loading the unit if needed. Inspect
	// reads all properties, which takes twice as long.
	Query(ctx context.Context, unit string) (state, error)
	Inspect(ctx context.Context, unit string) (state, error)
	// Start and Stop queue a job, replacing a conflicting one. The result is sent to done, which
	// must be buffered. Nothing is sent if the connection is lost first.
	Start(ctx context.Context, unit string, done chan<- string) (job uint32, err error)
	Stop(ctx context.Context, unit string, done chan<- string) (job uint32, err error)
	// StopNow stops a unit as if no other depended on it or was ordered after it.
	StopNow(ctx context.Context, unit string, done chan<- string) (job uint32, err error)
	// Restart queues a restart of a unit that is running.
	Restart(ctx context.Context, unit string) error
	// QueueReload and QueueRestart queue a job as Start does. The restart also starts a unit that is not running.
	QueueReload(ctx context.Context, unit string, done chan<- string) (job uint32, err error)
	QueueRestart(ctx context.Context, unit string, done chan<- string) (job uint32, err error)
	// Scope creates a scope for a process and queues its start. Attach adds a process to a
	// running scope.
	Scope(ctx context.Context, unit, description string, pid int, done chan<- string) (job uint32, err error)
	Attach(ctx context.Context, unit string, pid int) error
	// StopFirst creates the unit that stops a service at the beginning of a shutdown.
	StopFirst(ctx context.Context, unit, service string) error
	// Companion creates a scope for this process that stops with the service and before it, and queues its start.
	Companion(ctx context.Context, unit, description string, service state, done chan<- string) (job uint32, err error)
	// Hold queues the start of an idle transient service that is ordered after the units and before the target.
	Hold(ctx context.Context, unit, description string, after []string) error
	// Launch queues the start of a transient service that runs a command.
	Launch(ctx context.Context, unit, description string, command []string, done chan<- string) (job uint32, err error)
	// Running lists the units that are active or starting, of the types that can be resources.
	Running(ctx context.Context) ([]string, error)
	// Kill sends SIGKILL to all processes of a unit.
	Kill(ctx context.Context, unit string) error
	// Reset clears a unit's failed state and start counter.
	Reset(ctx context.Context, unit string) error
	// Reload makes systemd read all unit files again.
	Reload(ctx context.Context) error
	Connected() bool
	// Quiet reports whether the connection is cheap to keep open: it receives only job results,
	// not the events of all units.
	Quiet() bool
	Close()
}

// state holds a unit's properties, in systemd's terms.
type state struct {
	ID               string // canonical name, even if queried by an alias
	Load             string // loaded, masked, not-found, bad-setting, error
	LoadError        string
	UnitFileState    string // enabled, disabled, static, …; empty: there is no file
	File             string // the unit file
	Source           string // the file from which a generator has made the unit
	Active           string // active, reloading, inactive, failed, activating, deactivating
	Sub              string // finer, and different for each type
	Job              uint32 // the queued or running job; 0: none
	JobType          string // start, stop, restart, …; only Peek sets it
	DropIns          []string
	TriggeredBy      []string // units whose events start this unit
	NeedDaemonReload bool     // its files have changed since systemd has read them
	ConditionFailed  bool     // a condition of the last start was not met, so the unit was not started
	CanReload        bool     // the unit has a way to reload its configuration
	StartAttempted   bool     // systemd has tried to start the unit since it was loaded

	Dependencies     []string // units that start with this unit
	StartedBy        []string // units that pull in or trigger this unit
	Activates        []string // units that this unit's events start
	ConsistsOf       []string // units that are PartOf= this unit
	PropagatesStopTo []string // other units that stop with this unit
	After            []string // units that this unit is ordered after
	Before           []string // units that this unit is ordered before
	StopWhenUnneeded bool     // the unit stops when no active unit pulls it in

	Changed time.Duration // when Active or Sub last changed, on CLOCK_MONOTONIC
	Started time.Duration // when the unit last became active, on CLOCK_MONOTONIC; a reload does not count
	// StartBegan and StopBegan are when the unit last ceased to be inactive, and to be active, on CLOCK_MONOTONIC.
	StartBegan, StopBegan time.Duration
	Ended                 time.Duration // when the unit last became inactive or failed, on CLOCK_MONOTONIC

	// Query does not set the following fields.

	Type            string    // of a service: simple, notify, oneshot, …
	RemainAfterExit bool      // a service without processes counts as active
	MainPID         int       // the main process; 0: there is none
	Result          string    // success, exit-code, signal, timeout, …
	ExecMainCode    int       // how the main process ended: CLD_EXITED 1, CLD_KILLED 2, CLD_DUMPED 3
	ExecMainStatus  int       // with which exit code or signal
	FailedCommand   string    // the command that failed before there was a main process, and how
	SendSIGKILL     bool      // its processes may be killed with SIGKILL
	ControlGroup    string    // its control group, kept while it has processes
	Start           execStart // how a service is started
	RuntimeFiles    []string  // the paths that systemd removes when the unit stops
	Steps           []step    // the commands of a start that must succeed
	StopSteps       []step    // the commands of a stop
	Schedule        schedule  // of a timer
	Invocation      string    // the ID of the unit's last start
	TruncatesOutput bool      // each command of the service empties a file, as with StandardOutput=truncate:
	HasOwnRoot      bool      // its programs may be at other paths than on the node

	ReloadResult     string   // of a service's last reload, as Result
	EnvironmentFiles []string // the files with a service's variables

	MainEnded                 time.Duration // when the main process ended, on CLOCK_MONOTONIC; 0: it has not
	StartTimeout, StopTimeout time.Duration // the unit's own, or noTimeout
	RuntimeLimit              time.Duration // RuntimeMaxSec, or noTimeout
}

// noTimeout is systemd's "infinity".
const noTimeout = time.Duration(math.MaxInt64)

// isDown reports whether the unit is stopped and has no job.
func (s state) isDown() bool { return s.Job == 0 && s.isIdle() }

// isIdle reports whether the unit is inactive or has failed. A job for the unit may be waiting in the queue.
func (s state) isIdle() bool { return s.Active == "inactive" || s.Active == "failed" }

// isSettled reports whether the unit is neither starting nor stopping, nor waiting for a start or an automatic restart.
func (s state) isSettled() bool { return s.isUp() || s.isDown() }

func (s state) isUp() bool {
	return s.Active == "active" || s.Active == "reloading" || s.Active == "refreshing"
}

// oneshot reports whether the unit is a service that is inactive once it has done its work. The state must come from
// Inspect.
func (s state) oneshot() bool {
	return s.Type == "oneshot" && !s.RemainAfterExit && strings.HasSuffix(s.ID, ".service")
}

// enabled reports whether the unit starts at boot.
func (s state) enabled() bool {
	return s.UnitFileState == "enabled" || s.UnitFileState == "enabled-runtime"
}

// installedQuadlet reports whether Podman has made the unit from a file whose [Install] starts it at boot
// (podman-systemd.unit(5)). Such a unit never counts as enabled, and systemctl cannot disable it.
func (s state) installedQuadlet() bool {
	atBoot := func(by string) bool {
		return by == "multi-user.target" || by == "graphical.target" || by == "default.target"
	}
	return strings.Contains(s.Source, "/containers/systemd/") && slices.ContainsFunc(s.StartedBy, atBoot)
}

// dialTimeout is the connect timeout.
const dialTimeout = 3 * time.Second

// dial connects to systemd over the system bus. It falls back to the private socket, which
// is needed at shutdown and while D-Bus restarts.
func dial(ctx context.Context) (bus, error) {
	conn, err := connect(ctx, sd.NewSystemConnectionContext)
	if err == nil {
		return conn, nil
	}
	conn, privateErr := connect(ctx, sd.NewSystemdConnectionContext)
	if privateErr == nil {
		conn.private = true
		return conn, nil
	}
	return nil, diag.Errorf("reach systemd over the system bus: %w; over its private socket: %w", err, privateErr)
}

// connect opens a connection. The context passed to open governs the connection's whole
// life, so the connect timeout is applied separately.
func connect(ctx context.Context, open func(context.Context) (*sd.Conn, error)) (*connection, error) {
	connCtx, cancelConn := context.WithCancel(context.Background())
	limited, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	stop := context.AfterFunc(limited, cancelConn)
	conn, err := open(connCtx)
	if err != nil {
		stop()
		cancelConn()
		return nil, err
	}
	c := &connection{Conn: conn, cancel: cancelConn}
	// Check that systemd is on the bus. Do not subscribe: a job's result goes to its sender
	// anyway, and the events of all units would cost both sides as much as the job itself.
	_, err = conn.SystemStateContext(limited)
	expired := !stop()
	if expired && err == nil {
		err = limited.Err()
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// connection is the real bus.
type connection struct {
	*sd.Conn
	cancel  context.CancelFunc
	private bool // systemd's private socket, which delivers all events
}

func (c *connection) Quiet() bool { return !c.private }

func (c *connection) Close() {
	c.Conn.Close()
	c.cancel()
}

func (c *connection) Peek(ctx context.Context, unit string) (state, error) {
	list, err := c.ListUnitsByNamesContext(ctx, []string{unit})
	if err != nil {
		return state{}, err
	}
	if len(list) != 1 { // systemd skips a name that it cannot use; Query tells why
		return c.Query(ctx, unit)
	}
	u := list[0]
	return state{ID: u.Name, Load: u.LoadState, Active: u.ActiveState, Sub: u.SubState, Job: u.JobId, JobType: u.JobType}, nil
}

func (c *connection) PeekMain(ctx context.Context, unit string) (state, error) {
	if !strings.HasSuffix(unit, ".service") {
		return c.Peek(ctx, unit)
	}
	properties := map[string]any{}
	for _, name := range []string{"Type", "MainPID"} {
		p, err := c.GetServicePropertyContext(ctx, unit, name)
		if err != nil {
			return state{}, err
		}
		properties[name] = p.Value.Value()
	}
	// The state comes last: a service that has just died must not look active without a process.
	s, err := c.Peek(ctx, unit)
	service := parseState(properties)
	s.Type = service.Type
	s.MainPID = service.MainPID
	if s.isUp() && s.MainPID == 0 && s.Type != "oneshot" { // the service may have started between the reads
		return c.Inspect(ctx, unit)
	}
	return s, err
}

func (c *connection) Query(ctx context.Context, unit string) (state, error) {
	p, err := c.GetUnitPropertiesContext(ctx, unit)
	if err != nil {
		return state{}, err
	}
	return parseState(p), nil
}

func (c *connection) Inspect(ctx context.Context, unit string) (state, error) {
	p, err := c.GetAllPropertiesContext(ctx, unit)
	if err != nil {
		return state{}, err
	}
	return parseState(p), nil
}

func (c *connection) Start(ctx context.Context, unit string, done chan<- string) (uint32, error) {
	id, err := c.StartUnitContext(ctx, unit, "replace", done)
	return uint32(id), err
}

func (c *connection) Stop(ctx context.Context, unit string, done chan<- string) (uint32, error) {
	id, err := c.StopUnitContext(ctx, unit, "replace", done)
	return uint32(id), err
}

func (c *connection) StopNow(ctx context.Context, unit string, done chan<- string) (uint32, error) {
	id, err := c.StopUnitContext(ctx, unit, "ignore-dependencies", done)
	return uint32(id), err
}

func (c *connection) Restart(ctx context.Context, unit string) error {
	_, err := c.TryRestartUnitContext(ctx, unit, "replace", nil)
	return err
}

func (c *connection) Kill(ctx context.Context, unit string) error {
	return c.KillUnitWithTarget(ctx, unit, sd.All, int32(syscall.SIGKILL))
}

func (c *connection) Reset(ctx context.Context, unit string) error {
	return c.ResetFailedUnitContext(ctx, unit)
}

func (c *connection) Reload(ctx context.Context) error { return c.ReloadContext(ctx) }

// parseState extracts a state from a unit's properties. Those of other unit types are absent.
func parseState(p map[string]any) state {
	text := func(name string) string {
		s, _ := p[name].(string)
		return s
	}
	flag := func(name string) bool {
		b, _ := p[name].(bool)
		return b
	}
	number := func(name string) int {
		switch n := p[name].(type) {
		case int32:
			return int(n)
		case uint32:
			return int(n)
		}
		return 0
	}
	timeout := func(names ...string) time.Duration {
		for _, name := range names {
			if us, ok := p[name].(uint64); ok && us <= uint64(noTimeout/time.Microsecond) {
				return time.Duration(us) * time.Microsecond
			}
		}
		return noTimeout
	}

	s := state{
		ID:               text("Id"),
		Load:             text("LoadState"),
		UnitFileState:    text("UnitFileState"),
		File:             text("FragmentPath"),
		Source:           text("SourcePath"),
		Active:           text("ActiveState"),
		Sub:              text("SubState"),
		TriggeredBy:      unitNames(p, "TriggeredBy"),
		NeedDaemonReload: flag("NeedDaemonReload"),

		Dependencies:     unitNames(p, "Wants", "Requires", "BindsTo", "Upholds"),
		StartedBy:        unitNames(p, "WantedBy", "RequiredBy", "BoundBy", "UpheldBy", "TriggeredBy"),
		Activates:        unitNames(p, "Triggers"),
		ConsistsOf:       unitNames(p, "ConsistsOf"),
		PropagatesStopTo: unitNames(p, "BoundBy", "RequiredBy", "PropagatesStopTo"),
		After:            unitNames(p, "After"),
		Before:           unitNames(p, "Before"),
		StopWhenUnneeded: flag("StopWhenUnneeded"),

		Type:            text("Type"),
		RemainAfterExit: flag("RemainAfterExit"),
		MainPID:         number("MainPID"),
		Result:          text("Result"),
		ExecMainCode:    number("ExecMainCode"),
		ExecMainStatus:  number("ExecMainStatus"),
		SendSIGKILL:     flag("SendSIGKILL"),
		ControlGroup:    text("ControlGroup"),
		Start:           parseExecStart(p),
		RuntimeFiles:    parseRuntimeFiles(p),
		Steps:           parseSteps(p),
		StopSteps:       parseCommands(p, "ExecStop", "ExecStopPost"),
		HasOwnRoot:      text("RootDirectory") != "" || text("RootImage") != "",
		StartTimeout:    timeout("TimeoutStartUSec", "TimeoutUSec"),
		RuntimeLimit:    timeout("RuntimeMaxUSec"),
		StopTimeout:     timeout("TimeoutStopUSec", "TimeoutUSec"),
	}
	s.Changed = timestamp(p, "StateChange")
	s.Started = timestamp(p, "ActiveEnter")
	s.StartBegan = timestamp(p, "InactiveExit")
	s.StopBegan = timestamp(p, "ActiveExit")
	s.Ended = timestamp(p, "InactiveEnter")
	s.Schedule = parseSchedule(p)
	s.TruncatesOutput = text("StandardOutput") == "truncate" || text("StandardError") == "truncate"
	invocation, _ := p["InvocationID"].([]byte)
	s.Invocation = hex.EncodeToString(invocation)
	s.MainEnded = timestamp(p, "ExecMainExit")
	s.CanReload = flag("CanReload")
	s.ReloadResult = text("ReloadResult")
	s.EnvironmentFiles = parseEnvironmentFiles(p)
	s.DropIns, _ = p["DropInPaths"].([]string)
	if job, ok := p["Job"].([]any); ok && len(job) > 0 {
		s.Job, _ = job[0].(uint32)
	}
	if e, ok := p["LoadError"].([]any); ok && len(e) > 1 {
		s.LoadError, _ = e[1].(string)
	}
	for _, step := range s.Steps {
		if step.Status != 0 {
			s.FailedCommand = step.describe()
		}
	}
	if at, _ := p["ConditionTimestampMonotonic"].(uint64); at > 0 {
		s.StartAttempted = true
		s.ConditionFailed = !flag("ConditionResult")
	}
	return s
}

// timestamp returns the time of an event on CLOCK_MONOTONIC, or 0.
func timestamp(p map[string]any, event string) time.Duration {
	us, _ := p[event+"TimestampMonotonic"].(uint64)
	return time.Duration(us) * time.Microsecond
}

// unitNames joins properties that list units.
func unitNames(p map[string]any, properties ...string) (units []string) {
	for _, name := range properties {
		list, _ := p[name].([]string)
		units = append(units, list...)
	}
	return units
}

// codeExited is CLD_EXITED of waitid(2).
const codeExited = 1

// describeExit describes how a process ended (CLD_EXITED and others of waitid(2)).
func describeExit(code, status int) string {
	if code == codeExited {
		return "exit code " + strconv.Itoa(status)
	}
	return fmt.Sprintf("killed by signal %d (%v)", status, syscall.Signal(status))
}

// isDisconnect reports whether an error only means that systemd was unreachable, as during
// daemon-reexec or a D-Bus restart.
func isDisconnect(err error) bool {
	var e dbus.Error
	if !errors.As(err, &e) {
		return true // a transport error: closed, reset or missing
	}
	name, ok := strings.CutPrefix(e.Name, "org.freedesktop.DBus.Error.")
	if !ok {
		return false
	}
	switch name {
	case "NoReply", "Disconnected", "ServiceUnknown", "NameHasNoOwner", "NoServer", "NoNetwork",
		"Timeout", "TimedOut", "LimitsExceeded":
		return true
	}
	return strings.HasPrefix(name, "Spawn.")
}

// isErrorNamed reports whether err is the systemd error with this name.
func isErrorNamed(err error, name string) bool {
	var e dbus.Error
	return errors.As(err, &e) && e.Name == "org.freedesktop.systemd1."+name
}
