package legacy

import (
	"slices"

	"haven/cluster/api"
	"haven/config"
)

// VoterChange gives a raft id a new role. If that is neither Voter nor Learner, the id is removed.
type VoterChange struct {
	ID      uint64
	Node    string // the node that has this id; empty if the entry does not say
	Voter   bool
	Learner bool
}

// ApplyVoterChange is Apply for an entry that changes raft's configuration.
func (s *State) ApplyVoterChange(index uint64, change VoterChange) {
	before := len(s.Voters)
	s.Voters = withID(s.Voters, change.ID, change.Voter)
	s.Learners = withID(s.Learners, change.ID, change.Learner)
	if before > 2 && len(s.Voters) == 2 {
		s.PairIndex = index
	}
	s.NextID = max(s.NextID, change.ID+1)
	if change.Node == "" {
		return
	}

	n := s.ensureNode(change.Node)
	switch {
	case change.Voter || change.Learner:
		n.RaftID = change.ID
	case n.RaftID == change.ID:
		n.RaftID = 0
		n.Forgotten = false
	}
}

// withID returns a sorted copy of ids that has id if included is set, and lacks it otherwise.
func withID(ids []uint64, id uint64, included bool) []uint64 {
	ids = slices.DeleteFunc(slices.Clone(ids), func(other uint64) bool { return other == id })
	if included {
		ids = append(ids, id)
	}
	return slices.Sorted(slices.Values(ids))
}

// IsVoter reports whether the raft id has a vote.
func (s *State) IsVoter(id uint64) bool { return id != 0 && slices.Contains(s.Voters, id) }

// OfflineRecord says that the voter Node has been silent for a minute, or that it answers again.
type OfflineRecord struct {
	Node    string `json:"n,omitempty"`
	Offline bool   `json:"o,omitempty"`
}

func (r *OfflineRecord) apply(s *State, _ entryInfo) (api.Notice, bool) {
	ns := s.Nodes[r.Node]
	if ns == nil {
		return api.Notice{}, false
	}
	ns.Offline = r.Offline
	return api.Notice{}, true
}

// fencesAtBoot reports whether one of a pair that boots alone fences its peer, and so continues without an operator.
func fencesAtBoot(c *config.Cluster) bool {
	return c.BootAlone == config.BootFence && c.UsesTwoNodeFencing()
}

// UnconfirmedNodes returns the configured nodes that are Node.Unconfirmed.
func UnconfirmedNodes(s *State) (nodes []string) {
	for _, n := range s.Config.Nodes {
		if s.Node(n.Name).Unconfirmed {
			nodes = append(nodes, n.Name)
		}
	}
	return nodes
}

// ConfirmedByJoin returns the unconfirmed nodes that the sole voter no longer waits for once member has joined it.
//
// That is all of them, since no node has continued unless an operator confirmed that the others were off. A peer that
// fences at its boot needs no operator, and may have fenced member too. Only its own join tells what it has done.
func ConfirmedByJoin(s *State, member string) []string {
	mayHaveContinued := func(node string) bool {
		return node != member && fencesAtBoot(&s.Config) && slices.Contains(s.Config.Voters(), node)
	}
	return slices.DeleteFunc(UnconfirmedNodes(s), mayHaveContinued)
}

// updateUnconfirmed marks the other nodes when the sole voter has booted alone, and clears marks when another member
// joins.
func (s *State) updateUnconfirmed(r *JoinRecord) {
	if r.BootedAlone {
		for name, ns := range s.Nodes {
			ns.Unconfirmed = name != r.Node && !s.Config.IsWitness(name)
		}
		return
	}
	isSoleVoter := len(s.Voters) == 1 && s.IsVoter(s.Node(r.Node).RaftID)
	if isSoleVoter {
		return
	}
	for _, name := range ConfirmedByJoin(s, r.Node) {
		s.Nodes[name].Unconfirmed = false
	}
}
