package simulation

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
)

// checkDelay is how long a check takes to detect a change of its service.
const checkDelay = 200 * time.Millisecond

// checkGrace is how long a check does not report that its unit, which is started with it, does not work yet.
const checkGrace = 2 * time.Second

// check adds a check of the nodes' services to the operator's file.
func (c *command) check() error {
	w := c.w
	s := config.ServiceCheck{
		Name:     c.next(),
		Type:     config.CheckTCP,
		Port:     8404,
		Interval: time.Second,
		Timeout:  time.Second,
		Fall:     1,
		Rise:     1,
	}
	if _, there := w.file.ServiceCheck(s.Name); there || s.Name == "" {
		return fmt.Errorf("a check needs a unique name")
	}
	err := c.options(func(key, value string) (err error) {
		switch key {
		case "everywhere":
			s.Everywhere = value
		case "fall":
			s.Fall, err = strconv.Atoi(value)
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
	w.file.Checks = append(slices.Clone(w.file.Checks), s)
	if !w.started() {
		w.distributeFile()
	}
	return err
}

// uncheck removes a check from the operator's file.
func (c *command) uncheck() error {
	name := c.next()
	if _, ok := c.w.file.ServiceCheck(name); !ok {
		return fmt.Errorf("there is no check %q", name)
	}
	c.w.file.Checks = slices.DeleteFunc(slices.Clone(c.w.file.Checks), func(s config.ServiceCheck) bool { return s.Name == name })
	return nil
}

// parseNeeds parses the value of needs=proxy,replica:5,primary:strict.
func parseNeeds(value string) (all []config.Need, err error) {
	for word := range strings.SplitSeq(value, ",") {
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
	n.serviceWillChange(check)
	n.failing[check] = failing
}

// serviceWorks reports whether a probe of the check would pass on this machine.
func (n *node) serviceWorks(check string) bool {
	def, _ := n.lastConfig().ServiceCheck(check)
	return !n.failing[check] && (def.Everywhere == "" || n.unit(def.Everywhere).answers)
}

// serviceWillChange must be called before something happens that may change the result of a check.
func (n *node) serviceWillChange(check string) {
	var furtherProbes time.Duration
	if d := n.daemon; d != nil && d.checkResults[check] && n.serviceWorks(check) {
		d.checkPassed[check] = n.clocks().Add(-10 * time.Millisecond) // the probe has begun before the change
		def, _ := n.lastConfig().ServiceCheck(check)
		furtherProbes = time.Duration(def.Fall-1) * def.Interval
	}
	n.checkLater(check, furtherProbes+n.w.between(checkDelay, 2*checkDelay))
}

// checkLater runs the check after a delay and reports a changed result.
func (n *node) checkLater(check string, after time.Duration) {
	d := n.daemon
	if d == nil {
		return
	}
	n.answerLater(d, after, func() protocol.Event {
		ev := protocol.Checked{Check: check, OK: n.serviceWorks(check)}
		if !ev.OK {
			ev.Reason = "connection refused"
			ev.Output = canary
			ev.Passed = d.checkPassed[check]
		}
		was, known := d.checkResults[check]
		if known && was == ev.OK || !ev.OK && !known && n.w.now < d.checkGraceEnds[check] {
			return nil
		}
		d.checkResults[check] = ev.OK
		return ev
	})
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
			if check.Everywhere != "" {
				d.checkGraceEnds[check.Name] = n.w.now + checkGrace
				n.checkLater(check.Name, checkGrace)
			}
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
	digest := d.publishedStatus().Digest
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

// failCheck makes the check of a resource fail: until it is repaired or, if the service only hangs, until it is stopped.
func (n *node) failCheck(id string, hangs bool) {
	n.faults[id].failCheck = n.faults[id].failCheck || !hangs
	if r := n.resourceWithID(id); r != nil && r.state == stateRunning {
		r.hung = r.hung || hangs
		n.w.after(checkDelay, func() { n.suspect(r) })
	}
}

// findsUnhealthy reports whether the operation is a monitor whose check fails, although the agent has found the resource
// running.
func (o *operation) findsUnhealthy() bool {
	r := o.r
	asksCheck := o.op.Action == api.Monitor && !o.op.Idle && o.op.Resource.Check != nil
	runs := r.state == stateRunning && (o.outcome == api.Running || o.outcome == api.Soft)
	return asksCheck && runs && (r.hung || r.faults().failCheck || r.n.w.now < r.warmUntil)
}

// awaitCheck extends a successful start, of which the agent's part takes agentTook, by the wait for the resource's check.
// It returns the duration of the whole start.
func (o *operation) awaitCheck(agentTook time.Duration) time.Duration {
	r, t := o.r, o.r.faults()
	wait := max(o.op.Timeout-agentTook, 0)
	if o.op.CheckWait > 0 {
		wait = min(wait, o.op.CheckWait)
	}
	r.warmUntil = o.n.w.now + agentTook + t.warmup
	if !t.failCheck && t.warmup <= wait {
		r.warmup = max(t.warmup, time.Millisecond)
		return agentTook + t.warmup
	}
	r.warmup = 0
	o.outcome = api.Unhealthy
	o.reason = "its check fails"
	if !t.failCheck {
		o.n.w.after(agentTook+t.warmup, func() { o.n.suspect(r) })
	}
	return agentTook + wait
}
