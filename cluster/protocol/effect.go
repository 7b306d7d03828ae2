package protocol

import (
	"net/netip"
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

	// Store writes to stable storage in one transaction, and is answered by Saved{Seq}. Until then the core sends nothing
	// that depends on the write. Stores are carried out in order. Within one transaction, Aside first copies the whole
	// store under the old lineage's name, Reset then empties the log, the snapshot and the hard state, and the other fields
	// are written last.
	Store struct {
		Seq       uint64
		Aside     bool
		Reset     bool
		Identity  *Identity
		Intent    *FenceIntent // stored if not nil; the zero value deletes the stored intent
		Snapshot  []byte       // marshalled raftpb.Snapshot, or nil
		HardState []byte       // marshalled raftpb.HardState, or nil
		Entries   []Entry      // consecutive; stored entries at and after the first one's index are dropped first
		Compact   uint64       // entries up to and including this index are no longer needed; 0: none
	}

	// Operate runs an operation, and is answered by Result.
	Operate struct{ Operation Operation }

	// Cancel kills everything that an operation or a Fence has started. The driver still sends the Result or FenceResult.
	Cancel struct{ ID uint64 }

	// Kill kills the processes of a group's resources, beside any operation. It is not answered.
	Kill struct {
		Group     string
		Resources []config.Resource
	}

	// NodeLease sets the time until which this node may run its groups. The kernel lifetime of addresses follows the lease,
	// and the driver saves the lease for a daemon that is restarted in the same boot.
	NodeLease struct{ Until clock.Instant }

	// SetLifetime sets how long the kernel keeps a group's addresses. LifetimeSet answers it.
	SetLifetime struct {
		Group string
		Kind  Lifetime
	}

	// LimitDrain shortens a drain, whose connections are reset when Limit has passed since the stop of the address.
	LimitDrain struct {
		Address netip.Addr
		Limit   time.Duration
	}

	// Fence makes sure that a node is off, and is answered by FenceResult. The devices are tried level by level, until all
	// devices of one level succeed. A Fence that has not begun when Before is reached fails without calling an agent.
	// Fences and operations take their IDs from the same sequence.
	Fence struct {
		ID      uint64
		Target  string
		Devices []config.FenceDevice
		Before  clock.Instant
		Reason  string
		Group   string // the group whose failure on Target is the reason, if any
	}

	// QueryPower asks whether a node is off, switches nothing, and is answered by FenceResult. The node is off if all
	// devices of one level say so. The ID is from the same sequence as that of a Fence.
	QueryPower struct {
		ID      uint64
		Target  string
		Devices []config.FenceDevice
	}

	// PingMachine connects to the cluster's port of another node. MachineAnswered follows if the machine accepts or refuses
	// the connection on any link.
	PingMachine struct{ Node string }

	// Arm opens this node's watchdog and begins to feed it, and is answered by WatchdogArmed. The core may repeat Arm while
	// the watchdog is already open.
	Arm struct{ Watchdog config.Watchdog }

	// Feed sets the time until which the driver may feed the watchdog. Nothing else may feed the watchdog.
	Feed struct{ Until clock.Instant }

	// Reset ends the feeding for good, because the cluster has decided to reset this node. The driver first shortens the
	// device's timeout to config.ShortWatchdogTimeout, if the deadline of the last Feed still allows that. No other node
	// relies on the shorter timeout, so a device may refuse it.
	Reset struct{}

	// Starve begins a test of the watchdog. The driver feeds once more, and then leaves the device alone until the next
	// Feed, as a daemon that hangs would.
	Starve struct{}

	// Disarm closes the watchdog cleanly, once no group depends on it.
	Disarm struct{}

	// Configured names the active configuration, so that the driver can keep this node's file up to date. The core emits it
	// once the node has a log, and after each change.
	Configured struct {
		Digest  string
		Text    string   // the content of the configuration's file; empty for Heartbeat's files
		Pending string   // the digest of a configuration that is not in force yet, if any
		Earlier []string // the digests of configurations that were replaced or dropped
		// Versions has the stored versions, oldest first. The last is the active one.
		Versions []api.ConfigVersion
		// Public means that this node is a witness. The other fields then describe the public part of the configuration, and
		// Earlier and Versions are not known.
		Public bool
		// PublicConfig replaces Text on a witness. The driver formats it.
		PublicConfig *config.Cluster
	}

	// Members sets the nodes to talk to: the nodes of the active and of a pending configuration, and removed nodes that
	// have yet to learn of their removal.
	Members struct {
		Nodes []config.Node
		// Former has, by node, the addresses of replaced machines that had the node's name. A replaced machine that comes
		// back must receive the messages for that name, so that it can be told to exit.
		Former map[string][]string
	}

	// Timing sets the intervals for the driver's own timers, which differ from the configured values while a change is in
	// progress. The core emits it in the first Step, and after each change.
	Timing struct{ Keepalive, Deadtime, Grace time.Duration }

	// Announce announces a group's addresses again, to update the neighbours' ARP and NDP caches.
	Announce struct{ Group string }

	// WatchClaims asks for an Unclaimed event at each Interval, and replaces the previous watch. If Addresses is empty, no
	// new watch begins.
	WatchClaims struct {
		Addresses []GroupAddress
		Self      config.Node
		Others    []config.Node // the nodes that could take the addresses over
		Interval  time.Duration
	}

	// SampleCopies asks for an immediate CopyReported of each replicated resource. Number is above 1, and different each
	// time.
	SampleCopies struct{ Number int64 }

	// PermitConnection says whether this node's copy of replicated storage may be connected, until the next PermitConnection. Without
	// one, replication.ConnectionUndecided holds. The effect precedes any operation that depends on it.
	PermitConnection struct {
		Storage    string // see config.Resource.StorageName
		Connection replication.Connection
	}

	// Reply answers a request or a reload given on this node.
	Reply struct {
		ID     string
		Result api.RequestResult
	}

	// Note is a line for the log and the history.
	Note struct{ Note api.Notice }

	// Changed means that Status would now show something else.
	Changed struct{}

	// Wake asks for a Tick after this time at the latest. Each Step emits one Wake.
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

// Replicate gives this node's server of a group's database a new task. The core emits it as soon as the group is known,
// and before any Operation that depends on the task.
type Replicate struct {
	Group    string
	Resource config.Resource
	Task     replication.Task
	// Gone means that the database is no longer in this node's configuration. The server is left untouched. A database
	// that passes to another group is not gone: it gets a task from that group.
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

func (LimitDrain) effect() {}

func (Fence) effect() {}

func (QueryPower) effect() {}

func (PingMachine) effect() {}

func (Kill) effect() {}

func (Arm) effect() {}

func (Feed) effect() {}

func (Reset) effect()  {}
func (Starve) effect() {}

func (Disarm) effect() {}

func (Configured) effect() {}

func (Timing) effect() {}

func (Members) effect() {}

func (Announce) effect() {}

func (WatchClaims) effect()  {}
func (SampleCopies) effect() {}

func (PermitConnection) effect() {}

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
