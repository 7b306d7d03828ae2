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
	member     *Member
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

// NodeNames returns the names of Nodes. Callers must not modify the slice.
func (m *Member) NodeNames() []string { return m.roster.current().names }

// OtherNodes returns NodeNames without this node.
func (m *Member) OtherNodes() []string {
	return slices.DeleteFunc(slices.Clone(m.NodeNames()), func(n string) bool { return n == m.Self })
}

// HasNode reports whether name is one of Nodes.
func (m *Member) HasNode(name string) bool { return slices.Contains(m.roster.current().names, name) }

// Nodes returns the members: the nodes of the active configuration and of a pending one, and removed
// nodes that have not left yet. Callers must not modify the slice.
func (m *Member) Nodes() []config.Node { return m.roster.current().nodes }

// accepts reports whether a node is a member, or has been introduced as one.
func (ro *roster) accepts(name string) bool {
	return ro.member.HasNode(name) || containsNode(ro.introducedNodes(), name)
}

func containsNode(nodes []config.Node, name string) bool {
	return slices.ContainsFunc(nodes, func(n config.Node) bool { return n.Name == name })
}

// current returns the cache, after bringing it up to date.
func (ro *roster) current() *membership {
	m := ro.member
	cache := &ro.cache
	if m.Log.HasState() && cache.state == m.Log.State && cache.applied == m.Log.Applied {
		return cache
	}
	*cache = membership{nodes: ro.collectNodes(), former: m.KnownState().FormerAddresses()}
	if m.Log != nil {
		cache.state = m.Log.State
		cache.applied = m.Log.Applied
	}
	for _, n := range cache.nodes {
		cache.names = append(cache.names, n.Name)
	}
	return cache
}

func (ro *roster) collectNodes() []config.Node {
	m := ro.member
	nodes := slices.Clone(m.Config().Nodes)
	add := func(n config.Node) {
		if !containsNode(nodes, n.Name) {
			nodes = append(nodes, n)
		}
	}
	s := m.KnownState()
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
	m := ro.member
	follows := m.Log != nil && m.Lead == nil && m.hasRecentHeartbeat()
	if follows && m.Follow.From != to && m.Log.HasState() {
		m.Send(to, protocol.Message{Introduction: ro.introduction()})
	}
}

func (ro *roster) introduction() *protocol.Introduction {
	s := ro.member.Log.State
	if s.Witness != nil {
		return &protocol.Introduction{Sealed: s.Witness.Introduction}
	}
	return &protocol.Introduction{Index: s.ConfigIndex, Nodes: ro.current().nodes}
}

// sealedIntroduction returns the Introduction that a witness passes on.
func (ro *roster) sealedIntroduction() []byte {
	b, _ := json.Marshal(ro.introduction()) // never fails
	return ro.member.seal(b, "introduction")
}

// openIntroduction returns what a node has sealed in a witness's Introduction, or nil.
func (ro *roster) openIntroduction(sealed *protocol.Introduction) *protocol.Introduction {
	m := ro.member
	if m.IsWitness(m.Self) {
		return nil
	}
	plain, err := m.unseal(sealed.Sealed, "introduction")
	if err != nil {
		return nil
	}
	var opened *protocol.Introduction
	_ = json.Unmarshal(plain, &opened) // the seal proves that a node has written this JSON
	return opened
}

// handleIntroduction keeps an Introduction, unless it is outdated or from another lineage.
func (ro *roster) handleIntroduction(msg *protocol.Message) {
	m := ro.member
	i := msg.Introduction
	old := &ro.introduced
	foreign := m.identity.Lineage != "" && m.identity.Lineage != msg.Lineage
	outdated := old.lineage == msg.Lineage && old.index > i.Index
	if !foreign && !outdated {
		ro.introduced = introduction{msg.Lineage, i.Index, i.Nodes}
	}
}

// introducedNodes returns the nodes known only from an Introduction. This node accepts their
// messages until it has that configuration itself. The introduced nodes count for neither votes nor placement,
// and are forgotten when this node becomes coordinator.
func (ro *roster) introducedNodes() []config.Node {
	m := ro.member
	if !ro.needsIntroduction() {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(ro.introduced.nodes), func(n config.Node) bool { return m.HasNode(n.Name) })
}

// needsIntroduction reports whether this node has an Introduction that is newer than its own configuration.
func (ro *roster) needsIntroduction() bool {
	m := ro.member
	i := &ro.introduced
	if len(i.nodes) == 0 || m.Lead != nil {
		return false
	}
	foreign := m.Log != nil && m.identity.Lineage != i.lineage
	caughtUp := m.Log.HasState() && m.Log.State.ConfigIndex >= i.index
	return !foreign && !caughtUp
}
