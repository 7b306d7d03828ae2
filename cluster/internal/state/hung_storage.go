package state

import "haven/cluster/api"

// HungDisk says that a disk of Group hangs on Node. Two kinds of record take the group from such a node. Neither record
// permits a start on another node, which needs the same proof as any other grant.
type HungDisk struct {
	Group  string `json:"g,omitempty"`
	Node   string `json:"n,omitempty"`
	Boot   string `json:"b,omitempty"`
	Prev   uint64 `json:"p,omitempty"` // the Index of the group
	Reason string `json:"y,omitempty"`
}

// isStale reports whether the group or the node has changed since the coordinator decided on the hung disk.
func (h *HungDisk) isStale(s *State) bool {
	g := s.Groups[h.Group]
	return g == nil || g.Index != h.Prev || s.Frozen(g) || !s.Nodes[h.Node].MayBeRunning(h.Boot)
}

// KillDatabaseRecord counts the database of Group as failed on Node, so that the node kills the database server.
type KillDatabaseRecord struct {
	HungDisk
}

func (r *KillDatabaseRecord) apply(s *State, at entryInfo) (api.Notice, bool) {
	if r.isStale(s) {
		return api.Notice{}, false
	}
	g := s.Groups[r.Group]
	database, _ := g.Spec.Database()
	failure := api.FailureReport{Resource: database.Name, Action: api.Monitor, Fatal: true, Reason: r.Reason}
	return s.applyFailure(at, g, &FailureRecord{Group: r.Group, Node: r.Node, Boot: r.Boot, Failure: failure}), true
}

// ResetNodeRecord has Node reset by its watchdog, because storage cannot be stopped on a disk that hangs.
type ResetNodeRecord struct {
	HungDisk
}

func (r *ResetNodeRecord) apply(s *State, _ entryInfo) (api.Notice, bool) {
	if r.isStale(s) {
		return api.Notice{}, false
	}
	s.Nodes[r.Node].ResetBoot = r.Boot
	s.recordFencedNode(r.Group, r.Node)
	n := api.Notice{Level: api.LevelError, Kind: api.NoticeFencing, Fence: api.FenceDecided, Group: r.Group, Node: r.Node}
	n.Text = r.Node + " will be reset by its watchdog: " + r.Group + ": " + r.Reason
	return n, true
}
