package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"haven/internal/process"
)

// step is something that happens to a cluster. To add one, add a row to steps.
type step struct {
	name  string
	takes time.Duration // approximate; an interruption or a second step comes within this time
	typed bool          // it is an operator's command, which can be killed
	// play returns an error if the step was refused or interrupted. That is a violation only if nothing else
	// has happened in the round.
	play func(*turn) error
}

// These steps also run whenever a node or the groups are missing.
var (
	initStep  = step{"init", 600 * time.Millisecond, true, (*turn).found}
	joinStep  = step{"join", 3 * time.Second, true, (*turn).join}
	applyStep = step{"apply", 200 * time.Millisecond, true, (*turn).apply}
)

var steps = []step{
	applyStep,
	{"apply-typo", 200 * time.Millisecond, true, (*turn).applyTypo},
	{"change-line", 300 * time.Millisecond, true, (*turn).changeLine},
	{"change-timing", time.Second, true, (*turn).changeTiming},
	{"edit-and-reload", 200 * time.Millisecond, true, (*turn).editAndReload},
	{"reload", 100 * time.Millisecond, true, (*turn).reload},
	{"leave", time.Second, true, (*turn).leave},
	{"forget", 5 * time.Second, false, (*turn).forget},
	{"replace", 8 * time.Second, true, (*turn).replace},
	{"join-again", 100 * time.Millisecond, true, (*turn).joinAgain},
	{"remove", 5 * time.Second, false, (*turn).remove},
	{"lose-majority", 5 * time.Second, true, (*turn).loseMajority},
	{"renew", time.Second, true, shell("haven node renew --timeout 15s")},
	{"maintenance", time.Second, true, (*turn).maintenance},
	{"look", 500 * time.Millisecond, true, shell(lookScript)},
	{"reboot", time.Second, false, (*turn).reboot},
	{"crash", 500 * time.Millisecond, false, shell("kill -9 " + daemonPID)},
	{"file-broken", time.Second, false, shell("echo 'half a line' >>" + configFile)},
	{"file-missing", time.Second, false, shell("rm -f " + configFile)},
	{"file-stale", time.Second, false, (*turn).staleFile},
	{"file-read-only", time.Second, false, (*turn).readOnlyFile},
	{"key-lost", time.Second, false, (*turn).loseKey},
	{"rotate-key", 1200 * time.Millisecond, true, (*turn).rotateKey},
	{"host-name", time.Second, false, (*turn).changeHostName},
	{"tcp-closed", time.Second, false, (*turn).closeTCP},
	{"no-descriptors", 4 * time.Second, false, (*turn).useUpDescriptors},
	{"no-processes", 4 * time.Second, false, (*turn).useUpProcesses},
	{"log-blocked", time.Second, false, (*turn).blockLog},
	{"service-hangs", 4 * time.Second, false, (*turn).hangService},
}

// witnessToo lists the commands that may also run on a witness. The others are orders, which it refuses.
var witnessToo = []string{"reload", "renew", "leave", "replace", "join-again", "look"}

// chooseSteps returns the steps with these names, or all.
func chooseSteps(names string) ([]step, error) {
	if names == "" {
		return steps, nil
	}
	var chosen []step
	for name := range strings.SplitSeq(names, ",") {
		i := slices.IndexFunc(steps, func(s step) bool { return s.name == name })
		if i < 0 {
			return nil, fmt.Errorf("there is no step %q: see test/lifecycle/steps.go", name)
		}
		chosen = append(chosen, steps[i])
	}
	return chosen, nil
}

// turn is one execution of a step.
type turn struct {
	*life
	step
	ctx  context.Context // ends when the command is killed
	dice *rand.Rand
	on   *machine // a member, or a non-member for init and join
}

func (l *life) newTurn(s step, part int) (*turn, context.CancelFunc) {
	ctx, cancel := context.WithCancel(l.ctx)
	t := &turn{life: l, step: s, ctx: ctx, dice: l.dice(part)}
	from := l.members
	if s.name == initStep.name || s.name == joinStep.name {
		from = slices.DeleteFunc(slices.Clone(l.machines), func(m *machine) bool { return slices.Contains(l.members, m) })
	}
	t.on = pick(t.dice, from)
	if s.typed && !slices.Contains(witnessToo, s.name) {
		t.on = l.ordersFor(t.on)
	}
	return t, cancel
}

// ordersFor returns m, or a node if m is the witness, which takes no orders.
func (l *life) ordersFor(m *machine) *machine {
	if m != l.witness {
		return m
	}
	for _, member := range l.members {
		if member != l.witness {
			return member
		}
	}
	return m
}

// errSkipped means that a step makes no sense in this cluster, or cannot be played on this machine.
var errSkipped = errors.New("skipped")

func (t *turn) run() error {
	t.say("%s on %s", t.name, t.on.Name())
	err := t.play(t)
	if err != nil {
		t.say("%s on %s: %s", t.name, t.on.Name(), strings.Join(strings.Fields(err.Error()), " "))
	}
	if errors.Is(err, errSkipped) {
		t.count("skipped: " + t.name)
		return nil
	}
	t.count("step: " + t.name)
	return err
}

// shell makes a step of a script.
func shell(script string) func(*turn) error {
	return func(t *turn) error { return t.on.do(t.ctx, script) }
}

// another returns a member other than t.on and the witness, or nil.
func (t *turn) another() *machine {
	others := slices.DeleteFunc(slices.Clone(t.members), func(m *machine) bool { return m == t.on || m == t.witness })
	if len(others) == 0 {
		return nil
	}
	return pick(t.dice, others)
}

func (t *turn) pause(d time.Duration) { _ = process.Pause(t.ctx, d) }
