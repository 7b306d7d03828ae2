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
func (r *Member) AnnounceMembers() {
	r.Removal.Update()
	nodes := r.Nodes()
	if more := r.Roster.IntroducedNodes(); len(more) > 0 { // rare; avoids a copy in every Step
		nodes = slices.Concat(nodes, more)
	}
	if more := r.Removal.TalksTo; len(more) > 0 {
		nodes = slices.Concat(nodes, more)
	}
	former := r.Roster.current().former

	last := &r.announced.members
	if slices.EqualFunc(nodes, last.Nodes, sameMember) && maps.EqualFunc(former, last.Former, slices.Equal) {
		return
	}
	r.announced.members = protocol.Members{Nodes: nodes, Former: former}
	r.Emit(r.announced.members)
}

func sameMember(a, b config.Node) bool {
	return a.Name == b.Name && a.Witness == b.Witness && sameEndpoints(a, b)
}

func sameEndpoints(a, b config.Node) bool {
	return a.Port == b.Port && a.NAT == b.NAT && slices.Equal(a.Addresses, b.Addresses)
}

// Endpoints returns a copy of Nodes for the driver, which needs this node's addresses even if it is no member.
func (r *Member) Endpoints() []config.Node {
	nodes := slices.Clone(r.Nodes())
	if own, listed := r.File.Node(r.Self); listed && !r.HasNode(r.Self) {
		nodes = append(nodes, own) // the configuration that was to add this node has been replaced
	}
	return nodes
}

// tryFileAddresses helps a node whose addresses, or whose peers' addresses, have changed while it was
// off. Its store has the old ones, so it could never get the new configuration. It announces the file's
// addresses once, and AnnounceMembers then announces the stored ones again. The driver keeps using
// former addresses until the current ones work, so a wrong file does no harm.
func (r *Member) tryFileAddresses(quorate func() bool) {
	nodes := r.Endpoints()
	differ := false
	for i, stored := range nodes {
		if n, ok := r.File.Node(stored.Name); ok && !sameEndpoints(n, stored) {
			nodes[i].Addresses = n.Addresses
			nodes[i].Port = n.Port
			nodes[i].NAT = n.NAT
			differ = true
		}
	}
	if differ && r.File.Name == r.Config().Name && !quorate() {
		r.announced.members.Nodes = nodes
		r.Emit(r.announced.members)
	}
}

// AnnounceSettings emits Configured and Timing, each if it has changed.
func (r *Member) AnnounceSettings() {
	switch {
	case !r.Log.HasState():
	case r.Log.OfWitness():
		r.announcePublicPart(r.Log.State)
	default:
		r.announceConfiguration(r.Log.State)
	}
	if timing := r.DriverTiming(); timing != r.announced.timing {
		r.announced.timing = timing
		r.Emit(timing)
	}
}

// DriverTiming returns the intervals that the driver must use now.
func (r *Member) DriverTiming() protocol.Timing {
	return protocol.Timing{Keepalive: r.Keepalive(), Deadtime: r.Deadtime(), Grace: r.Grace()}
}

func (r *Member) announceConfiguration(s *state.State) {
	now := protocol.Configured{Digest: s.Digest, Text: s.Source, Earlier: s.Digests}
	if s.Pending != nil {
		now.Pending = s.Pending.Digest
	}
	last := &r.announced.configured
	newest := func(digests []string) []string { return digests[max(0, len(digests)-1):] }
	if now.Digest == last.Digest && now.Pending == last.Pending && slices.Equal(newest(now.Earlier), newest(last.Earlier)) {
		return
	}
	now.Earlier = slices.Clone(now.Earlier)
	r.announced.configured = now
	r.Emit(now)
}

// announcePublicPart is announceConfiguration for a witness, whose state is replaced with each update.
func (r *Member) announcePublicPart(s *state.State) {
	if s == r.announced.publicState {
		return
	}
	r.announced.publicState = s
	now := protocol.Configured{Digest: s.Config.Digest(), Public: true, PublicConfig: s.Config.Public()}
	if s.Pending != nil {
		now.Pending = s.Pending.Config.Digest()
	}
	if last := &r.announced.configured; now.Digest != last.Digest || now.Pending != last.Pending {
		r.announced.configured = now
		r.Emit(now)
	}
}
