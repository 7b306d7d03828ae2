package state

import (
	"cmp"
	"maps"
	"slices"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/config"
	"haven/internal/phrase"
)

// Group is the replicated state of one group.
type Group struct {
	// Index is the newest entry about who owns the group: a grant, a release, a heal, or a step towards a new resource
	// list. Index also serves as the id of the grant.
	Index uint64 `json:"index"`
	// Started is the newest grant that has told a node to start the group.
	Started   uint64         `json:"started,omitempty"`
	Ownership OwnershipPhase `json:"ownership,omitempty"`
	Owner     string         `json:"owner,omitempty"` // empty in the phases without an owner
	Last      string         `json:"last,omitempty"`  // the previous owner, which placement prefers
	// Destination is a node that placement prefers to Last until the next grant. Destination is set when a move is
	// cleared while the group has no owner, and when the owner is being reset.
	Destination string `json:"destination,omitempty"`
	// MayRunOnNodes lists the nodes that may still run the group: the owner, and previous owners that
	// have not reported a stop.
	MayRunOnNodes []string `json:"may_run_on,omitempty"`
	// LeftInMaintenance lists the nodes that have left the cluster while the group was in maintenance there, or unmanaged.
	// An administrator may have started the group on such a node, so its absence is no proof of a stop. A node leaves
	// the list when it joins again, or is known to be off.
	LeftInMaintenance []string `json:"left_in_maintenance,omitempty"`
	// LeftBadPath is part of the format of version 0.5.0, whose coordinator moves a group off a node that loses packets.
	// No rule reads the field.
	LeftBadPath string `json:"left_bad_path,omitempty"`
	// RanTwice means that a heal has found the group on two nodes, and the owner has yet to run its start hook
	// again. Regained is the entry of the newest RegainedRecord, which tells the owner to do so.
	RanTwice bool   `json:"ran_twice,omitempty"`
	Regained uint64 `json:"regained,omitempty"`
	// SelfFencing is the Revision for which the owner has found that the group fences itself; see FencesItself.
	SelfFencing Revision `json:"self_fencing,omitzero"`
	// Unfenced is what an owner has found beside the storage that fences itself; see UnfencedStorage.
	Unfenced UnfencedFinding `json:"unfenced_storage,omitzero"`
	// UnfencedOwner is the node that the newest grant has displaced, without proof that the node has stopped the group.
	// The field stays set after the phase Displacing, because the watchdog may still have to reset that node.
	UnfencedOwner string `json:"unfenced_owner,omitempty"`
	// Draining names the addresses whose connections were still on other nodes at the newest grant.
	Draining []string `json:"draining,omitempty"`
	// Adoption is closed from the first grant on.
	Adoption Adoption `json:"adoption,omitzero"`
	// Inherited lists the nodes that have not rebooted since a group with hooks was adopted, or got a new name. Such a
	// node does not run the hook for its initial role, which has already run under the other cluster manager or the old
	// name.
	Inherited []string `json:"inherited,omitempty"`

	Target  TargetPhase `json:"target,omitempty"`
	Halted  string      `json:"halted,omitempty"`  // the failure that stopped the group (on_failure = "stop")
	Restart bool        `json:"restart,omitempty"` // all resources are to be stopped and started again
	// Interrupted says which prerequisite has stopped since the grant, or is about to. The group must stop too.
	Interrupted string `json:"interrupted,omitempty"`
	// Granted lists the resources as of the grant. The owner acts on this list until the release or the next grant.
	Granted []config.Resource `json:"granted,omitempty"`
	// GrantedAsDefined is set only in a snapshot, and means that Granted was omitted for being equal to Spec.Resources.
	GrantedAsDefined bool `json:"granted_as_defined,omitempty"`

	// Line says how far the owner has come with a change of the resource list.
	Line LinePhase `json:"line,omitempty"`
	// Trimmed names the resources of Granted that the owner has to stop for a new resource list (TrimRecord).
	// The list is empty in the phase LineAsGranted.
	Trimmed []string `json:"trimmed,omitempty"`
	// Added names the addresses that were granted to the owner while the group was running.
	Added []string `json:"added,omitempty"`

	// ResourceStops has the operators' stops and restarts of single resources, by their names in Spec.
	ResourceStops []api.ResourceStop `json:"resource_stops,omitempty"`
	// Withheld names the resources of Granted that the owner has to keep stopped for ResourceStops.
	Withheld []string `json:"withheld,omitempty"`
	// Withholding is the entry that has last added to Withheld, or 0 once the owner has confirmed those stops.
	Withholding uint64 `json:"withholding,omitempty"`

	Maintenance bool `json:"maintenance,omitempty"`
	Unmanaged   bool `json:"unmanaged,omitempty"`

	Moved     string                `json:"moved,omitempty"`      // the target of a RequestMove in force
	TimedMove *TimedMove            `json:"timed_move,omitempty"` // set if the move has a time limit
	Bans      []api.Ban             `json:"bans,omitempty"`
	Failures  []api.Failure         `json:"failures,omitempty"`
	Blocks    []api.BlockingFailure `json:"blocks,omitempty"`
	// FailedStarts lists the starts that have failed on a node, and have not succeeded on that node since. Unlike
	// Failures, the entries do not expire, and affect no decision.
	FailedStarts []api.Failure `json:"failed_starts,omitempty"`
	// StrayStorage has the newest finds of storage on another node than the owner, until a cleanup. They affect no decision.
	StrayStorage []api.StrayStorage `json:"stray_storage,omitempty"`
	// FencedNode is the node that was last fenced or reset because of this group. No other node is fenced for a failure
	// until the field is cleared; see MustFence.
	FencedNode string `json:"fenced_node,omitempty"`
	// FencedBoot is the boot of FencedNode that was fenced, and FencedCount is the number of such boots in a row. Both
	// fields are valid only while FencedNode is set.
	FencedBoot  string `json:"fenced_boot,omitempty"`
	FencedCount int    `json:"fenced_count,omitempty"`

	Reported map[string]int64 `json:"reported,omitempty"` // newest failure number applied, by node and run ID
	Cleaned  uint64           `json:"cleaned,omitempty"`  // entry of the newest cleanup

	// ForcedMove is nil unless the move to Moved was forced, and still overrides something.
	ForcedMove *ForcedMove `json:"forced_move,omitempty"`

	Spec config.Group `json:"group,omitzero"` // the definition in force
	// Old lists the resources of earlier definitions that may still run somewhere.
	Old []config.Resource `json:"old,omitempty"`

	// defect is the newest event that one of the phases has not expected, until ReportDefects. It is not stored, and no
	// rule reads it.
	defect error
}

// newGroup returns the state of a group that has just been configured.
func newGroup(def config.Group) *Group {
	return &Group{Spec: def}
}

// grant makes the node of the record the owner.
func (g *Group) grant(index uint64, r *GrantRecord) {
	if before := cmp.Or(g.Owner, g.Last); r.Uncontested && before != "" && before != g.FencedNode {
		g.FencedNode = "" // the group has stopped cleanly since
	}
	g.setOwner(r.Node, r.eventFor(g))
	g.UnfencedOwner = r.UnfencedOwner
	g.endRestarts()
	g.grantLine(index, r.Uncontested)
	g.Interrupted = ""
	g.Destination = ""
	g.RanTwice = false
	if g.Moved != r.Node {
		g.Moved = "" // the target could not keep the group; leave no hidden constraint
	}
}

// Kept reports whether the entry Index has left the group running on its owner, as an adoption or a heal does.
func (g *Group) Kept() bool { return g.Owner != "" && g.Index != g.Started }

// release takes the group from its owner.
func (g *Group) release(index uint64) {
	g.Last = g.Owner
	g.advanceOwnership(groupReleased)
	if g.SelfFencing.Grant == g.Index {
		g.SelfFencing.Grant = index // a stop starts nothing that the owner has not inspected
	}
	g.Index = index
	g.advanceLine(trimOutdated)
}

// grantLine lets the owner run the resource list in force. uncontested means that every other node is known to have
// stopped the group.
func (g *Group) grantLine(index uint64, uncontested bool) {
	g.Index = index
	g.Restart = false

	g.Granted = g.Spec.Resources
	g.advanceLine(lineGranted)
	g.withholdUnwanted(index)
	g.Added = nil
	if uncontested {
		g.MayRunOnNodes = nil
		g.Old = nil
	}
	g.markMayRunOn(g.Owner)
}

// keepOn makes a node the owner of a group that the node has run in another lineage. The log does not know which
// resource list the node has used. The node stops the group unless that list is the configured one or, while a change
// is due, the list of the last grant. If the node merely has further resources at the end, only those stop.
func (g *Group) keepOn(index uint64, node string) {
	g.Index = index
	g.setOwner(node, groupKept)
	g.UnfencedOwner = ""
	g.advanceLine(trimOutdated)
	g.Added = nil
	g.Interrupted = ""
	g.Destination = ""
	if g.LineChanged() {
		g.Restart = true
	} else {
		g.Granted = g.Spec.Resources
	}
	g.withholdUnwanted(index)
}

// Redefined reports whether the owner has a grant for another resource list than the one in force.
func (g *Group) Redefined() bool {
	return g.LineChanged() && g.Owner != ""
}

// GrantedTo reports whether the node owns the group by a grant for the resources that
// Definition returns.
func (g *Group) GrantedTo(node string) bool {
	restarting := g.Restart && !g.Redefined()
	return g.Owner == node && !restarting
}

// Definition returns the definition that a node acts on. An owner keeps the granted resource list until the new list is
// granted.
func (g *Group) Definition(node string) config.Group {
	def := g.Spec
	if g.Owner == node && g.Redefined() {
		def.Resources = g.Granted
	}
	return def
}

// markMayRunOn records that the node may be running the group.
func (g *Group) markMayRunOn(node string) {
	if !slices.Contains(g.MayRunOnNodes, node) {
		g.MayRunOnNodes = append(g.MayRunOnNodes, node)
	}
}

// markStoppedOn records that a previous owner no longer runs the group.
func (g *Group) markStoppedOn(node string) {
	g.MayRunOnNodes = slices.DeleteFunc(g.MayRunOnNodes, func(n string) bool { return n == node && n != g.Owner })
	g.Adoption.forget(node)
}

// FirstNonOwner returns the first of the group's nodes that is not the owner, or "".
func (g *Group) FirstNonOwner() string {
	if i := slices.IndexFunc(g.Spec.Nodes, func(n string) bool { return n != g.Owner }); i >= 0 {
		return g.Spec.Nodes[i]
	}
	return ""
}

// Preferred returns the group's preferred nodes. Callers must not modify the slice.
func (g *Group) Preferred() []string {
	return g.Spec.Nodes[:min(g.Spec.Preferred, len(g.Spec.Nodes))]
}

// Resource looks up a resource in the definition in force.
func (g *Group) Resource(name string) (config.Resource, bool) {
	i := slices.IndexFunc(g.Spec.Resources, func(r config.Resource) bool { return r.Name == name })
	if i < 0 {
		return config.Resource{}, false
	}
	return g.Spec.Resources[i], true
}

// Banned reports whether an operator has banned the group from the node.
func (g *Group) Banned(node string) bool {
	return slices.ContainsFunc(g.Bans, func(b api.Ban) bool { return b.Node == node })
}

// containsEquivalent reports whether a list has a resource with the same agent, arguments and parameters as r, or with
// one of the Claims of r. Names do not matter.
func containsEquivalent(r config.Resource, list []config.Resource) bool {
	return slices.ContainsFunc(list, func(x config.Resource) bool {
		claimed := func(claim string) bool { return slices.Contains(r.Claims, claim) }
		return sameAgentCall(x, r) || slices.ContainsFunc(x.Claims, claimed)
	})
}

// SameResources reports whether two resource lists are the same. Timeouts and policies may differ.
func SameResources(a, b []config.Resource) bool { return slices.EqualFunc(a, b, SameResource) }

// SameResource reports whether two resources have the same name, agent, arguments and parameters.
func SameResource(x, y config.Resource) bool {
	return x.Name == y.Name && sameAgentCall(x, y)
}

func sameAgentCall(x, y config.Resource) bool {
	return x.Agent == y.Agent && slices.Equal(x.Args, y.Args) && maps.Equal(x.Params, y.Params)
}

// ContainsSame reports whether a list has the resource under the same name.
func ContainsSame(list []config.Resource, r config.Resource) bool {
	return slices.ContainsFunc(list, func(x config.Resource) bool { return SameResource(x, r) })
}

// MayRunOn reports whether the node is the owner, or a previous owner that has not reported a
// stop.
func (g *Group) MayRunOn(node string) bool {
	return g.Owner == node || slices.Contains(g.MayRunOnNodes, node)
}

// RecordedHosts returns the nodes that may run the group according to the log: under a grant, or because another
// manager has started it. Callers must not modify the slice.
func (g *Group) RecordedHosts() []string {
	// Unlike slices.Concat, this allocates nothing in the usual case, in which only the first list has nodes.
	nodes := append(slices.Clip(g.MayRunOnNodes), g.Adoption.Found...)
	return append(nodes, g.LeftInMaintenance...)
}

// WithOldResources returns the group's definition plus the resources in Old.
func (g *Group) WithOldResources() config.Group {
	all := g.Spec
	all.Resources = append(slices.Clone(all.Resources), g.Old...)
	return all
}

// KeepPolicy caches the results of Frozen and SurvivesLeaseExpiry, for the time in which this node
// has no lineage.
type KeepPolicy struct{ Frozen, InMaintenance, SurvivesLeaseExpiry bool }

// SurvivesLeaseExpiry reports whether a group keeps running on a node whose lease has ended.
func (g *Group) SurvivesLeaseExpiry(s *State, node string) bool {
	if s.Node(node).Waiver.IsInForce() {
		return true
	}
	if s.MayBeWatchdogFenced(node) {
		return false // the others will count the node as off
	}
	survives := func(requires config.Requires) bool {
		switch {
		case requires == config.RequiresQuorum:
			return false // the others will count the group as stopped
		case requires == config.RequiresFencing, s.Config.UsesTwoNodeFencing():
			return true // no other node can start the group before this one has been fenced
		case g.Spec.HasNoRival():
			return true
		}
		return len(s.AbsentVoters(node)) > 0 && !g.Spec.RisksTwoPrimaries() && !s.Config.RunsOnce(&g.Spec)
	}
	// A pending configuration may become active without this node's knowledge.
	return survives(g.Spec.Requires) && survives(s.NextRequires(g))
}

// MayKeepUnclaimed reports whether a node may keep running a group without a lease, as long as no other node claims the
// group's first resource, which must be a virtual IP. ARP is no proof, so only a group that has no data and may run
// twice qualifies. A group with prerequisites does not qualify, because the node would miss the failover of a
// prerequisite.
func (g *Group) MayKeepUnclaimed(s *State, node string) bool {
	spec := &g.Spec
	requiresNothing := spec.Requires == config.RequiresNothing && s.NextRequires(g) == config.RequiresNothing
	if !requiresNothing || g.HasData() || len(spec.After) > 0 {
		return false
	}
	beginsWithAddress := len(spec.Resources) > 0 && spec.Resources[0].Address
	return beginsWithAddress && !s.MayBeWatchdogFenced(node)
}

// MayKeepUnplugged reports whether a node that reaches no network may keep the services behind a group's virtual IPs
// without a lease. A group with the hook "failed" does not qualify, because that hook is expected to report the fault, and
// can run only after a stop.
func (g *Group) MayKeepUnplugged(s *State, node string) bool {
	spec := &g.Spec
	if !spec.MayOverlap() || s.NextRequires(g) != config.RequiresNothing || s.MayBeWatchdogFenced(node) {
		return false
	}
	return len(spec.Addresses()) > 0 && !spec.AddressesOnly() && spec.Hooks.Failed == nil
}

// DownReason returns why a group must not run anywhere, or a zero Reason.
func (g *Group) DownReason() api.Reason {
	switch {
	case g.Target == TargetRemoved:
		return api.Reason{Code: placement.ReasonRemoved, Text: "it is no longer in the configuration"}
	case g.Target == TargetSuspended:
		return api.Reason{Code: placement.ReasonStopped, Text: clusterStopped}.Until("haven cluster start --all")
	case g.Target == TargetStopped:
		reason := api.Reason{Code: placement.ReasonStopped, Text: "it was stopped by an operator"}
		return reason.Until("haven resource start %s", phrase.Shell(g.Spec.Name))
	case g.Halted != "":
		return api.Reason{Code: placement.ReasonHalted, Text: g.Halted}.Until("haven resource start %s", phrase.Shell(g.Spec.Name))
	}
	return api.Reason{}
}

// IsGated reports whether the other nodes must have found a group stopped before its owner starts a resource. Only a
// group that may run twice, and has no data that this would damage, starts without asking them.
func (s *State) IsGated(g *Group) bool {
	return g.Spec.Requires != config.RequiresNothing || s.Config.UsesTwoNodeFencing() || g.HasData()
}

// HasData reports whether a group has shared or replicated storage, or a database.
func (g *Group) HasData() bool {
	return slices.ContainsFunc(g.Spec.Resources, func(r config.Resource) bool { return r.HasData() })
}

// HasStorage reports whether a group has a resource that two nodes must never use at once.
func HasStorage(g config.Group) bool {
	return slices.ContainsFunc(g.Resources, func(r config.Resource) bool { return r.Exclusive })
}
