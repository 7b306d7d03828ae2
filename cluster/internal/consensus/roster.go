package consensus

import (
	"encoding/json"
	"maps"
	"slices"

	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
)

// roster knows which nodes this one talks to.
type roster struct {
	replica    *Member
	cache      membership
	introduced introduction
}

// membership caches the members as of an applied index. Every message needs them.
type membership struct {
	state   *state.State
	applied uint64
	nodes   []config.Node
	names   []string
	former  map[string][]string // see Members.Former
}

// NodeNames returns the names of Nodes, in a new slice.
func (r *Member) NodeNames() []string { return slices.Clone(r.Roster.current().names) }

// OtherNodes returns NodeNames without this node.
func (r *Member) OtherNodes() []string {
	return slices.DeleteFunc(r.NodeNames(), func(n string) bool { return n == r.Self })
}

// HasNode reports whether name is one of Nodes.
func (r *Member) HasNode(name string) bool { return slices.Contains(r.Roster.current().names, name) }

// Nodes returns the members: the nodes of the configuration in force and of a pending one, and removed
// nodes that have not left yet. Callers must not modify the slice.
func (r *Member) Nodes() []config.Node { return r.Roster.current().nodes }

// accepts reports whether a node is a member, or has been introduced as one.
func (ro *roster) accepts(name string) bool {
	return ro.replica.HasNode(name) || slices.ContainsFunc(ro.IntroducedNodes(), func(n config.Node) bool { return n.Name == name })
}

// current returns the cache, after bringing it up to date.
func (ro *roster) current() *membership {
	r := ro.replica
	cache := &ro.cache
	if r.Log.HasState() && cache.state == r.Log.State && cache.applied == r.Log.Applied {
		return cache
	}
	*cache = membership{nodes: ro.find(), former: r.Known().FormerAddresses()}
	if r.Log != nil {
		cache.state = r.Log.State
		cache.applied = r.Log.Applied
	}
	for _, n := range cache.nodes {
		cache.names = append(cache.names, n.Name)
	}
	return cache
}

func (ro *roster) find() []config.Node {
	r := ro.replica
	nodes := slices.Clone(r.Config().Nodes)
	add := func(n config.Node) {
		if !slices.ContainsFunc(nodes, func(m config.Node) bool { return m.Name == n.Name }) {
			nodes = append(nodes, n)
		}
	}
	s := r.Known()
	if s == nil {
		return nodes
	}
	if s.Pending != nil {
		for _, n := range s.Pending.Config.Nodes {
			add(n)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.Nodes)) {
		if n := s.Nodes[name].Retired; n != nil {
			add(*n)
		}
	}
	return nodes
}

// introduction is the newest Introduction that this node has received.
type introduction struct {
	lineage string
	index   uint64
	nodes   []config.Node
}

// introduce sends the current members to a node that has no coordinator. The coordinator may
// have been added while that node was away, and be unknown to it.
func (ro *roster) introduce(to string) {
	r := ro.replica
	if r.Log != nil && r.Lead == nil && r.beatLately() && r.Follow.From != to && r.Log.Applied > 0 {
		r.Send(to, protocol.Message{Introduction: ro.introduction()})
	}
}

func (ro *roster) introduction() *protocol.Introduction {
	s := ro.replica.Log.State
	if s.Witness != nil {
		return &protocol.Introduction{Sealed: s.Witness.Introduction}
	}
	return &protocol.Introduction{Index: s.ConfigIndex, Nodes: ro.current().nodes}
}

// sealedIntroduction returns the Introduction that a witness passes on.
func (ro *roster) sealedIntroduction() []byte {
	b, _ := json.Marshal(ro.introduction()) // never fails
	return ro.replica.seal(b, "introduction")
}

// openIntroduction returns what a node has sealed in a witness's Introduction, or nil.
func (ro *roster) openIntroduction(sealed *protocol.Introduction) (i *protocol.Introduction) {
	if r := ro.replica; !r.IsWitness(r.Self) {
		if b, err := r.unseal(sealed.Sealed, "introduction"); err == nil {
			_ = json.Unmarshal(b, &i) // a node has written it
		}
	}
	return i
}

// IntroducedBy keeps an Introduction, unless it is outdated or from another lineage.
func (ro *roster) IntroducedBy(m *protocol.Message) {
	r := ro.replica
	i := m.Introduction
	old := &ro.introduced
	if (r.ID.Lineage == "" || r.ID.Lineage == m.Lineage) && (old.lineage != m.Lineage || old.index <= i.Index) {
		ro.introduced = introduction{m.Lineage, i.Index, i.Nodes}
	}
}

// IntroducedNodes returns the nodes known only from an Introduction. This node accepts their
// messages until it has that configuration itself. They count for neither votes nor placement,
// and are forgotten when this node becomes coordinator.
func (ro *roster) IntroducedNodes() []config.Node {
	r := ro.replica
	i := &ro.introduced
	if len(i.nodes) == 0 {
		return nil
	}
	if r.Lead != nil || r.Log != nil && (r.ID.Lineage != i.lineage || r.Log.Applied > 0 && r.Log.State.ConfigIndex >= i.index) {
		*i = introduction{}
		return nil
	}
	return slices.DeleteFunc(slices.Clone(i.nodes), func(n config.Node) bool { return r.HasNode(n.Name) })
}
