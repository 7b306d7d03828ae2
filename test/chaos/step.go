package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"
)

// stepRun is one execution of a step.
type stepRun struct {
	step
	harness  *harness
	observer *observer
	owned    map[string]bool // the groups that ran before the step
}

func (s *stepRun) Name() string { return strings.Join(s.kinds(), " + ") }

// Inject runs the actions, and repairs what they have left broken.
func (s *stepRun) Inject(context.Context) (err error) {
	r := s.harness
	s.observer, err = r.observe()
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			s.observer.stop()
		}
	}()
	s.owned = map[string]bool{}
	for _, g := range r.groups {
		s.owned[g.name] = r.ownerOf(g) != ""
	}

	var acts sync.WaitGroup
	results := make([]error, len(s.actions))
	for i, a := range s.actions {
		r.stats.Count("action: " + a.kind)
		acts.Go(func() {
			time.Sleep(a.at)
			results[i] = a.play(r, r.log.Printf)
		})
	}
	acts.Wait()

	repairErr := r.repair(s.repair)
	if err := errors.Join(append(results, repairErr)...); err != nil {
		return err
	}
	return r.runDeferred(r.log.Printf)
}

// Converge also audits what has happened meanwhile, even if the cluster does not converge.
func (s *stepRun) Converge(ctx context.Context) error {
	r := s.harness
	took, violations, err := r.awaitConvergence(ctx)
	s.observer.stop()
	violations = append(violations, r.serviceLog.takeViolations()...)
	violations = append(violations, r.auditOwners(s.observer, s.kinds())...)
	violations = append(violations, r.auditFencing(s.step, s.observer)...)
	if err != nil || len(violations) > 0 {
		return errors.Join(err, joinViolations(violations))
	}
	r.stats.Time("convergence", took)
	r.log.Printf("converged after %.2f s; outages: %s", took.Seconds(), s.recordOutages())
	return nil
}

// recordOutages adds the groups' outages to the statistics if the step has a single action, and describes them.
func (s *stepRun) recordOutages() string {
	r := s.harness
	var shown []string
	for _, g := range r.groups {
		outage := s.observer.probes[g.name].Outage(s.observer.begin)
		shown = append(shown, fmt.Sprintf("%s %.2f s on %s", g.name, outage.Seconds(), r.ownerOf(g)))
		stoppedByRequest := !s.owned[g.name] || r.ownerOf(g) == ""
		if len(s.actions) == 1 && !stoppedByRequest {
			r.stats.Time("outage of a group: "+s.Name(), outage)
		}
	}
	return strings.Join(shown, ", ")
}

func (s *stepRun) Audit(ctx context.Context) error {
	r := s.harness
	violations := append(r.auditHeal(s.step, s.observer), r.auditDaemons()...)
	if len(violations) > 0 {
		return joinViolations(violations)
	}
	return r.auditInterfaces(ctx)
}

// joinViolations combines violations into one error. It returns nil if there are none.
func joinViolations(violations []string) error {
	if len(violations) == 0 {
		return nil
	}
	return errors.New(strings.Join(violations, "\n      "))
}
