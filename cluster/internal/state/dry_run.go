package state

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/cluster/replication"
	"haven/config"
)

// WithRequests returns a deep copy of the state in which the requests have been applied, from the entry index on.
// A fencing counts as successful.
func (s *State) WithRequests(index uint64, requests []api.Request) *State {
	short := *s // without the parts that are large, and that no decision reads
	short.History = nil
	short.Source = ""
	short.Versions = nil
	trial := short.Clone()
	for _, req := range requests {
		req.ID = fmt.Sprintf("dry run %d", index)
		if req.Verb == api.RequestFence {
			req.Verb = api.RequestConfirm
		}
		record := RequestRecord{Request: req}
		record.apply(trial, entryInfo{index: index})
		if req.Loses != "" {
			trial = trial.WithDataAccepted(trial.Groups[req.Group], req.Node)
		}
		index++
	}
	return trial
}

// WithDataAccepted returns a state in which a node's data of the group counts as current, as after the grant of a
// forced move. The result is only for predictions, and shares everything but the records of storage with s.
func (s *State) WithDataAccepted(g *Group, node string) *State {
	trial := *s
	trial.Storage = slices.Clone(s.Storage)
	trial.acceptCopy(0, g, node)
	*trial.DatabaseOf(g) = Database{Primary: replication.On(node)}
	return &trial
}

// Itemize adds to a transition what happens to each resource, and how long that can take by the timeouts.
// old and g are the group before and after the change; old may be nil.
func Itemize(t *api.Transition, old, g *Group) {
	var ch LineChange
	if old != nil && old.Owner != "" {
		ch.Stops = old.Definition(old.Owner).Resources
		if !g.LineChanged() {
			ch.Stops = g.Spec.Resources // the same resources, with the new timeouts
		}
	}
	switch t.What {
	case api.TransitionChange:
		ch = g.Change()
	case api.TransitionStart, api.TransitionRestart, api.TransitionMove:
		ch.Starts = g.Spec.Resources
	case api.TransitionStay:
		ch = LineChange{Keeps: ch.Stops}
	case api.TransitionStop:
	default:
		return
	}
	t.Stops = api.NamesOf(ch.Stops)
	t.Starts = api.NamesOf(ch.Starts)
	t.Keeps = api.NamesOf(ch.Keeps)
	slices.Reverse(t.Stops)
	if len(ch.Stops) > 0 && len(ch.Starts) > 0 {
		t.Within = (&config.Group{Resources: ch.Stops}).StopBudget() + (&config.Group{Resources: ch.Starts}).StartBudget()
	}
}
