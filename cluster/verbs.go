package cluster

import (
	"fmt"
	"slices"
	"strings"
)

// verb defines one kind of order.
type verb struct {
	about subject

	witness     bool // it may name a witness
	retired     bool // it may name a node that is no longer configured and has not left yet
	removed     bool // it may name a group that is no longer configured and has not stopped yet
	showsOrigin bool // the status shows who gave it, and when

	// forceable means that the order can take a group from its owner, which may need Order.Force.
	forceable bool
	// undo is the command that takes the order back.
	undo func(*Order) string
}

// subject is what an order has to name.
type subject int

const (
	aGroup subject = iota + 1
	aNode
	anyScope // a group, a node, or neither: the whole cluster
)

var verbs = map[Verb]verb{
	OrderStart:    {about: aGroup},
	OrderStop:     {about: aGroup, removed: true, showsOrigin: true, undo: command("resource start {group}")},
	OrderRestart:  {about: aGroup},
	OrderMove:     {about: aGroup, showsOrigin: true, undo: command("resource clear {group}"), forceable: true},
	OrderBan:      {about: aGroup, undo: command("resource clear {group} {node}"), forceable: true},
	OrderClear:    {about: aGroup},
	OrderCleanup:  {about: aGroup, removed: true},
	OrderUnmanage: {about: aGroup, showsOrigin: true, undo: command("resource manage {group}")},
	OrderManage:   {about: aGroup, removed: true},
	OrderNewest:   {about: aGroup},

	OrderStandby: {about: aNode, showsOrigin: true, undo: command("node online {node}"), forceable: true},
	OrderOnline:  {about: aNode},
	OrderFence:   {about: aNode, witness: true, retired: true},
	OrderConfirm: {about: aNode, witness: true, retired: true},
	OrderForget:  {about: aNode, witness: true, retired: true},
	OrderReplace: {about: aNode, witness: true},
	OrderWhatIf:  {about: aNode, witness: true},

	OrderMaintenance: {about: anyScope, witness: true, removed: true, showsOrigin: true, undo: undoMaintenance},
	OrderReady:       {about: anyScope, witness: true, removed: true, retired: true},

	OrderConfig: {},

	OrderDrain:   {undo: undoServer},
	OrderDisable: {undo: undoServer},
	OrderEnable:  {},
}

// Rules returns the rules of the verb, or the zero value if it is not Known.
func (v Verb) Rules() verb { return verbs[v] }

// Known reports whether this version has the verb.
func (v Verb) Known() bool {
	_, ok := verbs[v]
	return ok
}

// Forceable reports whether Order.Force has a meaning for the verb.
func (v Verb) Forceable() bool { return verbs[v].forceable }

// Undo returns the command line that takes the order back, or "" if there is none.
func (o Order) Undo() string {
	if undo := verbs[o.Verb].undo; undo != nil {
		return undo(&o)
	}
	return ""
}

func command(pattern string) func(*Order) string {
	return func(o *Order) string {
		return "haven " + strings.NewReplacer("{group}", o.Group, "{node}", o.Node).Replace(pattern)
	}
}

// needsGroup reports whether the order is void without its group.
func (v verb) needsGroup(o *Order) bool {
	return v.about == aGroup || v.about == anyScope && o.Group != ""
}

// orderAppliers has the function that each verb runs on every node when its order is committed.
var orderAppliers = map[Verb]func(*state, *appliedOrder){
	OrderStart:       (*state).startGroup,
	OrderStop:        (*state).stopGroup,
	OrderRestart:     (*state).restartGroup,
	OrderMove:        (*state).moveGroup,
	OrderBan:         (*state).banGroup,
	OrderClear:       (*state).clearGroup,
	OrderCleanup:     (*state).cleanUpGroup,
	OrderUnmanage:    (*state).unmanageGroup,
	OrderManage:      (*state).manageGroup,
	OrderNewest:      (*state).claimNewest,
	OrderStandby:     (*state).standbyNode,
	OrderOnline:      (*state).onlineNode,
	OrderFence:       (*state).fenceNode,
	OrderConfirm:     (*state).confirmOff,
	OrderForget:      (*state).forgetNode,
	OrderReplace:     (*state).replaceNode,
	OrderMaintenance: (*state).setMaintenance,
	OrderReady:       (*state).setMaintenance,
	OrderConfig:      (*state).offerConfig,
	OrderDrain:       (*state).orderServer,
	OrderDisable:     (*state).orderServer,
	OrderEnable:      (*state).orderServer,
}

// appliedOrder is an order while it is applied.
type appliedOrder struct {
	*Order
	index  uint64      // of its log entry
	group  *groupState // nil if it names none
	notice Notice      // for the history; without a text it is left out
	void   bool        // its subject is gone: nothing has changed
}

// applyOrder carries out an operator's order. An order seen before is void.
func (s *state) applyOrder(index uint64, r *record) (Notice, bool) {
	o := &appliedOrder{Order: r.Order, index: index, group: s.Groups[r.Order.Group]}
	o.notice = Notice{Timestamp: r.Timestamp, Level: LevelInfo, Kind: NoticeOrder, Index: index, By: o.By, Group: o.Group, Resource: o.Resource, Node: o.Node}
	if slices.Contains(s.OrderIDs, o.ID) {
		return o.notice, false
	}
	s.OrderIDs = append(s.OrderIDs, o.ID)
	if len(s.OrderIDs) > ordersKept {
		s.OrderIDs = slices.Clone(s.OrderIDs[len(s.OrderIDs)-ordersKept:])
	}
	if o.Ends > 0 && !o.group.hasTimedMove(o.Ends) {
		return o.notice, false // a newer order has replaced the move that this one ends
	}
	v := o.Verb.Rules()
	if v.showsOrigin {
		if s.OrderedBy == nil {
			s.OrderedBy = map[string]OrderOrigin{}
		}
		s.OrderedBy[OrderKey(o.Verb, o.Group, o.Node)] = OrderOrigin{By: o.By, Timestamp: r.Timestamp}
	}
	apply := orderAppliers[o.Verb]
	if apply == nil || v.needsGroup(o.Order) && o.group == nil {
		return o.notice, false
	}
	if v.needsGroup(o.Order) {
		o.notice.Text = string(o.Verb) + " " + o.Group
	}
	apply(s, o)
	return o.notice, !o.void
}

func (s *state) startGroup(o *appliedOrder) { o.group.Wanted, o.group.Halted = true, "" }

func (s *state) stopGroup(o *appliedOrder) { o.group.Wanted, o.group.TimedMove = false, nil }

func (s *state) restartGroup(o *appliedOrder) {
	s.startGroup(o)
	o.group.Restart = o.group.Owner != ""
	o.group.noticed()
}

func (s *state) moveGroup(o *appliedOrder) {
	s.startGroup(o)
	g, before := o.group, o.group.TimedMove
	g.TimedMove, g.Moved, g.AcceptOldData, g.IgnoreChecks = nil, o.Node, o.Force, o.Force
	o.notice.Text += " to " + o.Node + g.setTimedMove(o.index, o.Order, before)
	if g.hasDatabase() && o.Loses == "" && len(g.Newest) == 0 {
		g.AcceptOldData = false // the operator was told of no loss, so the election is an ordinary one
	}
	if o.Loses != "" {
		o.notice.Level, o.notice.Text = LevelWarn, o.notice.Text+", which loses "+o.Loses
	}
}

func (s *state) banGroup(o *appliedOrder) {
	g := o.group
	g.TimedMove = nil
	if !g.banned(o.Node) {
		g.Bans = append(g.Bans, Ban{Node: o.Node, By: o.By, Timestamp: o.notice.Timestamp})
	}
	if g.Moved == o.Node {
		g.Moved = ""
	}
	o.notice.Text += " from " + o.Node
}

func (s *state) clearGroup(o *appliedOrder) {
	g := o.group
	g.TimedMove = nil
	if o.Node == "" || g.Moved == o.Node {
		g.Moved = ""
	}
	g.Bans = slices.DeleteFunc(g.Bans, func(b Ban) bool { return o.Node == "" || b.Node == o.Node })
}

func (s *state) cleanUpGroup(o *appliedOrder) {
	g := o.group
	g.clearFailures(o.Resource, o.Node)
	g.Halted = ""
	if g.Owner == "" {
		g.Last = "" // the node where it failed last has no claim to it
	}
	g.Blocks = slices.DeleteFunc(g.Blocks, func(b BlockingFailure) bool {
		g.Unproven = g.Unproven || b.Node != g.Owner
		return (o.Resource == "" || b.Resource == o.Resource) && (o.Node == "" || b.Node == o.Node)
	})
	g.Cleaned, g.FencedNode = o.index, ""
}

func (s *state) claimNewest(o *appliedOrder) {
	o.group.setNewest(o.index, o.Resource, o.Node)
	o.notice.Text = fmt.Sprintf("%s goes on alone with the data of %s/%s", o.Node, o.Group, o.Resource)
}

func (s *state) standbyNode(o *appliedOrder) {
	s.node(o.Node).Standby = true
	o.notice.Text = o.Node + ": standby"
}

func (s *state) onlineNode(o *appliedOrder) {
	s.node(o.Node).Standby = false
	o.notice.Text = o.Node + ": online" + s.endMoves(o.Node)
}

func (s *state) offerConfig(o *appliedOrder) {
	if res := s.answerInstead(o.Order); res != nil {
		s.Refused = slices.DeleteFunc(s.Refused, func(r Refusal) bool { return !slices.Contains(s.OrderIDs, r.ID) })
		s.Refused, o.void = append(s.Refused, Refusal{ID: o.ID, Result: *res}), true
		return
	}
	s.offer(o.index, o.Order)
	o.notice.Text, o.notice.Digest = "new configuration "+o.Digest, o.Digest
	if s.Pending != nil {
		o.notice.Text += ", in force as soon as a majority of its voters has stored it"
	}
}
