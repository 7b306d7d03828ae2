package protocol

import (
	"cmp"
	"reflect"
	"slices"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/cluster/replication"
	"haven/problem"
)

// Report is what runs on a node. Its versions rise for as long as the daemon runs.
type Report struct {
	Version uint64 `json:"r"`
	// Base is a version that the coordinator has confirmed, and Groups has only the groups that have changed since that
	// version. If Base is 0, Groups is complete, and the coordinator forgets any other group of the node.
	Base   uint64        `json:"rb,omitempty"`
	Groups []GroupReport `json:"g,omitempty"`
	Checks []CheckReport `json:"c,omitempty"` // all checks; omitted if Base equals Version
	// Problems is the list from the newest Observed event. It is omitted if Base equals Version, to keep most answers
	// short.
	Problems []problem.Problem `json:"pr,omitempty"`
}

// GroupReport is the state of one group on one node.
type GroupReport struct {
	Group string         `json:"g"`
	State api.GroupState `json:"s"`
	// Index is the newest entry about the group's ownership that this node has applied. The node will never begin an
	// operation under an older entry.
	Index uint64 `json:"i"`
	Since int64  `json:"w,omitempty"` // when the group began to run, in Unix milliseconds
	// Served is how long the group served on this node during a partition, and Unpinged is the part of that time in which
	// the node reached no ping host. Both are in milliseconds, and set only while Rejoining.
	Served   int64 `json:"v,omitempty"`
	Unpinged int64 `json:"vp,omitempty"`
	// OwnedAlone means that the node has owned the group while continuing without its peer. It is set only while Rejoining.
	OwnedAlone bool `json:"oa,omitempty"`
	// Trimmed means that the owner has stopped the resources that the state.TrimRecord in entry Index has released.
	Trimmed bool `json:"t,omitempty"`
	// Withheld is state.Group.Withholding once the owner has stopped the withheld resources, and otherwise 0.
	Withheld uint64 `json:"wh,omitempty"`
	// OnlyInDoubt means that the group counts as active only because probes have failed. Since the group was last
	// known to be stopped there, the node has neither owned it, nor found any of it running.
	OnlyInDoubt bool `json:"od,omitempty"`
	// CannotProbe means that the newest monitor of a stopped resource has failed to tell whether the resource runs. It
	// serves only predictions and explanations.
	CannotProbe bool `json:"cp,omitempty"`
	// Start identifies the start of a gated group that this node has in progress, or is empty. No two starts have the same ID.
	Start string `json:"sa,omitempty"`
	// ProbedFor is the Start of another node for which this node has probed all resources of the group, or is empty.
	// It is this node's own Start once the node has checked its storage and database for that start.
	// A node that is leaving probes without a request, and then reports a value that is no Start.
	ProbedFor string `json:"pf,omitempty"`
	// Foreign means that the node has found the group active, and leaves the group untouched until the adoption is decided;
	// see state.Adoption. State is then GroupRunning if all resources run, and GroupStopping if only some do.
	Foreign      bool               `json:"a,omitempty"`
	Interference []api.Interference `json:"x,omitempty"`
	// Soft means that an address has or would have a soft failure, such as no carrier.
	Soft bool `json:"c,omitempty"`
	// NoLink means that all addresses of the group have a soft failure, or had one until a few seconds ago.
	NoLink bool `json:"nl,omitempty"`
	// Upgrading means that a service waits for the upgrade of its package.
	Upgrading bool `json:"ug,omitempty"`
	// Missing names a program, interface or device that is known to be missing, or is empty.
	Missing string `json:"l,omitempty"`
	// Inspection is the result of inspecting the group in the configuration with digest InspectedDigest:
	// "ok", what is missing, or empty if there is no result yet.
	Inspection      string `json:"k,omitempty"`
	InspectedDigest string `json:"kd,omitempty"`
	// MissingPart is Inspected.Part, or else the resource that Missing is about.
	MissingPart string `json:"kp,omitempty"`
	// InspectionOverdue is Inspected.Overdue.
	InspectionOverdue bool `json:"ko,omitempty"`
	// Evidence comes from the newest Attested event.
	Evidence api.Evidence `json:"ev,omitzero"`
	// CopyState combines the CopyState of all resources of the group, without Detail.
	CopyState CopyState `json:"d,omitzero"`
	// Sampled is the lowest CopyReported.Sample of the group's replicated resources, but at least 1. It is 0 until each of
	// those resources has been reported.
	Sampled int64 `json:"ds,omitempty"`
	// Copies lists the resources whose copy is Sole or has an up-to-date peer.
	Copies []CopyReport `json:"y,omitempty"`
	// Disk is the worst of the disks that hold the group's data on this node.
	Disk DiskReport `json:"dk,omitzero"`
	// SelfFencing is what the owner has found under the grant Index, and the configuration in entry SelfFencingConfig.
	SelfFencing       SelfFencing `json:"sf,omitzero"`
	SelfFencingConfig uint64      `json:"sc,omitempty"`
	// Database is nil unless the group has a replicated database.
	Database *DatabaseReport `json:"db,omitempty"`
	// Draining names the addresses whose connections this node keeps after their stop.
	Draining []string `json:"dr,omitempty"`
	// Forwarding comes from the newest Forwarded event.
	Forwarding api.Forwarding `json:"fw,omitzero"`
	// Permanent means that the group's addresses outlive this node's daemon.
	Permanent bool                 `json:"m,omitempty"`
	Resources []api.ResourceStatus `json:"r,omitempty"`
	Failures  []api.FailureReport  `json:"f,omitempty"` // not yet in the log
	// AwaitHooks means that the node has yet to finish the start hook, or the stop hook after a planned stop.
	AwaitHooks   bool              `json:"h,omitempty"`
	HookFailures []api.HookFailure `json:"hf,omitempty"`
	// StrayStorage lists the finds that are not in the log yet.
	StrayStorage []StrayStorage `json:"ss,omitempty"`
}

// StrayStorage says that a node has found storage active while it did not own the group. The storage may have stopped since.
type StrayStorage struct {
	Resource string `json:"r"`
	Found    int64  `json:"w"` // in Unix milliseconds
}

// SelfFencing says whether a running group's storage shuts this node out once another node has started that storage, so
// that a failover needs proof of a stop only for the group's addresses. The zero value means that the answer is unknown.
type SelfFencing struct {
	Holds  bool   `json:"h,omitempty"`
	WhyNot string `json:"y,omitempty"`
	// Unfenced names a resource that writes to a device which no resource of the group fences.
	Unfenced string `json:"u,omitempty"`
}

// InspectionOK is the Inspection of a node that has everything that the group needs.
const InspectionOK = "ok"

// CannotCheck begins the reason of a started resource whose status cannot be checked.
const CannotCheck = "its status cannot be checked: "

// SameReport reports whether all fields of two reports are equal. It avoids reflection where it can, because it
// runs for every report.
func SameReport(x, y *GroupReport) bool {
	switch {
	case x.Group != y.Group, x.State != y.State, x.Index != y.Index, x.Since != y.Since, x.Withheld != y.Withheld:
		return false
	case x.Served != y.Served, x.Unpinged != y.Unpinged, x.OwnedAlone != y.OwnedAlone, x.CannotProbe != y.CannotProbe:
		return false
	case x.Trimmed != y.Trimmed, x.Foreign != y.Foreign, x.Soft != y.Soft, x.NoLink != y.NoLink, x.Permanent != y.Permanent:
		return false
	case x.Missing != y.Missing, x.MissingPart != y.MissingPart, x.Inspection != y.Inspection, x.InspectedDigest != y.InspectedDigest:
		return false
	case x.CopyState != y.CopyState, x.Sampled != y.Sampled, !slices.Equal(x.Copies, y.Copies), x.Disk != y.Disk:
		return false
	case x.OnlyInDoubt != y.OnlyInDoubt, x.AwaitHooks != y.AwaitHooks, !slices.Equal(x.HookFailures, y.HookFailures):
		return false
	case !slices.Equal(x.Resources, y.Resources), !slices.Equal(x.Failures, y.Failures), !slices.Equal(x.StrayStorage, y.StrayStorage):
		return false
	case x.Upgrading != y.Upgrading, x.Forwarding != y.Forwarding, !slices.Equal(x.Draining, y.Draining):
		return false
	case x.InspectionOverdue != y.InspectionOverdue, x.Evidence != y.Evidence, x.Start != y.Start, x.ProbedFor != y.ProbedFor:
		return false
	case !slices.Equal(x.Interference, y.Interference), x.SelfFencing != y.SelfFencing, x.SelfFencingConfig != y.SelfFencingConfig:
		return false
	}
	return x.Database == y.Database || reflect.DeepEqual(x.Database, y.Database)
}

// Unstoppable reports whether a stop of the group has failed on the node, or an agent that a stop needs can no longer be
// run. A block by on_failure does not count, because a node stops such a group when another node becomes the owner.
func (r *GroupReport) Unstoppable() bool {
	return slices.ContainsFunc(r.Resources, func(res api.ResourceStatus) bool {
		return res.State == api.ResourceStopFailed || res.Unchecked
	})
}

// MergeCopyState merges a resource's CopyState into the group's. The worst one counts.
func (rep *GroupReport) MergeCopyState(name string, s CopyState) {
	rep.CopyState.Rank = max(rep.CopyState.Rank, s.Rank)
	switch {
	case s.Unfit == "":
	case rep.CopyState.Unfit == "", rep.CopyState.Stale && !s.Stale:
		rep.CopyState.Unfit = name + ": " + s.Unfit
		rep.CopyState.Stale = s.Stale
	}
	rep.CopyState.Suspended = rep.CopyState.Suspended || s.Suspended
	rep.CopyState.Unprotected = cmp.Or(rep.CopyState.Unprotected, s.Unprotected)
	if s.Latency > rep.CopyState.Latency {
		rep.CopyState.Latency = s.Latency
		rep.CopyState.Disconnect = s.Disconnect
	}
	rep.CopyState.NeedsPeer = cmp.Or(rep.CopyState.NeedsPeer, s.NeedsPeer)
	if rep.CopyState.Sole == "" && s.Sole != "" {
		rep.CopyState.Sole = name + ": " + s.Sole
	}
}

// CopyState is the state of one node's copy of a resource's data, as the storage reports it.
type CopyState = placement.CopyState

// CopyReport describes a node's copy of a resource's data.
type CopyReport struct {
	Storage string `json:"r"` // see config.Resource.StorageName
	// Sole means that the resource runs on this node, and no other copy is complete.
	Sole bool `json:"s,omitempty"`
	// ServesPeer is CopyState.ServesPeer.
	ServesPeer bool `json:"p,omitempty"`
	// Blank is CopyState.Blank.
	Blank bool `json:"b,omitempty"`
	// After is the log index of the last state.NewestCopyRecord that the node knew before it asked the storage, or 0. The
	// report applies only to that record.
	After uint64 `json:"a,omitempty"`
	// PeerUpToDateAt is After if the node has seen another complete copy, and otherwise 0.
	PeerUpToDateAt uint64 `json:"w,omitempty"`
}

// DatabaseReport describes a node's server of a group's database.
type DatabaseReport struct {
	// Report.Index is the log entry whose task the server has carried out, or 0.
	replication.Report
	// PrimaryEnded means that the owner's primary has ended, or cannot start under this grant.
	PrimaryEnded bool `json:"x,omitempty"`
	// EndedInMaintenance means that the probe at the end of a maintenance has found that the primary has ended.
	EndedInMaintenance bool `json:"xm,omitempty"`
	// StoppedOnRequest means that the server is the last primary, and has not run as such since the group was stopped.
	// Only a coordinator of version 0.6.0 reads it, and would undo a restore without it.
	StoppedOnRequest bool `json:"xs,omitempty"`
}

// NeedsElection reports whether the database needs a new election before it can start again. r may be nil.
func (r *DatabaseReport) NeedsElection() bool { return r != nil && r.PrimaryEnded }

// CheckReport is the newest result of a check on one node.
//
// A group can depend on a service that belongs to the machine, such as a proxy that runs on
// every node. Each node checks the service and reports the result, which placement uses.
type CheckReport struct {
	Check  string     `json:"n"`
	OK     bool       `json:"o"`
	Reason string     `json:"t,omitempty"`
	Output api.Output `json:"u,omitempty"`
	Since  int64      `json:"w"` // when OK last changed, in Unix milliseconds
	// Instance is set for the failing check of a service that runs on all nodes.
	Instance api.InstanceState `json:"i,omitempty"`
	// Failure is the newest failure of such a service, for as long as a coordinator may need to record it.
	Failure api.FailureReport `json:"f,omitzero"`
}

// FenceReport is an executor's report of the fencing attempt in entry Index. Off means
// success.
type FenceReport struct {
	Index  uint64     `json:"i"`
	Off    bool       `json:"o"`
	Reason string     `json:"t"`
	Output api.Output `json:"u,omitempty"`
}
