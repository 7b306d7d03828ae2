package cluster

import (
	"cmp"
	"maps"
	"slices"

	"haven/config"
)

// groupState is what the log says of one group.
type groupState struct {
	// Index is the newest entry about who owns the group: a grant, a release or
	// an adoption. It is the id of the grant.
	Index uint64 `json:"index"`
	Owner string `json:"owner,omitempty"`
	Last  string `json:"last,omitempty"` // the owner before a release; it has a claim
	// Ran are the nodes that may still run the group: its owner, and those before
	// it that nobody has heard stop.
	Ran []string `json:"ran,omitempty"`
	// Requires is the value stored with the newest grant: it stays in force
	// whatever the configuration says meanwhile.
	Requires config.Requires `json:"requires"`
	// Handed says that the owner before had just let go when it was granted: nobody else
	// can have its addresses.
	Handed bool `json:"handed,omitempty"`
	// Unproven says that the owner did not get the group by a grant that found it
	// stopped elsewhere: it keeps what runs, and starts nothing of it until every
	// other node is known to have stopped it (coordinator.confirm).
	Unproven bool `json:"unproven,omitempty"`

	Wanted  bool   `json:"wanted"`
	Halted  string `json:"halted,omitempty"`  // the failure that stopped it (on_failure = "stop")
	Restart bool   `json:"restart,omitempty"` // to be stopped and started again
	// Granted are the resources as they were when the owner was given the group: what runs
	// there until it is released.
	Granted []config.Resource `json:"granted,omitempty"`
	Removed bool              `json:"removed,omitempty"` // no longer configured; forgotten once stopped

	Maintenance bool `json:"maintenance,omitempty"`
	Unmanaged   bool `json:"unmanaged,omitempty"`

	Moved    string      `json:"moved,omitempty"`
	Visit    *visit      `json:"visit,omitempty"` // the move ends by itself
	Bans     []Ban       `json:"bans,omitempty"`
	Failures []Failure   `json:"failures,omitempty"`
	Blocks   []FailureOn `json:"blocks,omitempty"`
	// FencedNode is the node that was fenced because the group could not be stopped there.
	// Nobody else is for such a cause until it is known to be gone (mustFence).
	FencedNode string           `json:"fenced,omitempty"`
	Reported   map[string]int64 `json:"reported,omitempty"` // newest failure number applied, by node and daemon start
	Cleaned    uint64           `json:"cleaned,omitempty"`  // entry of the newest cleanup

	// Newest says who alone has the newest data of the group's resources (newest.go).
	Newest []newestCopy `json:"newest,omitempty"`
	// Insisted says that an operator accepts an older copy on the node of Moved.
	Insisted bool `json:"insisted,omitempty"`
	// Unchecked says that an operator wants it on the node of Moved whatever the
	// checks find there that it needs.
	Unchecked bool `json:"unchecked,omitempty"`

	Group config.Group `json:"group"` // the definition in force
	// Old are resources of earlier definitions that may still run somewhere: a
	// daemon that starts now has to know what else to stop.
	Old []config.Resource `json:"old,omitempty"`
}

func (g *groupState) grant(index uint64, node string, requires config.Requires, uncontested bool) {
	if before := cmp.Or(g.Owner, g.Last); uncontested && before != "" && before != g.FencedNode {
		g.FencedNode = "" // it has been stopped in good order since
	}
	g.Index, g.Owner, g.Requires, g.Restart, g.Unproven = index, node, requires, false, false
	g.Granted = g.Group.Resources
	if uncontested {
		g.Ran, g.Old = nil, nil
	}
	g.ran(node)
	if g.Insisted && g.Moved == node {
		g.Newest = nil // from here on it is this node's copy that counts
	}
	g.Insisted = false
	if g.Moved != node {
		g.Moved = "" // the node it was moved to could not keep it: nothing hidden stays behind
	}
}

// requires is the value stored with the newest grant. Where that is nothing, fencing counts
// as soon as it is configured: it needs nothing of the owner, which may not have heard of it.
func (g *groupState) requires() config.Requires {
	if g.Index == 0 || g.Requires == config.RequiresNothing && g.Group.Requires == config.RequiresFencing {
		return g.Group.Requires
	}
	return g.Requires
}

// redefined reports whether the group is to be restarted because its resources are others
// than those that run.
func (g *groupState) redefined() bool {
	return g.Restart && g.Owner != "" && g.Granted != nil && !sameResources(g.Granted, g.Group.Resources)
}

// grantedTo reports whether a node has been given the group with the definition that it is
// to go by.
func (g *groupState) grantedTo(node string) bool {
	return g.Owner == node && (!g.Restart || g.redefined()) && !g.Unproven
}

// definition is what a node goes by: the one in force, or what was granted to it as long as
// that stays as it was.
func (g *groupState) definition(node string) config.Group {
	def := g.Group
	if g.Owner == node && g.redefined() {
		def.Resources = g.Granted
	}
	return def
}

func (g *groupState) ran(node string) {
	if !slices.Contains(g.Ran, node) {
		g.Ran = append(g.Ran, node)
	}
}

// endedOn is told that the life of a node is over in which it may have run the group.
func (g *groupState) endedOn(node string) {
	g.Ran = slices.DeleteFunc(g.Ran, func(n string) bool { return n == node && n != g.Owner })
}

func (g *groupState) preferred() []string {
	return g.Group.Nodes[:min(g.Group.Preferred, len(g.Group.Nodes))]
}

func (g *groupState) resource(name string) (config.Resource, bool) {
	i := slices.IndexFunc(g.Group.Resources, func(r config.Resource) bool { return r.Name == name })
	if i < 0 {
		return config.Resource{}, false
	}
	return g.Group.Resources[i], true
}

func (g *groupState) banned(node string) bool {
	return slices.ContainsFunc(g.Bans, func(b Ban) bool { return b.Node == node })
}

// had reports whether one of the resources was in the group before the configuration
// changed, and may still run for that one.
func (g *groupState) had(resources []config.Resource) bool {
	left := g.Old
	if g.Removed {
		left = append(slices.Clone(left), g.Group.Resources...)
	}
	return slices.ContainsFunc(left, func(r config.Resource) bool { return among(r, resources) })
}

// among reports whether a resource is one of a list, by whatever name and with whatever
// options.
func among(r config.Resource, list []config.Resource) bool {
	return slices.ContainsFunc(list, func(x config.Resource) bool {
		return x.Agent == r.Agent && slices.Equal(x.Args, r.Args) && maps.Equal(x.Params, r.Params) ||
			slices.ContainsFunc(x.Claims, func(claim string) bool { return slices.Contains(r.Claims, claim) })
	})
}

// sameResources reports whether the running resources need not be touched:
// timeouts and policies may differ.
func sameResources(a, b []config.Resource) bool {
	return slices.EqualFunc(a, b, func(x, y config.Resource) bool {
		return x.Name == y.Name && x.Agent == y.Agent && slices.Equal(x.Args, y.Args) && maps.Equal(x.Params, y.Params)
	})
}

// mayRunOn reports whether the node has been given the group and was not heard
// to stop it since.
func (g *groupState) mayRunOn(node string) bool {
	return g.Owner == node || slices.Contains(g.Ran, node)
}

// everything is the group with the resources of earlier definitions that may
// still run somewhere.
func (g *groupState) everything() config.Group {
	all := g.Group
	all.Resources = append(slices.Clone(all.Resources), g.Old...)
	return all
}
