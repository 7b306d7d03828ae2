package legacy

import (
	"cmp"
	"maps"
	"slices"

	"haven/cluster/api"
	"haven/config"
)

// Group is the replicated state of one group.
type Group struct {
	// Index is the newest entry about who owns the group: a grant, a release, a
	// heal, or a step towards a new resource list. It is the id of the grant.
	Index uint64 `json:"index"`
	// Started is the newest grant that has told a node to start the group.
	Started uint64 `json:"started,omitempty"`
	Owner   string `json:"owner,omitempty"`
	Last    string `json:"last,omitempty"` // the previous owner, which placement prefers
	// Destination is the target of a move that was cleared while the group had no owner. Placement
	// prefers it to Last, until the group has an owner again.
	Destination string `json:"destination,omitempty"`
	// Ran lists the nodes that may still run the group: the owner, and previous owners that
	// have not reported a stop.
	Ran []string `json:"ran,omitempty"`
	// Requires is the value stored with the newest grant. A new configuration never lowers it,
	// and raises it only by a RequiresRecord.
	Requires config.Requires `json:"requires"`
	// HandedOver means that the previous owner stopped the group just before this grant, so no
	// other machine can have its addresses.
	HandedOver bool `json:"handed_over,omitempty"`
	// Unproven means that the owner got the group without proof that it is stopped elsewhere.
	// The owner keeps running resources, but the coordinator confirms no start until that is proven.
	Unproven bool `json:"unproven,omitempty"`
	// Contested means that a heal has found the group on two nodes, and the owner has yet to run its start hook
	// again. Regained is the entry of the newest RegainedRecord, which tells it to.
	Contested bool   `json:"contested,omitempty"`
	Regained  uint64 `json:"regained,omitempty"`
	// SelfFencing is the Revision for which the owner has found that the group fences itself; see FencesItself.
	SelfFencing Revision `json:"self_fencing,omitzero"`
	// Displaced is the node that has lost the group by the newest grant, without proof that it has stopped. While
	// AddressesHeld it may still have the addresses, so the owner starts none.
	Displaced     string `json:"displaced,omitempty"`
	AddressesHeld bool   `json:"addresses_held,omitempty"`
	// Adoption is zero from the first grant on.
	Adoption Adoption `json:"adoption,omitzero"`
	// Inherited lists the nodes of an adopted group with hooks that have not rebooted since the adoption. The other
	// cluster manager has already run the scripts for their first role.
	Inherited []string `json:"inherited,omitempty"`

	Wanted  bool   `json:"wanted"`            // false after OrderStop, while it is Suspended, and once it is Removed
	Halted  string `json:"halted,omitempty"`  // the failure that stopped it (on_failure = "stop")
	Restart bool   `json:"restart,omitempty"` // all of it is to be stopped and started again
	Changed bool   `json:"changed,omitempty"` // its resource list has changed since the grant
	// Suspended means that it would be Wanted, but the whole cluster is stopped.
	Suspended bool `json:"suspended,omitempty"`
	// Interrupted says which prerequisite has stopped since the grant, or is about to. The group must stop too.
	Interrupted string `json:"interrupted,omitempty"`
	// Granted lists the resources as of the grant. The owner runs these until the release.
	Granted []config.Resource `json:"granted,omitempty"`
	Removed bool              `json:"removed,omitempty"` // no longer configured; deleted once stopped
	// GrantedAsDefined stands for Granted in a snapshot; see forSnapshot.
	GrantedAsDefined bool `json:"granted_as_defined,omitempty"`

	// Trimmed names the resources of Granted that the owner has to stop for a new resource list (TrimRecord).
	// TrimmedForLine means that the resource list has not changed again since.
	Trimmed        []string `json:"trimmed,omitempty"`
	TrimmedForLine bool     `json:"trimmed_for_line,omitempty"`
	// Added names the addresses that were granted to the owner while the group was running.
	Added []string `json:"added,omitempty"`

	Maintenance bool `json:"maintenance,omitempty"`
	Unmanaged   bool `json:"unmanaged,omitempty"`

	Moved     string                `json:"moved,omitempty"`      // the target of an OrderMove in force
	TimedMove *TimedMove            `json:"timed_move,omitempty"` // the move ends by itself
	Bans      []api.Ban             `json:"bans,omitempty"`
	Failures  []api.Failure         `json:"failures,omitempty"`
	Blocks    []api.BlockingFailure `json:"blocks,omitempty"`
	// FailedStarts lists the starts that have failed on a node, and have not succeeded there since. Unlike Failures
	// they do not expire, and no decision reads them.
	FailedStarts []api.Failure `json:"failed_starts,omitempty"`
	// FencedNode was fenced because the group could not be stopped there. No other node is
	// fenced for a failure until this is cleared (MustFence).
	FencedNode string           `json:"fenced_node,omitempty"`
	Reported   map[string]int64 `json:"reported,omitempty"` // newest failure number applied, by node and daemon start
	Cleaned    uint64           `json:"cleaned,omitempty"`  // entry of the newest cleanup

	// Newest lists the resources whose newest data is on one node only.
	Newest []NewestCopy `json:"newest,omitempty"`
	// Database is the record of the group's replicated database, if it has one.
	Database Database `json:"database,omitzero"`
	// AcceptOldData means that an operator accepts an older copy on the node of Moved.
	AcceptOldData bool `json:"accept_old_data,omitempty"`
	// IgnoreChecks means that an operator wants the group on Moved even if it is suspected, or its checks fail
	// there.
	IgnoreChecks bool `json:"ignore_checks,omitempty"`

	Spec config.Group `json:"group,omitzero"` // the definition in force
	// Old lists the resources of earlier definitions that may still run somewhere, so that no
	// other group starts them meanwhile.
	Old []config.Resource `json:"old,omitempty"`
}

// newGroup returns the state of a group that has just been configured.
func newGroup(def config.Group) *Group {
	return &Group{Wanted: true, Requires: def.Requires, Spec: def, Adoption: Adoption{Open: true}}
}

// grant makes a node the owner. uncontested means that every other node is known to have
// stopped the group.
func (g *Group) grant(index uint64, node string, requires config.Requires, uncontested bool) {
	if before := cmp.Or(g.Owner, g.Last); uncontested && before != "" && before != g.FencedNode {
		g.FencedNode = "" // the group has stopped cleanly since
	}
	g.grantLine(index, node, requires, uncontested)
	if g.ForcedTo(node) {
		g.Newest = nil // this node's copy counts from now on
	}
	g.AcceptOldData = false
	g.Interrupted = ""
	g.Destination = ""
	g.Contested = false
	if g.Moved != node {
		g.Moved = "" // the target could not keep the group; leave no hidden constraint
	}
}

// Kept reports whether the entry Index has left the group running on its owner, as an adoption or a heal does.
func (g *Group) Kept() bool { return g.Owner != "" && g.Index != g.Started }

// release takes the group from its owner.
func (g *Group) release(index uint64) {
	g.Last = g.Owner
	g.Owner = ""
	g.Index = index
	g.TrimmedForLine = false
}

// grantLine lets a node run the resource list in force.
func (g *Group) grantLine(index uint64, node string, requires config.Requires, uncontested bool) {
	g.Index = index
	g.Owner = node
	g.Requires = requires
	g.Restart = false
	g.Unproven = false

	g.Granted = g.Spec.Resources
	g.Changed = false
	g.Trimmed = nil
	g.TrimmedForLine = false
	g.Added = nil
	if uncontested {
		g.Ran = nil
		g.Old = nil
	}
	g.markMayRunOn(node)
}

// keepOn makes a node the owner of a group that it has run in another lineage. The log does not know under which
// resource list. The node stops the group unless that is the one in force, or the one of the last grant while a change
// is due.
func (g *Group) keepOn(index uint64, node string) {
	g.Index = index
	g.Owner = node
	g.Requires = g.Spec.Requires
	g.HandedOver = false
	g.Unproven = true
	g.Displaced = ""
	g.AddressesHeld = false
	g.TrimmedForLine = false
	g.Added = nil
	g.Interrupted = ""
	g.Destination = ""
	if g.Changed {
		g.Restart = true
	} else {
		g.Granted = g.Spec.Resources
	}
	g.markMayRunOn(node)
}

// markMayRunOn records that the node may be running the group.
func (g *Group) markMayRunOn(node string) {
	if !slices.Contains(g.Ran, node) {
		g.Ran = append(g.Ran, node)
	}
}

// markStoppedOn records that a previous owner no longer runs the group.
func (g *Group) markStoppedOn(node string) {
	g.Ran = slices.DeleteFunc(g.Ran, func(n string) bool { return n == node && n != g.Owner })
	g.Adoption.forget(node)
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

// UsedToContain reports whether one of the resources belonged to this group in an earlier
// configuration, and may still be running as part of it.
func (g *Group) UsedToContain(resources []config.Resource) bool {
	left := g.Old
	if g.Removed {
		left = append(slices.Clone(left), g.Spec.Resources...)
	}
	return slices.ContainsFunc(left, func(r config.Resource) bool { return containsResource(r, resources) })
}

// containsResource reports whether a list has the resource, ignoring its name and options.
func containsResource(r config.Resource, list []config.Resource) bool {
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
	return g.Owner == node || slices.Contains(g.Ran, node)
}

// HasData reports whether a group has shared or replicated storage, or a database.
func (g *Group) HasData() bool {
	return slices.ContainsFunc(g.Spec.Resources, func(r config.Resource) bool { return r.Exclusive || r.Replicated })
}
