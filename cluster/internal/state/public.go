package state

import "haven/internal/diag"

// A witness cannot apply the log, which is encrypted. The coordinator sends the public part of the state instead.
// Public copies an explicit list of fields, so a new field is private by default.

// WitnessState is what only the state of a witness has.
type WitnessState struct {
	StateIndex   uint64 `json:"briefed"`                // the entry after which the coordinator had this state
	Introduction []byte `json:"introduction,omitempty"` // a sealed protocol.Introduction
	Snapshot     []byte `json:"snapshot,omitempty"`     // sealed: the whole state at the start of the witness's log
	Key          string `json:"key,omitempty"`          // the KeyMark of Snapshot
}

// Public returns what a witness may know of the state, with the history after the given entry. The result shares
// slices with s.
func (s *State) Public(after uint64) *State {
	p := &State{
		ClusterVersion: s.ClusterVersion,
		Lineage:        s.Lineage,
		Parent:         s.Parent,
		Superseded:     s.Superseded,
		Ancestors:      s.Ancestors,
		Forks:          s.Forks,
		Recovered:      s.Recovered,
		Config:         *s.Config.Public(),
		ConfigIndex:    s.ConfigIndex,
		Digest:         s.Digest,
		StoreDelay:     s.StoreDelay,
		Retimed:        s.Retimed,
		Removed:        s.Removed,
		Voters:         s.Voters,
		Learners:       s.Learners,
		Maintenance:    s.Maintenance,
		Stop:           s.Stop,
		Nodes:          map[string]*Node{},
		Groups:         map[string]*Group{},
	}
	if c := s.Pending; c != nil {
		p.Pending = &PendingConfig{Index: c.Index, Config: *c.Config.Public(), Digest: c.Digest}
	}
	for name, n := range s.Nodes {
		p.Nodes[name] = &Node{
			RaftID:      n.RaftID,
			Joined:      n.Joined,
			Boot:        n.Boot,
			RunID:       n.RunID,
			EverJoined:  n.EverJoined,
			Standby:     n.Standby,
			Rebooting:   n.Rebooting,
			Maintenance: n.Maintenance,
			FencedBoot:  n.FencedBoot,
			Retired:     n.Retired,
			Forgotten:   n.Forgotten,
			Predecessor: n.Predecessor,
		}
	}
	for _, n := range s.History {
		if n.Index > after || after == 0 {
			p.History = append(p.History, diag.Hide(n))
		}
	}
	return p
}
