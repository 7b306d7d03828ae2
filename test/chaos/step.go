package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"haven/internal/process"
	"haven/test/chaos/campaign"
	"haven/test/chaos/draft"
	"haven/test/chaos/observer"
	"haven/test/chaos/site"
)

// step is the actions between two audits. Its methods use the cluster's context.
type step struct {
	*cluster
	actors      []*actor // the first one begins at once
	interrupted bool     // the first action is cut off by a kill or a power cut
	retry       bool     // it is the second attempt to build the cluster, which is undisturbed and must succeed

	window    *observer.Window
	running   []draft.Line       // the lines that had an owner before the step
	processes []observer.Process // that ran before the step

	mu       sync.Mutex
	deferred []func() error  // to be done when all actions have ended
	changed  []*site.Machine // whose interfaces have changed
}

// Next draws a step. While a growing cluster lacks members or groups, the first action adds them.
func (c *cluster) Next(number int) campaign.Fault {
	c.number = number
	s := &step{cluster: c}
	first, building := c.nextAction()
	s.retry = building && first.name == c.lastAction
	c.lastAction = first.name
	s.add(first, 0)
	if s.retry {
		return s
	}

	random := c.newRandom(partStep)
	s.interrupted = first.duration > 0 && random.IntN(2) == 0
	for range pick(random, c.mix.companions) {
		companion := c.deck.Any(random)
		delay := c.deadtimes(random, 0, 2)
		if first.duration > 0 {
			delay = randomDuration(random, first.duration) * time.Duration(random.IntN(2))
		}
		if len(c.active.Lines) > 0 && !first.is(alone) && !companion.is(alone) {
			s.add(companion, delay)
		}
	}
	if orders := c.mix.orders.cards(c.shape); len(orders) > 0 && random.IntN(5) < 2 {
		for range 1 + random.IntN(2) {
			s.add(pick(random, orders), c.deadtimes(random, 0, 3))
		}
	}
	return s
}

func (c *cluster) nextAction() (_ action, building bool) {
	switch {
	case !c.shape.grows:
	case len(c.members) == 0:
		return initAction, true
	case len(c.active.Lines) == 0:
		return applyAction, true
	case len(c.members) < c.shape.members():
		return joinAction, true
	}
	return c.deck.At(c.Seed, c.number), false
}

// deadtimes draws a duration between two multiples of deadtime.
func (c *cluster) deadtimes(random *rand.Rand, from, to float64) time.Duration {
	return time.Duration((from + random.Float64()*(to-from)) * float64(c.active.Timing.Deadtime)).Round(time.Millisecond)
}

func (s *step) add(a action, delay time.Duration) {
	s.actors = append(s.actors, &actor{step: s, action: a, ctx: s.ctx, delay: delay, random: s.newRandom(partActors + len(s.actors))})
}

func (s *step) Name() string {
	var names []string
	for _, t := range s.actors {
		names = append(names, t.name)
	}
	return strings.Join(names, " + ")
}

// played reports whether the step has played an action for which f is true.
func (s *step) played(f func(action) bool) bool {
	return slices.ContainsFunc(s.actors, func(t *actor) bool { return !t.skipped && f(t.action) })
}

// has reports whether the step has played an action with a trait.
func (s *step) has(t trait) bool { return s.played(func(a action) bool { return a.is(t) }) }

// Inject plays the actions, boots the machines that they have left off, and does what they have deferred. A step that
// is late begins at once, so a soak catches up after a delay.
func (s *step) Inject(context.Context) (err error) {
	s.pause(max(time.Until(s.due), 0))
	s.due = s.due.Add(s.mix.interval)
	if s.retry {
		s.repair()
	}
	var addresses []netip.Addr
	for _, g := range s.active.Groups() {
		addresses = append(addresses, g.Address(0))
	}
	s.running = slices.DeleteFunc(s.residentLines(), func(l draft.Line) bool { return s.ownerOf(l) == nil })
	s.processes = s.observer.Running()
	s.window, err = s.observer.Watch(addresses)
	if err != nil {
		return err
	}

	err = errors.Join(s.playActions(), s.site.BootAll(s.newRandom(partBoot)))
	for _, f := range s.deferred {
		if err == nil {
			err = f()
		}
	}
	if err != nil {
		s.window.Stop()
	}
	return err
}

func (s *step) playActions() error {
	undisturbed := len(s.actors) == 1 && !s.interrupted && !s.site.HasDamage()
	first := s.actors[0]
	var killCommand context.CancelFunc
	first.ctx, killCommand = context.WithCancel(s.ctx)
	defer killCommand()
	first.chooseTarget()

	var interruption sync.WaitGroup
	if s.interrupted {
		interruption.Go(func() { s.interrupt(first, killCommand) })
	}
	founded := false
	err := forEach(s.actors, func(t *actor) error {
		if t != first {
			t.pause(t.delay)
			t.chooseTarget()
		}
		err := t.run()
		switch {
		case err == nil && t.name == initAction.name:
			founded = true
		case t.is(robust):
			return err
		case err != nil && undisturbed: // otherwise a Haven that refuses everything would pass
			return fmt.Errorf("%s has failed on a cluster that was OK: %w", t.name, err)
		}
		return nil
	})
	interruption.Wait()
	if founded { // from now on its daemon has to answer
		s.members = []*site.Machine{first.target}
	}
	return err
}

// interrupt kills a daemon or the action's command, or cuts a machine's power, while the action runs.
func (s *step) interrupt(t *actor, killCommand func()) {
	random := s.newRandom(partInterruption)
	victim := t.target
	if random.IntN(3) == 0 && len(s.members) > 0 {
		victim = pick(random, s.members)
	}
	s.pause(randomDuration(random, t.duration))

	switch how := random.IntN(5); {
	case how < 2:
		s.announce("cut off by a power cut of " + victim.Name())
		victim.PowerCut()
		s.pause(randomDuration(random, 4*time.Second))
	case how == 2 && t.is(command):
		s.announce("cut off by a kill of the command")
		killCommand()
	default:
		s.announce("cut off by a kill of the daemon of " + victim.Name())
		_ = victim.CrashDaemon() // there may be none at this moment
	}
}

// Converge also audits what has happened meanwhile, even if the cluster does not converge.
func (s *step) Converge(context.Context) error {
	begin := time.Now()
	err := s.converge()
	took := time.Since(begin) - s.mix.stable
	s.window.Stop()
	if err := errors.Join(err, s.auditOwners(), s.auditNoNeedlessStop(), s.auditFencing(), s.auditRecords()); err != nil {
		return err
	}
	s.Stats.Time("convergence", took)

	var outages []string
	for _, line := range s.running {
		owner := s.ownerOf(line)
		if owner == nil {
			continue // it was stopped by a request
		}
		outage := s.window.Outage(line.Group().Address(0))
		outages = append(outages, fmt.Sprintf("%s %.2f s on %s", line.Name, outage.Seconds(), owner))
		if len(s.actors) == 1 && !s.interrupted {
			s.Stats.Time("outage of a group: "+s.Name(), outage)
		}
	}
	s.logf("converged after %.2f s; outages: %s", took.Seconds(), strings.Join(outages, ", "))
	return nil
}

// Audit runs the checks that need a converged cluster, and at last those that disturb it.
func (s *step) Audit(context.Context) error {
	if err := errors.Join(s.auditHeal(), s.auditOrphans(), s.auditOpenFiles(), s.sampleUsage()); err != nil {
		return err
	}
	if err := s.auditInterfaces(); err != nil {
		return err
	}
	return errors.Join(s.drill(), s.auditRecords())
}

// afterwards defers f until all actions have ended, and all machines are on.
func (s *step) afterwards(f func() error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.deferred = append(s.deferred, f)
}

// actor is one execution of an action.
type actor struct {
	*step
	action
	ctx     context.Context // ends when the command is killed
	delay   time.Duration   // from the beginning of the step
	random  *rand.Rand
	target  *site.Machine
	skipped bool
}

// chooseTarget draws the machine of the action: the present owner of a group, the coordinator, or any member.
func (t *actor) chooseTarget() {
	if t.is(onStranger) {
		t.target = pick(t.random, without(t.site.Machines, t.members...))
		return
	}
	t.target = pick(t.random, t.members)
	var chosen *site.Machine
	switch role := t.random.IntN(10); {
	case role < 4 && len(t.residentLines()) > 0:
		chosen = t.ownerOf(t.anyLine())
	case role < 6:
		chosen = t.coordinator()
	}
	if slices.Contains(t.members, chosen) {
		t.target = chosen
	}
	if t.is(command) && !t.is(onWitness) {
		t.target = t.commandNode(t.target)
	}
}

var (
	// errSkipped means that an action makes no sense in this cluster, or cannot be played on this machine.
	errSkipped = errors.New("skipped")
	// errInterrupted means that an action has interrupted its own command, which may have had its effect or not.
	errInterrupted = errors.New("interrupted")
)

func (t *actor) run() error {
	t.logf("%s on %s", t.name, t.target)
	begin := time.Now()
	err := t.play(t)
	if err != nil {
		t.logf("%s on %s: %s", t.name, t.target, oneLine(err))
	}
	t.skipped = errors.Is(err, errSkipped)
	if t.skipped {
		t.Stats.Count("skipped: " + t.name)
		return nil
	}
	t.Stats.Time("action: "+t.name, time.Since(begin))
	if errors.Is(err, errInterrupted) {
		return nil
	}
	return err
}

// exec runs a script on the target.
func (t *actor) exec(script string) error { return t.target.Exec(t.ctx, script) }

func (t *actor) pause(d time.Duration) { _ = process.Pause(t.ctx, d) }

// hold waits for as long as a fault lasts, which is often shorter than deadtime or about as long.
func (t *actor) hold() {
	limits := pick(t.random, [][2]float64{{0.1, 1}, {0.8, 2}, {2, 5}, {2, 5}})
	t.holdFor(t.deadtimes(t.random, limits[0], limits[1]))
}

func (t *actor) holdFor(d time.Duration) {
	t.logf("%s lasts for %v", t.name, d)
	t.pause(d)
}

// others returns the members other than the target.
func (t *actor) others() []*site.Machine { return without(t.members, t.target) }

// otherNode returns a member other than the target and the witness, or nil.
func (t *actor) otherNode() *site.Machine {
	others := without(t.others(), t.witness)
	if len(others) == 0 {
		return nil
	}
	return pick(t.random, others)
}

// targetOrAll returns the target, or sometimes all members.
func (t *actor) targetOrAll() []*site.Machine {
	if t.random.IntN(3) == 0 {
		t.logf("%s on all members", t.name)
		return t.members
	}
	return []*site.Machine{t.target}
}

func (t *actor) anyNode() *site.Machine { return pick(t.random, t.nodes()) }

func (t *actor) anyLine() draft.Line { return pick(t.random, t.residentLines()) }

func (t *actor) anyGroup() draft.Group { return pick(t.random, t.active.Groups()) }
