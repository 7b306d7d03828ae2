package state

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/config"
)

// Record is one log entry's content.
type Record struct {
	Format    int    `json:"v,omitempty"`
	Kind      string `json:"k"`
	Timestamp int64  `json:"w,omitempty"` // of the proposer, for people
	Why       string `json:"y,omitempty"`

	Order *api.Order `json:"o,omitempty"`
	Parts []*Record  `json:"ps,omitempty"`

	Node     string       `json:"n,omitempty"`
	Boot     string       `json:"b,omitempty"`
	Start    string       `json:"s,omitempty"`
	Hardware api.Hardware `json:"hw,omitzero"`

	Group    string `json:"g,omitempty"`
	Resource string `json:"m,omitempty"`
	// Prev is the entry that the decision was based on; see the kinds below.
	Prev        uint64          `json:"p,omitempty"`
	Requires    config.Requires `json:"q,omitempty"`
	Uncontested bool            `json:"u,omitempty"`
	HandedOver  bool            `json:"h,omitempty"`
	Adopted     bool            `json:"ad,omitempty"`
	Config      uint64          `json:"ci,omitempty"`

	Kept             []KeptGroup        `json:"a,omitempty"`
	Contested        []string           `json:"ct,omitempty"`
	Blocks           []BlockOf          `json:"c,omitempty"`
	Dropped          []api.Notice       `json:"d,omitempty"`
	Diverged         *api.DivergedCopy  `json:"pc,omitempty"`
	AbandonedLineage string             `json:"z,omitempty"` // the lineage that the node has given up
	Failure          *api.FailureReport `json:"f,omitempty"`
	Number           int64              `json:"i,omitempty"`

	Database *Database            `json:"db,omitempty"` // Identity and Set of the next record, and Index of the present one
	Former   map[string]*Database `json:"fd,omitempty"` // by group; see DatabaseReport

	Executor     string        `json:"e,omitempty"`
	EvenIfOnline bool          `json:"l,omitempty"`
	Off          bool          `json:"x,omitempty"`
	Reset        bool          `json:"r,omitempty"`
	Watchdog     time.Duration `json:"t,omitempty"`
}

// The kinds of records, and what their fields say. Prev is the entry that a decision was based
// on: if there is a newer one about the same subject by then, the record is void.
const (
	RecordBatch   = "batch"   // Parts, in their order; each is carried out or void by itself
	RecordOrder   = "order"   // Order
	RecordGrant   = "grant"   // Group goes to Node; Prev: of its newest grant or release
	RecordRelease = "release" // Group has no owner any more; Prev: the same
	RecordTrim    = "trim"    // Node is to stop what the line in the configuration of entry Config does not keep (line.go); Prev: the same
	RecordAmend   = "amend"   // Node has stopped that, and gets the new line; Prev: the same
	RecordIn      = "in"      // Node is taken in with Boot, Start, Hardware and Blocks; after a heal also Kept, Contested, Former, Dropped and AbandonedLineage
	RecordOut     = "out"     // Node has said goodbye in Boot and Start
	RecordFailure = "failure" // Failure of a resource of Group on Node; Number: see FailureReport; Reset: see resetsForStop
	RecordExpire  = "expire"  // the failures of a resource of Group on Node are forgotten
	RecordForget  = "forget"  // Group is no longer configured, and has stopped everywhere
	RecordStopped = "stopped" // Group has stopped on Node and gets no new owner
	RecordNewest  = "newest"  // Node alone has the newest data of Resource; no Node: several have it (newest_data.go)

	RecordInterrupt = "interrupt" // the groups that run after Group are to stop, for the cause in Why (after.go)
	RecordRegained  = "regained"  // Group has stopped on the other side of a healed partition (hooks_heal.go)

	// Databases (database.go, promotion.go). A RecordGrant promotes, and has Database too.
	RecordSynchronous = "synchronous" // the primary of Group on Node has the replicas in Database
	RecordDetach      = "detach"      // Group has no owner, and its servers are to tell their positions; Prev: as for a grant

	// Adoption (adoption.go). It ends with a RecordGrant.
	RecordFound     = "found-running" // Node has found a part of Group, and leaves it alone
	RecordUnadopted = "unadopted"     // all nodes but Node, which may be empty, stop what they have found of Group

	// Fencing (fencing_state.go). Prev is the entry of the previous or current attempt.
	RecordFence       = "fence"        // Executor is to fence Node in Boot
	RecordFenced      = "fenced"       // the result of that: Off
	RecordCancelFence = "cancel-fence" // Node need not be fenced any more

	RecordArmed    = "armed"    // Node has a Watchdog with this timeout in Boot (watchdog.go)
	RecordThawed   = "thawed"   // Node knows the log up to Prev, and with it the end of its maintenance (maintenance.go)
	RecordActivate = "activate" // the configuration of entry Prev is in force (configuration.go)
	RecordTiming   = "timing"   // the step of a change of timing that follows entry Prev (timing.go)
	RecordRemove   = "remove"   // Node is no longer part of the cluster (configuration.go)
	RecordDemoted  = "demoted"  // for the history: Node has no vote until it is back (dynamic_quorum.go)
	RecordOutage   = "outage"   // for the history: the whole cluster was down; Number: since when at most (outage.go)
)

// RecordFormat is the format of the entries that this program writes. It refuses newer ones.
// Unknown fields and kinds are skipped, so only a change that must not be skipped needs a new format.
const RecordFormat = 1

// KeptGroup makes a node that comes from another lineage the owner of a group that it runs.
type KeptGroup struct {
	Group string `json:"g"`
	Node  string `json:"n"`
	Prev  uint64 `json:"p"`
}

// BlockOf is a failed stop that was recorded in an abandoned lineage.
type BlockOf struct {
	Group string              `json:"g"`
	Block api.BlockingFailure `json:"b"`
}

// Batchable reports whether the record may share an entry, and so its index, with others. Those
// kinds are about one group, and compare indexes only with earlier entries about that group.
func (r *Record) Batchable() bool {
	switch r.Kind {
	case RecordGrant, RecordRelease, RecordTrim, RecordAmend, RecordInterrupt, RecordStopped, RecordForget, RecordFailure, RecordExpire,
		RecordFound, RecordUnadopted, RecordRegained, RecordSynchronous, RecordDetach:
		return true
	}
	return false
}

// ApplyEntry carries out one committed entry, and calls applied after each of its records. It
// returns the notices that it has added to the history.
func (s *State) ApplyEntry(index uint64, entry *Record, applied func(r *Record, ok bool)) (notices []api.Notice) {
	records := []*Record{entry}
	if entry.Kind == RecordBatch {
		records = entry.Parts
	}
	for _, r := range records {
		r.Timestamp = entry.Timestamp
		n, ok := s.Apply(index, r)
		if ok && n.Text != "" {
			notices = append(notices, n)
		}
		applied(r, ok)
	}
	notices = api.Summarize(notices)
	for _, n := range notices {
		s.Remember(n)
	}
	for _, d := range entry.Dropped {
		if slices.Contains(s.History, d) {
			continue // it is from before the two logs parted
		}
		d.Kind, d.Level, d.Index = api.NoticeDropped, api.LevelWarn, index
		d.Text = "dropped when the partition healed: " + d.Text
		s.Remember(d)
		if d.Digest != "" {
			s.supersedeConfig(d.Digest) // that node's file still has it
		}
	}
	return notices
}

// Apply carries out one record. It returns a notice for the history, unless that has no Text. ok is
// false if the record was void.
//
//nolint:gocyclo // one case for each kind of record
func (s *State) Apply(index uint64, r *Record) (n api.Notice, ok bool) {
	n = api.Notice{Timestamp: r.Timestamp, Level: api.LevelInfo, Kind: api.NoticeKind(r.Kind), Index: index, Node: r.Node, Group: r.Group, Text: r.Why}
	g := s.Groups[r.Group]
	switch r.Kind {
	case RecordOrder:
		n, ok = s.applyOrder(index, r)
	case RecordGrant:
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
			if def, there := s.Configured(r.Group); there && r.Uncontested {
				g.Spec = def // undo deferWithAddress: no other node runs any of it
			}
			if r.Uncontested {
				s.endFormerHolders(g)
			}
		}
	case RecordFound:
		ok = s.applyAdoption(index, g, r)
	case RecordUnadopted:
		if ok = s.applyAdoption(index, g, r); ok && !g.hasNewDatabase() {
			n.Level = api.LevelWarn
		}
	case RecordInterrupt:
		if ok, n.Text = g != nil, ""; ok { // their releases tell of it
			s.interruptDependents(g, r.Why)
		}
	case RecordRegained:
		if ok = g != nil && g.Contested; ok {
			g.Contested, g.Regained = false, index
		}
	case RecordTrim:
		ok = s.trim(index, g, r)
	case RecordAmend:
		ok = s.amend(index, g, r)
	case RecordRelease:
		ok = g != nil && g.Index == r.Prev && g.Owner != ""
		if ok {
			n.Node = g.Owner
			g.release(index)
		}
	case RecordDetach:
		ok, n.Resource = g != nil && g.applyDetach(index, r), r.Resource
	case RecordSynchronous:
		ok, n.Resource = g != nil && g.applySynchronous(index, r), r.Resource
	case RecordIn:
		ok = true
		if s.Node(r.Node).Hardware.Differs(r.Hardware) && len(s.DevicesOf(r.Node)) > 0 {
			n.Level, n.Text = api.LevelWarn, n.Text+" on other hardware than before: check that its fence devices switch this machine"
		}
		n.Text += s.applyIn(index, r)
		s.meetDatabases(index, r, &n)
	case RecordOut:
		ns := s.Node(r.Node)
		ok = ns.IsIn(r.Boot, r.Start)
		if ok {
			ns.In, ns.Watchdog, ns.OldStopTime = false, 0, oldStopTime{}
		}
	case RecordFailure:
		n, ok = s.applyFailure(n, r)
	case RecordExpire:
		if ok = g != nil && g.ClearFailures(r.Failure.Resource, r.Node); g != nil && r.Failure.Resource == "" && g.FencedNode == r.Node {
			g.FencedNode, ok = "", true
		}
	case RecordStopped:
		if ok = g != nil && g.Index == r.Prev && g.Owner == ""; ok {
			g.endedOn(r.Node)
		}
	case RecordForget:
		ok = g != nil && g.Removed && g.Owner == "" && g.Index == r.Prev
		if ok {
			delete(s.Groups, r.Group)
			s.list = nil
		}
	case RecordNewest:
		n.Resource = r.Resource
		if ok = g != nil && g.applyNewest(index, r); r.Diverged != nil {
			n.Level = api.LevelWarn
		}
	case RecordFence:
		n, ok = s.applyFence(n, index, r)
	case RecordFenced:
		n, ok = s.applyFenced(n, r)
	case RecordCancelFence:
		n, ok = s.applyCancelFence(n, r)
	case RecordArmed:
		ns := s.Node(r.Node)
		if ok = ns.In && ns.Boot == r.Boot; ok {
			ns.Watchdog = r.Watchdog
		}
	case RecordDemoted:
		ok = true
	case RecordOutage:
		ok, n.Level, n.Since = true, api.LevelError, r.Number
	case RecordThawed:
		ok = s.Node(r.Node).hasApplied(r.Prev)
	case RecordActivate:
		if ok = s.Pending != nil && s.Pending.Index == r.Prev; ok {
			s.Activate(index)
		}
	case RecordTiming:
		n, ok = s.applyTiming(n, index, r)
	case RecordRemove:
		ns := s.Nodes[r.Node]
		if ok = ns != nil && ns.Retired != nil && ns.RaftID == 0; ok {
			s.rememberRemoval(*ns.Retired, index)
			delete(s.Nodes, r.Node)
			for _, d := range s.Databases() {
				d.lose(index, r.Node)
			}
			// The node has stopped everything and can no longer be asked, so no group may wait
			// for it, not even a removed one.
			gone := func(n string) bool { return n == r.Node }
			for _, g := range s.Groups {
				g.Ran = slices.DeleteFunc(g.Ran, gone)
				g.Adoption.forget(r.Node)
				g.Spec.Nodes = slices.DeleteFunc(slices.Clone(g.Spec.Nodes), gone)
			}
		}
	}
	return n, ok
}

// endFormerHolders records that the group's resources no longer run in the groups that had them before.
func (s *State) endFormerHolders(g *Group) {
	for _, o := range s.FormerHolders() {
		if o != g {
			o.Old = slices.DeleteFunc(o.Old, func(x config.Resource) bool { return containsResource(x, g.Spec.Resources) })
		}
	}
}

// applyIn takes a node in. It returns a text about the moves that end as a result.
func (s *State) applyIn(index uint64, r *Record) (ended string) {
	ns := s.Node(r.Node)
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
			if g.HasData() && g.Moved != a.Node {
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
			!slices.ContainsFunc(g.Blocks, func(f api.BlockingFailure) bool { return f.Node == b.Block.Node && f.Resource == b.Block.Resource }) {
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
func (s *State) endMoves(node string) (ended string) {
	for _, name := range slices.Sorted(maps.Keys(s.Groups)) {
		if g := s.Groups[name]; g.Spec.AutoFailback && g.Moved != "" && g.Moved != node && slices.Contains(g.Preferred(), node) {
			ended += fmt.Sprintf("; the move of %s to %s is over", name, g.Moved)
			g.Moved = ""
		}
	}
	return ended
}
