package state

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"haven/cluster/api"
)

// JoinRecord admits one boot and run ID of Node to the cluster.
type JoinRecord struct {
	Node             string        `json:"n,omitempty"`
	Boot             string        `json:"b,omitempty"`
	RunID            string        `json:"s,omitempty"`
	Hardware         api.Hardware  `json:"hw,omitzero"`
	Watchdog         time.Duration `json:"t,omitempty"` // the timeout of the node's watchdog, if already armed
	Blocks           []GroupBlock  `json:"c,omitempty"`
	Reason           string        `json:"y,omitempty"`
	BootedAlone      bool          `json:"ba,omitempty"` // the node has booted as the sole voter
	AbandonedLineage string        `json:"z,omitempty"`  // this field and the following ones are set after a partition
	Kept             []KeptGroup   `json:"a,omitempty"`
	RanTwice         []string      `json:"ct,omitempty"` // groups that have run on both sides
	Former           []Storage     `json:"db,omitempty"` // the storage records of the abandoned lineage
	Dropped          []api.Notice  `json:"d,omitempty"`  // requests that are lost with that lineage

	// Mark is the mark that the node has stored, and Restore is what that mark has shown. Serving then lists the groups
	// that have been running on the old data, and keep running.
	Mark    uint64   `json:"mk,omitempty" since:"7"`
	Restore Restore  `json:"rs,omitempty" since:"7"`
	Serving []string `json:"sv,omitempty" since:"7"`
}

func (r *JoinRecord) apply(s *State, at entryInfo) (api.Notice, bool) {
	n := api.Notice{Level: api.LevelInfo, Kind: api.NoticeIn, Node: r.Node, Text: r.Reason}
	if s.Node(r.Node).Hardware.Differs(r.Hardware) && len(s.DevicesOf(r.Node)) > 0 {
		n.Level = api.LevelWarn
		n.Text += " on different hardware: check that its fence devices control this host's power"
	}
	n.Text += s.applyJoin(at.index, r)
	n.Text += s.resumeAfterReboots()
	s.mergeDatabases(at.index, r)
	if restored := s.applyRestore(at.index, r); restored != "" { // last, because the node's own records are outdated too
		n.Level = api.LevelWarn
		n.Text += restored
	}
	return n, true
}

// KeptGroup names a group that keeps running on a node that comes from another lineage. The node becomes the owner.
type KeptGroup struct {
	Group string `json:"g"`
	Node  string `json:"n"`
	Prev  uint64 `json:"p"`
}

// GroupBlock is a failed stop that was recorded in an abandoned lineage.
type GroupBlock struct {
	Group string              `json:"g"`
	Block api.BlockingFailure `json:"b"`
}

// LeaveRecord says that Node has shut down cleanly. The record is a no-op if a maintenance has ended since, because the
// node has to probe that maintenance's groups first.
type LeaveRecord struct {
	Node   string `json:"n,omitempty"`
	Boot   string `json:"b,omitempty"`
	RunID  string `json:"s,omitempty"`
	Thaw   uint64 `json:"t,omitempty"` // the ThawIndex of Node
	Reason string `json:"y,omitempty"`
}

func (r *LeaveRecord) apply(s *State, _ entryInfo) (api.Notice, bool) {
	ns := s.Nodes[r.Node]
	if !ns.HasJoined(r.Boot, r.RunID) || ns.ThawIndex != r.Thaw {
		return api.Notice{}, false
	}
	ns.Joined = false
	ns.Offline = true
	ns.Watchdog = 0
	s.recordLeaveInMaintenance(r.Node)
	return api.Notice{Level: api.LevelInfo, Kind: api.NoticeOut, Node: r.Node, Text: r.Reason}, true
}

// applyJoin records that a node has joined, and returns a text about the moves that end as a result.
func (s *State) applyJoin(index uint64, r *JoinRecord) (ended string) {
	ns := s.ensureNode(r.Node)
	returned := !ns.Joined || ns.Boot != r.Boot
	s.endAbsence(index, r.Node)
	s.forgetLeaveInMaintenance(r.Node)
	if ns.Boot != r.Boot || ns.RunID != r.RunID {
		s.endRestart(index, r.Node)
	}
	if r.BootedAlone {
		s.presumePeerContinued(index, r.Node)
	}
	if ns.Boot != r.Boot {
		s.applyReboot(r.Node, r.Boot, ns)
		s.releaseOutdated(index, r.Node)
		ns.Rebooting = false
		if ns.StandbyUntilReboot {
			ns.endStandby()
		}
	}
	s.supersedeLineage(r.AbandonedLineage)
	ns.FencedBoot = ""
	ns.Forgotten = false
	ns.Joined = true
	ns.EverJoined = true
	ns.Boot = r.Boot
	ns.RunID = r.RunID
	ns.Mark = max(ns.Mark, r.Mark) // never lower, or the restore of a later backup would escape notice
	ns.Watchdog = r.Watchdog       // if the node were lost before a later entry said so, its groups would never fail over

	s.outdateHandovers(r.Node)
	s.keepGroups(index, r.Kept)
	s.mergeNewestCopies(index, r)
	s.updateUnconfirmed(r)
	for _, name := range r.RanTwice {
		// A group without an owner needs no mark, because the next owner runs the start hook anyway.
		if g := s.Groups[name]; g != nil && g.Owner != "" {
			g.RanTwice = true
		}
	}
	s.mergeBlocks(r.Blocks)
	if r.Hardware != (api.Hardware{}) {
		ns.Hardware = r.Hardware
	}
	// If another host had taken the node's name, the returning boot now reports its own groups again.
	for _, g := range s.Groups {
		g.Blocks = slices.DeleteFunc(g.Blocks, func(b api.BlockingFailure) bool {
			return b.Replaced && b.Node == r.Node && b.Boot == r.Boot
		})
	}
	if returned {
		return s.clearMovesForFailback(r.Node)
	}
	return ""
}

// keepGroups makes a node from another lineage the owner of the groups that keep running on that node.
func (s *State) keepGroups(index uint64, kept []KeptGroup) {
	for _, k := range kept {
		g := s.Groups[k.Group]
		if g == nil || g.Index != k.Prev {
			continue
		}
		s.advanceAdoption(index, g, ownerChosen, "")
		g.keepOn(index, k.Node)
		s.acceptCopy(index, g, k.Node) // the node continues with its own copy of the data
		if g.HasData() && g.Moved != k.Node {
			g.Moved = "" // the move would switch to the other copy
		}
	}
	for _, k := range kept {
		if g := s.Groups[k.Group]; g != nil && g.Index == index {
			s.interruptAfterHeal(g)
		}
	}
}

// mergeBlocks adds the blocks that the groups do not have yet.
func (s *State) mergeBlocks(blocks []GroupBlock) {
	for _, b := range blocks {
		same := func(f api.BlockingFailure) bool { return f.Node == b.Block.Node && f.Resource == b.Block.Resource }
		if g := s.Groups[b.Group]; g != nil && !slices.ContainsFunc(g.Blocks, same) {
			g.Blocks = append(g.Blocks, b.Block)
		}
	}
}

// clearMovesForFailback clears the moves that keep groups with auto_failback off a preferred node that has returned.
// The result names the moves for the history.
func (s *State) clearMovesForFailback(node string) (ended string) {
	for _, name := range slices.Sorted(maps.Keys(s.Groups)) {
		g := s.Groups[name]
		movedAway := g.Moved != "" && g.Moved != node
		if g.Spec.AutoFailback && movedAway && slices.Contains(g.Preferred(), node) {
			ended += fmt.Sprintf("; the move of %s to %s is cleared", name, g.Moved)
			g.Moved = ""
		}
	}
	return ended
}

// recordDroppedRequests adds the requests that were lost with an abandoned lineage to the history.
func (s *State) recordDroppedRequests(index uint64, dropped []api.Notice) {
	for _, d := range dropped {
		if hasNotice(s.History, d) {
			continue // the request is from before the two logs diverged
		}
		d.Kind = api.NoticeDropped
		d.Level = api.LevelWarn
		d.Index = index
		d.Text = "discarded when the partition healed: " + d.Text
		s.AppendHistory(d)
		if d.Digest != "" {
			s.supersedeConfig(d.Digest) // the joining node's file still has the discarded configuration
		}
	}
}

// hasNotice reports whether a history has a notice. The text is ignored, because another version of Haven may have
// worded the notice differently.
func hasNotice(history []api.Notice, wanted api.Notice) bool {
	return slices.ContainsFunc(history, func(n api.Notice) bool {
		n.Text = wanted.Text
		return n == wanted
	})
}
