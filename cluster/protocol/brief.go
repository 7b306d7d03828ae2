package protocol

import (
	"maps"

	"haven/cluster/api"
)

// WitnessProgress is what a witness has, as it says in each Answer.
type WitnessProgress struct {
	StateIndex uint64 `json:"b"` // index of its newest brief
	Snapshot   uint64 `json:"s"` // index of its sealed snapshot
	Key        string `json:"k"` // names the key that this is sealed with
}

// Public returns what a witness may see of a view: names, states and numbers.
func (v *View) Public() *View {
	p := &View{Base: v.Base, At: v.At, Total: v.Total, Status: api.Status{
		Version: v.Version, Cluster: v.Cluster, Node: v.Node, Coordinator: v.Coordinator, Term: v.Term, Index: v.Index, Quorum: v.Quorum, Alone: v.Alone,
		FailureTolerance: v.FailureTolerance, LogID: v.LogID, Digest: v.Digest, LogUnwritable: v.LogUnwritable, Lag: v.Lag, Removed: v.Removed, DuplicateNodes: v.DuplicateNodes,
		Maintenance: v.Maintenance, OrderedBy: maps.Clone(v.OrderedBy), ServerOrders: v.ServerOrders, Pending: v.Pending, Timing: v.Timing,
		Recovered: v.Recovered, Nodes: api.Each(v.Nodes, api.NodeStatus.Public), Groups: api.Each(v.Groups, api.GroupStatus.Public),
	}}
	p.Checks = api.Each(v.Checks, func(c api.CheckStatus) api.CheckStatus {
		return api.CheckStatus{Name: c.Name, Node: c.Node, State: c.State, Reason: api.Hidden(c.Reason), Since: c.Since, Group: c.Group}
	})
	return p
}
