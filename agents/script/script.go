// Package script runs Heartbeat and SysV init scripts. Those in /etc/ha.d/resource.d get
// their arguments before the action; LSB init scripts (Linux Standard Base Core 5.0, 22.2)
// get only the action.
package script

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"haven/agents"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/process"
	"haven/problem"
)

// Agent runs one script.
type Agent struct {
	Path   string
	Kind   agents.Kind // Heartbeat or LSB
	warned *warnOnce
}

var _ agents.Diagnoser = (*Agent)(nil)

// Scripts creates agents for scripts, and ensures that each resource is warned about only
// once. The zero value is ready to use.
type Scripts struct{ warned warnOnce }

type warnOnce struct {
	mu     sync.Mutex
	warned map[string]bool
}

// New returns the agent for a script.
func (s *Scripts) New(path string, kind agents.Kind) agents.Agent {
	return &Agent{Path: path, Kind: kind, warned: &s.warned}
}

// Metadata describes the script without running it.
func (a *Agent) Metadata(config.Resource) agents.Metadata {
	name := filepath.Base(a.Path)
	m := agents.Metadata{
		Name:        name,
		Summary:     "heartbeat script " + a.Path,
		Usage:       name + "[::argument…]",
		NoRehearsal: agents.IsNFSServer(name),
		Params:      []agents.Param{{Name: "argument", Doc: "passed to the script in order, before start, stop or status"}},
		Timing:      agents.ScriptTiming,
		Exclusive:   agents.IsStorage(name),
	}
	if a.Kind == agents.LSB {
		m.Summary = "LSB init script " + a.Path
		m.Usage = name
		m.Params = nil
	}
	return m
}

// Check rejects params, and arguments to init scripts.
func (a *Agent) Check(r config.Resource) error {
	if len(r.Params) > 0 {
		return diag.Errorf("script %s takes arguments after \"::\", not params", a.Path)
	}
	if a.Kind == agents.LSB && len(r.Args) > 0 {
		return diag.Errorf("init script %s takes no arguments, got %q", a.Path, r.Args)
	}
	return nil
}

// Diagnose implements agents.Diagnoser.
func (a *Agent) Diagnose(_ context.Context, c *agents.Call) []problem.Problem {
	return agents.Lacking(a.missingPrerequisite(c))
}

// missingPrerequisite reports a script that cannot run on this node, or that exits early.
func (a *Agent) missingPrerequisite(c *agents.Call) (part, reason string) {
	if reason := c.CheckProgram(a.Path); reason != "" {
		return "script", reason
	}
	missing, reason := findEarlyExit(a.Path)
	if missing != "" && c.MayProvide(missing) {
		return "", ""
	}
	return missing, reason
}

// unusableReason explains why the script's results cannot be trusted now; empty if they can.
func (a *Agent) unusableReason() string {
	if _, reason := process.WhyNotRunnable(a.Path); reason != "" {
		return reason
	}
	_, reason := findEarlyExit(a.Path)
	return reason
}

func (a *Agent) command(c *agents.Call, action string) process.Command {
	id := c.ID() // a script may name its PID file after these variables
	cmd := process.Command{
		Path: a.Path,
		Args: []string{action},
		Env: []string{
			"HA_DIR=/etc/ha.d", "HA_CURHOST=" + hostname(), "OCF_ROOT=/usr/lib/ocf", "HAVEN_GROUP=" + id.Group,
			"HAVEN_RESOURCE=" + id.Name,
		},
		Daemonizes: action == "start",
	}
	if a.Kind == agents.Heartbeat {
		cmd.Args = append(append([]string{}, c.Resource.Args...), action)
	}
	return cmd
}

// statusOutput is what a status action has left.
type statusOutput struct {
	process.Output
	// isCutShort means that the action has not run to its end, or that its output is incomplete. Neither its exit code nor
	// its silence then says anything about the service.
	isCutShort bool
}

// status runs the script's status action. The verdict of a resource.d script
// is in its standard output alone, that of an LSB script in its exit code.
func (a *Agent) status(ctx context.Context, c *agents.Call) (agents.Report, statusOutput) {
	if reason := a.unusableReason(); reason != "" {
		if _, missing := a.missingPrerequisite(c); missing == "" {
			// An earlier resource provides what is missing, so the service cannot be running now.
			return agents.Reportf(agents.Stopped, "%s", diag.Own(reason)), statusOutput{}
		}
		return agents.Missing("%s", diag.Own(reason)), statusOutput{}
	}
	if ignoresAction(a.Path) {
		return noStatus, statusOutput{}
	}

	cmd := a.command(c, "status")
	cmd.SeparateStdout = true
	result, err := c.Runner.Run(ctx, cmd)
	if err == nil && result.Pending && a.Kind == agents.Heartbeat {
		err = diag.New("it has printed nothing yet, and a process that it has started still holds its output open")
	}
	out := statusOutput{Output: result, isCutShort: err != nil || result.Killed}
	if err != nil {
		return agents.Fail("%s status: %w", a.Path, err), out
	}
	if out.Killed || out.Exit == 126 || out.Exit == 127 {
		return agents.Fail("%s status: exit code %d: %s", a.Path, out.Exit, out.Tail()), out
	}
	if a.Kind == agents.LSB {
		return a.parseLSBStatus(result), out
	}
	if reportsRunning(out.Stdout) {
		return agents.Report{Outcome: agents.Running}, out
	}
	return agents.Report{Outcome: agents.Stopped}, out
}

// reportsRunning interprets the output of a resource.d script's status action.
func reportsRunning(stdout string) bool {
	if strings.Contains(strings.ToLower(stdout), "not running") {
		return false
	}
	return strings.Contains(stdout, "running") || strings.Contains(stdout, "Running") || strings.Contains(stdout, "OK")
}

// noStatus is the report for a script without a status action.
var noStatus = agents.Report{Outcome: agents.Undetectable, Reason: noStatusReason, Cause: noStatusReason}

const noStatusReason = "the script has no status action"

// parseLSBStatus interprets the status of an init script. Many exit with 0 or 3 after printing their usage,
// and some exit with 0 whatever they have found.
func (a *Agent) parseLSBStatus(out process.Output) agents.Report {
	switch {
	case (out.Exit == 0 || out.Exit == 3) && usagePattern.MatchString(out.All):
		return noStatus
	case out.Exit == 3, out.Exit == 0 && (reportsStopped(out.Stdout) || reportsStopped(out.All)): // All may lack its middle
		return agents.Report{Outcome: agents.Stopped}
	case out.Exit == 0:
		return agents.Report{Outcome: agents.Running}
	case out.Exit == exitNotInstalled:
		return agents.Missing("%s status: exit code %d, its program is not installed: %s", a.Path, out.Exit, out.Tail())
	}
	return agents.Fail("%s status: exit code %d (%s): %s", a.Path, out.Exit, diag.Own(describeStatus(out.Exit)), out.Tail())
}

// LSB exit codes.
const (
	exitUnknown      = 4 // the status action cannot tell whether the program is running
	exitNotInstalled = 5 // the program is not installed
	exitNotRunning   = 7 // the program is not running; not used by the status action
)

// describeStatus describes an LSB status code other than 0 and 3.
func describeStatus(code int) string {
	switch code {
	case 1:
		return "dead, but pid file exists"
	case 2:
		return "dead, but lock file exists"
	case exitUnknown:
		return "status unknown"
	}
	return "failed"
}

// Monitor asks the script for its status.
func (a *Agent) Monitor(ctx context.Context, c *agents.Call) agents.Report {
	r, out := a.status(ctx, c)
	switch {
	case out.isCutShort:
		return r
	case a.Kind == agents.LSB && r.Outcome == agents.Failed:
		// These codes do not come from a script that has merely no status action.
		isError := out.Exit == exitUnknown || out.Exit == 126 || out.Exit == 127
		if out.printsUsage() || out.isSilent() && !isError {
			return noStatus
		}
		// A stale pid or lock file indicates a crash. For a monitor that means stopped.
		if out.Exit == 1 || out.Exit == 2 {
			return agents.Reportf(agents.Stopped, "%s", diag.Own(describeStatus(out.Exit)))
		}
	case a.Kind == agents.Heartbeat && r.Outcome == agents.Stopped:
		if r.Reason == "" && out.lacksStatus() {
			r.Outcome = agents.Undetectable
		}
	}
	return r
}

// statusLag is how long the status may lag behind a successful start.
const statusLag = time.Second

// Start runs the start action unless the service is running. If the status is still "stopped" after a successful start,
// Start returns Unmonitored.
func (a *Agent) Start(ctx context.Context, c *agents.Call) agents.Report {
	before, said := a.status(ctx, c)
	if before.Outcome == agents.Running || before.Outcome == agents.Unable {
		return before
	}
	if c.Adopt && (before.Outcome == agents.Undetectable || said.printsUsage()) {
		// A second start may do harm. A silent script is started anyway, because silence may mean "stopped".
		return agents.Reportf(agents.Unmonitored, "%s has no status action, and is assumed to be running with the rest of its group", a.Path)
	}
	if reason := a.unusableReason(); reason != "" { // though the earlier resources run
		return agents.Fail("%s start: %s", a.Path, diag.Own(reason)).Because(agents.NotInstalled)
	}

	out, err := c.Runner.Run(ctx, a.command(c, "start"))
	if err != nil {
		return agents.Fail("%s start: %w", a.Path, err)
	}
	if out.Exit != 0 {
		return agents.Fail("%s start: exit code %d: %s", a.Path, out.Exit, out.Tail()).Because(a.failureOfExit(out.Exit))
	}

	deadline := time.Now().Add(statusLag)
	for wait := 50 * time.Millisecond; ; wait *= 2 {
		r, out := a.status(ctx, c)
		if r.Outcome == agents.Running {
			return r
		}
		if ctx.Err() != nil {
			return agents.Fail("%s start: its status action timed out: %w", a.Path, context.Cause(ctx))
		}
		if out.lacksStatus() || time.Now().Add(wait).After(deadline) {
			break // there is nothing to wait for
		}
		_ = process.Pause(ctx, wait) // the loop checks the context
	}

	reason := fmt.Sprintf("%s status does not report running after a successful start, so it is not monitored", a.Path)
	firstTime := a.warned.mark(c.Key())
	if firstTime {
		c.Log.Warn("script has no usable status: it is not monitored",
			"script", a.Path, "group", c.Group, "resource", c.Resource.Name)
	}
	return agents.Reportf(agents.Unmonitored, "%s", diag.Own(reason))
}

// failureOfExit interprets the exit code of a failed start.
func (a *Agent) failureOfExit(code int) agents.FailureKind {
	if a.Kind == agents.LSB && code == exitNotInstalled {
		return agents.NotInstalled
	}
	return agents.FailureOfExit(code)
}

// CheckConformance runs the start action of a running service, which Start never does.
func (a *Agent) CheckConformance(ctx context.Context, c *agents.Call, running bool) []string {
	if !running {
		return nil
	}
	if _, err := process.RunChecked(ctx, c.Runner, a.command(c, "start")); err != nil {
		return []string{"the start of a running service must succeed: " + err.Error()}
	}
	return nil
}

// lacksStatus recognises a script without a status action: it prints its usage, or nothing.
func (o statusOutput) lacksStatus() bool { return !o.isCutShort && (o.isSilent() || o.printsUsage()) }

func (o statusOutput) isSilent() bool { return strings.TrimSpace(o.All) == "" }

func (o statusOutput) printsUsage() bool { return strings.Contains(strings.ToLower(o.All), "usage") }

// Stop runs the stop action. Whatever its exit code, the stop fails if the status is still "running", or is cut short.
// If the status times out, Stop returns Undetectable.
func (a *Agent) Stop(ctx context.Context, c *agents.Call) agents.Report {
	if reason := a.unusableReason(); reason != "" {
		return agents.Missing("%s", diag.Own(reason))
	}
	out, err := c.Runner.Run(ctx, a.command(c, "stop"))
	if err != nil {
		return agents.Fail("%s stop: %w", a.Path, err)
	}
	alreadyStopped := a.Kind == agents.LSB && (out.Exit == exitNotInstalled || out.Exit == exitNotRunning)
	if out.Exit != 0 && !alreadyStopped {
		return agents.Fail("%s stop: exit code %d: %s", a.Path, out.Exit, out.Tail())
	}

	r, said := a.status(ctx, c)
	switch {
	case said.isCutShort && ctx.Err() != nil:
		return agents.Reportf(agents.Undetectable, "cannot verify the stop: %s", r.Message())
	case said.isCutShort:
		return agents.Fail("cannot verify the stop: %s", r.Message())
	case r.Outcome == agents.Running:
		return agents.Fail("%s stop: exit code %d, but its status action still reports running", a.Path, out.Exit)
	case r.Outcome == agents.Unable:
		return r
	}
	return agents.Report{Outcome: agents.Stopped}
}

// mark records a warning for key, and reports whether it is the first.
func (o *warnOnce) mark(key string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.warned == nil {
		o.warned = map[string]bool{}
	}
	first := !o.warned[key]
	o.warned[key] = true
	return first
}
