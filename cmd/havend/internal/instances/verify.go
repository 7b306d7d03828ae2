package instances

import (
	"context"
	"fmt"
	"slices"
	"time"

	"haven/checks"
	"haven/checks/needs"
	"haven/cluster/api"
	"haven/config"
	"haven/internal/phrase"
	"haven/internal/process"
)

const (
	// settleTime is how long the checks must pass without a break. Many programs take over a reload only after its
	// command has returned, so the first answers may still be those of the old configuration.
	settleTime    = 3 * time.Second
	probeInterval = 500 * time.Millisecond
)

// verification finds out whether the services on this node work after their steps. It probes by itself, because the
// regular result of a check may be older than the steps, and tolerates some failures.
type verification struct {
	supervisor *Supervisor
	checks     []config.ServiceCheck
	units      []watchedUnit
	setPending func(string)
}

// watchedUnit is a unit that must keep running. A unit that crashes and is started again at once can pass every probe.
type watchedUnit struct {
	service config.ServiceCheck
	started time.Duration
}

// newVerification chooses the checks for steps that are yet to be taken. Besides the services' own, those of the other
// services in their groups count: a web server's check is often the only one that reaches the application behind it.
func (s *Supervisor) newVerification(steps []step, setPending func(string)) *verification {
	cluster, _ := s.opts.Published.Config()
	var names []string
	for _, x := range steps {
		names = append(names, x.service.Name)
		for _, g := range s.groupsWith(cluster, x.service.Name) {
			names = append(names, slices.DeleteFunc(slices.Clone(g.Everywhere), s.provesNothing)...)
		}
	}
	v := &verification{supervisor: s, setPending: setPending}
	for _, c := range cluster.ChecksOn(s.opts.Node) {
		if slices.Contains(names, c.Name) {
			v.checks = append(v.checks, c)
		}
	}
	return v
}

// provesNothing reports whether the check of another service would fail whatever the steps do, because it passes nowhere,
// or because an operator may have stopped that service here. A failure on this node alone does count: the previous
// attempt at the same deployment may have caused it.
func (s *Supervisor) provesNothing(check string) bool {
	onlyHere := s.opts.Published.InMaintenanceOrStandby()
	return !slices.ContainsFunc(s.opts.Published.Status().Checks, func(c api.CheckStatus) bool {
		return c.Name == check && c.State == api.CheckOK && (!onlyHere || c.Node == s.opts.Node)
	})
}

// groupsWith returns the groups of this node whose lines have a service.
func (s *Supervisor) groupsWith(cluster *config.Cluster, service string) (groups []*config.Group) {
	for i := range cluster.Groups {
		g := &cluster.Groups[i]
		if slices.Contains(g.Everywhere, service) && slices.Contains(g.Nodes, s.opts.Node) {
			groups = append(groups, g)
		}
	}
	return groups
}

// watchUnit demands that a service keeps running from now on.
func (v *verification) watchUnit(ctx context.Context, service config.ServiceCheck) error {
	i, err := v.supervisor.instanceOf(ctx, service)
	if err != nil {
		return err
	}
	v.units = append(v.units, watchedUnit{service, i.Started})
	return nil
}

// await returns nil when all checks have passed for settleTime. It fails if a check still fails after the timeout, or as
// soon as a unit has ended.
func (v *verification) await(ctx context.Context, timeout time.Duration) error {
	began := time.Now()
	var passingSince time.Time
	for {
		probed := time.Now()
		failing, reason := v.probe(ctx)
		if err := v.checkUnits(ctx); err != nil {
			return err
		}
		switch {
		case failing != "" && time.Since(began) >= timeout:
			return fmt.Errorf("the check of %s still fails after %s: %s", failing, phrase.Duration(timeout), reason)
		case failing != "":
			passingSince = time.Time{}
			v.setPending("the check of " + failing + " to pass")
		case passingSince.IsZero():
			passingSince = probed
			v.setPending("the checks to keep passing")
		case probed.Sub(passingSince) >= settleTime:
			return nil
		}
		if process.Pause(ctx, probeInterval) != nil {
			return context.Cause(ctx)
		}
	}
}

// probe returns the first check that fails now, with the reason, or "".
func (v *verification) probe(ctx context.Context) (failing, reason string) {
	for _, c := range v.checks {
		if result := checks.ProbeOnce(ctx, needs.Target(c), v.supervisor.opts.Checks); !result.OK {
			return c.Name, result.Reason
		}
	}
	return "", ""
}

func (v *verification) checkUnits(ctx context.Context) error {
	for _, u := range v.units {
		i, err := v.supervisor.instanceOf(ctx, u.service)
		if err != nil {
			return err
		}
		if !i.Running || i.Started != u.started {
			return fmt.Errorf("%s has not kept running; see journalctl -u %s", u.service.Name, phrase.Shell(u.service.Everywhere))
		}
	}
	return nil
}
