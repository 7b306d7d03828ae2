// Package placement says where groups ought to run, and why.
//
// The package has no clock and no log, and modifies no argument. So a decision, a dry run and a prediction get the same
// answer from the same facts. The answer is only a preference: the coordinator's grant decides when a group may start
// on the chosen node.
package placement

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"haven/config"
)

// Group is what placement knows of a group.
type Group struct {
	Name string
	// Down says why the group is to run nowhere, or is zero. A group that is down needs no Candidates.
	Down  Reason
	Owner string // the node that has the grant, if any
	Last  string // the previous owner
	Moved string // the target of a manual move
	// HolderAwaited means that the node that Holder returns has not answered yet. That node need not be a candidate.
	HolderAwaited bool
	AutoFailback  bool        // the group moves to a node with a lower weight, or to a preferred node
	MoveByWeight  bool        // the group moves to a node with a lower weight
	Preferred     int         // how many of the first Candidates are preferred nodes
	Candidates    []Candidate // the group's nodes, in the configured order

	// WithOthers means that the group is planned together with other groups. The fields below count only then.
	WithOthers bool
	Apart      []config.Apart // a constraint counts for both groups, and is ignored if the other group is not in the plan
	// Follows names the groups to whose placement this group adapts. A weighted constraint with such a group moves only
	// this group.
	Follows []string
	Running bool // the group may be running on Owner
	// AwaitsSilentNode means that the group cannot start anywhere yet, because a silent node may still run the group or
	// a prerequisite.
	AwaitsSilentNode bool
	// Fixed means that the group cannot be moved, because the group is blocked, is in maintenance, or has a
	// prerequisite that is down. Regardless of priority, a fixed group keeps the nodes of Occupies, and needs no
	// others.
	Fixed    bool
	Occupies []string
	Unprobed []string // the nodes of Occupies that do not know yet whether they run the group
}

// Holder returns the owner, or else the previous owner. Placement still prefers that node after a release, so that a
// restart does not move the group.
func (g *Group) Holder() string { return cmp.Or(g.Owner, g.Last) }

func (g *Group) followsWeights() bool { return g.AutoFailback || g.MoveByWeight }

// Candidate is one node, as a place for one group.
type Candidate struct {
	Node string
	// Excluded says why the node must not run the group, or is zero.
	Excluded Reason
	Copy     CopyState // the state of the node's copy of the group's data
	OldData  string    // why another node's copy may be newer, or empty
	// MayUsePeer means that the cluster allows a start on the data of another node; see CopyState.ThroughPeer.
	MayUsePeer    bool
	FailedStart   bool // the last start of the group on the node has failed
	Checks        Fitness
	Shortage      bool   // the node would have to start the group, and may lack the system resources to run agents
	Installing    bool   // the package of some resource is being changed, and the group would have to start on the node, or waits for a package
	Disk          string // why the node cannot write the cluster's log, or empty
	LinkDown      bool   // the node has a soft failure, such as no carrier
	Suspected     string // why gossip suspects the node, or empty; suspicion never excludes a node
	PromotionRank PromotionRank
	// FailbackReady means that the node's failback_delay is over. The field is read only for the nodes of
	// Planner.FailbackTargets.
	FailbackReady bool
}

// CopyState is the state of one node's copy of a resource's data, as the storage reports it.
type CopyState struct {
	// Rank orders the candidates for a failover: 0 is best.
	Rank int `json:"r,omitempty"`
	// Unfit says why the resource must not be started on this node now, or is empty. An owner gives the group
	// away if another node can take it.
	Unfit string `json:"u,omitempty"`
	// Stale qualifies Unfit: the copy is intact, but may lack writes. A forced move accepts that.
	Stale bool `json:"o,omitempty"`
	// ThroughPeer qualifies Unfit: this node has no disk, but could serve the data of its connected peer.
	ThroughPeer bool `json:"t,omitempty"`
	// Suspended means that the resource runs on this node, but that its I/O waits, because no complete copy can be reached.
	Suspended bool `json:"z,omitempty"`
	// Unprotected says why a failover from or to this node may lose acknowledged writes, or is empty.
	Unprotected string `json:"e,omitempty"`
	// Sole says why no other node could take over now, or is empty. While Sole is set, a request needs --force to move
	// the group.
	Sole string `json:"s,omitempty"`
	// NeedsPeer says why the resource could start on this node only while the peer is up, or is empty. NeedsPeer
	// excludes no node, but keeps the peer from being reset for a hung disk.
	NeedsPeer string `json:"n,omitempty"`
	// ServesPeer means that another node runs the resource without a usable disk, and writes to this copy alone.
	ServesPeer bool `json:"p,omitempty"`
	// PeerUpToDate means that another node is known to have a complete copy.
	PeerUpToDate bool `json:"w,omitempty"`
	// Blank means that this node's copy has been discarded, so that the next connection resyncs every block to it.
	Blank bool `json:"b,omitempty"`
	// Latency is the mean time that the copy's disk has needed for a request, in the last 30 s. It is 0 unless all copies
	// have received the same writes during that time, and no other work such as a resync.
	Latency time.Duration `json:"l,omitempty"`
	// Disconnect is the command that disconnects this copy, to be run on its node. It is empty unless the disk has kept
	// writes waiting during all of that time.
	Disconnect string `json:"x,omitempty"`
	// Detail is one human-readable line.
	Detail string `json:"d,omitempty"`
}

// RankUnknown is the Rank of a copy of which nothing is known: any other is better.
const RankUnknown = math.MaxInt

// better reports whether a failover prefers this copy to another.
func (c CopyState) better(than CopyState) bool { return c.Rank < than.Rank }

// PromotionRank ranks the server of a database for a promotion, like Pacemaker's promotion score. Only the eligible
// nodes with the best rank stay eligible, so the rank takes precedence over the last owner and over failback. The rank
// is zero while the group has an owner.
type PromotionRank struct {
	Class    int    // counts first; the highest is best
	Position uint64 // the highest is best
	Failed   bool   // the server has just failed as the primary
}

// whyBelow returns why s ranks below o, as a phrase about the server of o. The result is "" if s does not rank lower.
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
	// Strict describes a strict check that fails (ReasonStrict) or has no result (ReasonCheckPending), or is zero.
	Strict       Reason
	Fails        Reason // a failing check without a weight, or zero
	Awaited      string // a check without a result yet
	Soon         bool   // the result of Awaited is expected at any moment
	Unconfirmed  string // a check that fails on the owner, and passes here, but perhaps only because this node reports later
	Weight       int    // sum for the failing checks that only lower the node's rank
	WeightReason string // describes one cause of Weight
	Failing      bool   // a check with a weight fails; otherwise Weight comes from the group's preference
}

// Decision is where a group ought to run, and why.
type Decision struct {
	Node    string   // empty: nowhere
	Wait    string   // a better node that may still become available; the group is left unchanged meanwhile
	Reasons []Reason // one for each candidate, and any about the whole group; or only Group.Down

	YieldsTo  string   // the group for which this group has to leave the owner, if any
	Taken     []string // the candidates that are planned for a group that must be apart from this group
	Outranked []string // the nodes of Taken on which the other group has a lower priority

	// FailbackTargets are the nodes of Planner.FailbackTargets. The caller that times their delays fills them in.
	FailbackTargets []string
}

// Plan returns a decision for each group. The groups are in order of priority: a group runs if some arrangement has
// room for that group and for all earlier groups that run. A running group makes room for another group only if the
// other group has no other node, is earlier and fails back, or is moved by an operator.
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

// Planner reuses memory from one group to the next, so that a failover of many groups does not keep the garbage
// collector busy. No result depends on an earlier call. The zero value is ready to use. A Planner is not safe for
// concurrent use.
type Planner struct{ choice choice }

// Place is Plan for a group that is apart from no other.
func (p *Planner) Place(g *Group) Decision {
	c := p.choice.reset(g)
	c.avoidLastResorts()
	return c.decide()
}

// FailbackTargets returns the positions of the candidates that auto_failback or move_by_weight may give the group to.
// The caller needs to time failback_delay only for the returned candidates.
func (p *Planner) FailbackTargets(g *Group) (targets []int) {
	if !g.followsWeights() {
		return nil
	}
	c := p.choice.reset(g)
	holder := c.find(g.Holder())
	if !g.WithOthers { // otherwise the eligible nodes depend on the other groups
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

// MainReason returns the main reason for the decision. before is the group's previous node. If the chosen node is
// merely the next in line, the main reason is why the group cannot stay on the previous node.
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
