package cluster

import (
	"fmt"
	"slices"
	"strings"
)

// accept checks an order and puts it into the log; nil means that it is on its
// way or there already.
func (c *coordinator) accept(o Order) *OrderResult {
	if c.silenced {
		return nil
	}
	s := c.log.state
	if slices.Contains(s.Seen, o.ID) {
		res := c.replica.done(&o)
		res.Index = 0 // which entry it was is not remembered
		return res
	}
	if o.Node != "" {
		n, ok := c.replica.conf().Node(o.Node)
		if !ok && (o.Verb != OrderForget && o.Verb != OrderConfirm && o.Verb != OrderFence && o.Verb != OrderReady || !c.replica.isMember(o.Node)) {
			return refuse(CodeNoSuch, "there is no node %q", o.Node)
		}
		switch o.Verb {
		case OrderFence, OrderConfirm, OrderForget, OrderMaintenance, OrderReady, OrderWhatIf:
		default:
			if n.Witness {
				return refuse(CodeNowhere, "%s is a witness and runs nothing", o.Node)
			}
		}
	}
	g := s.Groups[o.Group]
	switch o.Verb {
	case OrderWhatIf:
		if o.Node == "" {
			return refuse(CodeUsage, "%s needs a node", o.Verb)
		}
		return c.whatIf(o.Node)
	case OrderStandby, OrderOnline:
		if o.Node == "" {
			return refuse(CodeUsage, "%s needs a node", o.Verb)
		}
	case OrderConfig:
		if o.Config == nil {
			return refuse(CodeUsage, "a configuration is missing")
		}
		if why := unchangeable(&s.Config, o.Config, o.Source != ""); why != "" {
			return refuse(CodeBadConfig, "%s", why)
		}
		if peer := c.replica.mayBeAloneToo(); peer != "" && !slices.Equal(s.Config.Voters(), o.Config.Voters()) {
			return refuse(CodeNowhere, "%s is away and may have gone on alone too; as long as nobody else votes, the two find together again: wait for it, or switch it off and say so (`haven node confirm-fenced %s`), and apply then", peer, peer)
		}
		if c.uncounted != "" {
			return nil // a vote is being taken: whether two are left is known in a moment
		}
		if why := c.partsPair(o.Config); why != "" {
			return refuse(CodeNowhere, "only %s are left of those that vote, and two nodes alone cannot have this configuration (%s): apply it when one more is back", strings.Join(s.left(), " and "), why)
		}
		if o.DryRun {
			return &OrderResult{Text: "this is what would change", Changes: c.preview(o.Config, o.Digest), Unchanged: o.Digest == s.Digest && s.Pending == nil}
		}
		if o.Source != "" && o.Digest == s.Digest && s.Pending == nil {
			return &OrderResult{Text: "nothing has changed: this is the configuration in force", Unchanged: true}
		}
	case OrderFence:
		if res := c.acceptFence(&o); res != nil {
			return res
		}
	case OrderConfirm, OrderForget:
		if res := c.acceptConfirm(&o); res != nil {
			return res
		}
	case OrderMaintenance, OrderReady:
		if o.Group != "" && g == nil {
			return refuse(CodeNoSuch, "there is no group %q", o.Group)
		}
	case OrderDrain, OrderDisable, OrderEnable:
		if res := c.acceptServer(&o); res != nil {
			return res
		}
	case OrderStart, OrderStop, OrderRestart, OrderMove, OrderBan, OrderClear, OrderCleanup, OrderManage, OrderUnmanage, OrderNewest:
		// A removed group is there until it has stopped, and may need help with that.
		if g == nil || g.Removed && o.Verb != OrderCleanup && o.Verb != OrderStop && o.Verb != OrderManage {
			return refuse(CodeNoSuch, "there is no group %q", o.Group)
		}
	default:
		return refuse(CodeUsage, "unknown order %q", o.Verb)
	}
	if o.Node != "" && g != nil && !slices.Contains(g.Group.Nodes, o.Node) {
		return refuse(CodeNowhere, "%s is not one of the nodes of %s (%v)", o.Node, o.Group, g.Group.Nodes)
	}
	if why := c.mustStay(&o); why != "" && !o.Force {
		return refuse(CodeNowhere, "%s (the same with --force does it all the same)", why)
	}
	switch o.Verb {
	case OrderMove:
		if res := c.resolveMove(&o, g); res != nil {
			return res
		}
	case OrderNewest:
		if res := c.acceptNewest(&o, g); res != nil {
			return res
		}
	case OrderBan:
		if o.Node == "" {
			o.Node = g.Owner
		}
		if o.Node == "" {
			return refuse(CodeNowhere, "%s runs nowhere: name the node to ban it from", o.Group)
		}
	case OrderStart, OrderRestart:
		if o.Verb == OrderRestart && !g.Wanted {
			return refuse(CodeNowhere, "%s is stopped by order: `haven resource start %s`", o.Group, o.Group)
		}
		if b := g.Blocks; len(b) > 0 {
			return refuse(CodeNowhere, "%s is blocked: %s; look there, then `haven resource cleanup %s`", o.Group, b[0].said(g), o.Group)
		}
	case OrderCleanup:
		if o.Resource != "" {
			if _, ok := g.resource(o.Resource); !ok {
				return refuse(CodeNoSuch, "%s has no resource %q", o.Group, o.Resource)
			}
		}
	}
	if why := c.undecidable(); why != "" {
		what := "nothing can be decided until they can, and what runs runs on"
		if c.pending("order " + o.ID) {
			what = "the order waits, and is carried out when they can"
		}
		return refuse(CodeNoQuorum, "%s: %s", why, what)
	}
	c.decided("order "+o.ID, record{Kind: recordOrder, Order: &o})
	return nil
}

// mustStay says which group the order would take away from the only node whose
// copy of its data is whole.
func (c *coordinator) mustStay(o *Order) string {
	for _, g := range c.log.state.groups() {
		name := g.Group.Name
		leaves := false
		switch o.Verb {
		case OrderMove:
			leaves = o.Group == name && o.Node != g.Owner
		case OrderBan:
			leaves = o.Group == name && (o.Node == "" || o.Node == g.Owner)
		case OrderStandby:
			leaves = o.Node == g.Owner
		}
		if why := c.worth(name, g.Owner).Sole; leaves && g.Owner != "" && why != "" {
			return fmt.Sprintf("%s must stay on %s just now: %s", name, g.Owner, why)
		}
	}
	return ""
}

// resolveMove finds the node of a move, and refuses one that could not be
// carried out: an accepted move has an effect.
func (c *coordinator) resolveMove(o *Order, g *groupState) *OrderResult {
	if b := g.Blocks; len(b) > 0 {
		return &OrderResult{Code: CodeNowhere, Text: fmt.Sprintf("%s is blocked: %s; look there, then `haven resource cleanup %s`", o.Group, b[0].said(g), o.Group)}
	}
	if !g.Wanted {
		return &OrderResult{Code: CodeNowhere, Text: fmt.Sprintf("%s is stopped by order: `haven resource start %s` first", o.Group, o.Group)}
	}
	try := *g
	try.Wanted, try.Halted, try.Moved, try.Insisted, try.Unchecked = true, "", "", o.Force, o.Force
	var reasons []Reason
	for _, node := range g.Group.Nodes {
		if o.Node != "" && node != o.Node || o.Node == "" && node == g.Owner {
			continue
		}
		try.Moved = node
		by := c.eyes(&try)
		by.failbackReady, by.soft = func(string) bool { return false }, func(string) bool { return false }
		p := place(c.log.state, &try, c.see, by)
		if p.Node == node {
			o.Node = node
			return nil
		}
		for _, r := range p.Reasons {
			if r.Node == node {
				reasons = append(reasons, r)
			}
		}
	}
	return &OrderResult{Code: CodeNowhere, Text: fmt.Sprintf("%s cannot be moved: %s", o.Group, summary(reasons))}
}

// acceptFence checks an order to shoot.
func (c *coordinator) acceptFence(o *Order) *OrderResult {
	s := c.log.state
	ns := s.Nodes[o.Node]
	switch {
	case o.Node == "":
		return refuse(CodeUsage, "fence needs a node")
	case len(c.log.state.devicesOf(o.Node)) == 0:
		return refuse(CodeNowhere, "there is no fence device for %s: see [fencing] in the configuration", o.Node)
	case c.isOut(o.Node):
		return &OrderResult{Text: o.Node + " is out already: it runs nothing", Unchanged: true}
	case ns == nil || !ns.mayLive(ns.Boot):
		return refuse(CodeNowhere, "%s counts as off, and has been heard since: switch it off by hand, and say so (`haven node confirm-fenced %s`)", o.Node, o.Node)
	case s.Maintenance || ns.Maintenance:
		return refuse(CodeNowhere, "%s is in maintenance: nothing is fenced (`haven node ready` ends it)", o.Node)
	case c.executor(o.Node, 0) == "":
		return refuse(CodeNowhere, "no other node is here to fence %s", o.Node)
	}
	return nil
}

// acceptConfirm checks an operator's word that a node is off.
func (c *coordinator) acceptConfirm(o *Order) *OrderResult {
	switch {
	case o.Node == "":
		return refuse(CodeUsage, "%s needs a node", o.Verb)
	case o.Node == c.node:
		return refuse(CodeUnsafe, "%s is not off: it is the coordinator", o.Node)
	}
	p, out := c.peers[o.Node], c.isOut(o.Node)
	if !out && p != nil && !p.contact.IsZero() && !c.isSilent(o.Node) || p != nil && !p.out && !p.contact.IsZero() && c.now.Longest(p.contact) < c.replica.deadtime() {
		return refuse(CodeUnsafe, "%s answers: it is not off", o.Node)
	}
	if out && o.Verb == OrderConfirm {
		return &OrderResult{Text: o.Node + " is out already: it runs nothing", Unchanged: true}
	}
	return nil
}

func refuse(code Code, format string, a ...any) *OrderResult {
	return &OrderResult{Code: code, Text: fmt.Sprintf(format, a...)}
}
