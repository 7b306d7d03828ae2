package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"haven/cluster/api"
	"haven/control"
	"haven/internal/process"
	"haven/test/remedy"
)

const (
	// poll is the interval between two status queries.
	poll = 300 * time.Millisecond
	// patience is how long the operator watches a problem before each attempt to fix it.
	patience = 2500 * time.Millisecond
	// cureTime is how long it may take until all nodes say OK.
	cureTime = 90 * time.Second
	// noticeTime is how long all nodes may say OK while a group does not serve: the time that its
	// check needs to fail (see file.text), and two seconds for the result to propagate.
	noticeTime = 8 * time.Second
	// startTime is how long a group may take to start, which what-if leaves out.
	startTime = 3 * time.Second
	// bootTime is how long it may take until every group serves after all machines have booted.
	// what-if names no time for that. It is initdead, an election and a start.
	bootTime = 20 * time.Second
)

// audit brings the cluster back to OK, checks that it then survives a failure, and brings it back again.
func (l *life) audit() error {
	if err := l.cure(); err != nil || len(l.groups) == 0 {
		return err
	}
	var err error
	dice := l.dice(5)
	if dice.IntN(3) == 0 {
		err = l.rebootAll(dice.IntN(2) == 0)
	} else {
		err = l.pullPlug(pick(dice, l.members))
	}
	if err != nil {
		return err
	}
	return l.cure()
}

// cure returns when all nodes report OK and every group serves. Meanwhile it runs the recommended fixes.
func (l *life) cure() error {
	for _, m := range l.machines {
		if err := m.boot(l.ctx); err != nil {
			return err
		}
	}

	total := l.watcher.stopwatch()
	idle := l.watcher.stopwatch()
	var untrue func() time.Duration // time since a false OK was first seen; nil while there is none
	good := 0
	for process.Pause(l.ctx, poll) == nil {
		v := l.look()
		if len(v.problems) > 0 {
			if total() > cureTime {
				return fmt.Errorf("the commands after do: have not brought the cluster back within %s:\n%s", cureTime, v)
			}
			if idle() > patience {
				l.treat(v)
				idle = l.watcher.stopwatch()
			}
			good = 0
			untrue = nil
			continue
		}

		r, err := v.agreed()
		if r == nil {
			return nil // an init was interrupted, and there is no cluster
		}
		if undo := undoOrders(&r.Status); len(undo) > 0 && total() < cureTime {
			l.obey(remedy.Command{Node: r.Node, Line: undo[0]})
			good = 0
			untrue = nil
			continue
		}

		err = errors.Join(err, l.allServe(groupsOf(r)))
		switch {
		case err == nil && good == 2: // a single OK may be about to change
			return l.adopt(v, r)
		case err == nil:
			good++
			untrue = nil
		case untrue == nil && total() < cureTime:
			good = 0
			untrue = l.watcher.stopwatch()
		case untrue == nil || untrue() > noticeTime:
			return fmt.Errorf("all nodes keep saying OK, but %w", err)
		}
	}
	return context.Cause(l.ctx)
}

// adopt records the current members and groups, and verifies the ledger. r is one of the reports of v.
func (l *life) adopt(v view, r *control.Report) error {
	l.count("audit: all say OK, and every group serves")
	before := l.groups
	l.groups = groupsOf(r)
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
	return l.ledger.settle(before, l.groups)
}

// treat repairs the injected faults, which no command can know of, and then runs the recommended commands.
func (l *life) treat(v view) {
	l.say("not OK: %s: %s", v.problems[0].on.Name(), v.problems[0].text)
	l.repair()
	var done []remedy.Command
	for _, p := range v.problems {
		for _, c := range remedy.Commands(l.ordersFor(p.on).Name(), p.text, p.fix) {
			if !slices.Contains(done, c) {
				done = append(done, c)
				l.count("do: " + c.Kind())
				l.obey(c)
			}
		}
	}
}

// repair ends the faults of all machines.
func (l *life) repair() {
	for _, m := range l.machines {
		if ended := m.repair(l.ctx); len(ended) > 0 {
			l.say("repaired on %s: %s", m.Name(), strings.Join(ended, ", "))
		}
	}
}

// obey runs a command. Whether it has helped shows in the status.
func (l *life) obey(c remedy.Command) {
	ctx, cancel := context.WithTimeout(l.ctx, cureTime/3)
	defer cancel()
	for _, m := range l.machines {
		if m.Name() == c.Node {
			l.say("%s# %s", c.Node, c.Line)
			if err := m.do(ctx, c.Line); err != nil {
				l.say("%s", strings.Join(strings.Fields(err.Error()), " "))
			}
		}
	}
}

// pullPlug cuts a node's power, and checks that the failover matches the prediction of what-if.
func (l *life) pullPlug(victim *machine) error {
	hasSurvivor := slices.ContainsFunc(l.members, func(m *machine) bool { return m != victim && m != l.witness })
	oneNodeAndWitness := len(l.members) == 2 && l.witness != nil
	if !hasSurvivor || oneNodeAndWitness {
		return nil // such a cluster is still being built, and guarantees nothing
	}

	var predicted api.OrderResult
	queried := l.ordersFor(pick(l.dice(6), l.members))
	err := queried.ask(l.ctx, "what-if "+victim.Name()+" down", &predicted)
	if err != nil || len(predicted.Changes) != len(l.groups) {
		return errors.Join(fmt.Errorf("all nodes say OK, but what-if %s down says: %s",
			victim.Name(), predicted.Text), err)
	}

	l.say("audit: the plug of %s is pulled", victim.Name())
	l.count("audit: a plug is pulled")
	since := l.watcher.stopwatch()
	_ = victim.PowerCut()
	complaints := make([]error, len(predicted.Changes))
	var all sync.WaitGroup
	for i, ch := range predicted.Changes {
		all.Go(func() { complaints[i] = l.comesTrue(ch, since) })
	}
	all.Wait()
	if err := errors.Join(complaints...); err != nil {
		return fmt.Errorf("all nodes said OK, and then %s lost its power: %w", victim.Name(), err)
	}

	// A group that stays must also outlast the lease that it had.
	_ = process.Pause(l.ctx, upTo(l.dice(7), 5*time.Second)-since())
	return l.await(since, since()+startTime, func() error { return l.allServe(l.groups) })
}

// comesTrue waits until a group serves where and when what-if has predicted.
func (l *life) comesTrue(ch api.Transition, since func() time.Duration) error {
	if ch.What != api.TransitionStay && ch.What != api.TransitionMove {
		return fmt.Errorf("what-if had said: %s", ch.Text)
	}
	limit := startTime
	if ch.After != nil {
		limit += ch.After.Max
	}
	err := l.await(since, limit, func() error {
		node, err := l.server(groupNamed(ch.Group))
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
func (l *life) rebootAll(cleanly bool) error {
	how := "audit: all lose their power"
	if cleanly {
		how = "audit: all are rebooted"
	}
	l.say("%s", how)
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

	for _, i := range l.dice(6).Perm(len(l.members)) {
		failures = append(failures, l.members[i].boot(l.ctx))
	}
	failures = append(failures, l.await(l.watcher.stopwatch(), bootTime, func() error { return l.allServe(l.groups) }))
	if err := errors.Join(failures...); err != nil {
		return fmt.Errorf("all nodes said OK, and then all were rebooted: %w", err)
	}
	return nil
}

// await retries check until it succeeds. It gives up only when an attempt that began after the limit fails.
func (l *life) await(since func() time.Duration, limit time.Duration, check func() error) error {
	for {
		late := since() > limit
		err := check()
		if err == nil {
			return nil
		}
		if late || process.Pause(l.ctx, sampling) != nil {
			return fmt.Errorf("after %s %w", since().Round(sampling), err)
		}
	}
}
