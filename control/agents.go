package control

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"haven/cluster/api"
	"haven/control/internal/wire"
)

// Agents lists the agents available on the node.
func (c *Client) Agents(ctx context.Context) ([]AgentSummary, error) {
	return call[[]AgentSummary](ctx, c, wire.QueryTimeout, http.MethodGet, "/v1/agents", nil)
}

// Agent describes an agent. An unknown name gives api.CodeNoSuch.
func (c *Client) Agent(ctx context.Context, name string) (AgentInfo, error) {
	return call[AgentInfo](ctx, c, wire.QueryTimeout, http.MethodGet, "/v1/agents/"+url.PathEscape(name), nil)
}

// TestAgent runs one operation by hand.
func (c *Client) TestAgent(ctx context.Context, name string, a AgentCall) (AgentRun, error) {
	return call[AgentRun](ctx, c, wire.AgentTestTimeout, http.MethodPost, "/v1/agents/"+url.PathEscape(name)+"/test", a)
}

// AgentSummary is one line of `haven agent list`.
type AgentSummary struct {
	Name string `json:"name"`
	Kind string `json:"kind"` // native, resource.d, systemd, lsb, ocf
	Text string `json:"text,omitempty"`
}

// AgentInfo describes the agent that a name in a group's line resolves to.
type AgentInfo struct {
	Name      string           `json:"name"`
	Kind      string           `json:"kind"`
	Path      string           `json:"path,omitempty"` // the script or unit; empty for a native agent
	Text      string           `json:"text,omitempty"`
	Usage     string           `json:"usage,omitempty"` // how the agent is written in a group's line
	Params    []AgentParam     `json:"params,omitempty"`
	Address   bool             `json:"address,omitempty"`   // an IP address with a kernel lifetime
	Exclusive bool             `json:"exclusive,omitempty"` // storage: never in two places
	Timeouts  map[string]int64 `json:"timeouts,omitempty"`  // action → milliseconds
	Interval  int64            `json:"interval,omitempty"`  // of the monitor, milliseconds; 0: not monitored
	Warning   string           `json:"warning,omitempty"`   // what an operator should know before using the agent
}

// AgentParam is one parameter of an agent.
type AgentParam struct {
	Name     string `json:"name"`
	Default  string `json:"default,omitempty"`
	Required bool   `json:"required,omitempty"`
	Text     string `json:"text,omitempty"`
}

// Conformance is the action of an AgentCall that tests the whole agent. If the test could disturb a service, the call
// is refused with api.CodeUnsafe. Its outcome is api.Failed if a step has a violation, and otherwise api.Stopped.
const Conformance api.Action = "conformance"

// AgentCall is one operation to run by hand.
type AgentCall struct {
	Action api.Action        `json:"action"`
	Args   []string          `json:"args,omitempty"` // the words after ::
	Params map[string]string `json:"params,omitempty"`
}

// AgentRun is the result of an AgentCall.
type AgentRun struct {
	Outcome api.Outcome   `json:"outcome"`
	Reason  string        `json:"reason,omitempty"`
	Output  string        `json:"output,omitempty"` // what the agent printed
	Took    time.Duration `json:"took"`             // nanoseconds
	Steps   []AgentStep   `json:"steps,omitempty"`  // of a Conformance run
}

// AgentStep is one step of a Conformance run. It has passed if it has no violations.
type AgentStep struct {
	Name       string        `json:"name"`
	Violations []string      `json:"violations,omitempty"`
	Output     string        `json:"output,omitempty"` // what the agent printed
	Took       time.Duration `json:"took"`             // nanoseconds
}
