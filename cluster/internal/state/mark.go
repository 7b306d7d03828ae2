package state

import (
	"slices"

	"haven/cluster/api"
)

// A machine that is restored from a backup, or reverted to a snapshot, cannot notice that: its data and its records go
// back together. Only the other members can. So each node with a copy of replicated data keeps a number in its store,
// its mark, and raises that number once a minute. The log records a mark after the node has stored it, and the node
// raises its mark again only after that. A node's own mark therefore equals the log's, or is one higher, unless one of
// the two has gone back in time.

// MarkRecord says that Node has stored Mark.
type MarkRecord struct {
	Node string `json:"n,omitempty"`
	Mark uint64 `json:"m,omitempty" since:"7"`
}

func (r *MarkRecord) apply(s *State, _ entryInfo) (api.Notice, bool) {
	ns := s.Nodes[r.Node]
	if ns == nil || ns.Mark >= r.Mark {
		return api.Notice{}, false
	}
	ns.Mark = r.Mark
	return api.Notice{}, true
}

// NeedsMarks reports whether a node has to raise its mark. The marks of a node that continues alone would be stored
// nowhere else, and after a partition they would look like a restore of the other side.
func (s *State) NeedsMarks(node string) bool {
	continuesAlone := len(s.Voters) == 1 && len(s.Config.Voters()) > 1
	if _, tooNew := s.Lacks(&MarkRecord{Mark: 1}); tooNew || continuesAlone {
		return false
	}
	return slices.ContainsFunc(s.Storage, func(st Storage) bool { return slices.Contains(st.Nodes, node) })
}

// Restore says whose disks have gone back in time, as the mark of a joining node shows.
type Restore string

const (
	// NoRestore means that the mark agrees with the log.
	NoRestore Restore = ""
	// NodeRestored means that the joining node has lost a mark that it had stored.
	NodeRestored Restore = "node"
	// LogRestored means that the log has lost a mark that it had recorded. So the members that have continued this log were
	// restored, or were absent while the joining node went on.
	LogRestored Restore = "log"
)

// FindRestore compares the log with the mark of a joining node. beganEmpty means that its daemon has found no store.
func (s *State) FindRestore(join *JoinRecord, beganEmpty bool) Restore {
	ns := s.Node(join.Node)
	switch {
	case ns.Boot == "":
		return NoRestore // the node has never joined this log, so its mark is from another one
	case beganEmpty && join.Boot == ns.Boot:
		return NoRestore // an operator has emptied the state directory of a running machine
	case join.Mark < ns.Mark:
		return NodeRestored
	case join.Mark > ns.Mark+1:
		return LogRestored
	}
	return NoRestore
}
