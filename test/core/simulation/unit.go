package simulation

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/cluster/protocol"
	"haven/cluster/unitstate"
)

const (
	// unitJobTime is how long systemd needs to start or restart a unit without a fault.
	unitJobTime = 50 * time.Millisecond
	// unitQueryTime is how long systemd needs to answer.
	unitQueryTime = 2 * time.Millisecond
)

// unit is the systemd unit of a service that runs on all nodes, on one machine. It is stopped after a boot.
type unit struct {
	n    *node
	name string
	unitFaults
	unitRun
}

// unitFaults are the lasting faults of a unit, which outlive boots.
type unitFaults struct {
	failsToStart bool
	masked       bool
	startTime    time.Duration // in addition to unitJobTime
	warmup       time.Duration // from becoming active until the service answers

	// These concern the machine, but a script sets them for each unit.
	unanswered   bool // systemd does not answer
	installing   bool // a package manager is at work
	shuttingDown bool
}

// unitRun is the state of a unit in one boot.
type unitRun struct {
	state     unitstate.State
	job       uint64 // identifies the job of systemd that is in progress, or 0
	startedAt time.Duration
	changedAt time.Duration
	answers   bool // the service serves its clients

	onChange func() // tells the daemon that waits for the end of a run or a job
}

var unitAfterBoot = unitRun{state: unitstate.Stopped}

// unit returns the machine's unit with that name.
func (n *node) unit(name string) *unit {
	if n.units == nil {
		n.units = map[string]*unit{}
	}
	if n.units[name] == nil {
		n.units[name] = &unit{n: n, name: name, unitRun: unitAfterBoot}
	}
	return n.units[name]
}

// endUnits ends the units of a machine that loses power.
func (n *node) endUnits() {
	for _, u := range n.units {
		u.unitRun = unitAfterBoot
	}
}

// setState changes the state of the unit, and ends its job. The service does not answer until warmUp.
func (u *unit) setState(state unitstate.State) {
	wasActive := u.state == unitstate.Active
	u.setAnswers(false)
	u.state = state
	u.job = 0
	u.changedAt = u.n.w.now
	u.n.w.activeAt = u.n.w.now
	if observer := u.n.w.opts.Observer; observer != nil && wasActive {
		observer.Stops(u.n.name, UnitResource(u.name))
	}
	if u.onChange != nil {
		u.onChange()
	}
}

func (u *unit) setAnswers(answers bool) {
	if u.answers == answers {
		return
	}
	for _, check := range u.n.lastConfig().Checks {
		if check.Everywhere == u.name {
			u.n.serviceWillChange(check.Name)
		}
	}
	u.answers = answers
}

// later runs a step of systemd or of the service, unless something else has happened to the unit by then.
func (u *unit) later(d time.Duration, fn func()) {
	w := u.n.w
	w.seq++
	job := w.seq
	u.job = job
	w.push(d, event{kind: evNodeFunc, node: u.n, fn: func() {
		if u.job == job {
			u.job = 0
			fn()
		}
	}})
}

// start starts or restarts the unit. during is its state meanwhile.
func (u *unit) start(during unitstate.State) {
	u.setState(during)
	u.later(unitJobTime+u.startTime, func() {
		if u.failsToStart || u.masked {
			u.setState(unitstate.Failed)
			return
		}
		u.startedAt = u.n.w.now
		u.setState(unitstate.Active)
		u.warmUp(u.warmup)
	})
}

func (u *unit) warmUp(d time.Duration) { u.later(d, func() { u.setAnswers(true) }) }

// status returns what systemd shows.
func (u *unit) status() unitstate.Status {
	if u.unanswered {
		return unitstate.Status{}
	}
	now := u.n.w.now
	s := unitstate.Status{Name: u.name, State: u.state, Detail: "inactive", SinceStart: now - u.startedAt, SinceChange: now - u.changedAt}
	switch {
	case u.state == unitstate.Active:
		s.Detail = "active"
	case u.masked:
		s.State = unitstate.Unusable
		s.Reason = u.name + " is masked"
	case u.state == unitstate.Changing:
		s.Detail = "activating"
	case u.state == unitstate.Looping:
		s.Detail = "activating"
		s.Reason = u.name + " keeps exiting"
	case u.state == unitstate.Failed, u.state == unitstate.Recovering:
		s.Detail = "failed"
		s.Reason = u.name + " has failed"
	}
	return s
}

// unitEvents are what can happen to an active unit.
var unitEvents = map[string]func(*unit){
	"crashes":  func(u *unit) { u.setState(unitstate.Failed) },
	"recovers": func(u *unit) { u.start(unitstate.Recovering) },
	"loops":    func(u *unit) { u.setState(unitstate.Looping) },
	"stops":    func(u *unit) { u.setState(unitstate.Stopped) },
	"expires":  func(u *unit) { u.setState(unitstate.Expired) },
	"hangs": func(u *unit) {
		u.job = 0
		u.setAnswers(false)
	},
	"reloads": func(u *unit) {
		u.changedAt = u.n.w.now
		u.setAnswers(false)
		u.warmUp(u.warmup)
	},
}

// unit is the command that changes a unit on some machines: unit NODE… UNIT HOW.
func (c *command) unit() error {
	nodes, err := c.leadingNodes(2)
	if err != nil {
		return err
	}
	name := c.next()
	how, value, _ := strings.Cut(c.next(), "=")
	c.w.rules.recordDisturbance()
	for _, n := range nodes {
		if err := n.unit(name).apply(how, value); err != nil {
			return err
		}
	}
	return nil
}

func (u *unit) apply(how, value string) (err error) {
	switch how {
	case "restarts":
		if u.n.powered {
			u.start(unitstate.Changing)
		}
	case "fail-start":
		u.failsToStart = true
	case "masked":
		u.masked = true
	case "slow-start":
		u.startTime, err = time.ParseDuration(value)
	case "warmup":
		u.warmup, err = time.ParseDuration(value)
	case "unanswered":
		u.unanswered = true
	case "installing":
		u.installing = true
	case "shutdown":
		u.shuttingDown = true
	case "ok":
		u.repair()
	default:
		happen, known := unitEvents[how]
		if !known {
			return fmt.Errorf("a unit knows no fault %q", how)
		}
		if u.state == unitstate.Active {
			happen(u)
		}
	}
	return err
}

// repair ends the lasting faults of the unit. A service that hangs goes on hanging.
func (u *unit) repair() {
	u.unitFaults = unitFaults{}
	if u.state == unitstate.Looping {
		u.start(unitstate.Changing)
	}
}

// services returns the services for all nodes that the machine should run.
func (n *node) services() (all []Service) {
	if len(n.units) == 0 {
		return nil // saves reading the configuration in most runs
	}
	for _, check := range n.lastConfig().ChecksOn(n.name) {
		if check.Everywhere != "" {
			isActive := n.unit(check.Everywhere).state == unitstate.Active
			all = append(all, Service{
				Name: check.Name, Unit: check.Everywhere, Active: isActive,
				Answers: n.serviceWorks(check.Name), Fails: n.failing[check.Name],
			})
		}
	}
	return all
}

// hasFaultyUnit reports whether a unit of the machine has a lasting fault, or does not serve its clients.
func (n *node) hasFaultyUnit() bool {
	return slices.ContainsFunc(n.services(), func(s Service) bool { return !s.Answers || n.unit(s.Unit).unitFaults != unitFaults{} })
}

// executeOnUnit carries out an effect of the core of daemon d that concerns units.
func (n *node) executeOnUnit(d *daemon, e protocol.Effect) {
	switch e := e.(type) {
	case protocol.KeepUnit:
		if !e.Keep {
			n.w.tracef("%s leaves unit %s alone", n.name, e.Unit)
		}
		d.keptUnits[e.Unit] = e.Keep
		n.unit(e.Unit).onChange = nil
	case protocol.WatchUnit:
		n.keptUnit(d, e.Unit).watch(d, e)
	case protocol.StartUnit:
		n.w.tracef("%s starts unit %s", n.name, e.Unit)
		n.keptUnit(d, e.Unit).startFor(d, e.ID)
	case protocol.RestartUnit:
		n.w.tracef("%s restarts unit %s", n.name, e.Unit)
		n.keptUnit(d, e.Unit).start(unitstate.Changing)
	case protocol.ExamineUnits:
		n.answerLater(d, unitQueryTime, func() protocol.Event {
			examined := protocol.UnitsExamined{ID: e.ID}
			for _, name := range e.Units {
				examined.Statuses = append(examined.Statuses, n.unit(name).status())
			}
			return examined
		})
	}
}

func (n *node) keptUnit(d *daemon, name string) *unit {
	if !d.keptUnits[name] {
		n.w.violate("unit", "%s works on unit %s, which it does not keep running", n.name, name)
	}
	return n.unit(name)
}

// answerLater delivers the event that answer returns after a delay, unless that is nil or the daemon has ended.
func (n *node) answerLater(d *daemon, delay time.Duration, answer func() protocol.Event) {
	n.w.push(delay, event{kind: evNodeFunc, node: n, fn: func() {
		if n.daemon != d {
			return
		}
		if ev := answer(); ev != nil {
			n.deliver(ev)
		}
	}})
}

func (u *unit) watch(d *daemon, order protocol.WatchUnit) {
	answered := false
	answer := func() protocol.Event {
		if answered {
			return nil
		}
		answered = true
		status := u.status()
		status.Installing = status.State.IsDown() && u.installing
		status.ShuttingDown = status.State.IsDown() && u.shuttingDown
		return protocol.UnitWatched{ID: order.ID, Status: status}
	}
	u.n.answerLater(d, order.After+unitQueryTime, answer)
	u.onChange = nil
	if order.UntilEnd {
		u.onChange = func() { u.n.answerLater(d, unitQueryTime, answer) }
		if u.state != unitstate.Active {
			u.onChange()
		}
	}
}

// startFor starts the unit for a daemon. As with systemd, that joins a start in progress, and leaves an active unit alone.
func (u *unit) startFor(d *daemon, id uint64) {
	u.onChange = nil
	if u.state.IsDown() {
		u.start(unitstate.Changing)
	}
	u.onChange = func() {
		if u.state == unitstate.Changing {
			return
		}
		started := protocol.UnitStarted{ID: id, OK: u.state == unitstate.Active}
		if !started.OK {
			started.Reason = "start " + u.name + ": it has exited"
			started.Output = canary
		}
		u.onChange = nil
		u.n.answerLater(d, unitQueryTime, func() protocol.Event { return started })
	}
	u.onChange()
}
