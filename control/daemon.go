package control

import (
	"context"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/control/health"
	"haven/director/status"
)

// DefaultSocket is the default path of the daemon's socket.
const DefaultSocket = "/run/haven/haven.sock"

// RemovedFile is the file in the state directory in which a daemon notes that its node has been
// removed from the cluster. It has a message for the operator.
const RemovedFile = "removed"

// Daemon is the server's view of havend. All methods must be safe for concurrent use.
type Daemon interface {
	// Status returns a copy of the newest status. It never blocks.
	Status() api.Status
	// Changed is closed when Status, or the Up of a link, has changed since the
	// call. Take the channel first, then read, and nothing is missed.
	Changed() <-chan struct{}
	// Order gives an operator's order to the cluster and waits for the answer,
	// at most until ctx ends.
	Order(ctx context.Context, o api.Order) (api.OrderResult, error)
	// Reload is Apply for the node's own file. Unless forced, it refuses a file that would undo a
	// newer change.
	Reload(ctx context.Context, by string, force bool) (Reloaded, error)
	// Restore puts the configuration in force back into the file of a node; empty: of this one.
	Restore(ctx context.Context, node string) (api.OrderResult, error)
	// Apply checks a configuration file and offers it to the cluster, or does a dry run. Mistakes in
	// the file are reported in Applied, not as an error.
	Apply(ctx context.Context, by string, a ApplyRequest) (Applied, error)
	// Links are the paths to the other nodes, by peer and link.
	Links() []health.Link
	// Directors returns this node's virtual services and real servers. The node checks them even while
	// the group runs elsewhere.
	Directors() []status.Director
	// Configuration returns the configuration in force and this node's file.
	Configuration(ctx context.Context) (Configuration, error)
	// Agents lists the agents available on this node, sorted by name.
	Agents(ctx context.Context) ([]AgentSummary, error)
	// Agent resolves a name from a group's line. The error for an unknown name comes from NotFound.
	Agent(ctx context.Context, name string) (AgentInfo, error)
	// TestAgent runs one operation of an agent by hand, outside the cluster's
	// knowledge. A failed operation is an AgentRun, not an error.
	TestAgent(ctx context.Context, name string, call AgentCall) (AgentRun, error)
}

// Configuration is the cluster's configuration and this node's file.
type Configuration struct {
	InForce config.Cluster `json:"in_force"`
	Digest  string         `json:"digest"`         // of the source InForce was read from
	Text    string         `json:"text,omitempty"` // of that source; empty if it was heartbeat's files
	Source  string         `json:"source"`         // this node's file, or the directory of Heartbeat's files
	// Heartbeat is true if Source is a directory with ha.cf, haresources and authkeys.
	Heartbeat bool `json:"heartbeat,omitempty"`
	// File is the current content of Source, with defaults filled in like InForce. If Source cannot be
	// read, File is nil and FileError has the reason.
	File      *config.Cluster `json:"file,omitempty"`
	FileError string          `json:"file_error,omitempty"`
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
	Usage     string           `json:"usage,omitempty"` // how it is written in a group's line
	Params    []AgentParam     `json:"params,omitempty"`
	Address   bool             `json:"address,omitempty"`   // an IP address with a kernel lifetime
	Exclusive bool             `json:"exclusive,omitempty"` // storage: never in two places
	Timeouts  map[string]int64 `json:"timeouts,omitempty"`  // action → milliseconds
	Interval  int64            `json:"interval,omitempty"`  // of the monitor, milliseconds; 0: not monitored
	Warning   string           `json:"warning,omitempty"`   // what an operator should know before using it
}

// AgentParam is one parameter of an agent.
type AgentParam struct {
	Name     string `json:"name"`
	Default  string `json:"default,omitempty"`
	Required bool   `json:"required,omitempty"`
	Text     string `json:"text,omitempty"`
}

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
	Output  string        `json:"output,omitempty"` // what it printed
	Took    time.Duration `json:"took"`             // nanoseconds
}

// Report is the cluster's state as one node sees it, with that node's links and verdict.
type Report struct {
	api.Status
	Timestamp int64          `json:"timestamp"` // Unix milliseconds when this was answered
	Links     []health.Link  `json:"links"`
	Health    health.Verdict `json:"health"`
	Public    bool           `json:"public,omitempty"` // texts are redacted for an unprivileged reader
}

// About restricts the report to some groups; see health.Verdict.About.
func (r Report) About(groups []string) Report {
	r.Groups = slices.DeleteFunc(slices.Clone(r.Groups), func(g api.GroupStatus) bool { return !slices.Contains(groups, g.Name) })
	r.Health = r.Health.About(r.Status, groups)
	return r
}
