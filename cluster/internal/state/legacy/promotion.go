package legacy

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/replication"
)

// DetachRecord begins an election: the servers of Group detach from their primary and report their
// positions. It also releases an owner that is offline.
type DetachRecord struct {
	Group    string `json:"g,omitempty"`
	Resource string `json:"m,omitempty"`
	Node     string `json:"n,omitempty"` // that owner, if any
	Prev     uint64 `json:"p,omitempty"` // the Index of the group
	// Withdraws means that the last promotion has never made its server writable. The record before it counts again.
	Withdraws bool   `json:"w,omitempty"`
	Reason    string `json:"y,omitempty"`
}

func (r *DetachRecord) apply(s *State, at entryInfo) (api.Notice, bool) {
	g := s.Groups[r.Group]
	if g == nil || g.Index != r.Prev || !g.HasDatabase() || g.Removed {
		return api.Notice{}, false
	}
	d := &g.Database
	if r.Withdraws && !d.MayWithdraw() {
		return api.Notice{}, false
	}
	if g.Owner != "" {
		g.release(at.index)
	}
	if r.Withdraws {
		d.withdraw()
	} else if d.MayWithdraw() {
		d.Before = d.Before.atIndex(at.index) // an election changes nothing that a withdrawal would undo
	}
	d.Index = at.index
	d.Electing = true
	n := api.Notice{Level: api.LevelInfo, Kind: api.NoticeDetach, Group: r.Group, Node: r.Node, Text: r.Reason}
	n.Resource = r.Resource
	return n, true
}

// MayWithdraw reports whether the last promotion is unconfirmed, and the log has learned nothing about the servers since.
func (d *Database) MayWithdraw() bool { return d.Before != nil && d.Before.Index == d.Index }

// withdraw returns to the record before the last promotion.
func (d *Database) withdraw() {
	before := *d.Before
	before.Version = d.Version.Next()
	before.MayHaveDiverged = d.MayHaveDiverged
	// The election has found that each of these has every acknowledged write, so the failed server need not answer again.
	complete := slices.DeleteFunc(slices.Clone(d.InSync), before.Primary.Is)
	switch {
	case d.Forced && slices.Contains(before.InSync, d.Primary.Member()):
		before.clearInSync(d.Index) // that server may have dropped writes that only it had
	case len(complete) > 0:
		before.Set = replication.Set{WaitFor: complete, InSync: complete}
	}
	*d = before
}

// atIndex returns a copy of the record for Database.Before.
func (d *Database) atIndex(index uint64) *Database {
	before := *d
	before.Index = index
	before.Before = nil
	return &before
}

// Promotion is the result of an election, as part of a GrantRecord.
type Promotion struct {
	Index    uint64               `json:"index,omitempty"` // the Database.Index that the election was based on
	Identity string               `json:"identity,omitempty"`
	Position replication.Position `json:"position,omitzero"` // of the new primary
	Forced   bool                 `json:"forced,omitempty"`  // it may be missing acknowledged writes
	replication.Set
}

// mayPromote reports whether a grant still fits the record of the group's database.
func (g *Group) mayPromote(r *GrantRecord) bool {
	d := &g.Database
	switch {
	case !g.HasDatabase():
		return true
	case r.Promotion == nil || r.Promotion.Index != d.Index || g.Removed:
		return false
	}
	if r.Adopted {
		return true
	}
	candidate := d.Primary.IsZero() || d.Primary.Is(r.Node) || slices.Contains(d.InSync, r.Node)
	hasAllWrites := len(d.MayHaveDiverged) == 0 && candidate
	return d.Electing && (g.ForcedTo(r.Node) || hasAllWrites)
}

// promote records the new primary of the group's database, if it has one.
func (g *Group) promote(at entryInfo, r *GrantRecord) {
	if !g.HasDatabase() {
		return
	}
	old := g.Database
	g.Database = Database{
		Index:      at.index,
		Version:    old.Version.Next(),
		Primary:    replication.On(r.Node),
		Identity:   r.Promotion.Identity,
		Set:        r.Promotion.Set,
		Position:   r.Promotion.Position,
		AloneSince: at.timestamp,
		Unverified: g.unverifiedAfter(at, r.Node),

		Unconfirmed: !r.Adopted,
		Forced:      r.Promotion.Forced,
	}
	switch {
	case len(old.MayHaveDiverged) > 0:
		// An operator has discarded the writes of those nodes, whatever their Version.Changes.
		g.Database.Version.Epoch = max(old.Version.Epoch, at.timestamp)
	case !r.Adopted && !old.Primary.Is(r.Node):
		g.Database.Before = old.atIndex(at.index)
	}
	if old.Primary.Is(r.Node) && old.Alone() {
		g.Database.AloneSince = old.AloneSince
		g.Database.Diverged = old.Diverged
	}
}

// unverifiedAfter returns Database.Unverified for the promotion of a node.
func (g *Group) unverifiedAfter(at entryInfo, node string) []string {
	d := &g.Database
	switch {
	case d.Primary.IsZero() && !at.legacy:
		return g.OtherNodes(node) // a clone has the same identity, and writes of its own
	case slices.Contains(d.Unverified, node):
		return nil // the restore has been discarded
	case d.Primary.Is(node) && g.ForcedTo(node) && len(d.MayHaveDiverged) == 0:
		return g.OtherNodes(node) // the last primary needs force only if it has lost data
	}
	return d.Unverified
}

// OtherNodes returns the group's nodes except one, sorted.
func (g *Group) OtherNodes(node string) []string {
	return slices.DeleteFunc(slices.Sorted(slices.Values(g.Spec.Nodes)), func(n string) bool { return n == node })
}

// ForcedTo reports whether an operator has accepted the data of a node, even if writes are missing there.
func (g *Group) ForcedTo(node string) bool { return g.AcceptOldData && g.Moved == node }

// SwitchoverRecord asks the primary of Group to prepare for a planned move to Successor. An empty Successor cancels that.
type SwitchoverRecord struct {
	Group     string `json:"g,omitempty"`
	Prev      uint64 `json:"p,omitempty"` // the Index of the group
	Successor string `json:"n,omitempty"`
	// Refusal, if set, says why the move that the canceled switchover was for is cleared too.
	Refusal string `json:"y,omitempty"`
}

func (r *SwitchoverRecord) apply(s *State, _ entryInfo) (api.Notice, bool) {
	g := s.Groups[r.Group]
	if g == nil || g.Index != r.Prev || g.Owner == "" {
		return api.Notice{}, false
	}
	if r.Refusal != "" && !g.PreparesPlainMove() {
		return api.Notice{}, false // a newer order has replaced the move
	}
	g.Database.Successor = r.Successor
	if r.Refusal == "" {
		return api.Notice{}, true
	}
	g.Moved = ""
	return api.Notice{Level: api.LevelWarn, Kind: api.NoticeRequest, Group: r.Group, By: "haven", Text: r.Refusal}, true
}

// PreparesPlainMove reports whether the switchover is for a move that is neither forced nor timed.
func (g *Group) PreparesPlainMove() bool {
	return g.PreparesSwitchover() && g.Moved == g.Database.Successor && !g.IgnoreChecks && g.TimedMove == nil
}

// PreparesSwitchover reports whether the owner has been asked to prepare for a planned move of the group's database.
func (g *Group) PreparesSwitchover() bool { return g.Owner != "" && g.Database.Successor != "" }
