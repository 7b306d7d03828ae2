package local

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
)

// Adjacent addresses in a group do not depend on each other. So they are probed, started and stopped together, and the
// failure of one address does not affect the others. Such a sequence of addresses is called a stage, and any other
// resource is a stage by itself. The stages of a group start in order, and stop in reverse order.

// stage returns the half-open range of the stage that contains the i-th resource.
func (lg *localGroup) stage(i int) (from, to int) {
	from = i
	to = i + 1
	if lg.resources[i].def.PlainAddress() {
		for from > 0 && lg.resources[from-1].def.PlainAddress() {
			from--
		}
		for to < len(lg.resources) && lg.resources[to].def.PlainAddress() {
			to++
		}
	}
	return from, to
}

// indexesWhere returns the indexes of the matching resources in the range [from, to).
func (lg *localGroup) indexesWhere(from, to int, matches func(*localResource) bool) (found []int) {
	for i := from; i < to; i++ {
		if matches(lg.resources[i]) {
			found = append(found, i)
		}
	}
	return found
}

// inState returns a predicate that matches the resources in any of the given states.
func inState(states ...api.ResourceState) func(*localResource) bool {
	return func(lr *localResource) bool { return slices.Contains(states, lr.state()) }
}

// batch is a set of operations that have the same action and begin together. The results are handled when the last
// result arrives. So a group advances and is reported once for each stage, and not once for each address.
type batch struct {
	group     *localGroup
	action    api.Action
	began     clock.Instant
	slow      bool   // the batch has taken longer than slowOperation
	progress  string // the newest Progressed.Text
	first     uint64 // the ID of the first operation; the other IDs are consecutive
	members   []*localResource
	results   []protocol.Result
	remaining int // results still to come
	cancelled bool
	abandoned bool   // the resources belong to another group now; see abandonOperations
	forStart  string // the start for which these monitors are made; see localGroup.currentStart
	adoptable bool   // these monitors began while the group could be adopted
}

// beginBatch emits an operation for each member, and returns the ID of the first. prepare fills in each operation.
func (ln *Node) beginBatch(
	lg *localGroup, a api.Action, members []int, prepare func(*localResource, *protocol.Operation),
) uint64 {
	b := &batch{
		group:     lg,
		action:    a,
		began:     ln.Now,
		first:     ln.OpSeq + 1,
		results:   make([]protocol.Result, len(members)),
		remaining: len(members),
	}
	for _, i := range members {
		lr := lg.resources[i]
		b.members = append(b.members, lr)
		ln.OpSeq++
		ln.batches[ln.OpSeq] = b
		op := protocol.Operation{
			ID:       ln.OpSeq,
			Action:   a,
			Group:    lg.name,
			Resource: lr.def,
			Earlier:  lg.def.Resources[:i:i],
			Later:    lg.def.Resources[i+1:],
			Timeout:  timeoutOf(&lr.def, a),
		}
		prepare(lr, &op)
		ln.Emit(protocol.Operate{Operation: op})
	}
	return b.first
}

func timeoutOf(r *config.Resource, a api.Action) time.Duration {
	switch a {
	case api.Start:
		return r.StartTimeout
	case api.Stop:
		return r.StopTimeout
	}
	return r.MonitorTimeout
}

// cancelBatch cancels the unfinished operations of the batch that contains the operation id.
func (ln *Node) cancelBatch(id uint64) {
	b := ln.batches[id]
	if b.cancelled {
		return
	}
	b.cancelled = true
	for k, result := range b.results {
		if result.ID == 0 {
			ln.Emit(protocol.Cancel{ID: b.first + uint64(k)})
		}
	}
}

// collectResult records the result of an operation, and returns the operation's batch if the batch is now complete.
// Otherwise the return value is nil.
func (ln *Node) collectResult(ev protocol.Result) *batch {
	b := ln.batches[ev.ID]
	if b == nil || b.results[ev.ID-b.first].ID != 0 {
		return nil
	}
	b.results[ev.ID-b.first] = ev
	b.remaining--
	if b.remaining > 0 {
		return nil
	}
	for _, result := range b.results {
		delete(ln.batches, result.ID)
	}
	return b
}
