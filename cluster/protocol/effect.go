package protocol

import (
	"time"

	"haven/cluster/api"
	"haven/cluster/replication"
	"haven/config"
	"haven/internal/clock"
)

// Effect is something the driver has to do. Effects of one Step are carried
// out in order; none of them may block the loop.
type Effect interface{ effect() }

type (
	// Send sends a message to a node, best effort.
	Send struct {
		To      string
		Message Message
	}

	// Store writes to stable storage in one transaction and answers Saved{Seq}.
	// The core sends nothing that depends on it before the answer. Stores are
	// carried out in order. In this order within one transaction: Aside copies
	// the whole store under the old lineage's name; Reset empties log, snapshot
	// and hard state; then the other fields are written.
	Store struct {
		Seq       uint64
		Aside     bool
		Reset     bool
		Identity  *Identity
		Intent    *FenceIntent // stored if not nil; the zero value deletes it
		Snapshot  []byte       // marshalled raftpb.Snapshot, or nil
		HardState []byte       // marshalled raftpb.HardState, or nil
		Entries   []Entry      // consecutive; stored entries at and after the first one's index are dropped first
		Compact   uint64       // entries up to and including this index are no longer needed; 0: none
	}

	// Operate runs an operation and answers Result.
	Operate struct{ Operation Operation }

	// Cancel kills everything that an operation or a Fence has started. Its result still comes.
	Cancel struct{ ID uint64 }

	// NodeLease sets the time until which this node may run its groups. The kernel lifetime of
	// addresses follows it, and the driver keeps it for a restarted daemon in the same boot.
	NodeLease struct{ Until clock.Instant }

	// SetLifetime sets how long the kernel keeps a group's addresses. LifetimeSet answers it.
	SetLifetime struct {
		Group string
		Kind  Lifetime
	}

	// Fence makes sure that a node is off, with the devices given (by level; all
	// devices of a level must succeed, else the next level is tried). FenceResult
	// answers it. One that has not begun when Before is reached fails without
	// calling an agent. Its ID is from the same sequence as those of operations.
	Fence struct {
		ID      uint64
		Target  string
		Devices []config.FenceDevice
		Before  clock.Instant
		Reason  string
		Group   string // whose failure on Target is the reason, if any
	}

	// Arm opens this node's watchdog and begins to feed it. WatchdogArmed answers.
	// It may come again while the watchdog is open already.
	Arm struct{ Watchdog config.Watchdog }

	// Feed sets the time until which the driver may feed the watchdog. Nothing else may feed
	// it.
	Feed struct{ Until clock.Instant }

	// Disarm closes the watchdog cleanly, once no group depends on it.
	Disarm struct{}

	// Configured names the active configuration, so that the driver can keep this node's file
	// up to date. It comes when the node has a log, and after each change.
	Configured struct {
		Digest  string
		Text    string   // the file that it came from; empty if it came from heartbeat's files
		Pending string   // the digest of a configuration that is not in force yet, if any
		Earlier []string // the digests of configurations that were replaced or dropped
		// Versions has the stored versions, oldest first. The last is the active one.
		Versions []api.ConfigVersion
		// Public means that this is a witness: all of this is about the public part of the configuration, and
		// Earlier and Versions are not known.
		Public bool
		// PublicConfig replaces Text on a witness. The driver formats it.
		PublicConfig *config.Cluster
	}

	// Members sets the nodes to talk to: those of the active configuration, of a pending
	// one, and removed ones that have to be told.
	Members struct {
		Nodes []config.Node
		// Former has, by node, the addresses of the machines that it has replaced. One that comes back
		// must get what is sent to its name, or it could not be told to exit.
		Former map[string][]string
	}

	// Timing sets the times for the driver's own timers. They differ from those of the configuration
	// while a change is in progress. It comes in the first Step, and after each change.
	Timing struct{ Keepalive, Deadtime, Grace time.Duration }

	// Announce announces a group's addresses again, to update the neighbours' ARP and NDP caches.
	Announce struct{ Group string }

	// WatchClaims asks for an Unclaimed at each Interval, and replaces the previous watch. Without Addresses it only ends
	// that one.
	WatchClaims struct {
		Addresses []GroupAddress
		Self      config.Node
		Others    []config.Node // the nodes that could take the addresses over
		Interval  time.Duration
	}

	// SampleCopies asks for a CopyReported of each replicated resource, now. Each request has another Number, above 1.
	SampleCopies struct{ Number int64 }

	// Reply answers a request or a reload given on this node.
	Reply struct {
		ID     string
		Result api.RequestResult
	}

	// Note is a line for the log and the history.
	Note struct{ Note api.Notice }

	// Changed means that Status would now show something else.
	Changed struct{}

	// Wake asks for a Tick after this time at the latest. Each Step gives one.
	Wake struct{ After time.Duration }

	// DropInput asks the driver to drop queued messages, which are stale after a pause.
	// Results and requests are kept.
	DropInput struct{}

	// Exit ends the daemon, after it has left the cluster or has given up trying. Failed means a fatal
	// error, of which the other nodes were not informed.
	Exit struct {
		Reason string
		Failed bool
		// Removed means that this node is no longer part of the cluster, and has stopped
		// everything. No daemon may start with its store again.
		Removed bool
	}
)

// Replicate gives this node's server of a group's database a new task. It comes before the Operation
// that depends on it. A group with a database gets one as soon as the core knows it.
type Replicate struct {
	Group    string
	Resource config.Resource
	Task     replication.Task
	// Gone means that this node no longer has that database in its configuration. Its server is left as it is.
	Gone bool
}

// Lifetime is how long the kernel keeps a group's addresses.
type Lifetime string

const (
	// LifetimeNodeLease ends with the newest NodeLease: the default.
	LifetimeNodeLease Lifetime = ""
	// LifetimeDaemon is renewed as long as the daemon lives, NodeLease or not.
	LifetimeDaemon Lifetime = "daemon"
	// LifetimeForever never ends: the addresses stay when the daemon dies.
	LifetimeForever Lifetime = "forever"
)

func (Send) effect() {}

func (Store) effect() {}

func (Operate) effect() {}

func (Cancel) effect() {}

func (NodeLease) effect() {}

func (SetLifetime) effect() {}

func (Fence) effect() {}

func (Arm) effect() {}

func (Feed) effect() {}

func (Disarm) effect() {}

func (Configured) effect() {}

func (Timing) effect() {}

func (Members) effect() {}

func (Announce) effect() {}

func (WatchClaims) effect()  {}
func (SampleCopies) effect() {}

func (Reply) effect() {}

func (Note) effect() {}

func (Changed) effect() {}

func (Wake) effect() {}

func (DropInput) effect() {}

func (Exit) effect() {}

func (Replicate) effect() {}

// GroupAddress is a virtual IP of a group.
type GroupAddress struct {
	Group    string
	Resource config.Resource
}
