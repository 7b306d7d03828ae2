package resources

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"time"

	"haven/agents"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/process"
	"haven/resources/verdict"
)

// TestAgent runs one operation outside any cluster and returns its outcome and the output of the agent's programs. An
// address gets a lifetime of one minute and is not renewed. The timeout is the resource's own, or the agent's default.
// Group and name identify the state of a resource that already runs on this node. Failed, Unfinished and Unable also
// yield an error.
func TestAgent(ctx context.Context, reg *agents.Registry, group string, r config.Resource, action api.Action) (api.Outcome, string, error) {
	reg.SetTraits(&r)
	t, err := runStandalone(ctx, reg, &agents.Call{Group: group, Resource: r}, action)
	return t.outcome, t.output, err
}

// ProbeForeign probes the i-th resource of a group outside any cluster, as the daemon does before an adoption.
// The reason is that of a failure, and otherwise empty.
func ProbeForeign(ctx context.Context, reg *agents.Registry, g *config.Group, i int) (outcome api.Outcome, reason string) {
	call := &agents.Call{Group: g.Name, Resource: g.Resources[i], Earlier: g.Resources[:i], Later: g.Resources[i+1:], Foreign: true}
	t, err := runStandalone(ctx, reg, call, api.Probe)
	if err != nil {
		return t.outcome, err.Error()
	}
	return t.outcome, ""
}

// trial is the result of an operation outside any cluster.
type trial struct {
	outcome   api.Outcome
	output    string            // of the agent's programs
	scope     *scope            // nil if the agent was not called
	lingering []process.Process // left by a probe or monitor, and killed
}

// runStandalone completes the call and runs it. See TestAgent for its results.
func runStandalone(ctx context.Context, reg *agents.Registry, call *agents.Call, action api.Action) (trial, error) {
	group := call.Group
	r := call.Resource
	found, err := reg.Find(r.Agent)
	if err != nil {
		return trial{outcome: api.Failed}, err
	}
	if err := found.Agent.Check(r); err != nil {
		return trial{outcome: api.Failed}, err
	}
	if invalid := agents.Validate(found.Agent, r); len(invalid) > 0 {
		return trial{outcome: api.Failed}, errors.New(invalid[0].OneLine())
	}
	timeout, err := testTimeout(found.Agent, r, action)
	if err != nil {
		return trial{outcome: api.Failed}, err
	}

	dir, err := os.MkdirTemp("", "haven-test-")
	if err != nil {
		return trial{outcome: api.Failed}, diag.Errorf("test agent %s: %w", r.Agent, err)
	}
	defer os.RemoveAll(dir)

	s := openScope(dir, "", group, r, string(action))
	m := &Manager{options: Options{Log: slog.New(slog.DiscardHandler)}}
	tee := &teeRunner{Spawner: s}
	call.Runner = tee
	call.Log = m.options.Log
	call.Lifetime = func() (time.Duration, error) { return time.Minute, nil }
	op := protocol.Operation{Action: action, Group: group, Resource: r, Timeout: timeout, Foreign: call.Foreign}
	call.Purpose = purposeOf(op)
	r.OwnStartTimeout = r.OwnStartTimeout || r.StartTimeout == 0 // the resource may come from the command line
	r.OwnStopTimeout = r.OwnStopTimeout || r.StopTimeout == 0
	ctx, cancel := withTimeout(ctx, op, reg, found.Kind == agents.Systemd && yieldsTimeout(r, action))
	defer cancel()

	report, late := m.call(ctx, found.Agent, action, call)
	t := trial{scope: s}
	if late == nil && (action == api.Probe || action == api.Monitor) {
		t.lingering, _ = m.drain(ctx, s, op) // closeScope reports the processes that survive
	}
	facts := &verdict.Facts{Op: op, Report: report}
	m.closeScope(ctx, s, facts, late)
	outcome, reason := verdict.Of(facts)
	t.outcome = outcome
	t.output = tee.text.String()
	if outcome == api.Failed || outcome == api.Unfinished || outcome == api.Unable {
		return t, diag.Errorf("%s %s: %s", action, r.Agent, reason)
	}
	return t, nil
}

// testTimeout returns the resource's timeout for an action, or else the agent's default.
func testTimeout(a agents.Agent, r config.Resource, action api.Action) (time.Duration, error) {
	defaults := a.Metadata(r).Timing
	switch action {
	case api.Start:
		return cmp.Or(r.StartTimeout, defaults.Start), nil
	case api.Stop:
		return cmp.Or(r.StopTimeout, defaults.Stop), nil
	case api.Probe, api.Monitor:
		return cmp.Or(r.MonitorTimeout, defaults.Monitor), nil
	}
	return 0, diag.Errorf("test agent %s: unknown action %q; known: start, stop, monitor, probe", r.Agent, action)
}

// teeRunner records the programs' output. An agent may run several at once.
type teeRunner struct {
	process.Spawner

	mu   sync.Mutex
	text strings.Builder
}

func (t *teeRunner) Run(ctx context.Context, c process.Command) (process.Output, error) {
	out, err := t.Spawner.Run(ctx, c)
	t.mu.Lock()
	defer t.mu.Unlock()
	fmt.Fprintf(&t.text, "$ %s %s\n%s", c.Path, strings.Join(c.Args, " "), out.All)
	if out.All != "" && !strings.HasSuffix(out.All, "\n") {
		t.text.WriteByte('\n')
	}
	fmt.Fprintf(&t.text, "exit code %d\n", out.Exit)
	return out, err
}
