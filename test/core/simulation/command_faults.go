package simulation

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/cluster/protocol"
)

// leave asks the daemon to leave the cluster, as SIGTERM does.
func (n *node) leave() error {
	if n.daemon == nil {
		return fmt.Errorf("the daemon of %s does not run", n.name)
	}
	n.w.tracef("%s is asked to leave", n.name)
	n.daemon.leaving = true
	n.deliver(protocol.Leave{})
	return nil
}

// replace gives a machine an empty disk, or its state directory is moved away
// while no daemon runs.
func (n *node) replace() error {
	if n.daemon != nil {
		return fmt.Errorf("the daemon of %s runs", n.name)
	}
	for _, peer := range n.w.voters() {
		if len(n.w.voters()) == 2 && peer != n && !peer.hasLogOf(n) && !n.mayBeReplaced() {
			return fmt.Errorf("%s has no copy of the store of %s: the cluster could never decide again",
				peer.name, n.name)
		}
	}
	n.disk = disk{generation: n.disk.generation + 1, lostAt: n.endedAt}
	n.w.tracef("%s gets an empty disk", n.name)
	return nil
}

// hasLogOf reports whether everything committed on the other's disk is on this
// node's disk as well.
func (n *node) hasLogOf(other *node) bool {
	mine := n.w.rules.checked[n]
	theirs := n.w.rules.checked[other]
	if theirs == nil {
		return true
	}
	return mine != nil && mine.lineage == theirs.lineage && mine.upto >= theirs.upto
}

func (c *command) slew() error {
	n, err := c.node()
	if err != nil {
		return err
	}
	ppm, err := strconv.ParseInt(c.next(), 10, 64)
	if err != nil {
		return err
	}
	n.clock.rebase(c.w.now)
	n.clock.bootRate = ppm
	return nil
}

// links cuts or heals. Nodes named together are cut from each other and, if
// there is only one, from everybody.
func (c *command) links(cut bool) error {
	net := &c.w.net
	c.w.rules.recordDisturbance()
	defer c.w.gossipRound()
	if len(c.words) == 0 {
		if cut {
			return fmt.Errorf("which nodes?")
		}
		net.heal()
		return nil
	}
	which := -1
	if value, ok := strings.CutPrefix(c.words[0], "link="); ok {
		l, err := strconv.Atoi(value)
		if err != nil || l < 1 || l > net.links {
			return fmt.Errorf("there are links 1 to %d", net.links)
		}
		which = l - 1
		c.next()
	}
	set := func(from, to *node) {
		for l := range net.cut {
			if (which < 0 || which == l) && from != to {
				net.cut[l][from.id][to.id] = cut
			}
		}
	}
	return c.eachPath(set)
}

// eachPath calls set for each direction that the remaining words name.
func (c *command) eachPath(set func(from, to *node)) error {
	var together []*node
	one := false
	for len(c.words) > 0 {
		word := c.next()
		if from, to, ok := strings.Cut(word, ">"); ok {
			a, err := c.w.find(from)
			if err != nil {
				return err
			}
			one = true
			if to == "all" {
				for _, b := range c.w.nodes {
					set(a, b)
				}
				continue
			}
			b, err := c.w.find(to)
			if err != nil {
				return err
			}
			set(a, b)
			continue
		}
		n, err := c.w.find(word)
		if err != nil {
			return err
		}
		together = append(together, n)
	}
	if len(together) == 0 && !one {
		together = c.w.nodes
	}
	if len(together) == 1 {
		for _, b := range c.w.nodes {
			set(together[0], b)
			set(b, together[0])
		}
	}
	for _, a := range together {
		for _, b := range together {
			if len(together) > 1 {
				set(a, b)
			}
		}
	}
	return nil
}

func (c *command) mtu() error {
	size, err := strconv.Atoi(c.next())
	if err != nil || size < 0 {
		return fmt.Errorf("how many bytes?")
	}
	c.w.rules.recordDisturbance()
	net := &c.w.net
	net.mtu = size
	net.mtuTo = nil
	net.mtuDelay = 0
	return c.options(func(key, value string) (err error) {
		switch key {
		case "to":
			net.mtuTo, err = c.w.find(value)
		case "delay":
			net.mtuDelay, err = time.ParseDuration(value)
		default:
			err = fmt.Errorf("unknown option %q", key)
		}
		return err
	})
}

func (c *command) delay() error {
	c.w.rules.recordDisturbance()
	d, err := c.duration(0)
	if err != nil {
		return err
	}
	c.w.net.delay = d
	c.w.net.jitter, err = c.duration(0)
	return err
}

// fail injects faults into a resource on a node.
//
//nolint:gocyclo // one case for each keyword
func (c *command) fail() error {
	n, err := c.node()
	if err != nil {
		return err
	}
	key := c.next()
	id := c.w.identityOf(key)
	t := n.faults[id]
	if t == nil {
		t = &resourceFaults{}
		n.faults[id] = t
	}
	n.networkChanged()
	for len(c.words) > 0 {
		word := c.next()
		after, dies := strings.CutPrefix(word, "dies=")
		took, slow := strings.CutPrefix(word, "slow-stop=")
		startTook, slowStart := strings.CutPrefix(word, "slow-start=")
		warmup, warms := strings.CutPrefix(word, "warmup=")
		switch {
		case warms:
			t.warmup, err = time.ParseDuration(warmup)
		case word == "check", word == "hung":
			n.failCheck(id, word == "hung")
		case slowStart:
			t.slowStart, err = time.ParseDuration(startTook)
		case slow:
			t.slowStop, err = time.ParseDuration(took)
		case dies:
			t.dieAfter, err = time.ParseDuration(after)
		case word == "start":
			t.failStart = true
		case word == "stop":
			t.failStop = true
		case word == "monitor":
			t.failMonitor = true
		case word == "hang-start":
			t.hangStart = true
		case word == "hang-stop":
			t.hangStop = true
		case word == "hang-monitor":
			t.hangMonitor = true
		case word == "hang-all":
			t.hangStart = true
			t.hangMonitor = true
			t.hangAll = true
		case word == "unkillable":
			t.unkillable = true
		case word == "no-status":
			t.noStatus = true
		case word == "needs-earlier":
			t.needsEarlier = true
		case word == "address-taken":
			t.addressTaken = true
		case word == "always-running":
			t.alwaysRunning = true
		case word == "late":
			t.late = true
		case word == "short":
			t.shortage = true
			defer n.reportShortage()
		case word == "unable":
			t.unable = true
			if r := n.resourceWithID(id); r != nil && r.def.Address && r.state == stateRunning {
				r.die(false) // its interface is gone
			}
			defer n.reinspect()
		case word == "unanswered":
			t.unable = true
			t.unanswered = true
		case word == "soft":
			t.soft = true
		case word == "upgrading":
			t.upgrading = true
			defer n.reportInstallation()
			n.suspectResource(id)
		case word == "installing":
			t.installing = true
			defer n.reportInstallation()
		case word == "restarting":
			t.restarting = true
		default:
			return fmt.Errorf("unknown failure mode %q", word)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *command) repair() error {
	n, err := c.node()
	if err != nil {
		return err
	}
	n.repairResource(c.next())
	return nil
}

// repairResource ends the faults of a resource, or of all if key is empty. The daemon is
// notified of prerequisites that have returned.
func (n *node) repairResource(key string) {
	back := false
	for _, k := range slices.Sorted(maps.Keys(n.faults)) {
		if key != "" && k != n.w.identityOf(key) {
			continue
		}
		unable := n.faults[k].unable
		r := n.resourceWithID(k)
		if r != nil && (n.faults[k].failCheck || r.hung) {
			r.hung = false // with on_failure = "block" or "ignore", no stop would end it
			n.suspect(r)
		}
		if n.faults[k].upgrading {
			n.suspectResource(k)
		}
		delete(n.faults, k)
		back = back || unable
		switch {
		case unable && r == nil:
			group, resource, _ := strings.Cut(k, "/")
			n.deliver(protocol.MonitorNow{Group: group, Resource: resource})
		case unable && !r.def.Address:
			n.deliver(protocol.MonitorNow{Group: r.group, Resource: r.def.Name})
		}
	}
	n.reportShortage()
	n.reportInstallation()
	n.networkChanged()
	if back {
		n.reinspect()
	}
}

func (c *command) die() error {
	n, err := c.node()
	if err != nil {
		return err
	}
	r := n.byKey[c.next()]
	if r == nil || r.state != stateRunning {
		return fmt.Errorf("the resource does not run on that node")
	}
	r.die(c.next() == "silently")
	return nil
}

// foreign lets another manager start a group, or some of its resources.
func (c *command) foreign() error {
	n, err := c.node()
	if err != nil {
		return err
	}
	def, ok := c.w.file.Group(c.next())
	if !ok || !n.powered {
		return fmt.Errorf("there is no such group, or %s is off", n.name)
	}
	g := c.w.rules.group(def.Name)
	if g.started && !slices.Contains(c.words, "again") {
		return fmt.Errorf("%s has had an owner", def.Name)
	}
	for _, res := range def.Resources {
		r := n.resource(def.Name, res)
		// A resource without a usable status cannot be detected, so it counts only once Haven has started it.
		// A resource that the node cannot run has not been started by the other manager either.
		faults := r.faults()
		selected := len(c.words) == 0 || slices.Contains(c.words, res.Name)
		if selected && !faults.noStatus && !faults.unable {
			c.w.tracef("another manager starts %s on %s", r.key, n.name)
			r.foreign = true
			r.unarmed = true
			r.set(stateRunning)
			r.lifetime = protocol.LifetimeForever
		}
	}
	complete := len(c.words) == 0 && n.hasPartOf(def.Name) && !n.missesDependencyOf(&def)
	if g.adoption.adopter == nil && complete && !n.mayRunClone(&def) {
		g.adoption.adopter = n
	}
	return nil
}

// renew restarts a daemon as a package upgrade does.
func (c *command) renew() error {
	n, err := c.node()
	if err != nil {
		return err
	}
	if err := n.kill(); err != nil {
		return err
	}
	c.w.Run(n.timing.Keepalive / 4)
	return c.w.bringBack(n.startDaemon)
}

// reboot shuts down a node that runs nothing, and boots it again.
func (c *command) reboot() error {
	w := c.w
	n, err := c.node()
	if err != nil {
		return err
	}
	if slices.ContainsFunc(n.resources, (*resource).present) {
		return fmt.Errorf("%s is no standby", n.name)
	}
	if err := n.leave(); err != nil {
		return err
	}
	w.Run(4*w.timing.Deadtime + 5*time.Second)
	w.rules.recordDisturbance()
	if err := n.crash(); err != nil {
		return err
	}
	w.Run(20 * time.Second)
	w.rules.recordDisturbance()
	return w.bringBack(n.powerOn)
}

// bringBack starts a daemon or a machine, and gives it time to rejoin.
func (w *World) bringBack(start func() error) error {
	if err := start(); err != nil {
		return err
	}
	w.Run(w.timing.Initdead + 2*w.timing.Deadtime)
	return nil
}
