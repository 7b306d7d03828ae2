package state

import "time"

// RaceDelay returns how long one of two nodes waits before it fences its peer, so that they do not fence each other.
//
// The delay is (2a + c) × fence_delay. a is 1 on the node that owns fewer groups; c is 1 on
// the node that comes later in [nodes]. One side gets 0 or 2 and the other 1 or 3, so they
// differ by at least one fence_delay, which is enough for the faster node to finish.
//
// During a change of timing the two may have different units and deadtimes. The first node then has
// 0 and the other one 3 of the longest unit, which keeps them apart whatever the peer knows.
func (s *State) RaceDelay(self, boot, peer string) time.Duration {
	unit := s.RaceUnit()
	mine, theirs := 0, 0
	for _, g := range s.Groups {
		switch g.Owner {
		case self:
			mine++
		case peer:
			theirs++
		}
	}

	factor := time.Duration(0)
	if job := s.Node(self).Fencing; job != nil && job.Boot == boot {
		factor = 4 // the log wants this node fenced
	}
	later := s.Config.Rank(self) > s.Config.Rank(peer)
	fewer := mine < theirs
	if s.TimingIsChanging() {
		fewer = later
	}
	if fewer {
		factor += 2
	}
	if later {
		factor++
	}
	return factor * unit
}

// RaceUnit returns the unit of RaceDelay. It is the same on both nodes, because it depends only on the
// configuration. During a change of timing it is the longest since the change began.
func (s *State) RaceUnit() time.Duration {
	unit := max(s.Config.FenceDelay, s.Config.Deadtime)
	if s.TimingIsChanging() {
		return max(unit, s.OldRaceUnit)
	}
	return unit
}
