// Package placement says where groups ought to run, and why.
//
// It works from values alone: it has no clock and no log, and changes none of its arguments. So a
// decision, a dry run and a prediction get the same answer from the same facts. The answer is a
// preference. Whether a group may start there yet is decided by the coordinator's grant.
package placement

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"haven/config"
)

// Group is what placement knows of a group.
type Group struct {
	Name string
	// Down says why the group is to run nowhere, if it has a Code. It then needs no Candidates.
	Down  Reason
	Owner string // the node that has the grant, if any
	Last  string // the previous owner
	Moved string // the target of a manual move
	// HolderAwaited means that the node of Holder has not answered yet. It need not be a candidate.
	HolderAwaited bool
	AutoFailback  bool        // it moves to a node with a lower weight, or to a preferred one
	MoveByWeight  bool        // it moves to a node with a lower weight
	Preferred     int         // how many of the first Candidates are preferred nodes
	Candidates    []Candidate // the group's nodes, in their order

	// WithOthers means that it is planned with other groups. The fields below count only then.
	WithOthers bool
	Apart      []config.Apart // an entry counts for both groups; one for a group outside the plan is ignored
	// Follows names the groups whose place it adapts to. A weight between it and one of those counts only for this
	// group.
	Follows []string
	Running bool // it may be running on its owner
	// AwaitsSilentNode means that it cannot start anywhere yet, because a silent node may still run it, or a group that it runs
	// after.
	AwaitsSilentNode bool
	// Fixed means that nothing moves it, because it is blocked or in maintenance, or runs after a group that
	// is down. Whatever its priority, it keeps the nodes of Occupies, and needs no others.
	Fixed    bool
	Occupies []string
}

// Holder returns the owner, or else the previous one, which keeps its claim after a release: a
// restart starts where the group ran, and nothing moves that need not.
func (g *Group) Holder() string { return cmp.Or(g.Owner, g.Last) }

func (g *Group) followsWeights() bool { return g.AutoFailback || g.MoveByWeight }

// Candidate is one node, as a place for one group.
type Candidate struct {
	Node string
	// Excluded says why the node must not run the group, if it has a Code.
	Excluded      Reason
	Copy          CopyState // of its copy of the group's data
	OldData       string    // why another node's copy may be newer, or empty
	Checks        Fitness
	Shortage      bool   // it would have to start the group, and may be unable to run its agents
	Disk          string // why it cannot write the cluster's log, or empty
	LinkDown      bool   // it has a soft failure, such as no carrier
	Suspected     string // why the gossip doubts it, or empty; that never excludes it
	PromotionRank PromotionRank
	// FailbackReady means that its failback_delay is over. It is read only for the nodes of Planner.FailbackTargets.
	FailbackReady bool
}

// CopyState is the state of one node's copy of a resource's data, as the storage reports it.
type CopyState struct {
	// Rank orders the candidates for a failover: 0 is best.
	Rank int `json:"r,omitempty"`
	// Unfit says why the resource must not be started here now; empty: it may be.
	Unfit string `json:"u,omitempty"`
	// Sole says why no other node could take over now, or is empty. While it is set, a request
	// needs --force to move the group.
	Sole string `json:"s,omitempty"`
	// NeedsPeer says why the resource could start here only while its peer is up, or is empty. It excludes no node, but
	// the peer is not reset for a hung disk.
	NeedsPeer string `json:"n,omitempty"`
	// ServesPeer means that another node runs the resource without a usable disk, and writes to this copy alone.
	ServesPeer bool `json:"p,omitempty"`
	// PeerUpToDate means that another node is known to have a complete copy.
	PeerUpToDate bool `json:"w,omitempty"`
	// Detail is one human-readable line.
	Detail string `json:"d,omitempty"`
}

// RankUnknown is the Rank of a copy of which nothing is known: any other is better.
const RankUnknown = math.MaxInt

// better reports whether a failover prefers this copy to another.
func (c CopyState) better(than CopyState) bool { return c.Rank < than.Rank }

// PromotionRank ranks the server of a database for a promotion, like Pacemaker's promotion score. Only the best of the
// eligible nodes stay eligible, so it outranks the last owner and failback. It is zero while the group has an owner.
type PromotionRank struct {
	Class    int    // counts first; the highest is best
	Position uint64 // the highest is best
	Failed   bool   // it has just failed as the primary
}

// whyBelow returns why the other server ranks above this one, or "" if it does not.
func (s PromotionRank) whyBelow(o PromotionRank) string {
	tied := s.Class == o.Class && s.Position == o.Position
	switch {
	case s.Class < o.Class && !s.Failed:
		return "was chosen by an operator"
	case s.Class < o.Class, tied && s.Failed && !o.Failed:
		return "has no recent failure"
	case s.Class == o.Class && s.Position < o.Position:
		return "has a higher replication position"
	}
	return ""
}

// Fitness sums up the checks that a group needs, on one node.
type Fitness struct {
	// Strict is a strict check that fails (ReasonStrict) or has no result (ReasonCheckPending), if it has a Code.
	Strict       Reason
	Fails        Reason // a failing check without a weight, if it has a Code
	Pending      string // a check without a result yet
	Soon         bool   // that result is expected at any moment
	Weight       int    // sum for the failing checks that only lower the node's rank
	WeightReason string // describes one cause of Weight
	Failing      bool   // a check with a weight fails; otherwise Weight comes from the group's preference
}

// Decision is where a group ought to run, and why.
type Decision struct {
	Node    string   // empty: nowhere
	Wait    string   // a better node that may still turn up; the group is left as it is
	Reasons []Reason // one for each candidate, and any about the whole group; or only its Down

	YieldsTo  string   // the group for which it leaves its owner, if any
	Taken     []string // its nodes that are planned for a group that must be apart from it
	Outranked []string // those of Taken where that group has a lower priority
}

// Plan returns a decision for each group. The groups are in order of priority: a group runs if there is an
// arrangement with room for it and for all earlier groups that run. A running group is moved for another one
// only if that has no other node, or is earlier and fails back, or is moved by hand.
//
// Two groups that must be apart get the same node only while one is Fixed, or waits to yield.
func Plan(groups []Group) []Decision {
	planned := newPlannedGroups(groups)
	for _, m := range planned {
		m.admit()
	}
	for i, m := range planned {
		m.settle(planned[i+1:])
	}
	for _, m := range planned {
		m.explain()
	}
	// A group that stays may hold up others, so repeat until nothing changes.
	for changed := true; changed; {
		changed = postponeFirst(planned)
	}

	decisions := make([]Decision, len(groups))
	for i, m := range planned {
		decisions[i] = m.decision
	}
	return decisions
}

// Planner reuses its memory from one group to the next, so that a failover of many groups does not keep the garbage
// collector busy. No result depends on an earlier call. The zero value is ready; it is not safe for concurrent use.
type Planner struct{ choice choice }

// Place is Plan for a group that is apart from no other.
func (p *Planner) Place(g *Group) Decision {
	c := p.choice.reset(g)
	c.avoidLastResorts()
	return c.decide()
}

// FailbackTargets returns the positions of the candidates that auto_failback or move_by_weight may give the group to.
// A caller times failback_delay for these alone.
func (p *Planner) FailbackTargets(g *Group) (targets []int) {
	if !g.followsWeights() {
		return nil
	}
	c := p.choice.reset(g)
	holder := c.find(g.Holder())
	if !g.WithOthers { // else it depends on the other groups
		c.avoidLastResorts()
		if !holder.eligible() || c.find(g.Moved).eligible() || c.ownsOnlyCopy(holder) {
			return nil
		}
	}

	for i := range c.options {
		o := &c.options[i]
		if !o.eligible() {
			continue
		}
		if g.WithOthers && o != holder || c.outranks(o, holder) {
			targets = append(targets, i)
		}
	}
	return targets
}

// MainReason returns the main reason for the decision. If the new node is merely the next in line, that is why the
// group cannot stay on the node before.
func (d Decision) MainReason(before string) string {
	chosen, previous := d.On(d.Node), d.On(before)
	if chosen.Code == ReasonFirst && previous.Excludes() {
		return previous.Brief()
	}
	return chosen.Text
}

// On returns the reason about a node, or a zero Reason.
func (d Decision) On(node string) Reason {
	if i := slices.IndexFunc(d.Reasons, func(r Reason) bool { return r.Node == node }); i >= 0 {
		return d.Reasons[i]
	}
	return Reason{}
}

// Summary joins the texts of reasons.
func Summary(reasons []Reason) string {
	var texts []string
	for _, r := range reasons {
		texts = append(texts, r.Text)
	}
	return strings.Join(texts, "; ")
}

// Brief joins the brief texts of the decision's reasons, for the history.
func (d Decision) Brief() string {
	var texts []string
	for _, r := range d.Reasons {
		texts = append(texts, r.Brief())
	}
	return strings.Join(texts, "; ")
}
