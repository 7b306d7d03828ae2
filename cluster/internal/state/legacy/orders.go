package legacy

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"haven/cluster/api"
)

// OrderRecord carries out an operator's order. A repeated order is a no-op.
type OrderRecord struct {
	Order api.Request `json:"o,omitzero"`
}

func (r *OrderRecord) apply(s *State, at entryInfo) (api.Notice, bool) {
	o := &appliedOrder{Request: &r.Order, index: at.index, group: s.Groups[r.Order.Group]}
	o.notice = api.Notice{
		Timestamp: at.timestamp,
		Level:     api.LevelInfo,
		Kind:      api.NoticeRequest,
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

	if slices.Contains(verbsWithOrigin, o.Verb) {
		if s.OrderedBy == nil {
			s.OrderedBy = map[string]api.OverrideOrigin{}
		}
		s.OrderedBy[api.OverrideKey(o.Verb, o.Group, o.Node)] = api.OverrideOrigin{By: o.By, Timestamp: at.timestamp, Automatic: o.Automatic}
	}
	apply := orderAppliers[o.Verb]
	if apply == nil || needsGroup(o.Request) && o.group == nil {
		return o.notice, false
	}
	if needsGroup(o.Request) {
		o.notice.Text = string(o.Verb) + " " + o.Group
	}
	apply(s, o)
	return o.notice, !o.noOp
}

// verbsWithOrigin lists the orders for which the status shows who gave them, and when.
var verbsWithOrigin = []api.Verb{
	api.RequestStop, api.RequestMove, api.RequestUnmanage, api.RequestStandby, api.RequestReboot, api.RequestMaintenance,
	api.RequestStopAll,
}

// needsGroup reports whether an order is about a group. The rules in package api have changed since version 0.3.0.
func needsGroup(o *api.Request) bool {
	switch o.Verb {
	case api.RequestStart, api.RequestStop, api.RequestRestart, api.RequestMove, api.RequestBan, api.RequestClear,
		api.RequestCleanup, api.RequestUnmanage, api.RequestManage, api.RequestNewest:
		return true
	case api.RequestMaintenance, api.RequestReady:
		return o.Group != ""
	}
	return false
}

// appliedOrder is an order while it is applied.
type appliedOrder struct {
	*api.Request
	index  uint64     // of its log entry
	group  *Group     // nil if it names none
	notice api.Notice // for the history; without a text it is left out
	noOp   bool       // its subject is gone: nothing has changed
}

// orderAppliers has the function that each verb runs on every node when its order is committed.
var orderAppliers = map[api.Verb]func(*State, *appliedOrder){
	api.RequestStart:       (*State).startGroup,
	api.RequestStop:        (*State).stopGroup,
	api.RequestRestart:     (*State).restartGroup,
	api.RequestMove:        (*State).moveGroup,
	api.RequestBan:         (*State).banGroup,
	api.RequestClear:       (*State).clearGroup,
	api.RequestCleanup:     (*State).cleanUpGroup,
	api.RequestUnmanage:    (*State).unmanageGroup,
	api.RequestManage:      (*State).manageGroup,
	api.RequestNewest:      (*State).claimNewest,
	api.RequestStopAll:     (*State).stopCluster,
	api.RequestStartAll:    (*State).startCluster,
	api.RequestStandby:     (*State).standbyNode,
	api.RequestOnline:      (*State).onlineNode,
	api.RequestFence:       (*State).fenceNode,
	api.RequestConfirm:     (*State).confirmOff,
	api.RequestForget:      (*State).forgetNode,
	api.RequestReplace:     (*State).replaceNode,
	api.RequestMaintenance: (*State).setMaintenance,
	api.RequestReady:       (*State).setMaintenance,
	api.RequestConfig:      (*State).offerConfig,
	api.RequestDrain:       (*State).orderServer,
	api.RequestDisable:     (*State).orderServer,
	api.RequestEnable:      (*State).orderServer,

	api.RequestReboot:        beginReboot,
	api.RequestCancelReboot:  cancelReboot,
	api.RequestAcknowledge:   acknowledge,
	api.RequestUnacknowledge: acknowledge,
}

func (s *State) startGroup(o *appliedOrder) {
	s.want(o.group)
	o.group.Halted = ""
}

func (s *State) stopGroup(o *appliedOrder) {
	o.group.Wanted = false
	o.group.Suspended = false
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
	g.AcceptOldData = o.Force
	g.IgnoreChecks = o.Force
	limit := g.setTimedMove(o.index, o.Request, before)
	o.notice.Text += " to " + o.Node + limit
	if g.HasDatabase() && o.Loses == "" && len(g.Newest) == 0 {
		g.AcceptOldData = false // the operator was told of no loss, so the election is an ordinary one
	}
	if o.Loses != "" && !s.Legacy {
		g.ClearFailures("", o.Node) // its promotion may have failed for the very writes that are now given up
	}
	if o.Loses != "" {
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
		if g.Owner == "" && g.Wanted {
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
	if res := o.group.RejectNewest(o.Request); res != nil {
		s.refuse(o, res)
		return
	}
	o.group.setNewest(o.index, o.Resource, o.Node)
	o.notice.Text = fmt.Sprintf("%s continues with the data of %s/%s without its peer", o.Node, o.Group, o.Resource)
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
func (s *State) refuse(o *appliedOrder, res *api.RequestResult) {
	s.Refused = slices.DeleteFunc(s.Refused, func(r api.Refusal) bool { return !slices.Contains(s.OrderIDs, r.ID) })
	s.Refused = append(s.Refused, api.Refusal{ID: o.ID, Result: *res})
	o.noOp = true
}

func (s *State) offerConfig(o *appliedOrder) {
	if res := s.RejectConfig(o.Request); res != nil {
		s.refuse(o, res)
		return
	}
	summary := summarizeChange(s.Config, *o.Config)
	before := s.ActiveVersion().Number
	s.offer(o.index, o.notice.Timestamp, o.Request)
	o.notice.Digest = o.Digest
	switch number := s.ActiveVersion().Number; {
	case s.Pending != nil:
		o.notice.Text = fmt.Sprintf("new configuration %s (%s), active once a majority of its voters has stored it", o.Digest, summary)
	case number == before:
		o.notice.Text = fmt.Sprintf("canceled the pending configuration; version %d stays active", number)
	default:
		o.notice.Text = fmt.Sprintf("new configuration version %d (%s)", number, summary)
	}
}

// Refuse returns the result of a refused order, with a text in the manner of fmt.Sprintf.
func Refuse(code api.Code, format string, a ...any) *api.RequestResult {
	return &api.RequestResult{Code: code, Text: fmt.Sprintf(format, a...)}
}

// dropEndedOrigins forgets who has given the orders that are no longer in force. Many records can end one: a move
// ends with a failover, a standby with a reboot, and all of a group's orders with its deletion.
func (s *State) dropEndedOrigins() {
	maps.DeleteFunc(s.OrderedBy, func(key string, _ api.OverrideOrigin) bool {
		verb, name, _ := strings.Cut(key, " ") // see api.OverrideKey
		return !isInForce(s, api.Verb(verb), name)
	})
}

// isInForce reports whether an order holds for the group or node of that name, or for the cluster if name is empty.
func isInForce(s *State, verb api.Verb, name string) bool {
	g := s.Groups[name]
	switch verb {
	case api.RequestStopAll:
		return s.Stop != nil
	case api.RequestStandby:
		return s.Node(name).Standby
	case api.RequestReboot:
		return s.Node(name).Rebooting
	case api.RequestMaintenance:
		if name == "" {
			return s.Maintenance
		}
		return s.Node(name).Maintenance || g != nil && g.Maintenance
	case api.RequestStop:
		return g != nil && !g.Wanted && !g.Suspended && !g.Removed
	case api.RequestMove:
		return g != nil && g.Moved != ""
	case api.RequestUnmanage:
		return g != nil && g.Unmanaged
	}
	return false
}
