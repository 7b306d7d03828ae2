package local

import (
	"time"

	"haven/cluster/api"
	"haven/internal/clock"
)

// Another manager that still runs undoes what Haven does, and Haven undoes that in turn. Each round is over
// at once, so no state shows it. This node therefore counts the rounds.

const (
	interferenceThreshold = 3           // fewer may be an operator's doing, or the last acts of a manager that is exiting
	interferenceWindow    = time.Minute // how long the rounds count after the last one
)

// interference counts how often a change of one resource was undone.
type interference struct {
	count   int
	last    clock.Instant
	removes bool // the other manager removes the resource; otherwise it starts it
}

// recordInterference counts a round.
func (ln *Node) recordInterference(lg *localGroup, lr *localResource, removes bool) {
	r := &lr.interference
	if r.removes != removes {
		*r = interference{removes: removes}
	}
	r.count++
	r.last = ln.Now
	ln.InvalidateGroup(lg.name)
}

// expireInterference forgets the rounds when no more come.
func (ln *Node) expireInterference(lg *localGroup) {
	for _, lr := range lg.resources {
		if lr.interference.count > 0 && ln.isDue(lr.interference.last.Add(interferenceWindow)) {
			lr.interference = interference{}
		}
	}
}

// interferenceOf returns GroupReport.Interference.
func (ln *Node) interferenceOf(lg *localGroup) (all []api.Interference) {
	for _, lr := range lg.resources {
		if lr.interference.count >= interferenceThreshold {
			all = append(all, api.Interference{Node: ln.Self, Resource: lr.def.Name, Removes: lr.interference.removes})
		}
	}
	return all
}
