package consensus

import (
	"maps"
	"slices"

	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
)

// announcements holds the newest effect of each kind that is emitted only when it changes.
type announcements struct {
	members     protocol.Members
	configured  protocol.Configured
	timing      protocol.Timing
	publicState *state.State // on a witness: the state from which configured was computed
}

// AnnounceMembers emits Members if the nodes that this one talks to, or their addresses, have changed.
func (m *Member) AnnounceMembers() {
	m.removal.update()
	if !m.roster.needsIntroduction() {
		m.roster.introduced = introduction{}
	}
	nodes := m.Nodes()
	if more := m.roster.introducedNodes(); len(more) > 0 { // rare; avoids a copy in every Step
		nodes = slices.Concat(nodes, more)
	}
	if more := m.removal.contacts; len(more) > 0 {
		nodes = slices.Concat(nodes, more)
	}
	former := m.roster.current().former

	last := &m.announced.members
	if slices.EqualFunc(nodes, last.Nodes, sameMember) && maps.EqualFunc(former, last.Former, slices.Equal) {
		return
	}
	m.announced.members = protocol.Members{Nodes: nodes, Former: former}
	m.Emit(m.announced.members)
}

func sameMember(a, b config.Node) bool {
	return a.Name == b.Name && a.Witness == b.Witness && sameEndpoints(a, b)
}

func sameEndpoints(a, b config.Node) bool {
	return a.Port == b.Port && a.NAT == b.NAT && slices.Equal(a.Addresses, b.Addresses)
}

// Endpoints returns a copy of Nodes for the driver, which needs this node's addresses even if it is no member.
func (m *Member) Endpoints() []config.Node {
	nodes := slices.Clone(m.Nodes())
	if own, listed := m.file.Node(m.Self); listed && !m.HasNode(m.Self) {
		nodes = append(nodes, own) // the configuration that was to add this node has been replaced
	}
	return nodes
}

// tryFileAddresses helps a node whose addresses, or whose peers' addresses, have changed while it was off. The node's
// store has the old addresses, so the node could never get the new configuration. The file's addresses are announced
// once, and AnnounceMembers then announces the stored ones again. The driver keeps using former addresses until the
// current ones work, so a wrong file does no harm.
func (m *Member) tryFileAddresses(quorate func() bool) {
	nodes := m.Endpoints()
	differ := false
	for i, stored := range nodes {
		if n, ok := m.file.Node(stored.Name); ok && !sameEndpoints(n, stored) {
			nodes[i].Addresses = n.Addresses
			nodes[i].Port = n.Port
			nodes[i].NAT = n.NAT
			differ = true
		}
	}
	if differ && m.file.Name == m.Config().Name && !quorate() {
		m.announced.members.Nodes = nodes
		m.Emit(m.announced.members)
	}
}

// AnnounceSettings emits Configured and Timing, each if it has changed.
func (m *Member) AnnounceSettings() {
	switch {
	case !m.Log.HasState():
	case m.Log.OfWitness():
		m.announcePublicPart(m.Log.State)
	default:
		m.announceConfiguration(m.Log.State)
	}
	if timing := m.DriverTiming(); timing != m.announced.timing {
		m.announced.timing = timing
		m.Emit(timing)
	}
}

// DriverTiming returns the intervals that the driver must use now.
func (m *Member) DriverTiming() protocol.Timing {
	return protocol.Timing{Keepalive: m.Keepalive(), Deadtime: m.Deadtime(), Grace: m.Grace()}
}

func (m *Member) announceConfiguration(s *state.State) {
	now := protocol.Configured{Digest: s.Digest, Text: s.Source, Earlier: s.Digests}
	if s.Pending != nil {
		now.Pending = s.Pending.Digest
	}
	last := &m.announced.configured
	newest := func(digests []string) []string { return digests[max(0, len(digests)-1):] }
	sameVersion := len(last.Versions) > 0 && last.Versions[len(last.Versions)-1].Timestamp == s.ActiveVersion().Timestamp && now.Text == last.Text
	if sameVersion && now.Digest == last.Digest && now.Pending == last.Pending && slices.Equal(newest(now.Earlier), newest(last.Earlier)) {
		return
	}
	now.Versions = s.ConfigVersions()
	now.Earlier = slices.Clone(now.Earlier)
	m.announced.configured = now
	m.Emit(now)
}

// announcePublicPart is announceConfiguration for a witness, whose state is replaced with each update.
func (m *Member) announcePublicPart(s *state.State) {
	if s == m.announced.publicState {
		return
	}
	m.announced.publicState = s
	now := protocol.Configured{Digest: s.Config.Digest(), Public: true, PublicConfig: s.Config.Public()}
	if s.Pending != nil {
		now.Pending = s.Pending.Config.Digest()
	}
	if last := &m.announced.configured; now.Digest != last.Digest || now.Pending != last.Pending {
		m.announced.configured = now
		m.Emit(now)
	}
}
