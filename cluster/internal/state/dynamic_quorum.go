package state

import (
	"slices"
	"strings"

	"haven/config"
)

// Lost nodes lose their votes. A cluster of three or more can shrink to two voters, and the
// rules for two nodes then apply to them.

// QuorumConfig returns the configuration that decides about quorum: the one in force or, if only
// two voters remain, a copy in which only they vote.
func (s *State) QuorumConfig() *config.Cluster {
	if s.quorumCache != nil {
		return s.quorumCache
	}
	s.quorumCache = &s.Config
	remaining := s.RemainingVoters()
	if len(remaining) == 2 && len(s.Voters) <= 2 && len(s.Config.Voters()) > 2 {
		if p := s.Pair(remaining); p.Reason == "" {
			s.quorumCache = p.config
		}
	}
	return s.quorumCache
}

// RemainingVoters returns the configured voters that still vote, plus the peer of a sole
// voter.
func (s *State) RemainingVoters() []string {
	return slices.DeleteFunc(s.Config.Voters(), func(n string) bool {
		return !s.IsVoter(s.Node(n).RaftID) && (len(s.Voters) != 1 || n != s.AbsentPeer)
	})
}

// Pair is the configuration reduced to two voters.
type Pair struct {
	config *config.Cluster
	Reason string // why neither may continue without the other; empty if both may
}

// Pair checks whether two nodes of a larger cluster may act as a two-node cluster. That
// configuration must be valid, so groups that require quorum or fencing stay safe.
func (s *State) Pair(nodes []string) Pair {
	key := strings.Join(nodes, " ")
	p, known := s.pairCache[key]
	if !known {
		p.config, p.Reason = s.Config.Pair(nodes[0], nodes[1])
		if s.Config.TwoNode == config.StopAlone {
			p.Reason = `two_node = "stop"`
		}
		if s.pairCache == nil {
			s.pairCache = map[string]Pair{}
		}
		s.pairCache[key] = p
	}
	return p
}
