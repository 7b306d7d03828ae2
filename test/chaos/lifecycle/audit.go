package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"haven/cluster/api"
	"haven/control"
	"haven/internal/process"
	"haven/test/chaos/remedy"
)

const (
	// pollInterval is the interval between two status queries.
	pollInterval = 300 * time.Millisecond
	// operatorDelay is how long the operator watches a problem before each attempt to fix it.
	operatorDelay = 2500 * time.Millisecond
	// recoveryTimeout is how long it may take until all nodes say OK.
	recoveryTimeout = 90 * time.Second
	// detectionTimeout is how long all nodes may say OK while a group does not serve: the time that its
	// check needs to fail (see file.text), and two seconds for the result to propagate.
	detectionTimeout = 8 * time.Second
	// startTimeout is how long a group may take to start, which what-if leaves out.
	startTimeout = 3 * time.Second
	// bootTimeout is how long it may take until every group serves after all machines have booted.
	// what-if names no time for that. It is initdead, an election and a start.
	bootTimeout = 20 * time.Second
)

// audit checks that a cluster which says OK survives a failure, and brings it back to OK.
func (l *harness) audit() error {
	if len(l.groups) == 0 {
		return nil
	}
	random := l.newRandom(5)
	hasNewPast := slices.Contains(pastSteps, l.lastStep)
	withSnapshot := hasNewPast && random.IntN(3) == 0
	withRestart := hasNewPast || random.IntN(4) == 0
	// A fault may well delay a restart until the groups fail over, or slow a majority down.
	healthy := !l.hasFaults()
	if healthy && withSnapshot {
		if err := l.forceSnapshot(); err != nil {
			return err
		}
	}
	if healthy && withRestart {
		if err := l.auditRestart(); err != nil {
			return err
		}
	}

	var err error
	hasSpareVote := healthy && len(l.members) == 3
	switch choice := random.IntN(7); {
	case choice < 2:
		err = l.rebootAll(choice == 0)
	case choice == 2 && hasSpareVote:
		err = l.auditMajority()
	case choice == 3 && hasSpareVote:
		err = l.auditAbsentVoter()
	case choice == 4 && healthy:
		err = auditAlerts(l)
	default:
		err = l.auditFailover(pick(random, l.members))
	}
	if err != nil {
		return err
	}
	return l.restoreHealth()
}

// restoreHealth returns when all nodes report OK and every group serves. Meanwhile it runs the recommended fixes.
func (l *harness) restoreHealth() error {
	if err := bootMachines(l); err != nil {
		return err
	}

	total := l.watcher.stopwatch()
	lasting := lastingProblems{}
	sinceFix := l.watcher.stopwatch()
	var sinceFalseOK func() time.Duration // time since a false OK was first seen; nil while there is none
	healthyPolls := 0
	for process.Pause(l.ctx, pollInterval) == nil {
		v := l.fetchStatus()
		if err := errors.Join(v.checkHeadlines(), v.checkKeys(), lasting.check(l, v)); err != nil {
			return err
		}
		if len(v.problems) > 0 {
			if total() > recoveryTimeout {
				return fmt.Errorf("the commands after fix: have not brought the cluster back within %s:\n%s", recoveryTimeout, v)
			}
			if sinceFix() > operatorDelay {
				l.applyFixes(v)
				sinceFix = l.watcher.stopwatch()
			}
			healthyPolls = 0
			sinceFalseOK = nil
			continue
		}

		r, err := v.agreedStatus()
		if r == nil {
			return nil // an init was interrupted, and there is no cluster
		}
		if undo := undoRequests(&r.Status); len(undo) > 0 && total() < recoveryTimeout {
			l.runFix(remedy.Command{Node: r.Node, Line: undo[0]})
			healthyPolls = 0
			sinceFalseOK = nil
			continue
		}

		if removesGroup(&r.Status) && total() < recoveryTimeout {
			healthyPolls = 0
			continue
		}

		active, unread := l.readActive(v)
		err = errors.Join(err, unread, l.checkServing(groupsOf(r)))
		if err == nil {
			err = l.checkStopped(active, slices.Collect(maps.Keys(v.reports)))
		}
		switch {
		case err == nil && healthyPolls == 2: // a single OK may be about to change
			return l.recordHealthy(v, r, active)
		case err == nil:
			healthyPolls++
			sinceFalseOK = nil
		case sinceFalseOK == nil && total() < recoveryTimeout:
			healthyPolls = 0
			sinceFalseOK = l.watcher.stopwatch()
		case sinceFalseOK == nil || sinceFalseOK() > detectionTimeout:
			return fmt.Errorf("all nodes keep saying OK, but %w", err)
		}
	}
	return context.Cause(l.ctx)
}

// bootMachines powers on the machines that are off.
func bootMachines(l *harness) error {
	for _, m := range l.machines {
		if err := m.boot(l.ctx); err != nil {
			return err
		}
	}
	return nil
}

// readActive returns the active configuration, from a node of v.
func (l *harness) readActive(v view) (*file, error) {
	var shown control.Configuration
	for m, r := range v.reports {
		if !r.OnWitness() {
			err := m.query(l.ctx, "configure show", &shown)
			return fileOf(&shown.Active), err
		}
	}
	return nil, errors.New("only a witness answers")
}

// recordHealthy records the current members and groups, releases what active lacks, and verifies the ledger. r is one
// of the reports of v.
func (l *harness) recordHealthy(v view, r *control.Report, active *file) error {
	l.count("audit: all say OK, and every group serves")
	before := l.groups
	l.groups = groupsOf(r)
	l.active = active
	l.members = nil
	l.witness = nil
	for _, m := range l.machines {
		if v.reports[m] != nil {
			l.members = append(l.members, m)
		}
		if slices.ContainsFunc(r.Nodes, func(n api.NodeStatus) bool { return n.Name == m.Name() && n.Witness }) {
			l.witness = m
		}
	}
	return errors.Join(l.ledger.verify(before, l.groups), l.release(active))
}

// applyFixes repairs the injected faults, which no command can know of, and then runs the recommended commands.
func (l *harness) applyFixes(v view) {
	l.logf("not OK: %s: %s", v.problems[0].reporter.Name(), v.problems[0].text)
	l.repair()
	var done []remedy.Command
	for _, p := range v.problems {
		for _, c := range remedy.Commands(l.commandNode(p.reporter).Name(), p.text, p.fix) {
			if !slices.Contains(done, c) {
				done = append(done, c)
				l.count("fix: " + c.Kind())
				l.runFix(c)
			}
		}
	}
}

// repair ends the faults of all machines.
func (l *harness) repair() {
	for _, m := range l.machines {
		if ended := m.repair(l.ctx); len(ended) > 0 {
			l.logf("repaired on %s: %s", m.Name(), strings.Join(ended, ", "))
		}
	}
}

// runFix runs a command. Whether it has helped shows in the status.
func (l *harness) runFix(c remedy.Command) {
	ctx, cancel := context.WithTimeout(l.ctx, recoveryTimeout/3)
	defer cancel()
	for _, m := range l.machines {
		if m.Name() == c.Node {
			l.logf("%s# %s", c.Node, c.Line)
			if err := m.exec(ctx, c.Line); err != nil {
				l.logf("%s", strings.Join(strings.Fields(err.Error()), " "))
			}
		}
	}
}

// auditFailover cuts a node's power, and checks that the failover matches the prediction of what-if.
func (l *harness) auditFailover(victim *machine) error {
	hasSurvivor := slices.ContainsFunc(l.members, func(m *machine) bool { return m != victim && m != l.witness })
	oneNodeAndWitness := len(l.members) == 2 && l.witness != nil
	if !hasSurvivor || oneNodeAndWitness {
		return nil // such a cluster is still being built, and guarantees nothing
	}

	var predicted api.RequestResult
	queried := l.commandNode(pick(l.newRandom(6), l.members))
	err := queried.query(l.ctx, "what-if "+victim.Name()+" down", &predicted)
	if err != nil || len(predicted.Changes) != len(l.active.lines()) {
		return errors.Join(fmt.Errorf("all nodes say OK, but what-if %s down says: %s",
			victim.Name(), predicted.Text), err)
	}

	l.logf("audit: the plug of %s is pulled", victim.Name())
	l.count("audit: a plug is pulled")
	since := l.watcher.stopwatch()
	_ = victim.PowerCut()
	failures := make([]error, len(predicted.Changes))
	var all sync.WaitGroup
	for i, ch := range predicted.Changes {
		all.Go(func() { failures[i] = l.awaitTransition(ch, since) })
	}
	all.Wait()
	if err := errors.Join(failures...); err != nil {
		return fmt.Errorf("all nodes said OK, and then %s lost its power: %w", victim.Name(), err)
	}

	// A group that stays must also outlast the lease that it had.
	_ = process.Pause(l.ctx, randomDuration(l.newRandom(7), 5*time.Second)-since())
	return l.await(since, since()+startTimeout, func() error { return l.checkServing(l.groups) })
}

// awaitTransition waits until a group serves where and when what-if has predicted.
func (l *harness) awaitTransition(ch api.Transition, since func() time.Duration) error {
	if ch.What != api.TransitionStay && ch.What != api.TransitionMove {
		return fmt.Errorf("what-if had said: %s", ch.Text)
	}
	limit := startTimeout
	if ch.After != nil {
		limit += ch.After.Max
	}
	err := l.await(since, limit, func() error {
		node, err := l.servingNode(groupNamed(ch.Group))
		if err == nil && node != ch.To {
			err = fmt.Errorf("%s serves on %s", ch.Group, node)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("what-if had said %q, but %w", ch.Text, err)
	}
	return nil
}

// rebootAll shuts all members down, or cuts their power, and boots them.
func (l *harness) rebootAll(cleanly bool) error {
	how := "audit: all lose their power"
	if cleanly {
		how = "audit: all are rebooted"
	}
	l.logf("%s", how)
	l.count(how)

	failures := make([]error, len(l.members))
	var all sync.WaitGroup
	for i, m := range l.members {
		all.Go(func() {
			if cleanly {
				failures[i] = m.shutDown(l.ctx)
			} else {
				failures[i] = m.PowerCut()
			}
		})
	}
	all.Wait()

	for _, i := range l.newRandom(6).Perm(len(l.members)) {
		failures = append(failures, l.members[i].boot(l.ctx))
	}
	failures = append(failures, l.await(l.watcher.stopwatch(), bootTimeout, func() error { return l.checkServing(l.groups) }))
	if err := errors.Join(failures...); err != nil {
		return fmt.Errorf("all nodes said OK, and then all were rebooted: %w", err)
	}
	return nil
}

// await retries check until it succeeds. It gives up only when an attempt that began after the limit fails.
func (l *harness) await(since func() time.Duration, limit time.Duration, check func() error) error {
	for {
		late := since() > limit
		err := check()
		if err == nil {
			return nil
		}
		if late || process.Pause(l.ctx, sampleInterval) != nil {
			return fmt.Errorf("after %s %w", since().Round(sampleInterval), err)
		}
	}
}
