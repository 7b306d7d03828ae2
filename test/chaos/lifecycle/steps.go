package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"time"

	"haven/internal/process"
	"haven/test/chaos/campaign"
)

// step is something that happens to a cluster. To add one, add a row to steps.
type step struct {
	name      string
	duration  time.Duration // approximate; an interruption or a second step comes within this time
	isCommand bool          // it is an operator's command, which can be killed
	// play returns an error if the step was refused or interrupted. That is a violation only if nothing else
	// has happened in the round.
	play func(*stepRun) error
}

// These steps also run whenever a node or the groups are missing.
var (
	initStep  = step{"init", 600 * time.Millisecond, true, (*stepRun).initCluster}
	joinStep  = step{"join", 3 * time.Second, true, (*stepRun).join}
	applyStep = step{"apply", 200 * time.Millisecond, true, (*stepRun).apply}
)

var steps = []step{
	applyStep,
	{"apply-typo", 200 * time.Millisecond, true, (*stepRun).applyTypo},
	{"change-line", 300 * time.Millisecond, true, (*stepRun).changeLine},
	{"rename", 500 * time.Millisecond, true, (*stepRun).rename},
	{"regroup", 800 * time.Millisecond, true, (*stepRun).regroup},
	{"reorder", 300 * time.Millisecond, true, (*stepRun).reorder},
	{"shorten", 300 * time.Millisecond, true, (*stepRun).shorten},
	{"delete", 600 * time.Millisecond, true, (*stepRun).deleteGroup},
	{"change-timing", time.Second, true, (*stepRun).changeTiming},
	{"edit-and-reload", 200 * time.Millisecond, true, (*stepRun).editAndReload},
	{"edit", 300 * time.Millisecond, true, (*stepRun).editInEditor},
	{"rollback", 600 * time.Millisecond, true, (*stepRun).rollBack},
	{"reload", 100 * time.Millisecond, true, (*stepRun).reload},
	{"leave", time.Second, true, (*stepRun).leave},
	{"forget", 5 * time.Second, false, (*stepRun).forget},
	{"replace", 8 * time.Second, true, (*stepRun).replace},
	{"join-again", 100 * time.Millisecond, true, (*stepRun).joinAgain},
	{"remove", 5 * time.Second, false, (*stepRun).remove},
	{"lose-majority", 5 * time.Second, true, (*stepRun).loseMajority},
	{"renew", time.Second, true, shell("haven node renew --timeout 15s")},
	{"maintenance", time.Second, true, (*stepRun).maintenance},
	{"cluster-stop", 2 * time.Second, true, (*stepRun).stopCluster},
	{"look", 500 * time.Millisecond, true, shell(readOnlyScript)},
	{"reboot", time.Second, false, (*stepRun).reboot},
	{"crash", 500 * time.Millisecond, false, shell("kill -9 " + daemonPID)},
	{"file-broken", time.Second, false, shell("echo 'half a line' >>" + configFile)},
	{"file-missing", time.Second, false, shell("rm -f " + configFile)},
	{"file-stale", time.Second, false, (*stepRun).staleFile},
	{"file-read-only", time.Second, false, (*stepRun).readOnlyFile},
	{"key-lost", time.Second, false, (*stepRun).loseKey},
	{"rotate-key", 1200 * time.Millisecond, true, (*stepRun).rotateKey},
	{"host-name", time.Second, false, (*stepRun).changeHostName},
	{"tcp-closed", time.Second, false, (*stepRun).closeTCP},
	{"no-descriptors", 4 * time.Second, false, (*stepRun).exhaustDescriptors},
	{"no-processes", 4 * time.Second, false, (*stepRun).exhaustProcesses},
	{"log-blocked", time.Second, false, (*stepRun).blockLog},
	{"service-hangs", 4 * time.Second, false, (*stepRun).hangService},
	{"slow-disk", 10 * time.Second, false, (*stepRun).slowDisk},
	{"packet-loss", 10 * time.Second, false, (*stepRun).losePackets},
	cutPathStep,
}

// cutPathStep runs beside no other step. One that removes the third member would leave two nodes that cannot reach
// each other, and both would take over, as they are configured to.
var cutPathStep = step{"path-cut", 10 * time.Second, false, (*stepRun).cutPath}

// witnessCommands lists the commands that may also run on a witness. The others are requests, which it refuses.
var witnessCommands = []string{"reload", "renew", "leave", "replace", "join-again", "look"}

// newDeck returns the steps whose names match.
func newDeck(only *regexp.Regexp) (campaign.Deck[step], error) {
	return campaign.NewDeck(steps, func(s step) string { return s.name }, only)
}

// stepRun is one execution of a step.
type stepRun struct {
	*harness
	step
	ctx    context.Context // ends when the command is killed
	random *rand.Rand
	target *machine // a member, or a non-member for init and join
}

func (l *harness) newStepRun(s step, part int) (*stepRun, context.CancelFunc) {
	ctx, cancel := context.WithCancel(l.ctx)
	t := &stepRun{harness: l, step: s, ctx: ctx, random: l.newRandom(part)}
	from := l.members
	if s.name == initStep.name || s.name == joinStep.name {
		from = slices.DeleteFunc(slices.Clone(l.machines), func(m *machine) bool { return slices.Contains(l.members, m) })
	}
	t.target = pick(t.random, from)
	if s.isCommand && !slices.Contains(witnessCommands, s.name) {
		t.target = l.commandNode(t.target)
	}
	return t, cancel
}

// commandNode returns m, or a node if m is the witness, which takes no requests.
func (l *harness) commandNode(m *machine) *machine {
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

func (t *stepRun) run() error {
	t.logf("%s on %s", t.name, t.target.Name())
	err := t.play(t)
	if err != nil {
		t.logf("%s on %s: %s", t.name, t.target.Name(), strings.Join(strings.Fields(err.Error()), " "))
	}
	if errors.Is(err, errSkipped) {
		t.count("skipped: " + t.name)
		return nil
	}
	t.count("step: " + t.name)
	if errors.Is(err, errInterrupted) {
		return nil
	}
	return err
}

// shell makes a step of a script.
func shell(script string) func(*stepRun) error {
	return func(t *stepRun) error { return t.target.exec(t.ctx, script) }
}

// otherNode returns a member other than t.on and the witness, or nil.
func (t *stepRun) otherNode() *machine {
	others := slices.DeleteFunc(slices.Clone(t.members), func(m *machine) bool { return m == t.target || m == t.witness })
	if len(others) == 0 {
		return nil
	}
	return pick(t.random, others)
}

func (t *stepRun) pause(d time.Duration) { _ = process.Pause(t.ctx, d) }
