package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"haven/control/alerts"
	"haven/control/health"
	"haven/problem"
	"haven/test/chaos/draft"
	"haven/test/chaos/site"
)

const (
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
func (c *cluster) readIncidents() (map[string]*incident, error) {
	text, err := os.ReadFile(filepath.Join(c.site.Dir(), draft.AlertFile))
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

// check fails if the cluster sends alerts, a problem has lasted well beyond its delay, and no alert is open that could
// stand for it.
func (lasting lastingProblems) check(c *cluster, v view) error {
	if !c.settings.Alerts || len(c.active.Lines) == 0 {
		return nil
	}
	incidents, err := c.readIncidents()
	if err != nil {
		return err
	}
	anyOpen := false
	for _, x := range incidents {
		anyOpen = anyOpen || len(x.resolutions) == 0
	}

	before := maps.Clone(lasting)
	clear(lasting)
	for _, r := range v.reports {
		if !r.Quorum || r.OnWitness() || r.Stopped || anyOpen {
			continue
		}
		for _, p := range r.problems() {
			name := r.machine.Name() + " " + p.Key().String()
			lasting[name] = before[name]
			if lasting[name] == nil {
				lasting[name] = c.observer.Stopwatch()
			}
			if lasting[name]() > max(p.Code.Kind().Delay, problem.WarnDelay)+alertSlack {
				return fmt.Errorf("%s has lasted for %s without an alert", name, lasting[name]())
			}
		}
	}
	return nil
}

// alertOnce lets a service fail, and takes the coordinator away before or after the alert. The problem must be alerted
// once, and resolved once after the cleanup.
func (d drill) alertOnce() error {
	coordinator := d.coordinator()
	if d.isBeingBuilt() || coordinator == nil {
		return nil
	}
	if err := d.await(resolveTimeout, d.checkAllResolved); err != nil {
		return err
	}
	before, err := d.readIncidents()
	if err != nil {
		return err
	}
	// Of the failure's incidents since then, one must have been alerted and this many resolved.
	expect := func(wantResolved int) error {
		all, err := d.readIncidents()
		alerted, resolved := 0, 0
		for id, x := range all {
			if before[id] == nil && len(x.alerts) > 0 && x.alerts[0].Code == failureCode {
				alerted += len(x.alerts)
				resolved += len(x.resolutions)
			}
		}
		if alerted != 1 || resolved != wantResolved {
			return errors.Join(err, fmt.Errorf("a failure was alerted %d times and resolved %d times, want 1 and %d", alerted, resolved, wantResolved))
		}
		return err
	}
	checkAlerted := func() error { return expect(0) }

	early := d.random.IntN(2) == 0
	d.announce("drill: a problem is alerted once")
	d.logf("%s will be rebooted; before the alert: %t", coordinator, early)
	if err := d.signal(pick(d.random, d.active.Groups()).Service(), "KILL"); err != nil {
		return err
	}
	wait := checkAlerted
	if early {
		wait = d.checkFailureShown
	}
	if err := d.await(problem.WarnDelay+alertSlack, wait); err != nil {
		return err
	}
	if err := d.reboot(coordinator); err != nil {
		return err
	}
	if err := d.await(problem.WarnDelay+alertSlack, checkAlerted); err != nil {
		return err
	}
	d.pause(alertSlack / 2) // each node has had its turn to repeat it
	if err := errors.Join(checkAlerted(), d.converge()); err != nil {
		return err
	}
	return d.await(resolveTimeout, func() error { return expect(1) })
}

const failureCode problem.Code = "resource-failed"

// checkAllResolved fails while a member has an incident that is not resolved.
func (c *cluster) checkAllResolved() error {
	for _, m := range c.members {
		text, _ := os.ReadFile(m.Path(site.StateDir + "/incidents.json")) // there is none before the first incident
		var incidents []health.Incident
		_ = json.Unmarshal(text, &incidents)
		for _, x := range incidents {
			if x.Resolved == 0 {
				return fmt.Errorf("all nodes say OK, but %s has not resolved: %s", m, x.Problem.Headline)
			}
		}
	}
	return nil
}

func (c *cluster) checkFailureShown() error {
	for _, r := range c.fetchStatus().reports {
		if slices.ContainsFunc(r.Health.Problems, func(p problem.Problem) bool { return p.Code == failureCode }) {
			return nil
		}
	}
	return errors.New("no node shows the failure")
}
