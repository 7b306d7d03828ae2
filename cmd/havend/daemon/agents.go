package daemon

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"haven/agents"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/control"
	"haven/membership/published"
	"haven/resources"
)

// agentService lists, describes and tests resource agents, for haven agent.
type agentService struct {
	node      string
	registry  *agents.Registry
	published *published.State
	testCheck func(context.Context, protocol.Operation) error // see resources.Manager.TestCheck

	conformance sync.Mutex // two runs would see each other's resources
}

// Agents lists the agents that are installed on this node.
func (s *agentService) Agents(context.Context) ([]control.AgentSummary, error) {
	var out []control.AgentSummary
	for _, name := range s.registry.Names() {
		found, err := s.registry.Find(name)
		if err != nil {
			continue // the agent was removed meanwhile
		}
		text := found.Path
		if found.Kind != agents.OCF { // an OCF summary needs a run of the agent, and there are a hundred
			text = found.Agent.Metadata(config.Resource{}).Summary
		}
		out = append(out, control.AgentSummary{Name: name, Kind: string(found.Kind), Text: text})
	}
	return out, nil
}

// Agent returns the metadata of an agent.
func (s *agentService) Agent(_ context.Context, name string) (control.AgentInfo, error) {
	info, err := s.registry.Info(name)
	if err != nil {
		if errors.Is(err, agents.ErrNotFound) {
			err = control.NotFound("%v", err)
		}
		return control.AgentInfo{}, err
	}
	m := info.Metadata
	out := control.AgentInfo{
		Name:      info.Name,
		Kind:      string(info.Kind),
		Path:      info.Path,
		Text:      m.Summary,
		Usage:     m.Usage,
		Address:   m.Address,
		Exclusive: m.Exclusive,
		Interval:  m.Timing.Interval.Milliseconds(),
		Timeouts: map[string]int64{
			"start":   m.Timing.Start.Milliseconds(),
			"stop":    m.Timing.Stop.Milliseconds(),
			"monitor": m.Timing.Monitor.Milliseconds(),
		},
	}
	for _, p := range m.Params {
		out.Params = append(out.Params, control.AgentParam{
			Name:     p.Name,
			Default:  p.Default,
			Required: p.Required,
			Text:     p.Doc,
		})
	}
	return out, nil
}

// TestAgent runs one action of an agent outside the cluster's control, and then the resource's health check.
func (s *agentService) TestAgent(ctx context.Context, name string, call control.AgentCall) (control.AgentRun, error) {
	if call.Action == control.Conformance {
		return s.checkConformance(ctx, name, call)
	}
	group, r := resourceToTest(&s.published.Active().Config, name, call)
	if _, err := s.Agent(ctx, r.Agent); err != nil {
		return control.AgentRun{}, err
	}

	began := time.Now()
	out, output, err := resources.TestAgent(ctx, s.registry, group, r, call.Action)
	running := out == api.Running || out == api.Unmonitored
	if running && r.Check != nil && call.Action != api.Probe {
		g, _ := s.published.Active().Config.Group(group)
		i := slices.IndexFunc(g.Resources, func(x config.Resource) bool { return x.Name == r.Name })
		op := protocol.Operation{Action: call.Action, Group: group, Resource: r, Earlier: g.Resources[:max(i, 0)]}
		if err = s.testCheck(ctx, op); err != nil {
			out = api.Failed
		}
	}

	run := control.AgentRun{Outcome: out, Output: output, Took: time.Since(began)}
	if err != nil {
		run.Reason = err.Error()
	}
	return run, nil
}

// checkConformance tests an agent. name may also be the words of a line, for a resource that needs earlier ones.
func (s *agentService) checkConformance(ctx context.Context, name string, call control.AgentCall) (control.AgentRun, error) {
	c := &s.published.Active().Config
	_, r := resourceToTest(c, name, call)
	line := []config.Resource{r}
	if strings.Contains(name, "::") {
		g, mistakes := config.NewGroup("conformance", s.node+" "+name, 0, c.Nodes, nil)
		if len(mistakes) > 0 {
			return control.AgentRun{}, control.Errorf(api.CodeUsage, "%s", mistakes[0].Headline)
		}
		line = g.Resources
	}

	if !s.conformance.TryLock() {
		return control.AgentRun{}, control.Errorf(api.CodeUnsafe, "another conformance run is in progress on this node")
	}
	defer s.conformance.Unlock()

	began := time.Now()
	steps, err := resources.CheckConformance(ctx, s.registry, c, line...)
	if errors.Is(err, agents.ErrNotFound) {
		return control.AgentRun{}, control.NotFound("%v", err)
	}
	if errors.Is(err, resources.ErrInUse) {
		return control.AgentRun{}, control.Errorf(api.CodeUnsafe, "%v", err)
	}
	run := control.AgentRun{Outcome: api.Stopped, Took: time.Since(began)}
	for _, step := range steps {
		run.Steps = append(run.Steps, control.AgentStep(step))
		if len(step.Violations) > 0 {
			run.Outcome = api.Failed
		}
	}
	return run, err
}

// resourceToTest resolves the NAME of haven agent test: a configured resource, or else an agent.
// The call's arguments and parameters override the configured ones.
func resourceToTest(c *config.Cluster, name string, call control.AgentCall) (group string, r config.Resource) {
	group, r, ok := c.FindResource(name)
	if !ok {
		return "test", config.Resource{Name: name, Agent: name, Args: call.Args, Params: call.Params}
	}
	if len(call.Args) > 0 {
		r.Args = call.Args
	}
	r.Params = maps.Clone(r.Params)
	for k, v := range call.Params {
		if r.Params == nil {
			r.Params = map[string]string{}
		}
		r.Params[k] = v
	}
	return group, r
}
