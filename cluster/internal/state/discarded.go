package state

import (
	"slices"

	"haven/cluster/api"
)

// maxDiscardedRequests limits the requests that the status quotes for one node. The history has the others.
const maxDiscardedRequests = 5

// DiscardedRecord says that a node loses changes by its join. The history says so too, but nobody is alerted by the
// history for long, and it forgets. So the state keeps the changes until an operator acknowledges their loss.
type DiscardedRecord struct {
	Changes api.DiscardedChanges `json:"c" since:"7"`
}

// Requests returns the requests in the history.
func (s *State) Requests() []api.Notice {
	return slices.DeleteFunc(slices.Clone(s.History), func(n api.Notice) bool { return n.Kind != api.NoticeRequest })
}

// LostRequests returns those requests from another node's history that this log has never had. A request that is older
// than this whole history may merely have been forgotten. It counts only if it is a configuration that is unknown here.
func (s *State) LostRequests(requests []api.Notice) (lost []api.Notice) {
	for _, n := range requests {
		mayBeForgotten := len(s.History) >= maxHistory && n.Timestamp <= s.History[0].Timestamp
		isUnknownConfig := n.Digest != "" && n.Digest != s.Digest && !slices.Contains(s.Digests, n.Digest)
		if !hasNotice(s.History, n) && (!mayBeForgotten || isUnknownConfig) {
			lost = append(lost, n)
		}
	}
	return lost
}

// Discarded returns the record for the operators' requests that the joining node loses. ok is false if there are none.
func (r *JoinRecord) Discarded() (discarded *DiscardedRecord, ok bool) {
	changes := api.DiscardedChanges{Node: r.Node}
	for _, n := range r.Dropped {
		if isByOperator(n) {
			changes.Requests = append(changes.Requests, n.Text)
			changes.Configuration = changes.Configuration || n.Verb == api.RequestConfig
		}
	}
	changes.Requests = lastN(changes.Requests, maxDiscardedRequests)
	return &DiscardedRecord{Changes: changes}, len(changes.Requests) > 0
}

// isByOperator is false for the requests of Haven itself and of DRBD's handler, which nobody has to repeat.
func isByOperator(request api.Notice) bool {
	return request.By != "haven" && request.Verb != api.RequestNewest && request.Verb != api.RequestFence
}

func (r *DiscardedRecord) apply(s *State, at entryInfo) (api.Notice, bool) {
	changes := r.Changes
	changes.Timestamp = at.timestamp
	for _, earlier := range s.Discarded {
		if earlier.Node != changes.Node {
			continue
		}
		isRepeated := func(text string) bool { return slices.Contains(changes.Requests, text) }
		others := slices.DeleteFunc(slices.Clone(earlier.Requests), isRepeated)
		changes.Requests = lastN(slices.Concat(others, changes.Requests), maxDiscardedRequests)
		changes.Configuration = changes.Configuration || earlier.Configuration
	}
	s.clearDiscarded(changes.Node)
	s.Discarded = append(s.Discarded, changes)
	return api.Notice{}, true
}

// clearDiscarded forgets the changes that a node has lost, and reports whether there were any.
func (s *State) clearDiscarded(node string) bool {
	before := len(s.Discarded)
	s.Discarded = slices.DeleteFunc(slices.Clone(s.Discarded), func(d api.DiscardedChanges) bool { return d.Node == node })
	return len(s.Discarded) < before
}
