package protocol

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/replication"
	"haven/config"
	"haven/problem"
)

// Event is something that happened; Core.Step takes one at a time.
type Event interface{ event() }

type (
	// Tick answers Wake: time has passed.
	Tick struct{}

	// Received is a message from another node. Messages may be lost, duplicated, delayed or
	// reordered.
	Received struct{ Message Message }

	// FileRead reports this node's file to a Core that was started without it. Only boot_alone
	// is taken from it, and addresses to try while there is no contact.
	FileRead struct {
		Config config.Cluster
		Digest string
	}

	// UnknownSender reports a packet with the cluster's key from a node that is not among the Members. It
	// may be a replay.
	UnknownSender struct{ Node string }

	// Saved answers Store: everything in it is on stable storage.
	Saved struct{ Seq uint64 }

	// DiskState is the health of the store's disk. The driver sends it on each change; until
	// then the disk counts as healthy. It is also part of a node's Condition.
	DiskState struct {
		Fault string `json:"f,omitempty"` // why writes fail; empty if they work
		// Latency is how long a commit takes at least, judged by the recent test writes; 0 if the disk is fast. For
		// a test write that hangs it is the time waited. Unlike Fault it only warns.
		Latency time.Duration `json:"t,omitempty"`
	}

	// ShortageChanged reports whether this node may be unable to run its agents: it is out of descriptors, processes,
	// memory or space in /run.
	ShortageChanged struct{ Short bool }

	// Observed reports all problems that this node has found itself, from LimitProblems. It comes when they have changed.
	// The core carries them to the status of every node, and no decision reads them.
	Observed struct{ Problems []problem.Problem }

	// Attested reports this node's evidence for a group, when that has changed. Like Observed, it is only for the status.
	Attested struct {
		Group    string
		Evidence api.Evidence
	}

	// Progressed reports how far a running start has come. It is only for the status.
	Progressed struct {
		ID   uint64 // of the operation
		Text string // see api.ResourceStatus.Progress
	}

	// Result is the end of an operation, including a cancelled one.
	Result struct {
		ID      uint64
		Action  api.Action
		Outcome api.Outcome
		Reason  string // what failed and why
		Output  api.Output
		// Recovering is api.ResourceStatus.Recovering.
		Recovering string
		// Warmup is set for a successful start and an Unhealthy monitor: how long the check took to pass after the start; 0: unknown.
		Warmup time.Duration

		SelfFencing SelfFencing // see Operation.CheckSelfFencing
	}

	// CopyReported reports the state of this node's copy of a resource's data, whether or not the
	// resource runs here. Until then the copy counts as the worst.
	CopyReported struct {
		Storage   string // see config.Resource.StorageName
		CopyState CopyState
		Sample    int64 // the Number of the newest SampleCopies before the storage was asked; 0 if none
	}

	// Checked reports the result of a check on this node: the first one, and each change of
	// OK or Reason.
	Checked struct {
		Check  string
		OK     bool
		Reason string // what failed
		Output api.Output
	}

	// Inspected reports whether this node has the agents, scripts and programs that a group
	// needs in the configuration Digest. It comes for every group that may run here, after
	// each new configuration and when the result changes.
	Inspected struct {
		Digest  string
		Group   string
		Missing string // what is missing, and what to do; empty: nothing
		Part    string // identifies what is missing, as RESOURCE/PREREQUISITE
		// Overdue means that the inspection hangs. Missing is the last result, if there is one.
		Overdue bool
	}

	// Suspect means that a resource should be monitored now: its process ended, its address
	// vanished. Without a Resource it means all addresses of the group. An address may have no
	// monitor interval, so the driver must send it when the last Monitor would now end differently.
	Suspect struct {
		Group, Resource string
		Restored        bool // another program had removed the address, and the driver has put it back
	}

	// Unclaimed answers WatchClaims. It lists the groups on whose address's link all other nodes answer, and whose
	// address no other machine has probed for or used since the watch began.
	Unclaimed struct{ Groups []string }

	// Requested is a request an operator gave on this node.
	Requested struct{ Request api.Request }

	// Reload is like Requested with a RequestConfig, for this node's own file. While there is no
	// cluster, the node takes the file as the one to form it with.
	Reload struct{ Request api.Request }

	// FenceResult is the end of a Fence. Off means that the target has been seen off since the
	// Fence, or that its device guarantees it. A timeout is not Off.
	FenceResult struct {
		ID     uint64
		Off    bool
		Reason string // by what device, or what failed
		Output api.Output
	}

	// FenceHealth is the result of this node's newest check of a fence device.
	FenceHealth struct {
		Device string
		OK     bool
		Reason string // what failed
		Output api.Output
		Took   time.Duration // by the agent's call
	}

	// WatchdogArmed answers Arm. Timeout is read back from the device. If it is zero there is
	// no watchdog, and Reason says why.
	WatchdogArmed struct {
		Timeout time.Duration
		Softdog bool // it is the kernel's software watchdog
		Reason  string
	}

	// Identified reports which machine this node runs on, as far as that is known. It comes once.
	Identified struct{ Hardware api.Hardware }

	// Pinged says whether this node reaches any of the ping hosts. It comes when
	// that has changed and stayed so for a while, and once after the start.
	Pinged struct {
		OK     bool
		Reason string
	}

	// LifetimeSet answers SetLifetime: the kernel has the new lifetime.
	LifetimeSet struct {
		Group    string
		Lifetime Lifetime
	}

	// Batch has events that have arrived together; see Combine.
	Batch []Event

	// Leave asks the node to stop its groups, hand them over and leave the cluster. Exit follows.
	Leave struct{}
)

// DatabaseReported is the state of this node's server of a group's database. It is sent when that has changed,
// and after each Replicate.
type DatabaseReported struct {
	Group  string
	Report replication.Report
}

// Combine joins consecutive events of resources into a Batch, in place. The core then
// decides and reports once for all of them, so a busy loop does less work for each.
func Combine(events []Event) []Event {
	out := events[:0]
	for len(events) > 0 {
		n := 0
		for n < len(events) && isResourceEvent(events[n]) {
			n++
		}
		if n > 1 {
			out = append(out, Batch(slices.Clone(events[:n])))
		} else {
			out = append(out, events[0])
		}
		events = events[max(n, 1):]
	}
	return out
}

func isResourceEvent(ev Event) bool {
	switch ev.(type) {
	case Result, HookEnded, Inspected, Suspect, LifetimeSet:
		return true
	}
	return false
}

func (Tick) event()             {}
func (Received) event()         {}
func (FileRead) event()         {}
func (UnknownSender) event()    {}
func (Saved) event()            {}
func (DiskState) event()        {}
func (ShortageChanged) event()  {}
func (Result) event()           {}
func (Suspect) event()          {}
func (Checked) event()          {}
func (Inspected) event()        {}
func (Requested) event()        {}
func (Reload) event()           {}
func (Progressed) event()       {}
func (Attested) event()         {}
func (Observed) event()         {}
func (CopyReported) event()     {}
func (DatabaseReported) event() {}
func (FenceResult) event()      {}
func (FenceHealth) event()      {}
func (WatchdogArmed) event()    {}
func (Identified) event()       {}
func (Pinged) event()           {}
func (Unclaimed) event()        {}
func (LifetimeSet) event()      {}
func (Batch) event()            {}
func (Leave) event()            {}
