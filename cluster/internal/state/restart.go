package state

import (
	"slices"

	"haven/cluster/api"
)

// While a daemon restarts, nobody renews its node's lease or feeds its watchdog. So the node's lease is waived: its groups
// keep running, and its virtual IPs do not expire. If the cluster needs the daemon's vote, the leases of the other owners
// are waived too. Unlike a maintenance, a restart leaves nothing to the operator, and the cluster ends it by itself: when
// a later daemon joins, or by an EndRestartRecord.

// Waiver says why a node's groups outlive its lease.
type Waiver struct {
	// Restarting means that the node's own daemon is restarting.
	Restarting bool `json:"restarting,omitempty"`
	// For lists the other nodes whose restarts cost the cluster its quorum.
	For []string `json:"for,omitempty"`
	// Ended is the entry that has ended one of these reasons, or 0 once the node has applied that entry.
	Ended uint64 `json:"ended,omitempty"`
}

// IsInForce reports whether the node keeps its groups without a lease.
func (w Waiver) IsInForce() bool { return w.Restarting || len(w.For) > 0 }

// MayBeInForce reports whether the node may believe that the waiver is in force. Neither the end of its lease nor its
// watchdog then proves that it has stopped a group.
func (w Waiver) MayBeInForce() bool { return w.IsInForce() || w.Ended > 0 }

// beginRestart applies RequestRenew.
func (s *State) beginRestart(req *appliedRequest) {
	s.ensureNode(req.Node).Waiver.Restarting = true
	for _, name := range req.Waived {
		if w := &s.ensureNode(name).Waiver; !slices.Contains(w.For, req.Node) {
			w.For = append(w.For, req.Node)
		}
	}
	req.notice.Text = req.Node + ": havend is restarting"
}

// endRestart ends the restart of a node's daemon, if there is one.
func (s *State) endRestart(index uint64, node string) {
	for name, ns := range s.Nodes {
		w := &ns.Waiver
		if name == node && w.Restarting {
			w.Restarting = false
			w.Ended = index
		}
		if i := slices.Index(w.For, node); i >= 0 {
			w.For = slices.Delete(w.For, i, i+1)
			w.Ended = index
		}
	}
}

// EndRestartRecord says that no later daemon of Node is expected to join soon.
type EndRestartRecord struct {
	Node   string `json:"n,omitempty" since:"7"`
	Reason string `json:"y,omitempty"`
}

func (r *EndRestartRecord) apply(s *State, at entryInfo) (api.Notice, bool) {
	if !s.Node(r.Node).Waiver.Restarting {
		return api.Notice{}, false
	}
	s.endRestart(at.index, r.Node)
	return api.Notice{Level: api.LevelWarn, Kind: api.NoticeNoDaemon, Node: r.Node, Text: r.Reason}, true
}
