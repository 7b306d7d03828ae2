// Package exec is the agent that supervises one command. It starts the command in a new
// session, notices its exit at once, and stops all its descendants. The command survives a
// daemon restart.
package exec

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"haven/agents"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/nodefile"
	"haven/internal/process"
	"haven/internal/safefile"
	"haven/problem"
)

// Agent supervises commands. Their process IDs and logs are in Dir, which must be empty
// after a boot.
type Agent struct {
	Dir string

	exits exits
}

var (
	_ agents.Agent        = (*Agent)(nil)
	_ agents.Waiter       = (*Agent)(nil)
	_ agents.Diagnoser    = (*Agent)(nil)
	_ agents.ProcessOwner = (*Agent)(nil)
)

var params = agents.Params{
	{Name: "command", Required: true,
		Doc: "a shell command that stays in the foreground; not needed if the group's line names the program"},
	{Name: "user", Doc: "user to run the command as; default: the daemon's user"},
	{Name: "directory", Default: "/", Doc: "working directory of the command"},
	{Name: "settle", Default: "100ms", Doc: "how long the command must stay alive for the start to succeed"},
	{Name: "stop_wait", Default: "half of the stop timeout", Doc: "time between SIGTERM and SIGKILL"},
	{Name: "log", Default: "RUNDIR/exec/GROUP+RESOURCE.log", Doc: "the file for the output; it is truncated when it exceeds 4 MiB"},
}

// Metadata describes the agent.
func (*Agent) Metadata(config.Resource) agents.Metadata {
	return agents.Metadata{
		Name:     config.ExecAgent,
		Summary:  "runs and monitors one foreground command",
		Usage:    "exec::/path/of/program[::argument…]",
		Provides: config.ProvidesInterfaces,
		Params:   params,
		Timing:   agents.Timing{Start: 20 * time.Second, Stop: 20 * time.Second, Monitor: 10 * time.Second, Interval: 10 * time.Second},
	}
}

// definition is a parsed and validated resource.
type definition struct {
	command          process.Command
	settle, stopWait time.Duration
	log              string
}

func (a *Agent) parseDefinition(group string, r config.Resource) (definition, error) {
	d := definition{settle: 100 * time.Millisecond, stopWait: r.StopTimeout / 2}
	if d.stopWait <= 0 {
		d.stopWait = 10 * time.Second
	}
	d.log = filepath.Join(a.Dir, agents.Key(r.IDIn(group))+".log")
	for _, name := range slices.Sorted(maps.Keys(r.Params)) { // sorted, so that the first error is always the same
		v := r.Params[name]
		if err := d.set(name, v); err != nil {
			return definition{}, diag.Errorf("exec: %s = %q: %w", name, v, err)
		}
	}
	switch {
	case len(r.Args) > 0 && d.command.Path != "":
		return definition{}, diag.Errorf("exec: given both arguments %q and command = %q", r.Args, r.Params["command"])
	case len(r.Args) > 0 && !filepath.IsAbs(r.Args[0]):
		return definition{}, diag.Errorf("exec: program %q: expected an absolute path", r.Args[0])
	case len(r.Args) > 0:
		d.command = process.Command{Path: r.Args[0], Args: r.Args[1:]}
	case d.command.Path == "":
		return definition{}, diag.New("exec: no command; write exec::/path/of/program::argument or params = { command = \"…\" }")
	}
	d.command.User = r.Params["user"]
	d.command.Dir = r.Params["directory"]
	return d, nil
}

// set applies one parameter.
func (d *definition) set(name, v string) error {
	var err error
	switch name {
	case "command":
		d.command = process.Command{Path: "/bin/sh", Args: []string{"-c", v}}
		if strings.TrimSpace(v) == "" {
			err = diag.New("is empty")
		}
	case "user":
		d.command.User = v
	case "directory":
		err = checkAbsolute(v)
	case "log":
		d.log = v
		err = checkAbsolute(v)
	case "settle":
		d.settle, err = parseDuration(v)
	case "stop_wait":
		d.stopWait, err = parseDuration(v)
	default:
		err = diag.New("unknown parameter; known: " + params.Names())
	}
	return err
}

func checkAbsolute(path string) error {
	if !filepath.IsAbs(path) {
		return diag.New("expected an absolute path")
	}
	return nil
}

func parseDuration(text string) (time.Duration, error) {
	d, err := time.ParseDuration(text)
	if err != nil {
		return 0, err
	}
	if d < 0 {
		return 0, diag.New("must not be negative")
	}
	return d, nil
}

// Check validates the definition.
func (a *Agent) Check(r config.Resource) error {
	_, err := a.parseDefinition("", r)
	return err
}

// Diagnose implements agents.Diagnoser.
func (a *Agent) Diagnose(_ context.Context, c *agents.Call) []problem.Problem {
	found := agents.Lacking(a.missingPrerequisite(c))
	if c.Depth == agents.Review {
		found = append(found, agents.Finding(agents.Doubtful, containerWarning(c.Resource))...)
	}
	return found
}

// missingPrerequisite reports a missing user, directory or program.
func (a *Agent) missingPrerequisite(c *agents.Call) (part, reason string) {
	d, err := a.parseDefinition(c.Group, c.Resource)
	if err != nil {
		return "", ""
	}
	if name := d.command.User; name != "" {
		if _, err := user.Lookup(name); errors.As(err, new(user.UnknownUserError)) {
			return "user", fmt.Sprintf("exec: user %s was not found on this node", name)
		}
	}
	if dir := d.command.Dir; dir != "" && !c.MayProvide(dir) {
		if _, err := os.Stat(dir); errors.Is(err, os.ErrNotExist) {
			return "directory", fmt.Sprintf("exec: directory %s was not found on this node", dir)
		}
	}
	switch program := d.command.Program(); {
	case program == "":
	case !filepath.IsAbs(program):
		if process.Find(program) == "" && !c.MayProvide("/usr/local/bin/"+program) {
			return "program", fmt.Sprintf("exec: program %s was not found on this node; looked in %s", program, process.Path)
		}
	default:
		if reason := c.CheckProgramAs(program, d.command.User); reason != "" {
			return "program", "exec: " + reason
		}
	}
	return "", ""
}

// service is the record of a started command. It survives a daemon restart.
type service struct {
	process.ID
	Token     string `json:"token"`         // marks all its descendants
	LogOffset int64  `json:"log,omitempty"` // size of the log in bytes before this start
}

// tokenPrefix begins the environment variable that identifies the processes of a service.
const tokenPrefix = "HAVEN_EXEC="

func (s service) scope() process.Scope {
	scope := process.Scope{Variable: tokenPrefix + s.Token, Since: s.Start}
	if !s.Exited() { // once the leader has exited, its session ID may be reused
		scope.Sessions = []process.ID{s.ID}
	}
	return scope
}

func (a *Agent) stateFile(c *agents.Call) nodefile.File {
	return nodefile.Volatile(filepath.Join(a.Dir, c.Key()+".json"))
}

// load reads the record of the last start. If Dir is on a disk, the record may date from an
// earlier boot; that service is gone.
func (a *Agent) load(c *agents.Call) (service, bool, error) {
	s, err := a.stateFile(c).ReadJSON[service]()
	switch {
	case errors.Is(err, nodefile.ErrAbsent):
		return service{}, false, nil
	case err != nil && !errors.Is(err, nodefile.ErrDamaged):
		return service{}, false, diag.Errorf("read process id: %w", err)
	case err != nil || s.PID <= 0 || s.Token == "":
		return service{}, false, diag.Errorf("read process id: %s is damaged; stop the command manually and remove the file", a.stateFile(c).Path())
	}
	return s, true, nil
}

func (a *Agent) save(c *agents.Call, s service) error {
	if err := a.stateFile(c).WriteJSON(s); err != nil {
		return diag.Errorf("write process id: %w", err)
	}
	return nil
}

// Start starts the command and waits until it has stayed alive for the settle time.
func (a *Agent) Start(ctx context.Context, c *agents.Call) agents.Report {
	d, err := a.parseDefinition(c.Group, c.Resource)
	if err != nil {
		return agents.Fail("%w", err)
	}
	if err := os.MkdirAll(a.Dir, 0o755); err != nil {
		return agents.Fail("start: %w", err)
	}
	old, found, err := a.load(c)
	if err != nil {
		return agents.Fail("start: %w", err)
	}
	if found {
		if !old.Exited() {
			return agents.Report{Outcome: agents.Running}
		}
		if err := a.terminate(ctx, c, old, d.stopWait); err != nil { // leftovers of an earlier start
			return agents.Fail("start: %w", err)
		}
	}

	random := make([]byte, 12)
	rand.Read(random) // never fails
	s := service{Token: hex.EncodeToString(random)}
	run := d.command
	run.Log = d.log
	run.OnExit = a.exits.expect(c.Key())
	run.Env = append(run.Env, tokenPrefix+s.Token, "HAVEN_GROUP="+c.ID().Group, "HAVEN_RESOURCE="+c.ID().Name)
	if info, err := os.Stat(d.log); err == nil {
		s.LogOffset = info.Size()
	}
	began := time.Now()
	s.PID, err = c.Runner.Spawn(ctx, run)
	if err != nil {
		return agents.Fail("start: %w", err).Because(agents.NotExecuted)
	}
	p, err := process.Read(s.PID)
	if err != nil || p.State == 'Z' {
		return agents.Fail("start: the command exited immediately: %s", s.tail(d.log)).Because(a.exits.take(ctx, c.Key()))
	}
	s.ID = p.ID
	if err := a.save(c, s); err != nil {
		return agents.Fail("start: %w", err)
	}

	settling, cancel := context.WithTimeout(ctx, d.settle)
	defer cancel()
	err = s.Wait(settling)
	switch {
	case ctx.Err() != nil: // checked first: the timeout may have killed the command
		_ = a.stateFile(c).Remove()
		return agents.Fail("start: %w", context.Cause(ctx))
	case err == nil:
		_ = a.stateFile(c).Remove()
		ended := "immediately"
		if lasted := time.Since(began).Round(time.Second); lasted > 0 {
			ended = "after " + lasted.String()
		}
		return agents.Fail("start: the command exited %s: %s", diag.Own(ended), s.tail(d.log)).Because(a.exits.take(ctx, c.Key()))
	case !errors.Is(err, context.DeadlineExceeded):
		return agents.Fail("start: %w", err)
	}
	return agents.Report{Outcome: agents.Running}
}

// Stop sends SIGTERM to everything the command has started, and SIGKILL to
// what is left after stop_wait.
func (a *Agent) Stop(ctx context.Context, c *agents.Call) agents.Report {
	d, err := a.parseDefinition(c.Group, c.Resource)
	if err != nil {
		return agents.Fail("%w", err)
	}
	a.exits.forget(c.Key())
	s, found, err := a.load(c)
	if err != nil {
		return agents.Fail("stop: %w", err)
	}
	if !found {
		return agents.Report{Outcome: agents.Stopped}
	}
	if err := a.terminate(ctx, c, s, d.stopWait); err != nil {
		return agents.Fail("stop: %w", err)
	}
	return agents.Report{Outcome: agents.Stopped}
}

// terminate terminates a service and its descendants, and removes its record.
func (a *Agent) terminate(ctx context.Context, c *agents.Call, s service, wait time.Duration) error {
	graceCtx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	scope := s.scope()
	if _, err := process.AskToExit(graceCtx, scope); err != nil {
		return err
	}

	survivors, err := scope.Kill(ctx)
	if len(survivors) > 0 {
		names := make([]string, len(survivors))
		for i, p := range survivors {
			names[i] = p.String()
		}
		return diag.Errorf("still alive after SIGKILL: %s", diag.Own(strings.Join(names, ", ")))
	}
	if err != nil {
		return err
	}
	if err := a.stateFile(c).Remove(); err != nil {
		return diag.Errorf("remove process id: %w", err)
	}
	return nil
}

// Monitor checks that the command is alive.
func (a *Agent) Monitor(ctx context.Context, c *agents.Call) agents.Report {
	d, err := a.parseDefinition(c.Group, c.Resource)
	if err != nil {
		return agents.Fail("%w", err)
	}
	s, found, err := a.load(c)
	if err != nil {
		return agents.Fail("monitor: %w", err)
	}
	if !found && c.Foreign {
		return a.probeForeign(c, d)
	}
	if !found {
		return agents.Report{Outcome: agents.Stopped}
	}
	if s.Exited() {
		members, err := s.scope().Members()
		switch {
		case err != nil:
			return agents.Fail("monitor: %w", err)
		case len(members) > 0:
			return agents.Fail("the command has exited, but its child processes are still running, including %s", diag.Own(members[0].String()))
		}
		return agents.Reportf(agents.Stopped, "the command has exited: %s", s.tail(d.log)).Because(a.exits.take(ctx, c.Key()))
	}
	return agents.Report{Outcome: agents.Running}
}

// PIDs returns the command's process and its descendants.
func (a *Agent) PIDs(_ context.Context, c *agents.Call) (pids []int) {
	s, found, err := a.load(c)
	if err != nil || !found {
		return nil
	}
	members, err := s.scope().Members()
	if err != nil {
		return nil
	}
	for _, p := range members {
		pids = append(pids, p.PID)
	}
	return pids
}

// Wait returns when the command has ended. Meanwhile Wait limits the size of a log outside the run directory, even if
// the resource is not monitored.
func (a *Agent) Wait(ctx context.Context, c *agents.Call) error {
	s, found, err := a.load(c)
	if err != nil || !found {
		return err
	}
	if log := c.Resource.Params["log"]; log != "" {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		go process.BoundLogs(ctx, func() []string { return []string{log} })
	}
	return s.ID.Wait(ctx)
}

// tail returns the service's last log lines, for use in a reason, or "" if there are none.
func (s service) tail(path string) diag.Output {
	const maxTail = 2048
	output := process.Output{All: readEnd(path, s.LogOffset, maxTail)}
	return output.Tail()
}

// readEnd returns at most limit bytes from the end of a log, and nothing before the offset from.
func readEnd(path string, from, limit int64) string {
	f, err := safefile.Open(path, os.O_RDONLY, 0)
	if err != nil {
		return ""
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return ""
	}
	if info.Size() < from { // the log has been truncated since
		from = 0
	}
	b, _ := io.ReadAll(io.NewSectionReader(f, max(from, info.Size()-limit), limit))
	return string(b)
}
