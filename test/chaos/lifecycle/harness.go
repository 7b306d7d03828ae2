package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"haven/internal/process"
	"haven/test/chaos/campaign"
	"haven/test/lab/namespaces"
	"haven/test/lab/scenario"
)

// shape is what the operator wants the cluster to be. The lab always has three machines.
type shape struct {
	name             string
	nodes, witnesses int
}

var shapes = []shape{{"three nodes", 3, 0}, {"two nodes", 2, 0}, {"two nodes and a witness", 2, 1}}

// harness is one cluster under test, from `haven init` on.
type harness struct {
	trial    *campaign.Trial
	ctx      context.Context // cancelled when the watcher finds a violation
	shape    shape
	lab      *namespaces.Lab
	machines []*machine
	watcher  *watcher
	round    int
	lastStep string // the first step of the previous round
	deck     campaign.Deck[step]

	// The cluster as reported when all nodes were last OK.
	members []*machine
	witness *machine // nil if there is none
	groups  []group
	active  *file

	ledger ledger
	keyMu  sync.RWMutex // locked to remove a node that is off, read-locked to rotate the key
}

func newHarness(ctx context.Context, t *campaign.Trial, bin string, deck campaign.Deck[step]) (*harness, error) {
	packages := []string{"iproute2", "procps", "nftables", "strace"}
	topology := scenario.Topology{Nodes: []string{"n1", "n2", "n3"}, Links: 1, Packages: packages}
	lab, err := namespaces.Open(ctx, topology)
	if err != nil {
		return nil, err
	}
	l := &harness{trial: t, ctx: ctx, deck: deck, shape: shapes[t.Seed%uint64(len(shapes))], lab: lab}
	for _, name := range topology.Nodes {
		host, _ := lab.Host(name) // it is in the topology
		m := &machine{Host: host.(*namespaces.Host), faults: map[string]fault{}}
		if err := m.install(ctx, bin, lab.Dir()); err != nil {
			return nil, errors.Join(err, lab.Close())
		}
		l.machines = append(l.machines, m)
	}
	l.watcher = watch(l)
	l.logf("%s", l.shape.name)
	l.count("clusters of " + l.shape.name)
	return l, nil
}

// Start does nothing: the first rounds build the cluster.
func (l *harness) Start(context.Context) error { return nil }

// Finish has nothing left to audit.
func (l *harness) Finish(context.Context) error { return nil }

func (l *harness) Close() error {
	l.trial.Abort(nil)
	l.watcher.done.Wait()
	_ = l.lab.Close() // what is left of a broken machine ends with the program
	return nil
}

func (l *harness) logf(format string, a ...any) { l.trial.Log.Printf(format, a...) }

func (l *harness) count(what string) { l.trial.Stats.Count(what) }

func (l *harness) Logs(ctx context.Context) map[string]string {
	files := map[string]string{}
	for _, m := range l.machines {
		if !m.isOn() {
			_ = m.PowerOn(ctx) // only to read its disk
		}
		files[m.Name()+".status.txt"], _ = m.output(ctx, "timeout 5 haven status --why")
		files[m.Name()+".log"], _ = m.output(ctx, "grep -av '^$' /root/log | tail -n 5000")
	}
	return files
}

// newRandom returns a separate random source for one part of this round. A part that draws more or fewer
// numbers, because the timing differs, then does not affect the others.
func (l *harness) newRandom(part int) *rand.Rand {
	return rand.New(rand.NewPCG(l.trial.Seed, uint64(l.round*16+part)))
}

func pick[T any](random *rand.Rand, from []T) T { return from[random.IntN(len(from))] }

// randomDuration returns a random time below limit.
func randomDuration(random *rand.Rand, limit time.Duration) time.Duration {
	return time.Duration(random.Int64N(int64(limit)))
}

// nextStep returns a step that builds the cluster while nodes or groups are missing. Otherwise it takes
// the next one from the deck.
func (l *harness) nextStep() (s step, building bool) {
	switch {
	case len(l.members) == 0:
		return initStep, true
	case len(l.groups) == 0:
		return applyStep, true
	case len(l.members) < l.shape.nodes+l.shape.witnesses:
		return joinStep, true
	}
	return l.deck.Deal(l.newRandom(0)), false
}

// round is one or two steps, of which the first may be interrupted. Its methods use the harness's context.
type round struct {
	harness  *harness
	step     step
	building bool // the step builds the cluster
}

func (l *harness) Next(number int) campaign.Fault {
	l.round = number
	s, building := l.nextStep()
	return round{l, s, building}
}

func (r round) Name() string { return r.step.name }

func (r round) Inject(context.Context) error { return r.harness.playRound(r.step, r.building) }

func (r round) Converge(context.Context) error { return r.harness.restoreHealth() }

func (r round) Audit(context.Context) error { return r.harness.audit() }

// playRound runs a step, perhaps with a second one, and perhaps interrupts it.
func (l *harness) playRound(s step, building bool) error {
	random := l.newRandom(1)
	first, stop := l.newStepRun(s, 2)
	defer stop()

	concurrent := random.IntN(5) < 2 && len(l.groups) > 0
	companion := l.deck.Any(random)
	if s.name == cutPathStep.name || companion.name == cutPathStep.name {
		concurrent = false
	}
	interrupted := random.IntN(2) == 0
	if building && first.name == l.lastStep {
		// The second attempt to build the cluster is undisturbed, and must succeed.
		concurrent = false
		interrupted = false
		l.repair()
	}
	l.lastStep = first.name
	undisturbed := !concurrent && !interrupted && !l.hasFaults()

	var others sync.WaitGroup
	if concurrent {
		second, stop := l.newStepRun(companion, 3)
		defer stop()
		delay := randomDuration(random, first.duration) * time.Duration(random.IntN(2))
		l.count("rounds with two steps at once")
		others.Go(func() {
			_ = process.Pause(l.ctx, delay)
			_ = second.run()
		})
	}
	if interrupted {
		others.Go(func() { l.interrupt(first, stop) })
	}
	err := first.run()
	others.Wait()

	if err != nil && undisturbed { // else a Haven that refuses everything would pass
		return fmt.Errorf("%s has failed on a cluster that was OK: %w", first.name, err)
	}
	if err == nil && first.name == initStep.name { // from now on its daemon has to answer
		l.members = []*machine{first.target}
	}
	return nil
}

// hasFaults reports whether a machine has a fault. It must not be called while a step runs.
func (l *harness) hasFaults() bool {
	return slices.ContainsFunc(l.machines, func(m *machine) bool { return len(m.faults) > 0 })
}

// interrupt kills a daemon or the step's command, or cuts a machine's power, while the step runs.
func (l *harness) interrupt(t *stepRun, killCommand func()) {
	random := l.newRandom(4)
	victim := t.target
	if random.IntN(3) == 0 && len(l.members) > 0 {
		victim = pick(random, l.members)
	}
	_ = process.Pause(l.ctx, randomDuration(random, t.duration))

	how := random.IntN(5)
	switch {
	case how < 2:
		l.logf("cut off: power cut of %s", victim.Name())
		l.count("cut off by a power cut")
		_ = victim.PowerCut()
		_ = process.Pause(l.ctx, randomDuration(random, 4*time.Second))
	case how == 2 && t.isCommand:
		l.logf("cut off: the command is killed")
		l.count("cut off by a kill of the command")
		killCommand()
	default:
		l.logf("cut off: the daemon of %s is killed", victim.Name())
		l.count("cut off by a kill of the daemon")
		_ = victim.exec(l.ctx, "kill -9 "+daemonPID) // there may be none at this moment
	}
}
