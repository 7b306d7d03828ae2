package simulation

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/cluster/protocol"
	"haven/config"
)

// checkDelay is how long a check takes to detect a change of its service.
const checkDelay = 200 * time.Millisecond

// check adds a check of the nodes' services to the operator's file.
func (c *command) check() error {
	w := c.w
	s := config.ServiceCheck{
		Name:        c.next(),
		HealthCheck: config.HealthCheck{Type: config.CheckTCP, Port: 8404, Interval: time.Second, Timeout: time.Second, Fall: 1, Rise: 1},
	}
	if _, there := w.file.ServiceCheck(s.Name); there || s.Name == "" {
		return fmt.Errorf("a check needs a unique name")
	}
	err := c.options(func(key, value string) (err error) {
		switch key {
		case "interval":
			s.Interval, err = time.ParseDuration(value)
		case "replica":
			s.Type = config.CheckReplica
			s.Port = 0
			s.Subject = value
		case "nodes":
			s.Nodes = strings.Split(value, ",")
		case "timeout":
			s.Timeout, err = time.ParseDuration(value)
		default:
			err = fmt.Errorf("unknown option")
		}
		return err
	})
	if len(w.file.Checks) == 0 {
		w.after(0, w.rules.watchNeeds)
	}
	w.file.Checks = append(slices.Clone(w.file.Checks), s)
	if !w.started() {
		w.distributeFile()
	}
	return err
}

// parseNeeds parses the value of needs=proxy,replica:5,primary:strict.
func parseNeeds(value string) (all []config.Need, err error) {
	for _, word := range strings.Split(value, ",") {
		name, weight, hasSuffix := strings.Cut(word, ":")
		need := config.Need{Check: name, Strict: weight == "strict"}
		if hasSuffix && !need.Strict {
			need.Weight, err = strconv.Atoi(weight)
			if err != nil {
				return nil, err
			}
		}
		all = append(all, need)
	}
	return all, nil
}

// service makes a checked service fail, or work again: service NODE… CHECK
// fails|works.
func (c *command) service() error {
	nodes, err := c.leadingNodes(2)
	if err != nil {
		return err
	}
	check, how := c.next(), c.next()
	if how != "fails" && how != "works" {
		return fmt.Errorf("a service fails or works, not %q", how)
	}
	for _, n := range nodes {
		n.setFailing(check, how == "fails")
	}
	return nil
}

// setFailing sets whether a checked service actually fails.
func (n *node) setFailing(check string, failing bool) {
	if n.failing[check] == failing {
		return
	}
	n.failing[check] = failing
	n.failingChangedAt = n.w.now
	n.checkLater(check, n.w.between(checkDelay, 2*checkDelay))
}

// checkLater runs the check after a delay and reports a changed result.
func (n *node) checkLater(check string, after time.Duration) {
	d := n.daemon
	if d == nil {
		return
	}
	n.w.push(after, event{kind: evNodeFunc, node: n, fn: func() {
		if n.daemon != d {
			return
		}
		ev := protocol.Checked{Check: check, OK: !n.failing[check]}
		if !ev.OK {
			ev.Reason = "connection refused"
		}
		if was, known := d.checkResults[check]; !known || was != ev.OK {
			d.checkResults[check] = ev.OK
			n.deliver(ev)
		}
	}})
}

// startChecks starts the configured checks that this daemon does not run yet.
func (n *node) startChecks() {
	d := n.daemon
	if d == nil || len(n.w.file.Checks) == 0 && len(d.checking) == 0 {
		return
	}
	for _, check := range n.activeConfig().ChecksOn(n.name) {
		if !d.checking[check.Name] {
			d.checking[check.Name] = true
			n.checkLater(check.Name, n.w.between(checkDelay, time.Second))
		}
	}
}

// missingDependency returns what this node is missing to run a group, or "".
func (n *node) missingDependency(g *config.Group) (text string) {
	for _, r := range g.Resources {
		if n.faultsOf(g.Name + "/" + r.Name).unable {
			text = r.Name + ": its program is missing"
		}
	}
	return text
}

// reinspect repeats inspect after a prerequisite has gone or returned.
func (n *node) reinspect() {
	if n.daemon != nil {
		n.daemon.inspected = ""
		n.inspect()
	}
}

// inspect reports to the core whether this node has what the groups of a new
// configuration need, as the driver does.
func (n *node) inspect() {
	d := n.daemon
	if d == nil || len(n.w.ops.configs) < 2 {
		return
	}
	digest := d.status().Digest
	if digest == d.inspected {
		return
	}
	d.inspected = digest
	n.w.push(5*time.Millisecond, event{kind: evNodeFunc, node: n, fn: func() {
		if n.daemon != d || d.inspected != digest {
			return
		}
		for _, g := range n.activeConfig().Groups {
			ev := protocol.Inspected{Digest: digest, Group: g.Name, Missing: n.missingDependency(&g)}
			if n.daemon == d {
				n.deliver(ev)
			}
		}
	}})
}

// ---- I15

// excludingReasons are the reasons that keep a group off a node whatever the checks say.
var excludingReasons = []placement.ReasonCode{
	placement.ReasonSilent, placement.ReasonNotIn, placement.ReasonAwaited, placement.ReasonMaintenance, placement.ReasonStandby,
	placement.ReasonBanned, placement.ReasonFailed, placement.ReasonNoWatchdog, placement.ReasonNoPing, placement.ReasonUnfit,
	placement.ReasonOlder, placement.ReasonLacks, placement.ReasonWaitingStop, placement.ReasonWaitingFencing,
	placement.ReasonFencing, placement.ReasonBlocked, placement.ReasonShortage, placement.ReasonResetting,
	placement.ReasonApart, placement.ReasonWaitingApart,
}

// needsMet reports whether all services that the group requires work on the
// node.
func (n *node) needsMet(def *config.Group) bool {
	return !slices.ContainsFunc(def.Needs, func(need config.Need) bool { return need.Weight == 0 && n.failing[need.Check] })
}

// watchNeeds periodically checks that each group is on a node that meets its
// needs.
func (r *rules) watchNeeds() {
	w := r.w
	w.after(100*time.Millisecond, r.watchNeeds)
	for i := range w.file.Groups {
		def := &w.file.Groups[i]
		g := r.group(def.Name)
		limit := w.timing.Deadtime + time.Second
		if !def.AddressesOnly() {
			for _, res := range def.Resources {
				limit += res.StartTimeout + res.StopTimeout + res.MonitorTimeout
			}
		}
		r.watchStrict(def, limit)
		where := r.betterNode(def)
		if where != "" && slices.ContainsFunc(w.nodes, func(n *node) bool { return n.hangsInStop(def) }) {
			where = "" // it may start nowhere before that stop has ended
		}
		misplaced := where != "" && r.faultFreeFor(limit+2*r.graceWithDrift()) && w.now-r.orderedAt >= limit+r.graceWithDrift()
		lasts := w.trueFor(&g.needsUnmetSince, misplaced)
		if lasts > limit {
			w.violate("I15", "%s has not run on a node that meets its needs for %s, but could be on %s", def.Name, lasts, where)
		}
	}
}

// hangsInStop reports whether a stop of one of the group's resources hangs on the node.
func (n *node) hangsInStop(def *config.Group) bool {
	return slices.ContainsFunc(n.resources, func(p *resource) bool {
		stopping := p.op != nil && p.op.op.Action == api.Stop
		return p.group == def.Name && stopping && n.faultsOf(p.key).hangStop
	})
}

// betterNode returns a node that the group should move to, if it runs on none that
// meets its needs.
func (r *rules) betterNode(def *config.Group) string {
	if len(def.Needs) == 0 {
		return ""
	}
	var able []*node
	for _, n := range r.w.nodes {
		if !slices.Contains(def.Nodes, n.name) || !n.responsive() || !n.needsMet(def) {
			continue
		}
		if n.runs(def) {
			return ""
		}
		if n.upFor(r.graceWithDrift()) {
			able = append(able, n)
		}
	}
	if len(able) == 0 {
		return ""
	}
	_, g := r.statusIfShouldRun(def)
	if g == nil || g.Pinned != "" {
		return ""
	}
	if owner := r.w.byName[g.Owner]; owner != nil {
		suitable := owner.responsive() && owner.needsMet(def)
		if suitable || owner.missesDependencyOf(def) {
			return "" // it is starting there, has failed, or its state is unknown
		}
	}
	if slices.ContainsFunc(g.Why, r.forbidsAnyStart) {
		return ""
	}
	for _, n := range slices.Backward(able) {
		excludes := func(reason api.Reason) bool {
			return (reason.Node == n.name || reason.Node == "") && slices.Contains(excludingReasons, reason.Code)
		}
		if !slices.ContainsFunc(g.Why, excludes) {
			return n.name
		}
	}
	return ""
}

// forbidsAnyStart reports whether a reason holds on every node, as when the group is not known to have stopped elsewhere.
func (r *rules) forbidsAnyStart(reason api.Reason) bool {
	switch reason.Code {
	case placement.ReasonWaitingStop, placement.ReasonWaitingFencing, placement.ReasonWaitingAfter,
		placement.ReasonFencing, placement.ReasonBlocked, placement.ReasonHalted, placement.ReasonFrozen:
		return true
	}
	return r.awaitsOfflineNode(reason)
}

// hasReason reports whether code is among the reasons for the group's placement.
func hasReason(g *api.GroupStatus, code placement.ReasonCode) bool {
	return slices.ContainsFunc(g.Why, func(reason api.Reason) bool { return reason.Code == code })
}

// runs reports whether all of the group truly runs on the node.
func (n *node) runs(def *config.Group) bool {
	return !slices.ContainsFunc(def.Resources, func(res config.Resource) bool {
		p := n.byKey[def.Name+"/"+res.Name]
		return p == nil || p.state != stateRunning
	})
}

// trueFor returns how long a polled condition has been true. since holds its
// start.
func (w *World) trueFor(since *time.Duration, condition bool) time.Duration {
	if !condition {
		*since = 0
		return 0
	}
	if *since == 0 {
		*since = w.now
	}
	return w.now - *since
}

// statusIfShouldRun returns the coordinator's status of a group that should run. It
// returns nil if the group should not, or no decision is possible now.
func (r *rules) statusIfShouldRun(def *config.Group) (*api.Status, *api.GroupStatus) {
	s := r.w.quorateStatus()
	if s == nil || s.LogUnwritable != "" || s.Maintenance {
		return nil, nil
	}
	i := slices.IndexFunc(s.Groups, func(g api.GroupStatus) bool { return g.Name == def.Name })
	if i < 0 {
		return nil, nil
	}
	g := &s.Groups[i]
	if !g.ShouldRun() || g.Maintenance || g.Unmanaged || s.Digest != r.w.digest() {
		return nil, nil
	}
	return s, g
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

// needs makes some groups depend on checks, and lets their services fail.
func (d *generator) needs(seed uint64) {
	d.random = newRandom(seed, 9)
	if d.chance(0.65) {
		return
	}
	all := []string{"proxy", "replica"}
	some := false
	for i, line := range d.script.Setup {
		if strings.HasPrefix(line, "group ") && d.chance(0.7) {
			d.script.Setup[i] += " needs=" + pick(d, "proxy", "proxy", "proxy,replica:5", "proxy,replica", "replica:1")
			some = true
		}
	}
	if !some {
		return
	}
	d.script.Setup = slices.Insert(d.script.Setup, 1, "check proxy", "check replica")
	for range 1 + d.random.IntN(12) {
		d.set++
		at := d.upTo(d.script.Length)
		n := pick(d, d.workers...)
		check := pick(d, all...)
		if d.chance(0.2) {
			n = strings.Join(d.workers, " ")
		}
		d.add(at, "service %s %s fails", n, check)
		if d.chance(0.9) {
			d.add(at+pick(d, d.faultDuration(), d.deadtime/4, time.Duration(1+d.random.IntN(60))*time.Second), "service %s %s works", n, check)
		}
	}
}

// weights lets some groups that have needs follow the weights of their nodes.
func (d *generator) weights(seed uint64) {
	d.random = newRandom(seed, 72)
	for i, line := range d.script.Setup {
		if strings.HasPrefix(line, "group ") && strings.Contains(line, " needs=") {
			d.script.Setup[i] += pick(d, "", "", " move_by_weight", " move_by_weight", " preference=3", " preference=3 move_by_weight",
				" preference=10 move_by_weight")
		}
	}
}

// movesAutomatically reports whether a healthy group may leave its node for a better one.
func movesAutomatically(g config.Group) bool { return g.AutoFailback || g.MoveByWeight }
