package protocol

import (
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/internal/clock"
)

// Operation is one call of an agent. The core has at most one Start, Stop or
// Probe of a group in progress at a time, except that addresses go together; a Monitor never overlaps a Start or a
// Stop of the same resource.
type Operation struct {
	ID       uint64          `json:"id"` // unique within this run of the daemon
	Action   api.Action      `json:"action"`
	Group    string          `json:"group"`
	Resource config.Resource `json:"resource"` // the definition to act on, which may be older than the current one
	// Earlier lists the resources that precede Resource in the group. During a start or a stop the earlier resources may be
	// running, and the later resources are stopped. Adjacent addresses are operated together, and so may be in any state.
	// The slice is shared, and must not be changed.
	Earlier []config.Resource `json:"earlier,omitempty"`
	Later   []config.Resource `json:"later,omitempty"` // the resources that follow Resource; shared too
	Timeout time.Duration     `json:"timeout"`         // when this has passed, all processes of the operation are killed

	// Before is the end of the node lease. A Start that has not begun by then fails without calling
	// the agent. It is zero for other actions, and for the restart of a group that runs without a lease.
	Before clock.Instant `json:"before"`
	// Uncontested means that the previous owner has just confirmed its stop, so an address
	// need not be probed for a duplicate.
	Uncontested bool `json:"uncontested,omitempty"`
	// Grant is the entry of the log that allows a Start, and Origin is the log's first lineage. A fork of the log keeps the
	// Origin, and continues the numbering of the entries.
	Grant  uint64 `json:"grant,omitempty"`
	Origin string `json:"origin,omitempty"`
	// AcceptsLoss means that an operator has forced this Start, and has given up the writes that the node's copy lacks.
	AcceptsLoss bool `json:"accepts_loss,omitempty"`
	// MayUsePeer means that a Start without a disk may serve the data of the connected peer.
	MayUsePeer bool `json:"may_use_peer,omitempty"`
	// Restart means that an address is expected to start on this node again after this Stop, so it
	// keeps its connections.
	Restart bool `json:"restart,omitempty"`
	// Drain is how long the connections of an address may stay on its former owner, while the new owner forwards their
	// packets. It is set for the Stop and the Start of a planned move.
	Drain time.Duration `json:"drain,omitempty"`
	// Urgent means that recovery from a fault waits for this Stop. A systemd unit then gets its own stop timeout only for
	// as long as the unit is doing work.
	Urgent bool `json:"urgent,omitempty"`
	// SparesJob means that the Stop of a timer leaves its running job alone until the next period. The log keeps any other
	// node from beginning the job before then.
	SparesJob bool `json:"spares_job,omitempty"`
	// MayRestart means that a Monitor may start the resource again after an end that is no failure. To the core, the
	// resource has then been running all the time, so that start needs no permission of its own.
	MayRestart bool `json:"may_restart,omitempty"`
	// Moves means that a service is expected to start on another node after this Stop. So its clients are waiting for the
	// end of the stop.
	Moves bool `json:"moves,omitempty"`
	// Idle means that the resource is believed to be stopped. A Monitor then also checks whether the resource could run.
	Idle bool `json:"idle,omitempty"`
	// Watch qualifies Idle: the Monitor only asks whether something else has started the resource. A failure is
	// not counted.
	Watch bool `json:"watch,omitempty"`
	// CheckSelfFencing is set for a Monitor while the whole group runs, and asks the driver to fill in Result.SelfFencing.
	CheckSelfFencing bool `json:"check_self_fencing,omitempty"`
	// NoStatus means that the resource has no usable status. A Monitor then asks only its check.
	NoStatus bool `json:"no_status,omitempty"`
	// CheckWait is how long a Start waits for the resource's check after the agent has started it; 0: the start timeout.
	CheckWait time.Duration `json:"check_wait,omitempty"`
	// CheckFailing means that the resource's check is known to fail. A Monitor that has to start the check then
	// waits for a result, instead of assuming that the check passes.
	CheckFailing bool `json:"check_failing,omitempty"`
	// Foreign means that the group may be adopted. A Probe then also looks where only another manager
	// would have put the resource.
	Foreign bool `json:"foreign,omitempty"`
	// Adopt means that the resource is adopted without a usable probe: its probe returned Undetectable, and the group's
	// other resources have been adopted. So this resource may already be running, and the later resources are running.
	Adopt bool `json:"adopt,omitempty"`
	// Cleaned means that an operator has cleaned up after a failed start or stop, so a probe
	// may trust the resource's status again.
	Cleaned bool `json:"cleaned,omitempty"`
}
