// Package delay is the agent that only waits: for a device that needs time
// between two resources, and for tests.
package delay

import (
	"context"
	"path/filepath"
	"strconv"
	"time"

	"haven/agents"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/nodefile"
	"haven/internal/process"
)

// Agent is the Delay agent. A file in Dir marks a resource as running.
type Agent struct {
	Dir string
}

var params = agents.Params{
	{Name: "startdelay", Default: "10", Doc: "start delay in seconds; fractions are allowed"},
	{Name: "stopdelay", Default: "startdelay", Doc: "stop delay in seconds"},
	{Name: "mondelay", Default: "0", Doc: "monitor delay in seconds"},
}

// Metadata describes the agent.
func (*Agent) Metadata(r config.Resource) agents.Metadata {
	return agents.Metadata{
		Name:     "Delay",
		Summary:  "adds a delay to start and stop",
		Usage:    "Delay[::start[::stop[::status]]]",
		Provides: config.ProvidesNothing,
		Params:   params,
		Timing:   timing(r),
	}
}

// durations are the three delays.
type durations struct{ start, stop, monitor time.Duration }

func parseDelays(r config.Resource) (durations, error) {
	if len(r.Args) > len(params) {
		return durations{}, diag.Errorf("delay takes at most three arguments, got %d", len(r.Args))
	}
	if name, found := params.Unknown(r.Params); found {
		return durations{}, diag.Errorf("delay: unknown parameter %q; known: %s", name, diag.Own(params.Names()))
	}

	given := params.Given(r)
	start, err := parseSeconds("startdelay", given, 10*time.Second)
	if err != nil {
		return durations{}, err
	}
	stop, err := parseSeconds("stopdelay", given, start)
	if err != nil {
		return durations{}, err
	}
	monitor, err := parseSeconds("mondelay", given, 0)
	if err != nil {
		return durations{}, err
	}
	return durations{start: start, stop: stop, monitor: monitor}, nil
}

// parseSeconds parses the value of the named parameter. It returns fallback for an empty value.
func parseSeconds(name string, given map[string]string, fallback time.Duration) (time.Duration, error) {
	value := given[name]
	if value == "" {
		return fallback, nil
	}
	seconds, err := strconv.ParseFloat(value, 64)
	inRange := seconds >= 0 && seconds <= 86400 // false for NaN
	if err != nil || !inRange {
		return 0, diag.Errorf("delay: %s %q: expected seconds from 0 to 86400", name, value)
	}
	return time.Duration(seconds * float64(time.Second)), nil
}

// Check validates the delays.
func (*Agent) Check(r config.Resource) error {
	_, err := parseDelays(r)
	return err
}

// timing allows each operation its delay plus 20 s. An invalid definition gets the defaults.
func timing(r config.Resource) agents.Timing {
	t, err := parseDelays(r)
	if err != nil {
		return timing(config.Resource{})
	}
	const margin = 20 * time.Second
	return agents.Timing{Start: t.start + margin, Stop: t.stop + margin, Monitor: t.monitor + margin, Interval: 20 * time.Second}
}

// stateFile exists while the resource runs.
func (a *Agent) stateFile(c *agents.Call) nodefile.File {
	return nodefile.Volatile(filepath.Join(a.Dir, c.Key())).WithMode(0o644).WithDir(0o755)
}

// Start waits for startdelay, unless the resource is already running.
func (a *Agent) Start(ctx context.Context, c *agents.Call) agents.Report {
	return a.start(ctx, c, c.Resource)
}

func (a *Agent) start(ctx context.Context, c *agents.Call, delays config.Resource) agents.Report {
	t, err := parseDelays(delays)
	if err != nil {
		return agents.Fail("%w", err)
	}
	if running, _ := a.stateFile(c).Exists(); running {
		return agents.Report{Outcome: agents.Running}
	}
	if err := process.Pause(ctx, t.start); err != nil {
		return agents.Fail("start delay: %w", err)
	}
	if err := a.stateFile(c).Write(nil); err != nil {
		return agents.Fail("start delay: %w", err)
	}
	return agents.Report{Outcome: agents.Running}
}

// Stop waits for stopdelay, unless the resource is already stopped.
func (a *Agent) Stop(ctx context.Context, c *agents.Call) agents.Report {
	return a.stop(ctx, c, c.Resource)
}

func (a *Agent) stop(ctx context.Context, c *agents.Call, delays config.Resource) agents.Report {
	t, err := parseDelays(delays)
	if err != nil {
		return agents.Fail("%w", err)
	}
	if running, err := a.stateFile(c).Exists(); !running && err == nil {
		return agents.Report{Outcome: agents.Stopped}
	}
	if err := process.Pause(ctx, t.stop); err != nil {
		return agents.Fail("stop delay: %w", err)
	}
	if err := a.stateFile(c).Remove(); err != nil {
		return agents.Fail("stop delay: %w", err)
	}
	return agents.Report{Outcome: agents.Stopped}
}

// Monitor waits for mondelay and reports the state.
func (a *Agent) Monitor(ctx context.Context, c *agents.Call) agents.Report {
	t, err := parseDelays(c.Resource)
	if err != nil {
		return agents.Fail("monitor delay: %w", err)
	}
	if err := process.Pause(ctx, t.monitor); err != nil {
		return agents.Fail("monitor delay: %w", err)
	}
	running, err := a.stateFile(c).Exists()
	switch {
	case running:
		return agents.Report{Outcome: agents.Running}
	case err == nil:
		return agents.Report{Outcome: agents.Undetectable}
	}
	return agents.Fail("monitor delay: %w", err)
}
