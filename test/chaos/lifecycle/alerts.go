package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"haven/control/alerts"
	"haven/control/health"
	"haven/internal/process"
	"haven/problem"
)

const (
	// alertLog is the file in the shared directory to which all nodes append their alerts.
	alertLog = "alerts"
	// alertSlack is how much later than its delay a problem may be alerted: the turns of three nodes, and a poll.
	alertSlack = 20 * time.Second
	// resolveTimeout is how long a RESOLVED may take, on a node that has just started.
	resolveTimeout = time.Minute
)

// incident is what has been sent about one incident.
type incident struct {
	alerts, resolutions []alerts.Event
}

// readIncidents returns the incidents so far, by their IDs. It is an error if one was alerted twice at one level, or
// resolved twice.
func readIncidents(l *harness) (map[string]*incident, error) {
	text, err := os.ReadFile(filepath.Join(l.lab.Dir(), alertLog))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	all := map[string]*incident{}
	for line := range strings.Lines(string(text)) {
		var e alerts.Event
		if json.Unmarshal([]byte(line), &e) != nil || e.Incident == "" {
			continue // a power cut may have torn the line
		}
		if all[e.Incident] == nil {
			all[e.Incident] = new(incident)
		}
		x := all[e.Incident]
		if e.Resolved {
			x.resolutions = append(x.resolutions, e)
		} else {
			x.alerts = append(x.alerts, e)
		}
		if len(x.resolutions) > 1 || len(x.alerts) > 2 || len(x.alerts) == 2 && x.alerts[0].Level == x.alerts[1].Level {
			return nil, fmt.Errorf("an incident was reported twice: %+v", *x)
		}
	}
	return all, nil
}

// lastingProblems has a stopwatch for each problem that a node has had in every status since.
type lastingProblems map[string]func() time.Duration

// check fails if a problem has lasted well beyond its delay, and no alert is open that could stand for it.
func (lasting lastingProblems) check(l *harness, v view) error {
	incidents, err := readIncidents(l)
	if err != nil {
		return err
	}
	anyOpen := false
	for _, x := range incidents {
		anyOpen = anyOpen || len(x.resolutions) == 0
	}

	present := map[string]bool{}
	for m, r := range v.reports {
		for _, p := range r.Health.Problems {
			if !r.Quorum || r.OnWitness() || r.Stopped || len(l.groups) == 0 || p.Level == problem.OK || anyOpen {
				continue
			}
			name := m.Name() + " " + p.Key().String()
			present[name] = true
			if lasting[name] == nil {
				lasting[name] = l.watcher.stopwatch()
			}
			if lasting[name]() > max(p.Code.Kind().Delay, problem.WarnDelay)+alertSlack {
				return fmt.Errorf("%s has lasted for %s without an alert", name, lasting[name]())
			}
		}
	}
	for name := range lasting {
		if !present[name] {
			delete(lasting, name)
		}
	}
	return nil
}

// checkKeys fails if a problem has no code, or the same code and subject as another one.
func (v view) checkKeys() error {
	for m, r := range v.reports {
		seen := map[problem.Key]bool{}
		for _, p := range r.Health.Problems {
			if p.Code == "" || seen[p.Key()] {
				return fmt.Errorf("%s reports a problem without an identity of its own: %q, %s", m.Name(), p.Key(), p.Headline)
			}
			seen[p.Key()] = true
		}
	}
	return nil
}

// auditAlerts lets a service fail, and takes the coordinator away before or after the alert. The problem must be alerted
// once, and resolved once after the cleanup.
func auditAlerts(l *harness) error {
	random := l.newRandom(10)
	r, err := l.fetchStatus().agreedStatus()
	if err != nil || r == nil || len(l.members) < 2 || len(l.members) == 2 && l.witness != nil {
		return err
	}
	if err := l.await(l.watcher.stopwatch(), resolveTimeout, func() error { return checkAllResolved(l) }); err != nil {
		return err
	}
	before, err := readIncidents(l)
	if err != nil {
		return err
	}
	// Of the failure's incidents since then, n have been alerted and m resolved.
	expect := func(n, m int) error {
		all, err := readIncidents(l)
		alerted, resolved := 0, 0
		for id, x := range all {
			if before[id] == nil && len(x.alerts) > 0 && x.alerts[0].Code == failureCode {
				alerted += len(x.alerts)
				resolved += len(x.resolutions)
			}
		}
		if alerted != n || resolved != m {
			return errors.Join(err, fmt.Errorf("a failure was alerted %d times and resolved %d times, want %d and %d", alerted, resolved, n, m))
		}
		return err
	}

	g := pick(random, l.groups)
	owner := l.members[slices.IndexFunc(l.members, func(m *machine) bool { return m.runs(g) })]
	coordinator := l.members[slices.IndexFunc(l.members, func(m *machine) bool { return m.Name() == r.Coordinator })]
	early := random.IntN(2) == 0
	l.logf("audit: %s fails on %s, and %s is rebooted; before the alert: %t", g.name(), owner.Name(), coordinator.Name(), early)
	l.count("audit: a problem is alerted once")
	if err := owner.exec(l.ctx, "pkill -9 -f "+g.processPattern()); err != nil {
		return err
	}
	wait := func() error { return expect(1, 0) }
	if early {
		wait = func() error { return checkFailureShown(l) }
	}
	if err := l.await(l.watcher.stopwatch(), problem.WarnDelay+alertSlack, wait); err != nil {
		return err
	}
	if err := l.restart(coordinator, "rebooted"); err != nil {
		return err
	}
	if err := l.await(l.watcher.stopwatch(), problem.WarnDelay+alertSlack, func() error { return expect(1, 0) }); err != nil {
		return err
	}
	_ = process.Pause(l.ctx, alertSlack/2) // each node has had its turn to repeat it
	if err := errors.Join(expect(1, 0), l.restoreHealth()); err != nil {
		return err
	}
	return l.await(l.watcher.stopwatch(), resolveTimeout, func() error { return expect(1, 1) })
}

const failureCode problem.Code = "resource-failed"

// checkAllResolved fails while a member has an incident that is not resolved.
func checkAllResolved(l *harness) error {
	for _, m := range l.members {
		text, _ := m.output(l.ctx, "cat /var/lib/haven/incidents.json") // there is none before the first incident
		var incidents []health.Incident
		_ = json.Unmarshal([]byte(text), &incidents)
		for _, x := range incidents {
			if x.Resolved == 0 {
				return fmt.Errorf("all nodes say OK, but %s has not resolved: %s", m.Name(), x.Problem.Headline)
			}
		}
	}
	return nil
}

func checkFailureShown(l *harness) error {
	for _, r := range l.fetchStatus().reports {
		if slices.ContainsFunc(r.Health.Problems, func(p problem.Problem) bool { return p.Code == failureCode }) {
			return nil
		}
	}
	return errors.New("no node shows the failure")
}
