package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"haven/internal/process"
	"haven/test/lab/namespaces"
	"haven/test/scenario"
)

// shape is what the operator wants the cluster to be. The lab always has three machines.
type shape struct {
	name             string
	nodes, witnesses int
}

var shapes = []shape{{"three nodes", 3, 0}, {"two nodes", 2, 0}, {"two nodes and a witness", 2, 1}}

// harness is one cluster under test, from `haven init` on.
type harness struct {
	*campaign
	ctx      context.Context // cancelled when the watcher finds two owners
	abort    context.CancelCauseFunc
	seed     uint64
	shape    shape
	lab      *namespaces.Lab
	machines []*machine
	watcher  *watcher
	round    int
	lastStep string // the first step of the previous round
	queue    []step // shuffled steps that have not run yet

	// The cluster as reported when all nodes were last OK.
	members []*machine
	witness *machine // nil if there is none
	groups  []group

	ledger ledger
	keyMu  sync.RWMutex // locked to remove a node that is off, read-locked to rotate the key

	mu         sync.Mutex
	transcript []string
}

func newHarness(ctx context.Context, c *campaign, seed uint64) (*harness, error) {
	packages := []string{"iproute2", "procps", "nftables", "strace"}
	topology := scenario.Topology{Nodes: []string{"n1", "n2", "n3"}, Links: 1, Packages: packages}
	lab, err := namespaces.Open(ctx, topology)
	if err != nil {
		return nil, err
	}
	l := &harness{campaign: c, seed: seed, shape: shapes[seed%uint64(len(shapes))], lab: lab}
	for _, name := range topology.Nodes {
		host, _ := lab.Host(name) // it is in the topology
		m := &machine{Host: host.(*namespaces.Host), faults: map[string]fault{}}
		if err := m.install(ctx, c.bin); err != nil {
			return nil, errors.Join(err, lab.Close())
		}
		l.machines = append(l.machines, m)
	}
	l.ctx, l.abort = context.WithCancelCause(ctx)
	l.watcher = watch(l)
	l.logf("%s", l.shape.name)
	l.count("clusters of " + l.shape.name)
	return l, nil
}

func (l *harness) close() {
	l.abort(nil)
	l.watcher.done.Wait()
	_ = l.lab.Close()
}

// logf prints a line, and keeps it for the report.
func (l *harness) logf(format string, a ...any) {
	line := fmt.Sprintf("%s  seed %d/%-2d  %s",
		time.Now().Format("15:04:05.000"), l.seed, l.round, fmt.Sprintf(format, a...))
	l.mu.Lock()
	defer l.mu.Unlock()
	l.transcript = append(l.transcript, line)
	fmt.Println(line)
}

// report returns the steps, and of each machine the status and the last lines of its log.
func (l *harness) report(lines int) string {
	ctx := context.WithoutCancel(l.ctx)
	l.mu.Lock()
	text := fmt.Sprintf("===== seed %d\n%s\n", l.seed, strings.Join(l.transcript[max(0, len(l.transcript)-lines):], "\n"))
	l.mu.Unlock()
	for _, m := range l.machines {
		if !m.isOn() {
			_ = m.PowerOn(ctx) // only to read its disk
		}
		out, _ := m.output(ctx, fmt.Sprintf("timeout 5 haven status --why; grep -av '^$' /root/log | tail -n %d", lines))
		text += fmt.Sprintf("===== %s\n%s\n", m.Name(), out)
	}
	return text
}

// newRandom returns a separate random source for one part of this round. A part that draws more or fewer
// numbers, because the timing differs, then does not affect the others.
func (l *harness) newRandom(part int) *rand.Rand {
	return rand.New(rand.NewPCG(l.seed, uint64(l.round*16+part)))
}

func pick[T any](random *rand.Rand, from []T) T { return from[random.IntN(len(from))] }

// randomDuration returns a random time below limit.
func randomDuration(random *rand.Rand, limit time.Duration) time.Duration {
	return time.Duration(random.Int64N(int64(limit)))
}

// nextStep returns a step that builds the cluster while nodes or groups are missing. Otherwise it takes
// the next one from a shuffled queue, so that a short run has many different steps.
func (l *harness) nextStep() (s step, building bool) {
	switch {
	case len(l.members) == 0:
		return initStep, true
	case len(l.groups) == 0:
		return applyStep, true
	case len(l.members) < l.shape.nodes+l.shape.witnesses:
		return joinStep, true
	}
	if len(l.queue) == 0 {
		l.queue = slices.Clone(l.steps)
		l.newRandom(0).Shuffle(len(l.queue), func(i, j int) { l.queue[i], l.queue[j] = l.queue[j], l.queue[i] })
	}
	s = l.queue[0]
	l.queue = l.queue[1:]
	return s, false
}

// playRound runs one or two steps, perhaps interrupts the first one, and audits the cluster.
func (l *harness) playRound() error {
	random := l.newRandom(1)
	s, building := l.nextStep()
	first, stop := l.newStepRun(s, 2)
	defer stop()

	concurrent := random.IntN(5) < 2 && len(l.groups) > 0
	companion := pick(random, l.steps)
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
	hasFaults := slices.ContainsFunc(l.machines, func(m *machine) bool { return len(m.faults) > 0 })
	undisturbed := !concurrent && !interrupted && !hasFaults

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
	return l.audit()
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
