package legacy

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"haven/cluster/api"
)

// JoinRecord admits one boot and daemon start of Node to the cluster.
type JoinRecord struct {
	Node             string            `json:"n,omitempty"`
	Boot             string            `json:"b,omitempty"`
	Start            string            `json:"s,omitempty"`
	Hardware         api.Hardware      `json:"hw,omitzero"`
	Watchdog         time.Duration     `json:"t,omitempty"` // its timeout, if it is armed already
	Blocks           []GroupBlock      `json:"c,omitempty"`
	Reason           string            `json:"y,omitempty"`
	BootedAlone      bool              `json:"ba,omitempty"` // it has booted as the sole voter
	AbandonedLineage string            `json:"z,omitempty"`  // this and the following are set after a partition
	Kept             []KeptGroup       `json:"a,omitempty"`
	Contested        []string          `json:"ct,omitempty"` // groups that have run on both sides
	Former           []ShelvedDatabase `json:"db,omitempty"` // its databases in that lineage
	Dropped          []api.Notice      `json:"d,omitempty"`  // orders that are lost with that lineage

	LegacyFormer map[string]*Database `json:"fd,omitempty"` // Former as 0.2.0 wrote it, by group
}

func (r *JoinRecord) apply(s *State, at entryInfo) (api.Notice, bool) {
	n := api.Notice{Level: api.LevelInfo, Kind: api.NoticeIn, Node: r.Node, Text: r.Reason}
	if s.Node(r.Node).Hardware.Differs(r.Hardware) && len(s.DevicesOf(r.Node)) > 0 {
		n.Level = api.LevelWarn
		n.Text += " on different hardware: check that its fence devices control this host's power"
	}
	n.Text += s.applyJoin(at.index, r)
	n.Text += s.resumeAfterReboots()
	s.mergeDatabases(at.index, r, &n)
	return n, true
}

// KeptGroup makes a node that comes from another lineage the owner of a group that it runs.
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

// LeaveRecord says that Node has shut down cleanly.
type LeaveRecord struct {
	Node   string `json:"n,omitempty"`
	Boot   string `json:"b,omitempty"`
	Start  string `json:"s,omitempty"`
	Reason string `json:"y,omitempty"`
}

func (r *LeaveRecord) apply(s *State, _ entryInfo) (api.Notice, bool) {
	ns := s.Nodes[r.Node]
	if !ns.HasJoined(r.Boot, r.Start) {
		return api.Notice{}, false
	}
	ns.Joined = false
	ns.Watchdog = 0
	ns.OldStopTime = OldStopTime{}
	return api.Notice{Level: api.LevelInfo, Kind: api.NoticeOut, Node: r.Node, Text: r.Reason}, true
}

// applyJoin records that a node has joined. It returns a text about the moves that end as a result.
func (s *State) applyJoin(index uint64, r *JoinRecord) (ended string) {
	ns := s.ensureNode(r.Node)
	joined := !ns.Joined || ns.Boot != r.Boot
	if r.BootedAlone {
		presumePeerContinued(s, index, r.Node)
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
	ns.Offline = false
	ns.Joined = true
	ns.EverJoined = true
	ns.Boot = r.Boot
	ns.Start = r.Start
	ns.Watchdog = r.Watchdog // not in a later entry: if the node is lost before that, its groups never fail over

	s.updateUnconfirmed(r)
	s.keepGroups(index, r.Kept)
	s.markContested(r.Contested)
	s.mergeBlocks(r.Blocks)
	s.recordHardware(ns, r)
	if joined {
		return s.endMoves(r.Node)
	}
	return ""
}

// keepGroups makes a node from another lineage the owner of the groups that it keeps running.
func (s *State) keepGroups(index uint64, kept []KeptGroup) {
	for _, k := range kept {
		g := s.Groups[k.Group]
		if g == nil || g.Index != k.Prev {
			continue
		}
		s.closeAdoption(index, g, "")
		g.keepOn(index, k.Node)
		g.Newest = nil // it continues with its own copy
		g.AcceptOldData = false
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

// endMoves ends the moves that hold only until the preferred node is back, and names them.
func (s *State) endMoves(node string) (ended string) {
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

// recordDroppedOrders adds the orders that were lost with an abandoned lineage to the history.
func (s *State) recordDroppedOrders(index uint64, dropped []api.Notice) {
	for _, d := range dropped {
		if hasNotice(s.History, d) {
			continue // it is from before the two logs diverged
		}
		d.Kind = api.NoticeDropped
		d.Level = api.LevelWarn
		d.Index = index
		d.Text = "discarded when the partition healed: " + d.Text
		s.AppendHistory(d)
		if d.Digest != "" {
			s.supersedeConfig(d.Digest) // that node's file still has it
		}
	}
}

// hasNotice reports whether a history has a notice, in any wording: another version may have applied its entry.
func hasNotice(history []api.Notice, wanted api.Notice) bool {
	return slices.ContainsFunc(history, func(n api.Notice) bool {
		n.Text = wanted.Text
		return n == wanted
	})
}

// recordHardware records the hardware of a boot that joins. If that boot was replaced
// for a while and is back, it reports its groups itself again, and their blocks end.
func (s *State) recordHardware(ns *Node, r *JoinRecord) {
	if r.Hardware != (api.Hardware{}) {
		ns.Hardware = r.Hardware
	}
	for _, g := range s.Groups {
		g.Blocks = slices.DeleteFunc(g.Blocks, func(b api.BlockingFailure) bool {
			return b.Replaced && b.Node == r.Node && b.Boot == r.Boot
		})
	}
}

// markContested marks the named groups that have an owner. The next owner of any other runs the start hook anyway.
func (s *State) markContested(names []string) {
	for _, name := range names {
		if g := s.Groups[name]; g != nil && g.Owner != "" {
			g.Contested = true
		}
	}
}
