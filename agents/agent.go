// Package agents defines the contract of resource agents and finds them by name.
//
// An Agent knows nothing about clusters. It is called with a resource definition and a
// context that ends at the operation's timeout, and returns a Report. The context has no deadline
// if progress extends that timeout, as for a systemd unit. A Registry maps names to agents; package
// agents/standard builds the one with the agents that Haven ships.
//
// An agent may also implement these interfaces:
//
//   - to watch or end a running resource: [Waiter], [Recoverer], [Restartable], [ProcessOwner], [Killer] and [DiskUser]
//   - to get a node ready for a start or a shutdown: [Preparer], [Standby] and [ShutdownPreparer]
//   - for a resource with a lifetime in the kernel: [Expiring], [Removable] and [ClaimWatcher]
//   - for storage: [Replicated], [CopyKeeper] and [Confined]
//   - to inform an operator: [Diagnoser], [ProgramLister], [DirectorReader] and [ConformanceChecker]
package agents

import (
	"context"
	"log/slog"
	"net/url"
	"strings"
	"time"

	"haven/config"
	"haven/internal/diag"
	"haven/internal/process"
)

// Agent starts, stops and monitors resources of one kind. It must be safe for concurrent use
// on different resources; callers never run two operations on the same resource at once.
//
// All three operations are idempotent: starting a running resource and stopping a stopped
// one both succeed. Each may return Unable.
//
// An agent must return soon after the context ends. Call.Runner then kills the programs that the agent has run.
type Agent interface {
	// Metadata describes the agent as it applies to the definition r. With the zero
	// Resource it describes the agent itself.
	Metadata(r config.Resource) Metadata
	// Check returns an error if the definition is invalid. It does not inspect the node.
	Check(r config.Resource) error
	// Start returns Running, Unmonitored, Contested, Failed or Unfinished.
	Start(ctx context.Context, c *Call) Report
	// Stop returns Stopped, Undetectable, Failed or Unfinished.
	Stop(ctx context.Context, c *Call) Report
	// Monitor answers the question in Call.Purpose with Running, Soft, Failed, Stopped, Undetectable or Unanswered. The
	// Reason of a Running resource is shown in the status.
	Monitor(ctx context.Context, c *Call) Report
}

// ErrCancelled is the cause of an operation's context if the core has cancelled the operation. A Stop follows a
// cancelled Start.
var ErrCancelled = diag.New("cancelled")

// Waiter is an agent that detects the exit of a resource without polling.
type Waiter interface {
	// Wait returns nil when the running resource has ended, and the context's error if the context ends first.
	Wait(ctx context.Context, c *Call) error
}

// Recoverer is a built-in agent whose resource runs for a while before it serves all requests. Later resources start
// meanwhile. The status shows the recovery, commands wait for its end, and the recovery counts as downtime.
type Recoverer interface {
	// Recovery returns what the clients of the running resource must wait for, or "". It is called after each start and
	// monitor, and must not block. Read-only users see the text, which should not keep changing.
	Recovery() string
}

// Restartable is an agent whose resource an administrator may restart or reload without Haven.
type Restartable interface {
	// ChangedWithin reports whether the resource was restarted or reloaded within the last d. If it cannot tell, it
	// returns false.
	ChangedWithin(ctx context.Context, d time.Duration) bool
	// IsRestarting reports whether the resource is being stopped or started now. If it cannot tell, it returns false.
	IsRestarting(ctx context.Context) bool
}

// ProcessOwner is an agent that knows the processes of its resource.
type ProcessOwner interface {
	// PIDs returns the IDs of the processes. If it cannot tell, it returns none.
	PIDs(ctx context.Context, c *Call) []int
}

// Killer is a built-in agent whose resource has processes that are not descendants of its start.
type Killer interface {
	// Kill kills the processes, and does not wait for their end. It may be called during any operation.
	Kill(ctx context.Context) error
}

// Preparer is an agent that can do slow work ahead of a start. Both methods may be called
// repeatedly, whether or not the resource runs, and concurrently with its operations.
type Preparer interface {
	// Prepare does the work.
	Prepare(ctx context.Context) error
	// Release undoes Prepare. While the resource runs it does nothing and returns false.
	Release(ctx context.Context) (released bool, err error)
}

// Call holds the arguments of one operation.
type Call struct {
	// Group is the present name of the resource's group. Use it only in messages; see ID.
	Group    string
	Resource config.Resource
	// Earlier are the resources of the group that come before this one. A start or
	// stop may find them running; the later ones are stopped. Addresses next to an address may be in any state.
	Earlier []config.Resource
	// Later are the resources that come after this one. It is set for Start, Stop and Monitor.
	Later []config.Resource
	// Uncontested is true if no other node can have the resource, so an address needs no
	// duplicate detection.
	Uncontested bool
	// Grant is set for a Start. The number grows with each grant of the group, so storage can refuse a former owner
	// that was paused in its start. Only numbers of the same Origin can be compared. Origin is a random ID which a
	// cluster keeps until it is formed anew. Both are zero outside a cluster.
	Grant  uint64
	Origin string
	// AcceptsLoss is true for a Start after a forced move: an operator has given up the writes that this node's copy lacks.
	AcceptsLoss bool
	// MayUsePeer is true if a Start may serve the data of the connected peer; see CopyState.ThroughPeer.
	MayUsePeer bool
	// Permit says whether the copy of a Replicated agent's resource may be connected.
	Permit Permit
	// Restart is true if a Start on this node is expected right after this Stop, so an address
	// keeps its connections.
	Restart bool
	// Drain is how long the connections of an address may stay on its former owner. It is set for the Stop and the Start
	// of a planned move, and otherwise zero.
	Drain time.Duration
	// Urgent is true for a Stop that recovery from a fault waits for. The resource may hang.
	Urgent bool
	// SparesJob is true for a Stop after the loss of the group. A timer then leaves its running job alone until the next
	// period.
	SparesJob bool
	// Purpose is the question of a Monitor.
	Purpose Purpose
	// MayRestart allows a CheckHealth to start the resource again after an end that is no failure, because this node
	// runs and manages the group.
	MayRestart bool
	// Cleaned is true for the Probe after an operator's cleanup. The operator has confirmed that a failed stop has left
	// nothing behind, so the agent forgets that failure.
	Cleaned bool
	// Foreign is true for the Probe of a group that may be adopted. Such a probe also looks where only another manager
	// would have put the resource.
	Foreign bool
	// Adopt is true for the Start that follows a probe's Undetectable if the rest of the group was adopted.
	// The resource may already be running, and the later ones are.
	Adopt bool
	// Depth is the effort that Diagnose may take.
	Depth Depth
	// Cluster and Definition are the configuration and the resource's group in it. They are set for a Survey and a Review.
	Cluster    *config.Cluster
	Definition *config.Group
	// Lifetime is the kernel lifetime for the start of an Expiring agent's resource.
	Lifetime Lifetime
	// Progress, if not nil, shows one line about a long Start in the status. Every user can read the line, so the text
	// must not quote a program. Each call is sent to the other nodes: leave some seconds between two calls.
	Progress func(text string)
	// Runner runs programs in the scope of this operation.
	Runner process.Spawner
	Log    *slog.Logger
}

// Key returns the identity of a resource as a valid file name.
func Key(id config.ResourceID) string {
	return url.PathEscape(id.Group) + "+" + url.PathEscape(id.Name)
}

// ID returns the identity of the call's resource. Whatever an agent remembers about a resource must be named after
// the identity, because Group and Resource.Name change while the resource runs if its group is renamed, merged or split.
func (c *Call) ID() config.ResourceID { return c.Resource.IDIn(c.Group) }

// Key returns the identity of the call's resource as a valid file name.
func (c *Call) Key() string { return Key(c.ID()) }

// Outcome is the state in which an operation found or left a resource. The values equal
// those of api.Outcome.
type Outcome string

// The outcomes of an operation.
const (
	Running Outcome = "running" // running and healthy
	Stopped Outcome = "stopped" // not running
	Failed  Outcome = "failed"  // the operation failed, or the resource is unhealthy
	Soft    Outcome = "soft"    // running, with a problem that does not justify a restart or move
	// Contested means that a start found the resource on another machine, which may be about to
	// release it.
	Contested Outcome = "contested"
	// Unfinished means that a start or stop could not be completed or aborted, and may still
	// take effect. The next operation must check for that.
	Unfinished Outcome = "unfinished"
	// Unable means that the node lacks something the resource needs, such as its program or an interface. Nothing was
	// done and nothing failed. Reason names the missing part and the fix. A Monitor of the idle resource must notice
	// when the missing part is back; a problem that only a start can detect is Failed instead.
	Unable Outcome = "unable"
	// Unmonitored is the successful start of a resource that has no usable status.
	Unmonitored Outcome = "unmonitored"
	// Undetectable means that the agent sees no instance, but could miss one. From a Monitor it counts as Stopped, except
	// that it does not keep the group from being adopted; see Call.Adopt. From a script's Stop it means that the result
	// could not be verified. That stop has failed if the resource has been active on this node.
	Undetectable Outcome = "blind"
	// Unanswered means that a Monitor got no answer from the program that knows, such as systemd. As with Unable, nothing
	// has failed and the resource cannot be started, but it may be running.
	Unanswered Outcome = "unanswered"
	// Upgrading means that a Monitor with Call.MayRestart has found the resource stopped for the upgrade of its package.
	// That is no failure. The group moves if another node is ready, and otherwise a later Monitor starts the resource.
	Upgrading Outcome = "upgrading"
)

// Valid reports whether o is one of the constants above.
func (o Outcome) Valid() bool {
	switch o {
	case Running, Stopped, Failed, Soft, Contested, Unfinished, Unable, Unmonitored, Undetectable, Unanswered, Upgrading:
		return true
	}
	return false
}

// SeemsStopped reports whether the agent has seen no instance, with or without certainty.
func (o Outcome) SeemsStopped() bool { return o == Stopped || o == Undetectable }

// Report is the result of an operation.
type Report struct {
	Outcome Outcome
	Reason  string // human-readable; may be empty
	// Cause is the part of Reason that Haven has written itself, which read-only users may see. The rest counts as a
	// program's output. Reportf, Fail and Missing set Cause.
	Cause string
	// Shortage is the underlying error if the node ran out of system resources (process.IsShortage). The operation is
	// then retried. Fail and Missing set Shortage from an error that is formatted with %w.
	Shortage error
	// Failure qualifies a failed start, and a monitor that finds that a started service has ended. It is optional.
	Failure FailureKind
}

// Fail returns a Failed report with a formatted reason. It trims a trailing ": ", so the
// format may end with a program's possibly empty output.
func Fail(format string, args ...any) Report {
	return newReport(Failed, diag.Errorf(format, args...))
}

// Missing returns an Unable report for a missing prerequisite, with a formatted reason.
func Missing(format string, args ...any) Report {
	return newReport(Unable, diag.Errorf(format, args...))
}

// Reportf returns a report with a formatted reason. diag.Errorf says which part of the reason is the Cause.
func Reportf(outcome Outcome, format string, args ...any) Report {
	return newReport(outcome, diag.Errorf(format, args...))
}

// Message returns the reason, divided into Haven's own words and the rest.
func (r Report) Message() diag.Message {
	return diag.Split(r.Reason, r.Cause)
}

func newReport(outcome Outcome, err error) Report {
	r := Report{Outcome: outcome, Reason: strings.TrimRight(err.Error(), ": "), Cause: diag.Of(err).Cause}
	if process.IsShortage(err) {
		r.Shortage = err
	}
	return r
}

// Timing holds default timeouts and the time between two monitors.
type Timing struct {
	// Start, Stop and Monitor are the timeouts of the three operations.
	Start, Stop, Monitor time.Duration
	// Interval is the time between monitors; zero disables them. An address uses the interval only if the address has a
	// check.
	Interval time.Duration
}

// Metadata describes an agent, or one of its resources. The traits, from Address on, must depend on the definition
// alone, so that all nodes agree on them.
type Metadata struct {
	Name    string
	Aliases []string // other names it is found by
	// Replaces lists names that users try for this job, mostly Pacemaker's. If no agent has such a name, the error
	// suggests Usage.
	Replaces []string
	Summary  string // one line
	Usage    string // its syntax in a group's line
	Params   Params
	Timing   Timing

	Address   bool // an IP address with a kernel lifetime
	Exclusive bool // storage: must never be active on two nodes
	// SelfFencing is true for storage whose start on another node can keep this node from writing. The agent must
	// implement Confined, which tells whether the running resource really has that effect.
	SelfFencing bool
	// Claims names the devices and directories that the resource needs for itself; see
	// config.Resource.Claims.
	Claims []string
	// Replicated is true if the agent ranks the copies of the resource's data. The agent must then implement the
	// interface Replicated.
	Replicated bool
	// Replication is set if the resource is the primary role of a replicated database.
	Replication config.Replication
	// Provides is what the resource may create for later resources. The zero value means that the resource may create
	// anything.
	Provides config.Provision
	// Singleton names something that the resource controls and a node has only once, such as "NFS server". Two
	// resources with the same Singleton must not meet on a node.
	Singleton string
	// FaultsFollow is true if moving the group does not help a degraded resource, as with a full file system.
	FaultsFollow bool
	// ReportsProgress is true for a native agent whose Start calls process.NoteProgress while it works. The start timeout
	// then limits the time without progress, and the context has no deadline.
	ReportsProgress bool
	// NoRehearsal is true if the resource cannot be started in a sandbox, which has the node's files and addresses, but no
	// network, no devices and no privileges in the kernel. Storage is never rehearsed.
	NoRehearsal bool
	// Details is the command that explains a degraded resource, if there is one.
	Details string
}

// InstanceParameter replaces the instance name that Haven derives from the identity of a resource. Every OCF agent
// accepts this parameter. Agents name files and devices after the instance, so a resource that comes from Pacemaker
// keeps its old instance name.
const InstanceParameter = "OCF_RESOURCE_INSTANCE"
