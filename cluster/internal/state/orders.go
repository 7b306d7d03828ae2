package state

import (
	"slices"

	"haven/cluster/api"
)

// OrderedAfter reports whether an order has been carried out since the entry index.
func (s *State) OrderedAfter(index uint64) bool {
	isLaterOrder := func(n api.Notice) bool { return n.Kind == api.NoticeOrder && n.Index > index }
	return s.ConfigIndex > index || slices.ContainsFunc(s.History, isLaterOrder)
}

// ChangedNothing reports whether id is the newest order about a real server that had nothing to change.
func (s *State) ChangedNothing(id string) bool { return s.noOpOrderID == id }
