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
	// surveyMaxAge is how long a Surveyor keeps what is costly to find out, unless it sees a sign of a change.
	surveyMaxAge = 10 * time.Minute
	// firstSurveyMaxAge replaces surveyMaxAge after a new configuration, whose services may not have started yet.
	firstSurveyMaxAge = time.Minute
	// freshFault is for how long a new fault is likely to be repaired at any moment.
	freshFault = time.Minute
	// surveyTimeout is the timeout of one program. Nobody waits for a survey, and a slow machine is not a broken one.
	surveyTimeout = 20 * time.Second
	// surveyAttempts is how many surveys in a row may time out before that is reported. One or two timeouts are normal
	// on a busy machine.
	surveyAttempts = 3
)

// Surveyor repeats the checks and comparisons that endanger a failover to this node, for the status. While
// nothing changes and nothing is wrong, it runs no program, except those of container engines and of some agents. The
// zero value is ready for use. It is not safe for concurrent use.
type Surveyor struct {
	cluster  *config.Cluster
	expires  time.Time // of all that is costly
	found    time.Time // when a check last began to report a fault
	timeouts int       // of consecutive surveys
	hanging  string    // the program that has caused the last timeout

	// A survey replaces these maps, and never modifies them.
	faults   map[problem.Code][]problem.Problem
	facts    map[string]string
	costly   map[string]string // the facts of imageFacts
	ports    map[string]string // the facts of addPortFacts
	firewall firewallCache
}

// Survey examines m, which must be a new Machine with a Cluster. If recheck is set, it also renews the facts that are
// costly to collect. If a program times out, the previous results are kept.
func (s *Surveyor) Survey(ctx context.Context, m *Machine, recheck bool) {
	limitPrograms(m, surveyTimeout)
	next := *s
	next.collect(ctx, m, recheck)
	switch {
	case ctx.Err() != nil:
	case len(m.hanging) > 0:
		s.timeouts++
		s.hanging = m.hanging[0]
	default:
		*s = next
		s.timeouts = 0
	}
}

// collect renews what is cheap or due.
func (s *Surveyor) collect(ctx context.Context, m *Machine, recheck bool) {
	now := time.Now()
	due := true
	switch {
	case m.Cluster != s.cluster:
		*s = Surveyor{cluster: m.Cluster, expires: now.Add(firstSurveyMaxAge)}
	case now.After(s.expires):
		s.expires = now.Add(surveyMaxAge)
	default:
		due = false
	}

	// An element of a firewall's set can expire unnoticed, and that expiry may resolve the reported problem.
	if recheck || s.reportsFirewall() {
		s.firewall = firewallCache{}
	}
	var rulesChanged bool
	s.firewall, rulesChanged = s.firewall.renew(m, due)
	s.firewall.attach(m)

	if due || rulesChanged {
		s.ports = map[string]string{}
		addPortFacts(ctx, m, s.ports)
	}
	if due || recheck && len(s.costly) > 0 {
		s.costly = map[string]string{}
		imageFacts(ctx, m, s.costly)
	}
	s.facts = maps.Clone(s.costly)
	maps.Copy(s.facts, s.ports)
	hookFacts(m, s.facts)
	userFacts(ctx, m, s.facts)

	s.runChecks(ctx, m, due)
	if m.runFailed {
		s.firewall = firewallCache{} // a program that could not run must not pass for a firewall that is off
	}
}

// runChecks renews the faults: all if due is set, and otherwise those that are cheap or reported.
func (s *Surveyor) runChecks(ctx context.Context, m *Machine, due bool) {
	previous := s.faults
	s.faults = map[problem.Code][]problem.Problem{}
	for _, c := range append(slices.Clip(checks), agentRisks) {
		isReported := len(previous[c.code]) > 0 // the repair of a reported fault should be noticed soon
		if c.code.Kind().EndangersFailover && (due || c.cheap || isReported) {
			s.faults[c.code] = c.run(ctx, m.affectedBy(c))
		}
		if len(s.faults[c.code]) == 0 {
			delete(s.faults, c.code)
		} else if !isReported {
			s.found = time.Now()
		}
	}
}

// HasFreshFault reports whether the next survey should follow soon, because a check has just found a fault.
func (s *Surveyor) HasFreshFault() bool { return len(s.faults) > 0 && time.Since(s.found) < freshFault }

// reportsFirewall reports whether the previous survey has found a fault in the firewall.
func (s *Surveyor) reportsFirewall() bool {
	return slices.ContainsFunc(checks, func(c check) bool { return c.readsFirewall && len(s.faults[c.code]) > 0 })
}

// Facts returns the facts of the newest survey, for the other nodes. They are never modified.
func (s *Surveyor) Facts() map[string]string { return s.facts }

// Problems returns what endangers a failover to node, for the status: the node's faults, and the facts in which the
// node differs from a group's owner. A fact that both nodes share cannot matter, since the group works on its owner.
// ownerOf returns the name and the Facts of a group's owner, or the zero value.
func (s *Surveyor) Problems(node string, ownerOf func(group string) control.Diagnosis) []problem.Problem {
	var found []problem.Problem
	for _, code := range slices.Sorted(maps.Keys(s.faults)) {
		for _, p := range s.faults[code] {
			p.Headline = "on " + node + ", " + p.Headline
			found = append(found, p)
		}
	}
	if s.timeouts >= surveyAttempts { // missing evidence must warn
		found = append(found, timedOut.complete(node, problem.Problem{
			Subject:  problem.Subject{Part: s.hanging},
			Headline: fmt.Sprintf("%s cannot be checked: %s did not respond within %s", node, s.hanging, surveyTimeout),
			Fix:      "find out why " + s.hanging + " hangs",
		}))
	}

	own := control.Diagnosis{Node: node, Facts: s.facts}
	for _, key := range slices.Sorted(maps.Keys(s.facts)) {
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
		if declared[p.Code] {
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
