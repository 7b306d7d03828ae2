package state

import (
	"slices"

	"haven/cluster/api"
)

// recordHardware records the hardware of a boot that joins. If that boot was replaced
// for a while and is back, it reports its groups itself again, and their blocks end.
func (s *State) recordHardware(ns *Node, r *JoinRecord) {
	if r.Hardware != (api.Hardware{}) {
		ns.Hardware = r.Hardware
	}
	for _, g := range s.Groups {
		g.Blocks = slices.DeleteFunc(g.Blocks, func(b api.BlockingFailure) bool {
			return b.Replaced && b.Node == r.Node && b.Boot == r.Boot
		})
	}
}
