package cluster

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"haven/config"
)

// Status is what this node knows. It is a fresh copy.
func (c *Core) Status() *Status {
	s := c.survey()
	if c.replica.active() {
		if !c.quorate() {
			s.Quorum, s.Waiting = false, c.waitingFor()
		}
		c.surveyGroups(s)
		return s
	}
	if v := c.replica.view; v != nil && c.replica.log != nil && c.replica.inContact() {
		// The coordinator sees every node; this one sees itself.
		w := *v
		w.Node, w.FileDiffers, w.Index, w.Devices = s.Node, s.FileDiffers, s.Index, s.Devices
		w.Nodes, w.Groups = slices.Clone(v.Nodes), slices.Clone(v.Groups)
		if s.Index >= v.Index {
			w.Servers = s.Servers
		}
		for i := range w.Groups {
			// What the log says is known here, perhaps before the coordinator's view comes.
			g := &w.Groups[i]
			if own := c.replica.log.state.Groups[g.Name]; own != nil && own.Index > g.Grant {
				g.Owner, g.Grant = own.Owner, own.Index
			}
		}
		return &w
	}
	c.surveyGroups(s)
	return s
}

// quorate reports whether a majority stands behind what this node knows. Behind a
// coordinator that may have been deposed it does not: another may have decided since.
func (c *Core) quorate() bool {
	if c.replica.active() {
		return !c.lead.mute()
	}
	return c.replica.inContact()
}

// History is what has been decided, oldest first, as far as it is kept.
func (c *Core) History() []Notice {
	if c.replica.log == nil {
		return nil
	}
	return slices.Clip(c.replica.log.state.History) // no notice in it is ever changed
}

// Config is the configuration in force: the stored one, or this node's file
// while there is no cluster.
func (c *Core) Config() config.Cluster { return *c.replica.conf() }

// Digest names what Config returns. That of the status is the coordinator's, who may be ahead.
func (c *Core) Digest() string {
	if l := c.replica.log; l != nil && len(l.state.Config.Nodes) > 0 {
		return l.state.Digest
	}
	return c.replica.digest
}

// viewed takes the coordinator's view of the cluster.
func (c *Core) viewed(m *Message) {
	if m.From != c.replica.follow.from || m.View.Term != c.replica.follow.term {
		return
	}
	if m.View.Version > c.replica.follow.view {
		c.replica.follow.view = m.View.Version
		c.replica.view = m.View
		if c.lead != nil {
			c.lead.told = nil // a late word of the coordinator before: the present view goes out again
		}
		c.touch()
	}
}

// refreshView makes a new view when something in it has changed and sends it
// to everybody.
func (c *Core) refreshView() {
	if !c.changed || !c.replica.active() {
		return
	}
	v := c.survey()
	texts := []string{asText(v)}
	for _, g := range c.surveyGroups(v) {
		if g.text == "" {
			g.text = asText(&g.status)
		}
		texts = append(texts, g.text)
	}
	if slices.Equal(texts, c.lead.told) {
		return
	}
	c.lead.told = texts
	c.replica.viewSeq++
	v.Version = c.replica.viewSeq
	c.replica.view = v
	for _, n := range c.replica.others() {
		if p := c.lead.peers[n]; p != nil && !p.contact.IsZero() {
			c.replica.send(n, Message{View: v})
		}
	}
}

// survey looks at everything from this node but the groups.
func (c *Core) survey() *Status {
	cfg := c.replica.conf()
	s := &Status{Cluster: cfg.Name, Node: c.node, Digest: c.replica.digest}
	if !c.replica.log.hasState() {
		s.Waiting = c.waitingFor()
		for _, n := range cfg.Nodes {
			state := NodeOffline
			if _, ok := c.replica.heard[n.Name]; ok || n.Name == c.node {
				state = NodePending
			}
			s.Nodes = append(s.Nodes, NodeStatus{Name: n.Name, State: state, Witness: n.Witness, Voter: n.Votes > 0})
		}
		return s
	}
	st := c.replica.log.state
	s.Term = c.replica.log.term()
	s.Index, s.Digest, s.FileDiffers = c.replica.log.applied, st.Digest, st.Digest != c.replica.digest
	s.Lineage = st.Lineage[:min(8, len(st.Lineage))]
	s.Alone = c.replica.log.alone()
	s.Maintenance, s.Hands = st.Maintenance, maps.Clone(st.Hands)
	s.Servers = slices.Clone(st.Servers)
	if st.Pending != nil {
		s.Pending = st.Pending.Digest
	}
	s.Devices = c.host.deviceStatus()
	if c.replica.active() {
		s.Coordinator, s.Quorum, s.Undecidable, s.Bears = c.node, true, c.lead.undecidable(), c.lead.bears()
	} else if c.replica.inContact() {
		s.Coordinator, s.Quorum = c.replica.follow.from, true
	} else {
		s.Waiting = c.waitingFor()
	}
	for _, n := range c.replica.memberNodes() {
		s.Nodes = append(s.Nodes, c.surveyNode(n))
	}
	s.Checks = c.surveyChecks(cfg)
	return s
}

// shown is a group as people see it.
type shown struct {
	as     uint64 // the change as of which it holds
	status GroupStatus
	text   string // the same in JSON, once it was asked for
}

// surveyGroups looks at the groups. A coordinator looks again only at those that a change
// may concern, or time alone.
func (c *Core) surveyGroups(s *Status) (all []*shown) {
	switch {
	case !c.replica.log.hasState():
		for _, g := range c.replica.conf().Groups {
			s.Groups = append(s.Groups, GroupStatus{Name: g.Name, Line: g.Text, State: GroupWaiting, Wanted: true, Requires: string(g.Requires),
				Why: []Reason{{Code: ReasonNoCluster, Text: s.Waiting}}})
		}
	case c.replica.active():
		groups := c.lead.groups()
		for i := range groups {
			m := &groups[i]
			if changed, open := m.topic.changed(), c.open; m.shown == nil || m.shown.as != changed {
				m.shown = &shown{status: c.surveyGroup(m.Group.Name, m.groupState)}
				m.shown.as = c.lead.settledAt(m.groupState, changed, open)
			}
			all = append(all, m.shown)
		}
		s.Groups = slices.Grow(s.Groups, len(all))
		for _, g := range all {
			s.Groups = append(s.Groups, g.status)
		}
	default:
		for _, g := range c.replica.log.state.groups() {
			s.Groups = append(s.Groups, c.surveyGroup(g.Group.Name, g))
		}
	}
	return all
}

func (c *Core) surveyNode(n config.Node) NodeStatus {
	st := c.replica.log.state
	ns := st.Nodes[n.Name]
	out := NodeStatus{Name: n.Name, Witness: n.Witness}
	if ns != nil {
		out.Voter, out.Learner = st.isVoter(ns.RaftID), slices.Contains(st.Learners, ns.RaftID)
		out.Boot, out.Standby, out.Maintenance = ns.Boot, ns.Standby, ns.Maintenance
		out.Fenced, out.Watchdog = ns.Fenced != "" && !ns.In, ns.Watchdog.Milliseconds()
		out.Shot = c.surveyShot(n.Name, ns)
	}
	disk := c.replica.disk.DiskState
	if n.Name != c.node {
		disk = DiskState{}
	}
	p := absent
	if c.replica.active() {
		p = c.lead.see(n.Name)
		if q := c.lead.peers[n.Name]; q != nil {
			out.Late, out.NoPing, out.Ahead = q.late, q.NoPing, q.ahead
			if n.Name != c.node && p != silent {
				disk = q.Disk
			}
			if p == silent && ns != nil && ns.In {
				out.SilentSince = c.lead.silentSince(n.Name).Wall
			}
			if q.Leaving && ns != nil && ns.In {
				out.State = NodeLeaving
				return out
			}
		}
	} else if n.Name == c.node {
		p = present
	} else if c.replica.view == nil && c.replica.inContact() {
		p = awaited // the coordinator has not said yet how it is
	}
	out.DiskFault, out.DiskLow = disk.Fault, disk.Low
	unsteady := c.replica.active() && c.lead.peers[n.Name] != nil && c.lead.peers[n.Name].unsteady
	if unsteady {
		out.Starts = len(c.lead.peers[n.Name].starts)
	}
	out.State = ns.summarize(p, unsteady)
	return out
}

// summarize returns the state of a node for the status. n may be nil.
func (n *nodeState) summarize(p presence, unsteady bool) NodeState {
	switch {
	case n != nil && n.Fenced != "" && !n.In:
		return NodeFenced
	case unsteady && (p == present || p == awaited):
		return NodeRestarting
	case p == present && n != nil && n.Maintenance:
		return NodeMaintenance
	case p == present && n != nil && n.Standby:
		return NodeStandby
	case p == present:
		return NodeOnline
	case p == awaited:
		return NodePending
	case n != nil && n.Known && !n.In:
		return NodeLeft
	}
	return NodeOffline
}

// surveyChecks is what every node says of its checks; where no coordinator is in
// contact, this one alone.
func (c *Core) surveyChecks(cfg *config.Cluster) []CheckStatus {
	var all []CheckStatus
	for _, check := range cfg.Checks {
		for _, n := range cfg.Nodes {
			if !cfg.RunsCheck(n.Name, check.Name) {
				continue
			}
			st := CheckStatus{Name: check.Name, Node: n.Name, State: CheckUnknown}
			reports := c.host.proved
			if c.replica.active() {
				reports = nil
				if p := c.lead.peers[n.Name]; p != nil && !c.lead.isSilent(n.Name) {
					reports = slices.Collect(maps.Values(p.checks))
				}
			} else if n.Name != c.node {
				reports = nil
			}
			for _, r := range reports {
				if r.Check == check.Name {
					st.State, st.Reason, st.Since = CheckFailed, r.Reason, r.Since
					if r.OK {
						st.State = CheckOK
					}
				}
			}
			all = append(all, st)
		}
	}
	return all
}

func fencingReason(node string, sh *FencingStatus) Reason {
	text := fmt.Sprintf("%s has to be fenced first (%s)", node, sh.State)
	if sh.Reason != "" {
		text += fmt.Sprintf(": %s; if you have made sure that it is off: `haven node confirm-fenced %s`", sh.Reason, node)
	}
	return Reason{Node: node, Code: ReasonWaitingFencing, Text: text}
}

// surveyShot is the shot at a node that has not succeeded yet.
func (c *Core) surveyShot(node string, ns *nodeState) *FencingStatus {
	if ns != nil && ns.Shot != nil {
		sh := ns.Shot
		out := &FencingStatus{State: FencingWanted, Why: sh.Why, Executor: sh.Executor, Tries: sh.Tries, Reason: sh.Reason, By: sh.By}
		switch {
		case sh.Executor != "":
			out.State = FencingRunning
		case sh.Tries > 0:
			out.State = FencingFailed
		}
		return out
	}
	// One of two that has lost the other: no entry of the log can say this.
	d := &c.replica.duel
	if d.since.IsZero() || node == c.node || c.replica.log.soleVoter() {
		return nil
	}
	out := &FencingStatus{State: FencingDelayed, Why: "it is silent, and one of two goes on alone only when the other is off", Executor: c.node, Tries: d.tries, Reason: d.reason}
	switch {
	case d.op != 0:
		out.State = FencingRunning
	case d.tries > 0:
		out.State = FencingFailed
	}
	return out
}

func (c *Core) surveyGroup(name string, g *groupState) GroupStatus {
	st := c.replica.log.state
	out := GroupStatus{Name: name, Line: g.Group.Text, Owner: g.Owner, Grant: g.Index, Wanted: g.Wanted && !g.Removed,
		Requires: string(g.Group.Requires), Moved: g.Moved, Bans: slices.Clone(g.Bans), Failures: slices.Clone(g.Failures), Maintenance: g.Maintenance, Unmanaged: g.Unmanaged,
		Needs: slices.Clone(g.Group.Needs), Services: !g.Group.AddressesOnly()}
	if g.Owner != "" {
		out.Requires = string(g.Requires)
	}
	if g.Visit != nil {
		out.Home = g.Visit.Home
	}
	for _, n := range g.Newest {
		if n.Parted != nil {
			out.Parted = append(out.Parted, *n.Parted)
		}
	}
	c.surveyResources(&out, g)
	if c.replica.active() {
		c.lead.explainPlacement(&out, g)
	} else {
		for _, n := range c.replica.conf().Nodes {
			if sh := c.surveyShot(n.Name, st.Nodes[n.Name]); sh != nil {
				out.Why = append(out.Why, fencingReason(n.Name, sh))
			}
		}
		out.Why = append(out.Why, Reason{Code: ReasonNoCoordinator, Text: "no coordinator is in contact with this node: " + c.waitingFor()})
	}
	if st.frozen(g) {
		out.Why = append(out.Why, Reason{Code: ReasonFrozen, Text: "it is not touched: " + st.frozenBy(g)})
	}
	if c.replica.active() {
		for _, n := range c.lead.mightRun(name, g) {
			if sh := c.surveyShot(n, st.Nodes[n]); sh != nil && c.lead.required(g) == config.RequiresFencing {
				out.Why = append(out.Why, fencingReason(n, sh))
			}
		}
	}
	if len(g.Blocks) > 0 {
		out.State = GroupBlocked
		c.explainBlocks(&out, g)
	}
	return out
}

// surveyResources fills in what runs, from the reports that this node has.
func (c *Core) surveyResources(out *GroupStatus, g *groupState) {
	name := out.Name
	reports := map[string]GroupReport{}
	if c.replica.active() {
		for node, p := range c.lead.peers {
			if r, ok := p.report[name]; ok && !c.lead.isSilent(node) {
				reports[node] = r
			}
		}
	} else if r := c.host.runners[name]; r != nil && r.told.Group != "" {
		reports[c.node] = r.told
	}
	out.takeReports(reports)
	if !c.replica.active() && out.State == GroupStopped {
		out.State = GroupUnknown // what runs elsewhere is not known here
	} else if g.Owner == "" && (out.State == GroupUnknown || out.State == "" || len(reports) == 0 || out.State == GroupStopped) {
		out.State = GroupStopped
	}
	if out.Resources == nil {
		state := ResourceStopped
		if g.Owner != "" {
			state = ResourceUnknown
		}
		for _, r := range g.Group.Resources {
			out.Resources = append(out.Resources, ResourceStatus{Name: r.Name, Agent: r.Agent, State: state})
		}
	}
}

// takeReports fills in the state and the resources from the nodes' reports. It prefers the
// report of a node where the group is blocked, then the owner's.
func (g *GroupStatus) takeReports(reports map[string]GroupReport) {
	nodes := slices.Sorted(maps.Keys(reports))
	seen := g.Owner
	for _, node := range nodes {
		if r := reports[node]; r.State != GroupStopped && (seen == "" || seen != g.Owner || reports[seen].State == "" || r.State == GroupBlocked) {
			seen = node
		}
	}
	g.State = GroupUnknown
	if r, ok := reports[seen]; ok {
		g.State = r.State
		g.Resources = slices.Clone(r.Resources)
	}
	for _, node := range nodes {
		if node == seen {
			continue
		}
		for _, r := range reports[node].Resources {
			if r.State != ResourceStopped && r.State != ResourceUnknown {
				g.Elsewhere = append(g.Elsewhere, r)
			}
		}
	}
	g.Permanent, g.Bound = reports[g.Owner].Permanent, reports[g.Owner].Worth.Sole
}

// explainPlacement adds what only the coordinator knows: where the group should run, and
// what it waits for.
func (c *coordinator) explainPlacement(out *GroupStatus, g *groupState) {
	name := out.Name
	p := c.place(name)
	out.Why = p.Reasons
	if why := c.staysAsItWas(name, g); why != "" {
		out.Why = append(out.Why, Reason{Code: ReasonAsItWas, Text: "it runs on as it was, because its new definition could run nowhere: " + why})
	}
	for _, n := range g.Group.Nodes {
		if c.see(n) == present && c.look(name, n) == "" {
			out.Looking = append(out.Looking, n)
		}
	}
	if a := c.retries[name]; a != nil {
		out.NextTry = a.due
	}
	for i, f := range out.Failures {
		out.Failures[i].Until = c.until(g, f)
	}
	switch {
	case p.Wait != "" && c.see(p.Wait) != awaited: // a check of it has not been decided: the reasons say so
	case p.Wait != "":
		out.Why = append(out.Why, Reason{Node: p.Wait, Code: ReasonAwaited, Text: "waiting for " + p.Wait + " to answer"})
	case p.Node != "" && p.Node != g.Owner:
		for _, n := range c.mightRun(name, g) {
			if n == p.Node {
				continue
			}
			if ok, _ := c.notElsewhere(name, g, n, c.required(g)); !ok {
				out.Why = append(out.Why, Reason{Node: n, Code: ReasonWaitingStop, Text: fmt.Sprintf("%s is not known to have stopped it", n)})
			}
		}
	}
	if g.Owner == "" && out.State == GroupStopped && out.Wanted {
		out.State = c.ownerlessState(name, g, p)
	}
}

// ownerlessState is the state of a stopped group that should run and has no owner.
func (c *coordinator) ownerlessState(name string, g *groupState, p placement) GroupState {
	switch {
	case c.begins(name, g, p):
		return GroupStarting
	case p.Node != "" || p.Wait != "":
		return GroupWaiting
	case g.Halted != "", slices.ContainsFunc(g.Group.Nodes, func(n string) bool { return g.failedOn(n) != nil }):
		return GroupFailed
	}
	return GroupWaiting
}

// explainBlocks adds a reason for each resource that blocks the group.
func (c *Core) explainBlocks(out *GroupStatus, g *groupState) {
	st, name := c.replica.log.state, out.Name
	for _, b := range g.Blocks {
		spared := st.spares(g, b.Node)
		if spared == "" && c.replica.active() && !c.lead.canSpare(b.Node) {
			spared = "nobody could decide without " + b.Node + ", so it is not fenced"
		}
		if b.Fence && spared == "" {
			out.Why = append(out.Why, Reason{Node: b.Node, Code: ReasonFencing, Text: fmt.Sprintf("%s; %s is fenced for it", b.said(g), b.Node)})
			continue
		}
		out.Why = append(out.Why, Reason{Node: b.Node, Code: ReasonBlocked, Text: fmt.Sprintf("%s (look there, then `haven resource cleanup %s`)", b.said(g), name)})
		if b.Fence {
			out.Why = append(out.Why, Reason{Node: b.Node, Code: ReasonSpared, Text: spared})
		}
	}
}

// waitingFor says what is missing for a coordinator, for a person at night.
func (c *Core) waitingFor() string {
	if v := c.replica.view; v != nil && v.Undecidable != "" && c.quorate() {
		return v.Undecidable
	}
	if fault := c.replica.disk.Fault; fault != "" {
		return fmt.Sprintf("%s cannot write the cluster's log: %s", c.node, fault)
	}
	if c.replica.obstacle.why != "" && c.now.Longest(c.replica.obstacle.at) < c.replica.deadtime() {
		return c.replica.obstacle.why
	}
	var missed []string
	for _, v := range c.replica.ruling().Voters() {
		if v == c.node {
			continue
		}
		if at, ok := c.replica.heard[v]; !ok || c.now.Longest(at) > c.replica.deadtime() {
			missed = append(missed, v)
		} else if f, ok := c.replica.hellos[v]; ok && f.hello.Empty && c.replica.log != nil && c.replica.conf().TwoNode == config.StopAlone && len(c.replica.conf().Voters()) == 2 {
			return fmt.Sprintf("%s has an empty store, and may have decided something that %s does not know: to go on with what is here stop havend on %[1]s, `haven node confirm-fenced %[1]s`, and start it again", v, c.node)
		}
	}
	if len(missed) > 0 {
		t := "not heard: " + strings.Join(missed, ", ")
		if c.replica.log == nil {
			t = "a new cluster is formed when every voter is there; " + t
		}
		return t
	}
	return "an election is under way"
}

func asText(s any) string {
	b, err := json.Marshal(s)
	if err != nil {
		panic("cluster: a status is always marshallable: " + err.Error())
	}
	return string(b)
}
