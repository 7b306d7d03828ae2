package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/control"
	"haven/internal/process"
)

// This file has the steps that give a cluster a past: its log has configurations that no longer hold.

// pastSteps lists the steps after which the audit always restarts a daemon, with or without a snapshot before.
var pastSteps = []string{"rename", "regroup", "shorten", "delete", "cluster-stop", "rotate-key"}

// shorten takes the unit out of a group's line, or puts it back.
func (t *stepRun) shorten() error {
	g := pick(t.random, t.groups)
	return t.keepingValid(func(*file) error {
		return t.applyOn(t.target, func(f *file) { f.shortened[g] = !f.shortened[g] })
	})
}

// deleteGroup runs `haven configure delete`. Half of the time it adds the group again at once.
func (t *stepRun) deleteGroup() error {
	g := t.groups[len(t.groups)-1]
	if g <= lastFixed {
		return t.apply() // there is none to delete, so this adds one
	}
	err := t.keepingValid(func(*file) error {
		err := t.target.exec(t.ctx, "haven configure delete --yes --timeout 15s "+t.active.nameOf(g))
		t.ledger.record(edit{group: g, acknowledged: err == nil, hasBase: true})
		return err
	})
	if err != nil || t.random.IntN(2) == 0 {
		return err
	}

	t.logf("%s is added again", g.name())
	err = t.applyOn(t.target, func(f *file) { f.groups[g] = cmp.Or(f.groups[g], pick(t.random, f.eligibleNodes())) })
	t.ledger.record(edit{group: g, added: true, acknowledged: err == nil, hasBase: true})
	return err
}

// entriesPerSnapshot is how many entries a daemon applies before it replaces them with a snapshot.
const entriesPerSnapshot = 500

// forceSnapshot fills the log with requests that change nothing, until every node has made a snapshot.
func (l *harness) forceSnapshot() error {
	l.logf("audit: the log is compacted")
	l.count("audit: the log is compacted")
	node := l.commandNode(l.members[0])
	client := control.Dial(node.socket())
	defer client.Close()
	ctx, cancel := context.WithTimeout(l.ctx, commandTimeout)
	defer cancel()

	for range entriesPerSnapshot {
		result, err := client.Request(ctx, api.Request{Verb: api.RequestOnline, Node: node.Name()})
		if err != nil {
			return fmt.Errorf("fill the log: %w", err)
		}
		if result.Code != api.CodeOK || result.Index == 0 {
			return fmt.Errorf("all nodes said OK, but an order was not stored: %s", result.Text)
		}
	}
	return nil
}

// auditRestart renews a member's daemon. If the member runs no group, it may kill the daemon or reboot the machine
// instead. That must disturb neither the groups, nor the services that Haven has released.
func (l *harness) auditRestart() error {
	random := l.newRandom(8)
	victim := pick(random, l.members)
	how := "renewed"
	if !slices.ContainsFunc(l.groups, victim.runs) {
		how = pick(random, []string{"renewed", "killed", "rebooted"})
	}
	l.logf("audit: %s is %s", victim.Name(), how)
	l.count("audit: a daemon is " + how)

	if how != "rebooted" {
		defer l.stopReleasedServices(victim)
		if err := l.startReleasedServices(victim); err != nil {
			return err
		}
	}
	before := l.instances()
	if err := l.restart(victim, how); err != nil {
		return fmt.Errorf("all nodes said OK, but %s cannot be %s: %w", victim.Name(), how, err)
	}
	if err := l.restoreHealth(); err != nil {
		return err
	}
	if after := l.instances(); !slices.Equal(before, after) {
		return fmt.Errorf("%s was %s, and that has disturbed a service:\nbefore: %v\nafter: %v", victim.Name(), how, before, after)
	}
	return nil
}

func (l *harness) restart(m *machine, how string) error {
	switch how {
	case "renewed":
		return m.exec(l.ctx, "haven node renew --timeout 15s")
	case "killed":
		return m.exec(l.ctx, "kill -9 "+daemonPID)
	}
	if err := m.shutDown(l.ctx); err != nil {
		return err
	}
	_ = process.Pause(l.ctx, l.timeOff())
	return m.boot(l.ctx)
}

// timeOff returns how long a machine stays off during a reboot. Sometimes that is longer than every lease.
func (l *harness) timeOff() time.Duration {
	return pick(l.newRandom(9), []time.Duration{0, time.Second, 12 * time.Second})
}

// instances describes every service and unit that runs, in a way that changes if one is restarted.
func (l *harness) instances() (all []string) {
	for g := group(1); g <= lastGroup; g++ {
		for _, m := range l.machines {
			for _, path := range m.processesOf(g) {
				all = append(all, g.name()+" as "+path)
			}
			if instance := m.unitInstance(g); instance != "" {
				all = append(all, g.unit()+" as "+instance+" on "+m.Name())
			}
		}
	}
	return all
}
