package state

import "haven/cluster/api"

// HungStorageRecord takes a group from Node, where a disk of the group hangs.
//
// With Reset, the watchdog of Node resets it. Otherwise the group's database counts as failed there, so that its server
// is killed. Neither permits a start elsewhere by itself: that needs the same proof as any other grant.
type HungStorageRecord struct {
	Group  string `json:"g,omitempty"`
	Node   string `json:"n,omitempty"`
	Boot   string `json:"b,omitempty"`
	Prev   uint64 `json:"p,omitempty"`
	Reset  bool   `json:"r,omitempty"`
	Reason string `json:"y,omitempty"`
}

func (r *HungStorageRecord) apply(s *State, at entryInfo) (api.Notice, bool) {
	g := s.Groups[r.Group]
	ns := s.Nodes[r.Node]
	if g == nil || g.Index != r.Prev || s.Frozen(g) || !ns.MayBeRunning(r.Boot) {
		return api.Notice{}, false
	}
	if !r.Reset {
		database, _ := g.Spec.Database()
		failure := api.FailureReport{Resource: database.Name, Action: api.Monitor, Fatal: true, Reason: r.Reason}
		return s.applyFailure(at, g, &FailureRecord{Group: r.Group, Node: r.Node, Boot: r.Boot, Failure: failure}), true
	}

	ns.ResetBoot = r.Boot
	s.recordFencedNode(r.Group, r.Node)
	n := api.Notice{Level: api.LevelError, Kind: api.NoticeFencing, Fence: api.FenceDecided, Group: r.Group, Node: r.Node}
	n.Text = r.Node + " will be reset by its watchdog: " + r.Group + ": " + r.Reason
	return n, true
}
