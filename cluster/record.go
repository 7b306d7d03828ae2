package cluster

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"haven/config"
)

// record is one log entry's content.
type record struct {
	Format    int    `json:"v,omitempty"`
	Kind      string `json:"k"`
	Timestamp int64  `json:"w,omitempty"` // of the proposer, for people
	Why       string `json:"y,omitempty"`

	Order *Order    `json:"o,omitempty"`
	Parts []*record `json:"ps,omitempty"`

	Node     string   `json:"n,omitempty"`
	Boot     string   `json:"b,omitempty"`
	Start    string   `json:"s,omitempty"`
	Hardware Hardware `json:"hw,omitzero"`

	Group    string `json:"g,omitempty"`
	Resource string `json:"m,omitempty"`
	// Prev is the entry that the decision was based on; see the kinds below.
	Prev        uint64          `json:"p,omitempty"`
	Requires    config.Requires `json:"q,omitempty"`
	Uncontested bool            `json:"u,omitempty"`
	HandedOver  bool            `json:"h,omitempty"`
	Adopted     bool            `json:"ad,omitempty"`
	Config      uint64          `json:"ci,omitempty"`

	Kept             []keptGroup    `json:"a,omitempty"`
	Contested        []string       `json:"ct,omitempty"`
	Blocks           []blockOf      `json:"c,omitempty"`
	Dropped          []Notice       `json:"d,omitempty"`
	Diverged         *DivergedCopy  `json:"pc,omitempty"`
	AbandonedLineage string         `json:"z,omitempty"` // the lineage that the node has given up
	Failure          *FailureReport `json:"f,omitempty"`
	Number           int64          `json:"i,omitempty"`

	Database *databaseState            `json:"db,omitempty"` // Identity and Set of the next record, and Index of the present one
	Former   map[string]*databaseState `json:"fd,omitempty"` // by group; see DatabaseReport

	Executor     string        `json:"e,omitempty"`
	EvenIfOnline bool          `json:"l,omitempty"`
	Off          bool          `json:"x,omitempty"`
	Reset        bool          `json:"r,omitempty"`
	Watchdog     time.Duration `json:"t,omitempty"`
}

// The kinds of records, and what their fields say. Prev is the entry that a decision was based
// on: if there is a newer one about the same subject by then, the record is void.
const (
	recordBatch   = "batch"   // Parts, in their order; each is carried out or void by itself
	recordOrder   = "order"   // Order
	recordGrant   = "grant"   // Group goes to Node; Prev: of its newest grant or release
	recordRelease = "release" // Group has no owner any more; Prev: the same
	recordTrim    = "trim"    // Node is to stop what the line in the configuration of entry Config does not keep (line.go); Prev: the same
	recordAmend   = "amend"   // Node has stopped that, and gets the new line; Prev: the same
	recordIn      = "in"      // Node is taken in with Boot, Start, Hardware and Blocks; after a heal also Kept, Contested, Former, Dropped and AbandonedLineage
	recordOut     = "out"     // Node has said goodbye in Boot and Start
	recordFailure = "failure" // Failure of a resource of Group on Node; Number: see FailureReport; Reset: see resetsForStop
	recordExpire  = "expire"  // the failures of a resource of Group on Node are forgotten
	recordForget  = "forget"  // Group is no longer configured, and has stopped everywhere
	recordStopped = "stopped" // Group has stopped on Node and gets no new owner
	recordNewest  = "newest"  // Node alone has the newest data of Resource; no Node: several have it (newest_data.go)

	recordInterrupt = "interrupt" // the groups that run after Group are to stop, for the cause in Why (after.go)
	recordRegained  = "regained"  // Group has stopped on the other side of a healed partition (hooks_heal.go)

	// Databases (database.go, promotion.go). A recordGrant promotes, and has Database too.
	recordSynchronous = "synchronous" // the primary of Group on Node has the replicas in Database
	recordDetach      = "detach"      // Group has no owner, and its servers are to tell their positions; Prev: as for a grant

	// Adoption (adoption.go). It ends with a recordGrant.
	recordFound     = "found-running" // Node has found a part of Group, and leaves it alone
	recordUnadopted = "unadopted"     // all nodes but Node, which may be empty, stop what they have found of Group

	// Fencing (fencing_state.go). Prev is the entry of the previous or current attempt.
	recordFence       = "fence"        // Executor is to fence Node in Boot
	recordFenced      = "fenced"       // the result of that: Off
	recordCancelFence = "cancel-fence" // Node need not be fenced any more

	recordArmed    = "armed"    // Node has a Watchdog with this timeout in Boot (watchdog.go)
	recordThawed   = "thawed"   // Node knows the log up to Prev, and with it the end of its maintenance (maintenance.go)
	recordActivate = "activate" // the configuration of entry Prev is in force (configuration.go)
	recordTiming   = "timing"   // the step of a change of timing that follows entry Prev (timing.go)
	recordRemove   = "remove"   // Node is no longer part of the cluster (configuration.go)
	recordRenamed  = "renamed"  // the rename of entry Prev is cancelled if it is pending, and otherwise over (rename.go)
	recordDemoted  = "demoted"  // for the history: Node has no vote until it is back (dynamic_quorum.go)
	recordOutage   = "outage"   // for the history: the whole cluster was down; Number: since when at most (outage.go)
)

// recordFormat is the format of the entries that this program writes. It refuses newer ones.
// Unknown fields and kinds are skipped, so only a change that must not be skipped needs a new format.
const recordFormat = 1

// keptGroup makes a node that comes from another lineage the owner of a group that it runs.
type keptGroup struct {
	Group string `json:"g"`
	Node  string `json:"n"`
	Prev  uint64 `json:"p"`
}

// blockOf is a failed stop that was recorded in an abandoned lineage.
type blockOf struct {
	Group string          `json:"g"`
	Block BlockingFailure `json:"b"`
}

// batchable reports whether the record may share an entry, and so its index, with others. Those
// kinds are about one group, and compare indexes only with earlier entries about that group.
func (r *record) batchable() bool {
	switch r.Kind {
	case recordGrant, recordRelease, recordTrim, recordAmend, recordInterrupt, recordStopped, recordForget, recordFailure, recordExpire,
		recordFound, recordUnadopted, recordRegained, recordSynchronous, recordDetach:
		return true
	}
	return false
}

// applyEntry carries out one committed entry, and calls applied after each of its records. It
// returns the notices that it has added to the history.
func (s *state) applyEntry(index uint64, entry *record, applied func(r *record, ok bool)) (notices []Notice) {
	records := []*record{entry}
	if entry.Kind == recordBatch {
		records = entry.Parts
	}
	for _, r := range records {
		r.Timestamp = entry.Timestamp
		n, ok := s.apply(index, r)
		if ok && n.Text != "" {
			notices = append(notices, n)
		}
		applied(r, ok)
	}
	notices = Summarize(notices)
	for _, n := range notices {
		s.remember(n)
	}
	for _, d := range entry.Dropped {
		if slices.Contains(s.History, d) {
			continue // it is from before the two logs parted
		}
		d.Kind, d.Level, d.Index = NoticeDropped, LevelWarn, index
		d.Text = "dropped when the partition healed: " + d.Text
		s.remember(d)
		if d.Digest != "" {
			s.supersedeConfig(d.Digest) // that node's file still has it
		}
	}
	return notices
}

// apply carries out one record. It returns a notice for the history, unless that has no Text. ok is
// false if the record was void.
//
//nolint:gocyclo // one case for each kind of record
func (s *state) apply(index uint64, r *record) (n Notice, ok bool) {
	n = Notice{Timestamp: r.Timestamp, Level: LevelInfo, Kind: NoticeKind(r.Kind), Index: index, Node: r.Node, Group: r.Group, Text: r.Why}
	g := s.Groups[r.Group]
	switch r.Kind {
	case recordOrder:
		n, ok = s.applyOrder(index, r)
	case recordGrant:
		ok = g != nil && g.Index == r.Prev && len(g.Blocks) == 0 && !s.ownsApart(r.Group, r.Node) && g.mayPromote(r)
		if ok {
			moved := g.Moved
			if r.Adopted {
				g.Newest = nil // it was only presumed (whyNotOn), and this copy is in use
			}
			s.closeAdoption(index, g, "")
			g.promote(index, r)
			g.grant(index, r.Node, r.Requires, r.Uncontested)
			g.HandedOver = r.HandedOver
			if moved != "" && g.Moved == "" {
				n.Text += fmt.Sprintf("; the move to %s is over", moved)
			}
			if def, there := s.configured(r.Group); there && r.Uncontested {
				g.Group = def // undo deferWithAddress: no other node runs any of it
			}
			if r.Uncontested {
				s.endFormerHolders(g)
			}
		}
	case recordFound:
		ok = s.applyAdoption(index, g, r)
	case recordUnadopted:
		if ok = s.applyAdoption(index, g, r); ok && !g.hasNewDatabase() {
			n.Level = LevelWarn
		}
	case recordInterrupt:
		if ok, n.Text = g != nil, ""; ok { // their releases tell of it
			s.interruptDependents(g, r.Why)
		}
	case recordRegained:
		if ok = g != nil && g.Contested; ok {
			g.Contested, g.Regained = false, index
		}
	case recordTrim:
		ok = s.trim(index, g, r)
	case recordAmend:
		ok = s.amend(index, g, r)
	case recordRelease:
		ok = g != nil && g.Index == r.Prev && g.Owner != ""
		if ok {
			n.Node = g.Owner
			g.release(index)
		}
	case recordDetach:
		ok, n.Resource = g != nil && g.applyDetach(index, r), r.Resource
	case recordSynchronous:
		ok, n.Resource = g != nil && g.applySynchronous(index, r), r.Resource
	case recordIn:
		ok = true
		if s.node(r.Node).Hardware.differs(r.Hardware) && len(s.devicesOf(r.Node)) > 0 {
			n.Level, n.Text = LevelWarn, n.Text+" on other hardware than before: check that its fence devices switch this machine"
		}
		n.Text += s.applyIn(index, r)
		s.meetDatabases(index, r, &n)
	case recordOut:
		ns := s.node(r.Node)
		ok = ns.isIn(r.Boot, r.Start)
		if ok {
			ns.In, ns.Watchdog, ns.OldStopTime = false, 0, oldStopTime{}
		}
	case recordFailure:
		n, ok = s.applyFailure(n, r)
	case recordExpire:
		if ok = g != nil && g.clearFailures(r.Failure.Resource, r.Node); g != nil && r.Failure.Resource == "" && g.FencedNode == r.Node {
			g.FencedNode, ok = "", true
		}
	case recordStopped:
		if ok = g != nil && g.Index == r.Prev && g.Owner == ""; ok {
			g.endedOn(r.Node)
		}
	case recordForget:
		ok = g != nil && g.Removed && g.Owner == "" && g.Index == r.Prev
		if ok {
			delete(s.Groups, r.Group)
			s.list = nil
		}
	case recordNewest:
		n.Resource = r.Resource
		if ok = g != nil && g.applyNewest(index, r); r.Diverged != nil {
			n.Level = LevelWarn
		}
	case recordFence:
		n, ok = s.applyFence(n, index, r)
	case recordFenced:
		n, ok = s.applyFenced(n, r)
	case recordCancelFence:
		n, ok = s.applyCancelFence(n, r)
	case recordArmed:
		ns := s.node(r.Node)
		if ok = ns.In && ns.Boot == r.Boot; ok {
			ns.Watchdog = r.Watchdog
		}
	case recordRenamed:
		ok = s.applyRenamed(index, r)
	case recordDemoted:
		ok = true
	case recordOutage:
		ok, n.Level, n.Since = true, LevelError, r.Number
	case recordThawed:
		ok = s.node(r.Node).hasApplied(r.Prev)
	case recordActivate:
		if ok = s.Pending != nil && s.Pending.Index == r.Prev; ok {
			s.activate(index)
		}
	case recordTiming:
		n, ok = s.applyTiming(n, index, r)
	case recordRemove:
		ns := s.Nodes[r.Node]
		if ok = ns != nil && ns.Retired != nil && ns.RaftID == 0; ok {
			s.rememberRemoval(*ns.Retired, index)
			delete(s.Nodes, r.Node)
			for _, d := range s.databases() {
				d.lose(index, r.Node)
			}
			// The node has stopped everything and can no longer be asked, so no group may wait
			// for it, not even a removed one.
			gone := func(n string) bool { return n == r.Node }
			for _, g := range s.Groups {
				g.Ran = slices.DeleteFunc(g.Ran, gone)
				g.Adoption.forget(r.Node)
				g.Group.Nodes = slices.DeleteFunc(slices.Clone(g.Group.Nodes), gone)
			}
		}
	}
	return n, ok
}

// endFormerHolders records that the group's resources no longer run in the groups that had them before.
func (s *state) endFormerHolders(g *groupState) {
	for _, o := range s.formerHolders() {
		if o != g {
			o.Old = slices.DeleteFunc(o.Old, func(x config.Resource) bool { return containsResource(x, g.Group.Resources) })
		}
	}
}

// applyIn takes a node in. It returns a text about the moves that end as a result.
func (s *state) applyIn(index uint64, r *record) (ended string) {
	ns := s.node(r.Node)
	joined := !ns.In || ns.Boot != r.Boot
	if ns.Boot != r.Boot {
		s.rebooted(r.Node, r.Boot, ns)
	}
	s.supersedeLineage(r.AbandonedLineage)
	ns.FencedBoot, ns.Forgotten = "", false
	ns.In, ns.EverJoined, ns.Boot, ns.Start = true, true, r.Boot, r.Start
	for _, a := range r.Kept {
		if g := s.Groups[a.Group]; g != nil && g.Index == a.Prev {
			s.closeAdoption(index, g, "")
			g.keepOn(index, a.Node)
			g.Newest, g.AcceptOldData = nil, false // it goes on with its own copy
			if g.hasData() && g.Moved != a.Node {
				g.Moved = "" // the move would switch to the other copy
			}
		}
	}
	for _, a := range r.Kept {
		if g := s.Groups[a.Group]; g != nil && g.Index == index {
			s.interruptAfterHeal(g)
		}
	}
	s.markContested(r.Contested)
	for _, b := range r.Blocks {
		if g := s.Groups[b.Group]; g != nil &&
			!slices.ContainsFunc(g.Blocks, func(f BlockingFailure) bool { return f.Node == b.Block.Node && f.Resource == b.Block.Resource }) {
			g.Blocks = append(g.Blocks, b.Block)
		}
	}
	s.keepHardware(ns, r)
	if joined {
		return s.endMoves(r.Node)
	}
	return ""
}

// endMoves ends the moves that hold only until the preferred node is back, and names them.
func (s *state) endMoves(node string) (ended string) {
	for _, name := range slices.Sorted(maps.Keys(s.Groups)) {
		if g := s.Groups[name]; g.Group.AutoFailback && g.Moved != "" && g.Moved != node && slices.Contains(g.preferred(), node) {
			ended += fmt.Sprintf("; the move of %s to %s is over", name, g.Moved)
			g.Moved = ""
		}
	}
	return ended
}
