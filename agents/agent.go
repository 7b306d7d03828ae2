// Package agents finds and describes the code that starts, stops and monitors
// resources of one kind.
//
// An Agent knows nothing of clusters: it is called with a definition and a
// context that carries a deadline, and it answers with a Report. Which agent a
// name means is the Registry's business; the agents that Haven ships are put
// into one by package agents/standard.
package agents

import (
	"context"
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"time"

	"haven/config"
	"haven/process"
)

// Agent starts, stops and monitors resources of one kind. It is safe for
// concurrent use, on different resources; a caller never runs two operations
// of the same resource at once.
//
// All three operations are idempotent: starting what runs and stopping what
// does not run succeed. A probe is a Monitor that expects Stopped.
//
// The context carries the deadline. An agent returns soon after it has ended;
// programs it runs through Call.Runner are then killed by their runner.
type Agent interface {
	// Metadata describes the agent as it applies to the definition r. With the zero
	// Resource it describes the agent itself.
	Metadata(r config.Resource) Metadata
	// Check says what is wrong with a definition, as far as that can be known
	// without looking at the node.
	Check(r config.Resource) error
	// Each of the three may answer Unable.
	//
	// Start answers Running, Unmonitored, Contested, Failed or Unfinished.
	Start(ctx context.Context, c *Call) Report
	// Stop answers Stopped, Failed or Unfinished.
	Stop(ctx context.Context, c *Call) Report
	// Monitor answers Running, Stopped, Soft or Failed. What it has to say
	// of a Running resource is shown beside it.
	Monitor(ctx context.Context, c *Call) Report
}

// Waiter is an agent that notices by itself when a resource ends.
type Waiter interface {
	// Wait returns nil when the running resource has ended, and the context's
	// error when that ended first.
	Wait(ctx context.Context, c *Call) error
}

// Preparer is an agent whose start would have to wait for something that can be
// done ahead of time. Both may be called again and again, whether the resource
// runs or not, and beside its operations.
type Preparer interface {
	// Prepare does it.
	Prepare(ctx context.Context) error
	// Release takes it back, unless the resource still runs: then released is false.
	Release(ctx context.Context) (released bool, err error)
}

// Call is one call of an agent.
type Call struct {
	Group    string
	Resource config.Resource
	// Earlier are the resources of the group that come before this one. A start or
	// stop may find them running; the later ones are stopped.
	Earlier []config.Resource
	// Uncontested says that nobody else can have the resource: an address need
	// not be probed for a duplicate.
	Uncontested bool
	// Probe says that a Monitor asks only whether the resource is here, which it
	// need not be able to be.
	Probe bool
	// Idle says that it does not run here as far as is known: a Monitor then also asks
	// whether it could.
	Idle bool
	// Lifetime is what a Holder's resource is started with.
	Lifetime Lifetime
	// Runner runs programs in the scope of this operation.
	Runner process.Spawner
	Log    *slog.Logger
}

// Key names a resource on this node, in a form that is also a file name.
func Key(group, resource string) string {
	return url.PathEscape(group) + "+" + url.PathEscape(resource)
}

// Key names the call's resource on this node, in a form that is also a file name.
func (c *Call) Key() string { return Key(c.Group, c.Resource.Name) }

// State is what an operation found or left behind.
type Outcome string

const (
	Running Outcome = "running" // it runs and is well
	Stopped Outcome = "stopped" // it does not run
	Failed  Outcome = "failed"  // the operation failed, or it runs badly
	Soft    Outcome = "soft"    // it runs, with a complaint that is no reason to restart or move it
	// Contested is a start that found the resource on another machine, which may
	// be about to give it up.
	Contested Outcome = "contested"
	// Unfinished is a start or stop that could not be brought to its end: what it
	// has begun may still come true. The next operation has to look for it.
	Unfinished Outcome = "unfinished"
	// Unable says that the node lacks something that the resource needs, such as its
	// program or an interface: nothing was done, and nothing has failed. Reason says what
	// is missing, and the remedy. It may come back by itself, which a Monitor of the idle
	// resource notices: what can only be seen by starting it is a failed start.
	Unable Outcome = "unable"
	// Unmonitored is a good start of what has no usable status.
	Unmonitored Outcome = "unmonitored"
)

// Valid reports whether o is one of the constants above.
func (o Outcome) Valid() bool {
	switch o {
	case Running, Stopped, Failed, Soft, Contested, Unfinished, Unable, Unmonitored:
		return true
	}
	return false
}

// Report is the end of an operation.
type Report struct {
	Outcome Outcome
	Reason  string // for people; empty when there is nothing to say
}

// Fail is a Failed report with a formatted reason. What a program has printed may end
// it, and may be nothing.
func Fail(format string, args ...any) Report {
	return Report{Outcome: Failed, Reason: strings.TrimRight(fmt.Errorf(format, args...).Error(), ": ")}
}

// Lack is an Unable report with a formatted reason.
func Lack(format string, args ...any) Report {
	return Report{Outcome: Unable, Reason: fmt.Errorf(format, args...).Error()}
}

// Timing holds default timeouts and the time between two monitors.
type Timing struct {
	Start, Stop, Monitor time.Duration // timeouts
	Interval             time.Duration // between monitors; zero: never monitored
}

// Metadata describes an agent, or one of its resources. Address, Exclusive, Shareable and
// Claims must depend on the definition alone, so that all nodes agree on them.
type Metadata struct {
	Name    string
	Aliases []string // other names it is found by
	Summary string   // one line
	Usage   string   // the form of a word in a group's line
	Params  []Param
	Timing  Timing

	Address   bool // an IP address with a kernel lifetime
	Exclusive bool // storage: never in two places
	// Shareable marks a resource that may run on several nodes although its agent has
	// the name of storage (see IsStorage), such as a Filesystem of type nfs.
	Shareable bool
	// Claims names the devices and directories that the resource needs for itself; see
	// config.Resource.Claims.
	Claims []string
}

// Param describes one parameter.
type Param struct {
	Name     string
	Default  string // empty: none
	Required bool
	Doc      string
}
