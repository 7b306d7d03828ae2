package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/control"
	"haven/internal/process"
)

// loseMajority powers all other members off, and tells the target to continue without them. They come back
// with their old disks after that command has returned.
func (t *stepRun) loseMajority() error {
	if len(t.members) < 3 {
		return errSkipped
	}

	// Never wait for a lock: a concurrent step may hold one, which could deadlock.
	var names []string
	for _, m := range t.members {
		if m != t.target {
			if !m.power.TryLock() {
				return errSkipped
			}
			defer m.power.Unlock()
			names = append(names, m.Name())
		}
	}
	t.ledger.record(edit{}) // like an edit without a base: a concurrent one may be lost with the majority
	for _, m := range t.members {
		if m != t.target {
			_ = m.PowerCut()
		}
	}

	deadline := time.Now().Add(15 * time.Second)
	for time.Now().Before(deadline) && t.target.isOn() && t.ctx.Err() == nil {
		var r control.Report
		err := t.target.query(t.ctx, "status", &r)
		notLost := func(name string) bool { return !slices.Contains(r.Lost, name) }
		if err == nil && !slices.ContainsFunc(names, notLost) {
			return t.target.exec(t.ctx, "haven node confirm-fenced --force --no-wait "+strings.Join(names, " "))
		}
		t.pause(pollInterval)
	}
	return fmt.Errorf("%s does not name the lost voters", t.target.Name())
}

// auditMajority shuts three members down in turn, and boots any two. They must run every group, and store a request.
func (l *harness) auditMajority() error {
	l.count("audit: only a majority boots")
	random := l.newRandom(6)
	for n, i := range random.Perm(len(l.members)) {
		l.logf("audit: %s shuts down", l.members[i].Name())
		if err := l.members[i].shutDown(l.ctx); err != nil {
			return err
		}
		if n == 0 { // the other two go on for a while, so that its log falls behind
			_ = process.Pause(l.ctx, l.timeOff())
		}
	}

	absent := pick(random, l.members)
	l.logf("audit: all but %s boot", absent.Name())
	var node *machine
	for _, m := range l.members {
		if m == absent {
			continue
		}
		if err := m.boot(l.ctx); err != nil {
			return err
		}
		if m != l.witness {
			node = m
		}
	}
	err := l.await(l.watcher.stopwatch(), bootTimeout, func() error { return l.checkServing(l.groups) })
	if err == nil {
		err = node.exec(l.ctx, "haven node online --no-wait "+node.Name())
	}
	if err != nil {
		return fmt.Errorf("all members but %s are healthy and connected, and do not decide: %w", absent.Name(), err)
	}
	return nil
}

// longestLease is more than a lease and the expiry of an address take, with any of the timings.
const longestLease = 8 * time.Second

// auditAbsentVoter shuts one of three members down, and then cuts the power of another that runs no group. The last one
// has no quorum, and must keep the groups.
func (l *harness) auditAbsentVoter() error {
	random := l.newRandom(6)
	absent := pick(random, l.members)
	l.logf("audit: %s shuts down", absent.Name())
	if err := absent.shutDown(l.ctx); err != nil {
		return err
	}
	if err := l.await(l.watcher.stopwatch(), startTimeout, func() error { return l.checkServing(l.groups) }); err != nil {
		return fmt.Errorf("all nodes said OK, and then %s shut down: %w", absent.Name(), err)
	}

	isIdle := func(m *machine) bool { return m != absent && !slices.ContainsFunc(l.groups, m.runs) }
	i := slices.IndexFunc(l.members, isIdle)
	if i < 0 {
		return nil
	}
	lost := l.members[i]
	l.logf("audit: the plug of %s is pulled too", lost.Name())
	l.count("audit: quorum is lost while a voter is absent")
	_ = lost.PowerCut()
	_ = process.Pause(l.ctx, longestLease)
	if err := l.checkServing(l.groups); err != nil { // without quorum, none can have been started again
		return fmt.Errorf("%s had shut down, so the groups should have outlasted the loss of %s: %w", absent.Name(), lost.Name(), err)
	}
	return nil
}
