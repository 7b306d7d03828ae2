package simulation

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/config"
)

// endFaults is the command that ends all faults.
func (c *command) endFaults() (err error) {
	var keptOff []*node
	if len(c.words) > 0 {
		keptOff, err = c.nodes()
	}
	if err == nil {
		c.w.endFaults(keptOff...)
	}
	return err
}

// endFaults ends every fault there is: links heal, machines resume and boot, daemons
// run, disks, agents and fence devices work. Slewed clocks keep their rate, and the machines in keptOff do not boot.
func (w *World) endFaults(keptOff ...*node) {
	defer w.gossipRound()
	w.fences.repair()
	w.net.heal()
	w.net.loss = 0
	w.net.duplicate = 0
	w.net.delay = 0
	w.net.jitter = 0
	w.net.norelay = false
	w.net.firewall = false
	w.net.mtu = 0
	w.net.replays.probability = 0
	for _, n := range w.nodes {
		n.disk.extraLatency = 0
		n.rehearsalRun = 0
		n.setUnplugged(false)
		n.endHang()
		n.freeSpace()
		n.wakeup()
		n.resume()
		n.repair()
		for _, db := range w.databases {
			db.serverOn(n).serverFaults = serverFaults{}
		}
		for _, c := range n.copies {
			c.v.linkCut = false
			c.agent.latency = 0
		}
		n.setPingReachable(true)
		for _, check := range w.file.Checks {
			n.setFailing(check.Name, false)
		}
		for _, name := range slices.Sorted(maps.Keys(n.units)) {
			n.units[name].repair()
		}
		if n.watchdog.missing && !n.powered {
			n.watchdog.missing = false
		}
	}
	for _, n := range w.nodes {
		switch {
		case w.violation != nil:
			return
		case slices.Contains(keptOff, n):
		case !n.powered && (n.boots > 0 || n.inNewestFile()):
			_ = n.powerOn()
		case n.powered && n.daemon == nil && n.isMember():
			_ = n.startDaemon()
		}
	}
	w.rules.recordDisturbance()
}

// repair ends all resource faults of a node. An unusable status is permanent,
// not a fault.
func (n *node) repair() {
	useless := slices.Collect(maps.Keys(n.faults))
	useless = slices.DeleteFunc(useless, func(key string) bool { return !n.faults[key].noStatus })
	n.repairResource("")
	for _, key := range useless {
		n.faults[key] = &resourceFaults{noStatus: true}
	}
}

func (net *network) heal() {
	for l := range net.cut {
		for i := range net.cut[l] {
			clear(net.cut[l][i])
		}
	}
}

// settleTimeout is how long a cluster may take to come to rest once nothing is
// wrong any more.
func (w *World) settleTimeout() time.Duration {
	budget := time.Duration(0)
	for _, g := range w.file.Groups {
		b := time.Duration(0)
		for _, r := range g.Resources {
			b += r.StartTimeout + r.StopTimeout + r.MonitorTimeout
		}
		budget = max(budget, b)
	}
	fencing := time.Duration(0)
	for _, d := range w.file.Fencing {
		fencing += time.Duration(1+d.Retries) * max(d.Timeout, 2*w.fences.device(d.Name).latency)
	}
	if fencing > 0 {
		// Fencing may be in progress, fail and be retried; then its target boots.
		fencing = 2*fencing + 3*w.file.FenceDelay + time.Minute
	}
	watchdog := time.Duration(0)
	if w.file.Watchdog.Enabled() {
		watchdog = budget + w.file.Watchdog.EffectiveStopTime() + max(w.file.Watchdog.Timeout, defaultWatchdogTimeout) + time.Minute
	}
	return w.timing.Initdead + 6*w.rules.graceWithDrift() + w.healTimeout() + 2*budget + 20*time.Second + fencing + watchdog
}

// Settle ends all faults, waits, cleans up after failures and checks that the
// cluster has come to rest (I6, I7). Each wait ends as soon as the cluster is
// at rest.
func (w *World) Settle() {
	w.endFaults()
	w.awaitOperator()
	w.confirmEmptyMajority()
	w.endMaintenance()
	_ = w.member() // draws a random number, on which the recorded transcripts depend
	refused := w.reloadDropped()
	w.retireRemovedNodes()
	for _, group := range w.rules.groupNames() { // those that were removed as well
		w.cleanup(group)
	}
	if refused {
		w.reloadDropped() // a blocked group prevents some changes until its cleanup, and others take two steps
	}
	if violation := w.awaitSettled(w.settleTimeout()); violation != nil {
		w.violate(violation.Rule, "%s", violation.Text)
		return
	}
	// It must stay at rest, apart from failbacks.
	w.Run(5*w.timing.Deadtime + 10*time.Second)
	if violation := w.awaitSettled(w.settleTimeout()); violation != nil {
		w.violate(violation.Rule, "after the cluster had settled: %s", violation.Text)
	}
	w.awaitManaged()
	w.awaitRoles()
}

// SettleWithout ends all faults but leaves some nodes without power, and checks that
// the others come to rest without them: fencing succeeds now, and without
// fencing the operator confirms that they are off.
func (w *World) SettleWithout(offline []*node) {
	w.endFaults()
	w.awaitOperator()
	w.confirmEmptyMajority()
	if n := w.member(); n != nil && n.daemon.status().LogID == "" {
		w.reloadDropped() // a cluster forms only when all nodes have read the same file
	}
	w.offline = offline
	for _, n := range offline {
		_ = n.crash()
	}
	w.rules.recordDisturbance()
	w.awaitOperator()
	w.Run(2*w.timing.Deadtime + 2*time.Second)
	for _, n := range offline {
		w.confirm(n)
	}
	w.endMaintenance()
	for _, group := range w.rules.groupNames() {
		w.cleanup(group)
	}
	if violation := w.awaitSettled(w.settleTimeout()); violation != nil {
		w.violate(violation.Rule, "without %s: %s", offline[0].name, violation.Text)
	}
	w.offline = nil
}

// confirm confirms that n is off, trying each node until one accepts. A node
// that will decide alone needs the request itself, after it has noticed the
// silence.
func (w *World) confirm(n *node) {
	for range 3 {
		for _, at := range w.nodes {
			if !at.responsive() || at.witness || w.violation != nil {
				continue
			}
			answer := w.request(at, api.Request{Verb: api.RequestConfirm, Node: n.name})
			w.Run(10 * time.Second)
			if answer.succeeded() {
				return
			}
		}
		w.Run(2 * w.timing.Deadtime)
	}
}

// missesWatchdog reports whether a group cannot start on a node because it has no watchdog.
func (w *World) missesWatchdog(n *node, g *config.Group) bool {
	if !n.watchdog.missing && (n.daemon == nil || n.daemon.feedsWatchdog) {
		return false
	}
	f := w.configInForce()
	if n.daemon != nil {
		f = n.activeConfig()
	}
	storage := slices.ContainsFunc(g.Resources, func(r config.Resource) bool { return r.Exclusive })
	isWatchdog := func(d config.FenceDevice) bool { return d.Agent == config.FenceWatchdog }
	guarded := storage || g.Requires == config.RequiresFencing && slices.ContainsFunc(f.Devices(n.name), isWatchdog)
	needed := f.Watchdog.Mode == config.WatchdogRequired || f.Watchdog.Enabled() && g.Requires == config.RequiresQuorum
	return guarded && needed
}

// endMaintenance ends all maintenance.
func (w *World) endMaintenance() {
	n := w.member()
	if n == nil || w.violation != nil {
		return
	}
	s := n.daemon.status()
	give := func(req api.Request) {
		if n := w.member(); n != nil && w.violation == nil {
			w.request(n, req)
			w.Run(2*w.timing.Deadtime + 2*time.Second)
		}
	}
	if s.Maintenance {
		give(api.Request{Verb: api.RequestReady})
	}
	for _, ns := range s.Nodes {
		if ns.Maintenance {
			give(api.Request{Verb: api.RequestReady, Node: ns.Name})
		}
	}
	for _, g := range s.Groups {
		if g.Maintenance {
			give(api.Request{Verb: api.RequestReady, Group: g.Name})
		}
		if g.Unmanaged {
			give(api.Request{Verb: api.RequestManage, Group: g.Name})
		}
	}
}

// retireRemovedNodes switches off the machines that are no longer configured, and confirms
// that where they are still listed.
func (w *World) retireRemovedNodes() {
	retired := false
	for _, n := range w.nodes {
		if n.inNewestFile() || n.boots == 0 || w.violation != nil {
			continue
		}
		_ = n.crash()
		retired = true
		w.Run(2*w.timing.Deadtime + 2*time.Second)
		at := w.anyNode()
		isRetired := func(s api.NodeStatus) bool { return s.Name == n.name }
		if at != nil && slices.ContainsFunc(at.daemon.status().Nodes, isRetired) {
			w.request(at, api.Request{Verb: api.RequestConfirm, Node: n.name})
			w.Run(2*w.timing.Deadtime + 2*time.Second)
		}
	}
	if retired {
		_ = w.awaitSettled(w.settleTimeout())
	}
}

// reloadDropped reloads the daemons whose file is not in force: a configuration that
// a losing half has taken is dropped at the heal, and the operator has to give
// it again. The result reports whether the cluster has refused the operator's file.
func (w *World) reloadDropped() (refused bool) {
	n := w.member()
	canApply := n != nil && w.violation == nil
	if canApply && w.rules.policyChangedAt > 0 && n.daemon.status().LogID != "" {
		if n.daemon.status().Digest != w.file.Digest() {
			answer := w.apply(n, false)
			_ = w.awaitSettled(w.settleTimeout())
			return !answer.succeeded()
		}
		return false
	}
	for _, n := range w.nodes {
		if w.violation == nil && n.responsive() && n.daemon.status().Digest != n.file.Digest() {
			w.reload(n, true)
			w.Run(2*w.timing.Deadtime + 2*time.Second)
		}
	}
	return false
}

// awaitSettled waits until the cluster is at rest. After limit it returns the remaining
// violation.
func (w *World) awaitSettled(limit time.Duration) (violation *Violation) {
	for end := w.now + limit; w.now < end && w.violation == nil; {
		w.Run(min(w.timing.Deadtime+2*time.Second, end-w.now))
		w.powerOnAll()
		w.rejoin()
		w.repairDatabases()
		w.repairVolumes()
		violation = w.checkSettled()
		if violation == nil && !w.hasStuckOperation() {
			return nil
		}
	}
	return violation
}

// awaitOperator waits until the cluster has settled, or has stalled because it needs a cleanup or a confirmation.
func (w *World) awaitOperator() {
	for end := w.now + w.settleTimeout() + maxUnkillableTime; w.now < end && w.violation == nil && !w.isStalled(); {
		violation := w.awaitSettled(min(w.timing.Deadtime+2*time.Second, end-w.now))
		if violation == nil && !w.hasStuckOperation() {
			return
		}
	}
}

// rejoin starts the daemons that were still leaving when the faults ended. A machine that has
// ended because it was replaced gives way to the new one. After a canceled join, the node begins again with an empty store.
func (w *World) rejoin() {
	for _, n := range w.nodes {
		joinsAgain := n.disk.joinCanceled && n.inNewestFile()
		if n.daemon == nil && n.disk.removed && (n.mayBeReplaced() || joinsAgain) {
			n.disk = disk{generation: n.disk.generation + 1, lostAt: n.endedAt}
		}
		canStart := n.powered && n.daemon == nil && n.isMember()
		if canStart && !slices.Contains(w.offline, n) && w.violation == nil {
			w.rules.recordDisturbance()
			_ = n.startDaemon()
		}
	}
}

// hasStuckOperation reports whether an unkillable operation is still running. Its end will
// change the state.
func (w *World) hasStuckOperation() bool {
	return slices.ContainsFunc(w.nodes, func(n *node) bool {
		return slices.ContainsFunc(n.resources, func(r *resource) bool { return r.stuck != nil })
	})
}

func (w *World) cleanup(group string) {
	var answer *issuedRequest
	// Fencing that was in progress when the faults ended may still take a node
	// down.
	for limit := w.now + w.settleTimeout(); w.now < limit; {
		w.powerOnAll()
		w.rejoin()
		n := w.anyNode()
		if n == nil || w.violation != nil {
			return
		}
		answer = w.request(n, api.Request{Verb: api.RequestCleanup, Group: group})
		end := w.now + 5*w.timing.Deadtime + 2*time.Second
		for w.now < end && !answer.answered && w.violation == nil {
			w.Run(w.timing.Keepalive)
		}
		accepted := answer.durable(w) || w.offline != nil && answer.succeeded()
		groupRemoved := answer.result.Code == api.CodeNoSuch
		if w.violation != nil || accepted || groupRemoved {
			return
		}
		w.Run(w.timing.Deadtime)
	}
	w.violate("I7", "a cleanup of %s is still not accepted %s after the last fault: %d %s",
		group, w.now-w.rules.disturbedAt, answer.result.Code, answer.result.Text)
}

// acceptsRequests reports whether an operator can give requests at the node.
func (n *node) acceptsRequests() bool { return n.responsive() && n.inNewestFile() && !n.witness }

// anyNode draws a node that accepts requests. It returns nil if there is none.
func (w *World) anyNode() *node {
	var up []*node
	for _, n := range w.nodes {
		if n.acceptsRequests() {
			up = append(up, n)
		}
	}
	if len(up) == 0 {
		return nil
	}
	if !w.opts.Noise {
		return up[0]
	}
	return up[w.random.IntN(len(up))]
}

// member returns a node that knows a coordinator, if possible. A new node knows
// only its own file.
func (w *World) member() *node {
	n := w.anyNode()
	for _, other := range w.nodes {
		if n != nil && n.daemon.status().Coordinator == "" && other.acceptsRequests() {
			n = other
		}
	}
	return n
}

// checkSettled checks I7, and I6 for every node's status.
func (w *World) checkSettled() *Violation {
	status, violation := w.agreedStatus()
	if violation != nil {
		return violation
	}
	for _, n := range w.runningMembers() {
		if lost := w.findLostRequest(n.daemon.status()); lost != "" {
			return &Violation{Rule: "I6", At: w.now, Text: fmt.Sprintf("in the status of %s: %s", n.name, lost)}
		}
	}
	return w.whyUnsettled(status)
}

// whyUnsettled compares the status on which all nodes agree with what really runs. It returns nil for a settled cluster.
func (w *World) whyUnsettled(first *api.Status) *Violation {
	offline := func(n *node) bool { return n != nil && slices.Contains(w.offline, n) }
	voters := 0
	for _, ns := range first.Nodes {
		if ns.Voter {
			voters++
		}
		if n := w.byName[ns.Name]; offline(n) {
			continue
		}
		if ns.State != api.NodeOnline && ns.State != api.NodeStandby {
			return w.notSettled("%s shows %s as %s", first.Node, ns.Name, ns.State)
		}
	}
	if first.Digest == w.file.Digest() && w.offline == nil && voters != len(w.file.Voters()) {
		return w.notSettled("%d nodes have a vote, want %d", voters, len(w.file.Voters()))
	}
	for _, gs := range first.Groups {
		if violation := w.checkGroup(first, &gs); violation != nil {
			return violation
		}
	}
	if violation := w.checkApartSettled(first); violation != nil {
		return violation
	}
	if violation := w.checkHoldings(first); violation != nil {
		return violation
	}
	return w.checkRemovedGroups(first)
}

// checkRemovedGroups checks that nothing runs of a group that the status lacks. The exceptions have no group to clean
// up: a failed stop under a configuration that a heal has dropped, and what another manager runs of a group that was
// never applied.
func (w *World) checkRemovedGroups(first *api.Status) *Violation {
	for _, n := range w.nodes {
		for _, r := range n.resources {
			configured := slices.ContainsFunc(first.Groups, func(g api.GroupStatus) bool { return g.Name == r.group })
			if r.present() && !r.foreign && w.rules.group(r.group).failedAt[n.name] == 0 && !configured {
				return w.notSettled("%s runs on %s, but its group has been removed", r.key, n.name)
			}
		}
	}
	return nil
}

func (w *World) notSettled(format string, args ...any) *Violation {
	return &Violation{Rule: "I7", At: w.now, Text: fmt.Sprintf(format, args...)}
}

// runningMembers returns the nodes that run a daemon, except those that the operator is about to retire.
func (w *World) runningMembers() []*node {
	return slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return n.daemon == nil || !n.inNewestFile() })
}

// agreedStatus returns one node's status if all nodes agree on the coordinator and the configuration.
func (w *World) agreedStatus() (*api.Status, *Violation) {
	var first *api.Status
	for _, n := range w.runningMembers() {
		s := n.daemon.status()
		switch {
		case s.Coordinator == "":
			return nil, w.notSettled("%s knows no coordinator: %s", n.name, s.Waiting)
		case !s.Quorum:
			return nil, w.notSettled("%s has no quorum", n.name)
		case s.Stalled || len(s.Behind) > 0:
			return nil, w.notSettled("%s says that the log does not move: %+v", n.name, s.Lag)
		case s.Recovered != w.ops.recovered:
			return nil, &Violation{Rule: "I21", At: w.now, Text: n.name + " follows a lineage from before the newest recovery"}
		case first == nil:
			first = s
		case s.Coordinator != first.Coordinator || s.Term != first.Term || s.LogID != first.LogID:
			return nil, w.notSettled("%s follows %s (term %d, lineage %s), %s follows %s (term %d, lineage %s)",
				first.Node, first.Coordinator, first.Term, first.LogID, n.name, s.Coordinator, s.Term, s.LogID)
		case s.Digest != first.Digest:
			return nil, w.notSettled("%s has configuration %s in force, %s has %s",
				first.Node, first.Digest, n.name, s.Digest)
		}
	}
	if first == nil {
		return nil, w.notSettled("no daemon runs")
	}
	return first, nil
}

func (w *World) checkGroup(status *api.Status, gs *api.GroupStatus) *Violation {
	def, ok := w.definition(status.Digest, gs.Name)
	if !ok {
		return w.notSettled("%s shows a group %s that is not in the configuration in force", status.Node, gs.Name)
	}
	if address := w.unmonitoredAddress(&def); address != "" {
		return w.notSettled("%s/%s has not been monitored since it last changed", gs.Name, address)
	}
	on, eligible := w.locate(status, gs, def)
	var texts []string
	for _, r := range gs.Why {
		texts = append(texts, r.Node+" "+string(r.Code)+": "+r.Text)
	}
	reasons := strings.Join(texts, "; ")
	whole := fmt.Sprintf("(%d of %d)", len(def.Resources), len(def.Resources))
	runnable := gs.Wanted && len(eligible) > 0 && w.prerequisitesRun(&def)
	switch {
	case !runnable || w.isDisplaced(status, gs.Name) || hasReason(gs, placement.ReasonHalted):
		if len(on) > 0 {
			return w.notSettled("%s should not run (wanted %t, possible on %v) but is on %s",
				gs.Name, gs.Wanted, eligible, strings.Join(on, ", "))
		}
	case len(on) != 1 || !strings.HasSuffix(on[0], whole):
		return w.notSettled("%s should run on exactly one of %v, but is on [%s]: %s shows it as %s on %q: %s",
			gs.Name, eligible, strings.Join(on, ", "), status.Node, gs.State, gs.Owner, reasons)
	case !strings.HasPrefix(on[0], gs.Owner+" ") || gs.State != api.GroupRunning:
		return w.notSettled("%s runs on %s, but %s shows it as %s on %q",
			gs.Name, on[0], status.Node, gs.State, gs.Owner)
	case len(gs.Elsewhere) > 0:
		return w.notSettled("%s shows %s of %s on %s too",
			status.Node, gs.Elsewhere[0].Name, gs.Name, gs.Elsewhere[0].Node)
	case !slices.Contains(eligible, gs.Owner):
		return w.notSettled("%s runs on %s, though it may run on %v only", gs.Name, gs.Owner, eligible)
	default:
		return cmp.Or(w.checkDatabase(status, gs, &def), w.checkVolume(gs, &def))
	}
	return nil
}

// locate returns where the group runs, as "n1 (2 of 3)", and the nodes that may
// run it.
func (w *World) locate(status *api.Status, gs *api.GroupStatus, def config.Group) (on, eligible []string) {
	for _, n := range w.nodes {
		running := 0
		for _, r := range n.resources {
			if r.group == gs.Name && r.present() && !r.givenUp && !r.isLeftToOtherManager(&def) {
				running++
			}
		}
		if running > 0 {
			on = append(on, fmt.Sprintf("%s (%d of %d)", n.name, running, len(def.Resources)))
		}
		banned := slices.ContainsFunc(gs.Bans, func(b api.Ban) bool { return b.Node == n.name })
		standby := slices.ContainsFunc(status.Nodes, func(s api.NodeStatus) bool {
			return s.Name == n.name && s.Standby
		})
		// A group keeps running if it started before a watchdog was required.
		stays := w.rules.policyChangedAt > 0 && n.name == gs.Owner && running == len(def.Resources)
		if !slices.Contains(def.Nodes, n.name) || banned || standby || slices.Contains(w.offline, n) {
			continue
		}
		hasData := w.electable(gs, &def, n) && !n.waitsForPeerCopy(gs, &def)
		if (stays || !w.missesWatchdog(n, &def)) && hasData {
			eligible = append(eligible, n.name)
		}
	}
	return on, eligible
}

// definition returns a group of the configuration with that digest.
func (w *World) definition(digest, group string) (config.Group, bool) {
	c, ok := w.ops.configs[digest]
	if !ok {
		c = w.file
	}
	g, ok := c.Group(group)
	return g, ok
}

// hasReason reports whether code is among the reasons for the group's placement.
func hasReason(g *api.GroupStatus, code placement.ReasonCode) bool {
	return slices.ContainsFunc(g.Why, func(reason api.Reason) bool { return reason.Code == code })
}

// quorateStatus returns the status of a coordinator with quorum, or nil.
func (w *World) quorateStatus() *api.Status {
	for _, n := range slices.Backward(w.nodes) {
		if n.responsive() {
			if s := n.daemon.status(); s.Coordinator == n.name && s.Quorum {
				return s
			}
		}
	}
	return nil
}

// prerequisitesRun reports whether each direct prerequisite of the group is actually present on some node.
func (w *World) prerequisitesRun(def *config.Group) bool {
	return !slices.ContainsFunc(def.After, func(name string) bool {
		return !slices.ContainsFunc(w.nodes, func(n *node) bool { return n.hasPartOf(name) })
	})
}
