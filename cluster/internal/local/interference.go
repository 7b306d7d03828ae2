package local

import (
	"time"

	"haven/cluster/api"
	"haven/internal/clock"
)

// Another cluster manager that still runs may undo Haven's starts and stops, and Haven then undoes that manager's
// changes. Each such round ends too quickly to appear in the status. This node therefore counts the rounds.

const (
	interferenceThreshold = 3           // fewer rounds may be caused by an operator, or by a manager that is exiting
	interferenceWindow    = time.Minute // how long the count is kept after the last round
)

// interference counts how often a change of one resource was undone.
type interference struct {
	count   int
	last    clock.Instant
	removes bool // true if the other manager removes the resource, false if that manager starts the resource
}

// recordInterference counts one start or removal of a resource by something other than Haven.
func (ln *Node) recordInterference(lg *localGroup, lr *localResource, removes bool) {
	r := &lr.interference
	if r.removes != removes {
		*r = interference{removes: removes}
	}
	r.count++
	r.last = ln.Now
	ln.InvalidateGroup(lg.name)
}

// expireInterference resets the count of each resource that has seen no interference for interferenceWindow.
func (ln *Node) expireInterference(lg *localGroup) {
	for _, lr := range lg.resources {
		if lr.interference.count > 0 && ln.IsDue(lr.interference.last.Add(interferenceWindow)) {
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
