package state

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"haven/cluster/api"
)

// OrderRecord carries out an operator's order. A repeated order is a no-op.
type OrderRecord struct {
	Order api.Order `json:"o,omitzero"`
}

func (r *OrderRecord) apply(s *State, at entryInfo) (api.Notice, bool) {
	o := &appliedOrder{Order: &r.Order, index: at.index, group: s.Groups[r.Order.Group]}
	o.notice = api.Notice{
		Timestamp: at.timestamp,
		Level:     api.LevelInfo,
		Kind:      api.NoticeOrder,
		Index:     at.index,
		Verb:      o.Verb,
		By:        o.By,
		Group:     o.Group,
		Resource:  o.Resource,
		Node:      o.Node,
	}
	if slices.Contains(s.OrderIDs, o.ID) {
		return o.notice, false
	}
	s.OrderIDs = lastN(append(s.OrderIDs, o.ID), maxOrderIDs)
	if o.Ends > 0 && !o.group.hasTimedMove(o.Ends) {
		return o.notice, false // a newer order has replaced the move that this one ends
	}

	v := o.Verb.Rules()
	if v.ShowsOrigin {
		if s.OrderedBy == nil {
			s.OrderedBy = map[string]api.OrderOrigin{}
		}
		s.OrderedBy[api.OrderKey(o.Verb, o.Group, o.Node)] = api.OrderOrigin{By: o.By, Timestamp: at.timestamp, Automatic: o.Automatic}
	}
	apply := orderAppliers[o.Verb]
	if apply == nil || v.NeedsGroup(o.Order) && o.group == nil {
		return o.notice, false
	}
	if v.NeedsGroup(o.Order) {
		o.notice.Text = string(o.Verb) + " " + o.Group
	}
	apply(s, o)
	return o.notice, !o.noOp
}

// appliedOrder is an order while it is applied.
type appliedOrder struct {
	*api.Order
	index  uint64     // of its log entry
	group  *Group     // nil if it names none
	notice api.Notice // for the history; without a text it is left out
	noOp   bool       // its subject is gone: nothing has changed
}

// orderAppliers has the function that each verb runs on every node when its order is committed.
var orderAppliers = map[api.Verb]func(*State, *appliedOrder){
	api.OrderStart:       (*State).startGroup,
	api.OrderStop:        (*State).stopGroup,
	api.OrderRestart:     (*State).restartGroup,
	api.OrderMove:        (*State).moveGroup,
	api.OrderBan:         (*State).banGroup,
	api.OrderClear:       (*State).clearGroup,
	api.OrderCleanup:     (*State).cleanUpGroup,
	api.OrderUnmanage:    (*State).unmanageGroup,
	api.OrderManage:      (*State).manageGroup,
	api.OrderNewest:      (*State).claimNewest,
	api.OrderStopAll:     (*State).stopCluster,
	api.OrderStartAll:    (*State).startCluster,
	api.OrderStandby:     (*State).standbyNode,
	api.OrderOnline:      (*State).onlineNode,
	api.OrderFence:       (*State).fenceNode,
	api.OrderConfirm:     (*State).confirmOff,
	api.OrderForget:      (*State).forgetNode,
	api.OrderReplace:     (*State).replaceNode,
	api.OrderMaintenance: (*State).setMaintenance,
	api.OrderReady:       (*State).setMaintenance,
	api.OrderConfig:      (*State).offerConfig,
	api.OrderDrain:       (*State).orderServer,
	api.OrderDisable:     (*State).orderServer,
	api.OrderEnable:      (*State).orderServer,

	api.OrderReboot:        (*State).beginReboot,
	api.OrderCancelReboot:  (*State).cancelReboot,
	api.OrderAcknowledge:   (*State).acknowledge,
	api.OrderUnacknowledge: (*State).acknowledge,
}

func (s *State) startGroup(o *appliedOrder) {
	o.group.Want()
	s.followClusterStop(o.group)
}

func (s *State) stopGroup(o *appliedOrder) {
	o.group.advanceTarget(stopOrdered)
	o.group.TimedMove = nil
}

func (s *State) restartGroup(o *appliedOrder) {
	s.startGroup(o)
	o.group.Restart = o.group.Owner != ""
}

func (s *State) moveGroup(o *appliedOrder) {
	s.startGroup(o)
	g := o.group
	before := g.TimedMove
	g.TimedMove = nil
	g.Moved = o.Node
	g.ForcedMove = nil
	if o.Force {
		g.ForcedMove = &ForcedMove{Index: o.index, IgnoredChecks: o.IgnoredChecks}
	}
	limit := g.setTimedMove(o.index, o.Order, before)
	o.notice.Text += " to " + o.Node + limit
	if o.Loses != "" {
		g.ClearFailures("", o.Node) // its promotion may have failed for the very writes that are now given up
		o.notice.Level = api.LevelWarn
		o.notice.Text = o.notice.Text + ", which loses " + o.Loses
	}
}

func (s *State) banGroup(o *appliedOrder) {
	g := o.group
	g.TimedMove = nil
	if !g.Banned(o.Node) {
		g.Bans = append(g.Bans, api.Ban{Node: o.Node, By: o.By, Timestamp: o.notice.Timestamp})
	}
	if g.Moved == o.Node {
		g.Moved = ""
	}
	o.notice.Text += " from " + o.Node
}

func (s *State) clearGroup(o *appliedOrder) {
	g := o.group
	g.TimedMove = nil
	if g.Moved != "" && matches(o.Node, g.Moved) {
		if g.Owner == "" && g.Wanted() {
			// It is already being stopped for the move. Starting it on the same node would be downtime for nothing.
			g.Destination = g.Moved
		}
		g.Moved = ""
	}
	g.Bans = slices.DeleteFunc(g.Bans, func(b api.Ban) bool { return o.Node == "" || b.Node == o.Node })
}

func (s *State) cleanUpGroup(o *appliedOrder) {
	g := o.group
	g.ClearFailures(o.Resource, o.Node)
	g.forgetFailedStarts(o.Resource, o.Node)
	g.Halted = ""
	if g.Owner == "" {
		g.Last = "" // the node where it failed last has no claim to it
		g.Destination = ""
	}
	if slices.ContainsFunc(g.Blocks, func(b api.BlockingFailure) bool { return b.Node != g.Owner }) {
		g.Unproven = true
	}
	g.Blocks = slices.DeleteFunc(g.Blocks, func(b api.BlockingFailure) bool {
		return matches(o.Resource, b.Resource) && matches(o.Node, b.Node)
	})
	g.Cleaned = o.index
	g.FencedNode = ""
}

func (s *State) claimNewest(o *appliedOrder) {
	if res := s.RejectNewest(o.Order); res != nil {
		s.refuse(o, res)
		return
	}
	st, g, resource := s.storageOfOrder(o.Order)
	st.Newest = newestOn(o.index, o.Node)
	o.notice.Group = g.Spec.Name
	o.notice.Resource = resource
	o.notice.Text = fmt.Sprintf("%s continues with the data of %s/%s without its peer", o.Node, g.Spec.Name, resource)
}

func (s *State) standbyNode(o *appliedOrder) {
	n := s.ensureNode(o.Node)
	n.Standby = true
	n.StandbyUntilReboot = o.UntilReboot
	o.notice.Text = o.Node + ": standby"
	if o.UntilReboot {
		o.notice.Text += " until it reboots"
	}
}

func (s *State) onlineNode(o *appliedOrder) {
	n := s.ensureNode(o.Node)
	n.endStandby()
	n.Rebooting = false
	ended := s.endMoves(o.Node)
	o.notice.Text = o.Node + ": online" + ended
}

// refuse records that an order has become invalid between its proposal and its entry.
func (s *State) refuse(o *appliedOrder, res *api.OrderResult) {
	s.Refused = slices.DeleteFunc(s.Refused, func(r api.Refusal) bool { return !slices.Contains(s.OrderIDs, r.ID) })
	s.Refused = append(s.Refused, api.Refusal{ID: o.ID, Result: *res})
	o.noOp = true
}

func (s *State) offerConfig(o *appliedOrder) {
	if res := s.RejectConfig(o.Order); res != nil {
		s.refuse(o, res)
		return
	}
	summary := summarizeChange(s.Config, *o.Config)
	before := s.ActiveVersion().Number
	s.offer(o.index, o.notice.Timestamp, o.Order)
	o.notice.Digest = o.Digest
	switch number := s.ActiveVersion().Number; {
	case s.PreparedIndex() > 0:
		o.notice.Text = fmt.Sprintf("new configuration %s (%s), active once the nodes have prepared it", o.Digest, summary)
	case s.Pending != nil:
		o.notice.Text = fmt.Sprintf("new configuration %s (%s), active once a majority of its voters has stored it", o.Digest, summary)
	case number == before:
		o.notice.Text = fmt.Sprintf("canceled the pending configuration; version %d stays active", number)
	default:
		o.notice.Text = fmt.Sprintf("new configuration version %d (%s)", number, summary)
	}
}

// OrderedAfter reports whether an order has been carried out since the entry index.
func (s *State) OrderedAfter(index uint64) bool {
	isLaterOrder := func(n api.Notice) bool { return n.Kind == api.NoticeOrder && n.Index > index }
	return s.ConfigIndex > index || slices.ContainsFunc(s.History, isLaterOrder)
}

// ChangedNothing reports whether id is the newest order about a real server that had nothing to change.
func (s *State) ChangedNothing(id string) bool { return s.noOpOrderID == id }

// Refuse returns the result of a refused order, with a text in the manner of fmt.Sprintf.
func Refuse(code api.Code, format string, a ...any) *api.OrderResult {
	return &api.OrderResult{Code: code, Text: fmt.Sprintf(format, a...)}
}

// dropEndedOrigins forgets who has given the orders that are no longer in force. Many records can end one: a move
// ends with a failover, a standby with a reboot, and all of a group's orders with its deletion.
func (s *State) dropEndedOrigins() {
	maps.DeleteFunc(s.OrderedBy, func(key string, _ api.OrderOrigin) bool {
		verb, name, _ := strings.Cut(key, " ") // see api.OrderKey
		return !s.isInForce(api.Verb(verb), name)
	})
}

// isInForce reports whether an order holds for the group or node of that name, or for the cluster if name is empty.
func (s *State) isInForce(verb api.Verb, name string) bool {
	g := s.Groups[name]
	switch verb {
	case api.OrderStopAll:
		return s.Stop != nil
	case api.OrderStandby:
		return s.Node(name).Standby
	case api.OrderReboot:
		return s.Node(name).Rebooting
	case api.OrderMaintenance:
		if name == "" {
			return s.Maintenance
		}
		return s.Node(name).Maintenance || g != nil && g.Maintenance
	case api.OrderStop:
		return g != nil && g.Target == TargetStopped
	case api.OrderMove:
		return g != nil && g.Moved != ""
	case api.OrderUnmanage:
		return g != nil && g.Unmanaged
	}
	return false
}
