package doctor

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"haven/config"
	"haven/control"
	"haven/problem"
)

const (
	// completeInterval is the time between two complete examinations of a machine on which nothing is wrong.
	completeInterval = 10 * time.Minute
	// firstCompleteInterval replaces completeInterval after a new configuration, whose services may not have started yet.
	firstCompleteInterval = time.Minute
	// freshFault is for how long a new fault is likely to be repaired at any moment.
	freshFault = time.Minute
	// surveyTimeout is the timeout of one program. Nobody waits for a survey, and a slow machine is not a broken one.
	surveyTimeout = 20 * time.Second
	// surveyAttempts is how many examinations in a row may fail before that is reported. One or two timeouts are normal
	// on a busy machine.
	surveyAttempts = 3
)

// Findings are what a part of an examination has found. They are never modified.
type Findings struct {
	Faults []problem.Problem `json:"faults,omitempty"`
	Facts  map[string]string `json:"facts,omitempty"`
}

// Examination is the result of Examine.
type Examination struct {
	Quick  Findings `json:"quick"`
	Costly Findings `json:"costly"` // zero unless the examination was complete
}

// Examine looks for what endangers a failover to m, which must be a new Machine with a Cluster. Unless complete is set,
// it only asks the agents, and collects the facts that need no program. It fails if it may have missed something.
func Examine(ctx context.Context, m *Machine, complete bool) (Examination, error) {
	limitPrograms(m, surveyTimeout)
	var e Examination
	e.Quick = Findings{Faults: agentRisks.run(ctx, m), Facts: map[string]string{}}
	hookFacts(m, e.Quick.Facts)
	userFacts(ctx, m, e.Quick.Facts)
	if complete {
		e.Costly.Facts = map[string]string{}
		imageFacts(ctx, m, e.Costly.Facts)
		for _, c := range checks {
			if c.code.Kind().EndangersFailover {
				e.Costly.Faults = append(e.Costly.Faults, c.run(ctx, m.affectedBy(c))...)
			}
		}
	}
	return e, m.whyIncomplete(ctx)
}

// Surveyor keeps the results of repeated examinations of this node, for the status. It does no I/O. The zero value is
// ready for use. It is not safe for concurrent use.
type Surveyor struct {
	cluster *config.Cluster
	due     time.Time // of the next complete examination
	latest  Examination
	found   time.Time // when a new fault last appeared

	failures int // of consecutive examinations
	failure  error
}

// Survey calls examine, which stands for Examine on this node with that cluster. If recheck is set, it also renews the
// facts that are costly to collect. If the examination fails, the previous results are kept.
func (s *Surveyor) Survey(cluster *config.Cluster, recheck bool, examine func(complete bool) (Examination, error)) {
	now := time.Now()
	isNew := cluster != s.cluster
	isDue := isNew || now.After(s.due)
	awaitsRepair := len(s.latest.Costly.Faults) > 0 || recheck && len(s.latest.Costly.Facts) > 0
	complete := isDue || awaitsRepair || s.failures > 0

	next, err := examine(complete)
	if err != nil {
		s.failures++
		s.failure = err
		return
	}
	if !complete {
		next.Costly = s.latest.Costly
	}
	if slices.ContainsFunc(next.faults(), s.isNewFault) {
		s.found = time.Now()
	}
	s.cluster = cluster
	s.latest = next
	s.failures = 0
	switch {
	case isNew:
		s.due = now.Add(firstCompleteInterval)
	case isDue:
		s.due = now.Add(completeInterval)
	}
}

func (e Examination) faults() []problem.Problem {
	return slices.Concat(e.Costly.Faults, e.Quick.Faults)
}

func (s *Surveyor) isNewFault(p problem.Problem) bool {
	return !slices.ContainsFunc(s.latest.faults(), func(known problem.Problem) bool { return known.Code == p.Code })
}

// IsUrgent reports whether the next survey should follow soon, because the last one has found a new fault, or has
// failed without being reported yet.
func (s *Surveyor) IsUrgent() bool {
	if s.failures > 0 {
		return s.failures < surveyAttempts
	}
	return len(s.latest.faults()) > 0 && time.Since(s.found) < freshFault
}

// Facts returns a copy of the facts of the newest survey, for the other nodes.
func (s *Surveyor) Facts() map[string]string {
	facts := map[string]string{}
	maps.Copy(facts, s.latest.Costly.Facts)
	maps.Copy(facts, s.latest.Quick.Facts)
	return facts
}

// Problems returns what endangers a failover to node, for the status: the node's faults, and the facts in which the
// node differs from a group's owner. A fact that both nodes share cannot matter, since the group works on its owner.
// ownerOf returns the name and the Facts of a group's owner, or the zero value.
func (s *Surveyor) Problems(node string, ownerOf func(group string) control.Diagnosis) []problem.Problem {
	var found []problem.Problem
	faults := s.latest.faults()
	if s.failures >= surveyAttempts { // missing evidence must warn
		faults = append(faults, NotChecked(node, s.failure))
	}
	for _, p := range faults {
		p.Headline = "on " + node + ", " + p.Headline
		found = append(found, p)
	}

	own := control.Diagnosis{Node: node, Facts: s.Facts()}
	for _, key := range slices.Sorted(maps.Keys(own.Facts)) {
		_, group, _ := strings.Cut(key, groupSeparator)
		owner := ownerOf(group)
		c, _ := comparisonOf(key) // a survey has no other facts
		p, differs := c.run(key, own, owner)
		if !differs {
			continue
		}
		if c.oneSided {
			p.Headline = fmt.Sprintf("%s differs from %s: %s", node, owner.Node, p.Headline)
		}
		found = append(found, p)
	}
	return forStatus(found)
}

// forStatus adapts problems to the status, in which each has a key of its own, and only an outage is critical.
func forStatus(found []problem.Problem) (adapted []problem.Problem) {
	seen := map[problem.Key]bool{}
	for _, p := range found {
		if seen[p.Key()] {
			continue
		}
		seen[p.Key()] = true
		p.Level = problem.Warn

		// Read-only users must not see the rules, routes and scripts that these problems quote.
		if declared[p.Code] && p.Code != kindNotChecked.code {
			p.Output = problem.Output(strings.ReplaceAll(p.Cause, "\n", "; "))
			p.Cause = ""
		}
		if p.Code == scriptFault {
			p.Fix = "haven doctor"
		}
		p.Fix = "on " + p.Node + ": " + strings.ReplaceAll(p.Fix, "\n", "\non "+p.Node+": ")
		adapted = append(adapted, p)
	}
	return adapted
}

// IsDifference reports whether a problem comes from a comparison of two nodes, so that a change on either node may
// resolve the problem.
func IsDifference(p problem.Problem) bool {
	return slices.ContainsFunc(comparisons, func(c comparison) bool { return c.code == p.Code })
}
