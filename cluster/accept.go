package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"haven/cluster/placement"
	"haven/config"
)

// notYet is the result of a verb's check that cannot decide yet. The sender repeats the order.
var notYet = new(OrderResult)

// orderChecks has the checks that the coordinator runs before it proposes an order. A check may fill in
// the order. It returns nil to put the order into the log, or else the answer.
var orderChecks = map[Verb]func(*coordinator, *Order) *OrderResult{
	OrderStart:   (*coordinator).checkUnblocked,
	OrderRestart: (*coordinator).checkRestart,
	OrderMove:    (*coordinator).checkMove,
	OrderBan:     (*coordinator).checkBan,
	OrderCleanup: (*coordinator).checkCleanup,
	OrderNewest:  (*coordinator).checkNewest,
	OrderFence:   (*coordinator).checkFence,
	OrderConfirm: (*coordinator).checkConfirm,
	OrderForget:  (*coordinator).checkConfirm,
	OrderReplace: (*coordinator).checkReplace,
	OrderWhatIf:  (*coordinator).whatIf,
	OrderConfig:  (*coordinator).checkConfig,
	OrderDrain:   (*coordinator).checkServer,
	OrderDisable: (*coordinator).checkServer,
	OrderEnable:  (*coordinator).checkServer,
}

// accept checks an order and proposes it. It returns nil if the answer comes later.
func (c *coordinator) accept(o Order) *OrderResult {
	if c.saidBye {
		return nil
	}
	if slices.Contains(c.log.state.OrderIDs, o.ID) {
		res := c.log.orderResult(&o)
		res.Index = 0 // the index of a repeated order is not kept
		return res
	}
	if !o.Verb.Known() {
		return refuse(CodeUsage, "unknown order %q", o.Verb)
	}
	if res := c.checkNames(o.Verb.Rules(), &o); res != nil {
		return res
	}
	if why := c.mustStay(&o); why != "" && !o.Force {
		return refuse(CodeUnsatisfied, "%s (use --force to do it anyway)", why)
	}
	if check := orderChecks[o.Verb]; check != nil {
		if res := check(c, &o); res == notYet {
			return nil
		} else if res != nil {
			return res
		}
	}
	if why := c.logUnwritable(); why != "" {
		what := "nothing can be decided until they can; groups keep running"
		if c.pending("order " + o.ID) {
			what = "the order waits, and is carried out when they can"
		}
		return refuse(CodeNoQuorum, "%s: %s", why, what)
	}
	c.proposeOnce("order "+o.ID, record{Kind: recordOrder, Order: &o})
	return nil
}

// checkNames refuses an order whose node or group does not exist or does not fit the verb.
func (c *coordinator) checkNames(v verb, o *Order) *OrderResult {
	n, configured := c.replica.conf().Node(o.Node)
	g := c.log.state.Groups[o.Group]
	switch {
	case o.Node == "" && v.about == aNode:
		return refuse(CodeUsage, "%s needs a node", o.Verb)
	case o.Node != "" && !configured && !(v.retired && c.replica.roster.has(o.Node)):
		return refuse(CodeNoSuch, "there is no node %q", o.Node)
	case n.Witness && !v.witness:
		return refuse(CodeUnsatisfied, "%s is a witness and runs nothing", o.Node)
	case v.needsGroup(o) && (g == nil || g.Removed && !v.removed):
		return refuse(CodeNoSuch, "there is no group %q", o.Group)
	case o.Node != "" && g != nil && !slices.Contains(g.Group.Nodes, o.Node):
		return refuse(CodeUnsatisfied, "%s is not one of the nodes of %s (%v)", o.Node, o.Group, g.Group.Nodes)
	}
	return nil
}

// checkConfig refuses a configuration that cannot be applied now. It also answers a dry run.
func (c *coordinator) checkConfig(o *Order) *OrderResult {
	s := c.log.state
	if o.Config == nil {
		return refuse(CodeUsage, "a configuration is missing")
	}
	if why := unchangeable(&s.Config, o.Config); why != "" {
		return refuse(CodeBadConfig, "%s", why)
	}
	if n := c.replica.changesRole(o.Config); n != "" {
		return refuse(CodeBadConfig, "%s cannot change between node and witness, because they hold different keys: remove it, and let it join again", n)
	}
	if res := s.answerInstead(o); res != nil {
		return res
	}
	if res := c.checkNodeNames(o); res != nil {
		return res
	}
	if peer := c.log.mayBeAloneToo(c.node); peer != "" && !slices.Equal(s.Config.Voters(), o.Config.Voters()) {
		return refuse(CodeUnsatisfied, "%s is away and may have gone on alone too; the voters cannot change until the two have met: "+
			"wait for it, or switch it off and confirm that (`haven node confirm-fenced %s`), then apply again", peer, peer)
	}
	if c.admission.demoting != "" {
		return notYet // a voter is being demoted, which may leave only two
	}
	if why := c.admission.invalidForPair(o.Config); why != "" {
		return refuse(CodeUnsatisfied, "only %s still vote, and this configuration is not valid for two nodes (%s): apply it when another node is back",
			strings.Join(s.remainingVoters(), " and "), why)
	}
	if o.DryRun {
		return &OrderResult{Text: "this is what would change", Changes: c.preview(o)}
	}
	return c.checkStranding(o)
}

// checkStranding refuses a configuration that would leave a running group without a node, unless the
// operator has seen a preview, or forces it.
func (c *coordinator) checkStranding(o *Order) *OrderResult {
	if o.Force || c.pending("order "+o.ID) {
		return nil
	}
	var groups []string
	for _, x := range c.preview(o) {
		if x.What == TransitionStop && slices.ContainsFunc(o.Config.Groups, func(g config.Group) bool { return g.Name == x.Group }) {
			groups = append(groups, x.Group)
		}
	}
	if len(groups) == 0 {
		return nil
	}
	return refuse(CodeUnsafe, "%s Nothing has been changed; to do it all the same: haven configure reload --force", StrandedText(groups))
}

// StrandedText is the warning of every command that would leave these groups without a node.
func StrandedText(groups []string) string {
	them := "them"
	if len(groups) == 1 {
		them = "it"
	}
	return fmt.Sprintf("No other node can run %s: this leaves %s without a node (haven status --why).", strings.Join(groups, ", "), them)
}

func (c *coordinator) checkUnblocked(o *Order) *OrderResult {
	if g := c.log.state.Groups[o.Group]; len(g.Blocks) > 0 {
		return refuse(CodeUnsatisfied, "%s is blocked: %s; check that node, then `haven resource cleanup %s`", o.Group, g.describeBlock(g.Blocks[0]), o.Group)
	}
	return nil
}

func (c *coordinator) checkRestart(o *Order) *OrderResult {
	if !c.log.state.Groups[o.Group].Wanted {
		return refuse(CodeUnsatisfied, "%s is stopped by order: `haven resource start %s`", o.Group, o.Group)
	}
	return c.checkUnblocked(o)
}

// checkBan fills in the owner if the order names no node.
func (c *coordinator) checkBan(o *Order) *OrderResult {
	if o.Node = cmp.Or(o.Node, c.log.state.Groups[o.Group].Owner); o.Node == "" {
		return refuse(CodeUnsatisfied, "%s runs nowhere: name the node to ban it from", o.Group)
	}
	return nil
}

func (c *coordinator) checkCleanup(o *Order) *OrderResult {
	if _, ok := c.log.state.Groups[o.Group].resource(o.Resource); !ok && o.Resource != "" {
		return refuse(CodeNoSuch, "%s has no resource %q", o.Group, o.Resource)
	}
	return nil
}

// evicts reports whether the order takes the group from its owner.
func evicts(o *Order, g *groupState) bool {
	switch o.Verb {
	case OrderMove:
		return o.Group == g.Group.Name && o.Node != g.Owner
	case OrderBan:
		return o.Group == g.Group.Name && (o.Node == "" || o.Node == g.Owner)
	case OrderStandby:
		return o.Node == g.Owner
	}
	return false
}

// mustStay returns a refusal if the order would take a group from the only node with a
// complete copy of its data, or "".
func (c *coordinator) mustStay(o *Order) string {
	if !o.Verb.Forceable() {
		return ""
	}
	for _, g := range c.log.state.groups() {
		name := g.Group.Name
		if why := cmp.Or(c.placer.copyState(name, g.Owner).Sole, c.pinnedDatabase(g)); evicts(o, g) && g.Owner != "" && why != "" {
			if loss := c.lossOfMove(g, cmp.Or(o.Node, g.firstOther())); o.Verb == OrderMove && loss != "" {
				why = "a move would lose " + loss
			}
			return fmt.Sprintf("%s must stay on %s for now: %s", name, g.Owner, why)
		}
	}
	return ""
}

// checkMove chooses the target of a move, and refuses a move that placement would not
// follow.
func (c *coordinator) checkMove(o *Order) *OrderResult {
	if res := c.checkUnblocked(o); res != nil {
		return res
	}
	g := c.log.state.Groups[o.Group]
	if !g.Wanted {
		return refuse(CodeUnsatisfied, "%s is stopped by order: `haven resource start %s` first", o.Group, o.Group)
	}
	if why := c.placer.downWithPrerequisite(g); why.Code != "" {
		return refuse(CodeUnsatisfied, "%s cannot be moved: %s", o.Group, why.Text)
	}
	try := *g
	try.Wanted, try.Halted, try.Moved, try.AcceptOldData, try.IgnoreChecks = true, "", "", o.Force, o.Force
	var reasons []Reason
	for _, node := range g.Group.Nodes {
		if o.Node != "" && node != o.Node || o.Node == "" && node == g.Owner {
			continue
		}
		try.Moved = node
		if p := c.placer.place(&try); p.Node != node {
			reasons = append(reasons, p.On(node))
			if loss := c.lossOfMove(g, node); loss != "" && p.On(node).Code == placement.ReasonOlder {
				reasons = append(reasons, Reason{Text: "--force would lose " + loss})
			}
		} else if harm := c.harmOfMove(&try, o); harm != "" {
			reasons = append(reasons, Reason{Text: harm + " (use --force to do it anyway)"})
		} else {
			o.Node = node
			return c.checkForcedPromotion(g, o)
		}
	}
	return refuse(CodeUnsatisfied, "%s cannot be moved: %s", o.Group, placement.Summary(reasons))
}

// checkFence stops an order to fence a node that is off already, is in maintenance, or has no
// fence device or executor.
func (c *coordinator) checkFence(o *Order) *OrderResult {
	s := c.log.state
	ns := s.Nodes[o.Node]
	switch {
	case len(c.log.state.devicesOf(o.Node)) == 0:
		return refuse(CodeUnsatisfied, "there is no fence device for %s: see [fencing] in the configuration", o.Node)
	case c.isOut(o.Node):
		return &OrderResult{Text: o.Node + " has already shut down or been fenced: it runs nothing", Unchanged: true}
	case ns == nil || !ns.mayBeRunning(ns.Boot):
		return refuse(CodeUnsatisfied,
			"%s counts as off, but has been heard since: switch it off by hand, and confirm that (`haven node confirm-fenced %s`)", o.Node, o.Node)
	case s.Maintenance || ns.Maintenance:
		return refuse(CodeUnsatisfied, "%s is in maintenance: nothing is fenced (`haven node ready` ends it)", o.Node)
	case c.fencer.chooseExecutor(o.Node, 0) == "":
		return refuse(CodeUnsatisfied, "no other node is online to fence %s", o.Node)
	}
	return nil
}

// checkConfirm refuses to count a node as off while it answers.
func (c *coordinator) checkConfirm(o *Order) *OrderResult {
	if o.Node == c.node {
		return refuse(CodeUnsafe, "%s is not off: it is the coordinator", o.Node)
	}
	p, out := c.peers[o.Node], c.isOut(o.Node)
	if !out && p != nil && !p.contact.IsZero() && !c.isSilent(o.Node) ||
		p != nil && !p.out && !p.contact.IsZero() && c.now.Longest(p.contact) < c.replica.longestDeadtime() {
		return refuse(CodeUnsafe, "%s answers: it is not off", o.Node)
	}
	if out && o.Verb == OrderConfirm {
		return &OrderResult{Text: o.Node + " has already shut down or been fenced: it runs nothing", Unchanged: true}
	}
	return nil
}

func refuse(code Code, format string, a ...any) *OrderResult {
	return &OrderResult{Code: code, Text: fmt.Sprintf(format, a...)}
}
