package systemd

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"haven/agents"
	"haven/internal/diag"
	"haven/internal/process"
)

// A member is a unit through which another unit does its work. Debian's postgresql.service, for example, runs
// /bin/true, and the server is postgresql@15-main.service.
//
// Being wanted or required by a unit is not enough: network.target is wanted too, but belongs to the whole machine. A
// member must also end with the unit, or exist only to start the unit, or be started by the unit.
type member struct {
	state
	role role
}

// role is how a member relates to its unit. A higher value is a looser relation.
type role int

const (
	roleRequired role = iota // the member starts and stops with the unit, and must run
	roleOnDemand             // the unit is a socket that starts the member, which need not run but must not fail
	roleTask                 // a timer, a path or one connection starts the member, which must end with the unit
	rolePartOf               // somebody else starts the member, and systemd stops it with the unit
)

// isMonitored reports whether a member's state counts for the health of the resource.
func (m member) isMonitored() bool { return m.role <= roleOnDemand }

// isUnsettled reports whether a monitored member is starting or stopping.
func (m member) isUnsettled() bool { return m.isMonitored() && !m.isSettled() }

// maxMembers bounds the work for a socket with many connections.
const maxMembers = 256

// members returns the members of a unit, recursively. s must come from query or inspect. Units that
// are earlier resources of the group are left out, because they are managed separately. c may be nil.
func (t *session) members(ctx context.Context, s state, c *agents.Call) ([]member, error) {
	all := []member{{s, roleRequired}}
	seen := append(earlierUnits(c), s.ID)
	for i := 0; i < len(all) && len(all) <= maxMembers; i++ {
		parent := all[i]
		if parent.role == rolePartOf {
			continue
		}
		for _, name := range slices.Concat(parent.Dependencies, parent.Activates, parent.ConsistsOf) {
			if slices.Contains(seen, name) || !slices.Contains(resourceTypes, filepath.Ext(name)) {
				continue
			}
			r, isMember := parent.roleOf(name)
			// StopWhenUnneeded= also makes a member, but only a target's units are worth that query.
			if !isMember && !strings.HasSuffix(parent.ID, ".target") {
				continue
			}
			m, err := t.inspect(ctx, name)
			if err != nil {
				return nil, err
			}

			startedByOthers := slices.ContainsFunc(m.StartedBy, func(by string) bool { return !slices.Contains(seen, by) })
			stopsWithTarget := m.StopWhenUnneeded && !startedByOthers
			excluded := m.Load != "loaded" && m.isDown() // an administrator excludes a member by masking it
			if (isMember || stopsWithTarget) && !excluded {
				all = append(all, member{m, max(r, parent.role)})
				seen = append(seen, name)
			}
		}
	}
	return all[1:], nil
}

// queryWithMembers returns the state of a unit, as query does, and its members.
func (t *session) queryWithMembers(ctx context.Context, unit string, c *agents.Call) (s state, members []member, err error) {
	s, err = t.query(ctx, unit)
	if err != nil {
		return s, nil, err
	}
	members, err = t.members(ctx, s, c)
	return s, members, err
}

// anyMemberActive reports whether a monitored member is active. Sockets do not count, because they only listen.
func anyMemberActive(members []member) bool {
	return slices.ContainsFunc(members, func(m member) bool {
		return m.isMonitored() && m.isUp() && !strings.HasSuffix(m.ID, ".socket")
	})
}

// roleOf returns the role of a unit that s names, and whether that role makes the unit a member.
func (s state) roleOf(name string) (r role, member bool) {
	switch {
	case slices.Contains(s.Activates, name) && strings.HasSuffix(s.ID, ".socket") && !strings.Contains(name, "@"):
		return roleOnDemand, true
	case slices.Contains(s.Activates, name):
		return roleTask, true
	case !slices.Contains(s.Dependencies, name):
		return rolePartOf, true
	}
	return roleRequired, slices.Contains(s.ConsistsOf, name) || slices.Contains(s.PropagatesStopTo, name) || slices.Contains(s.TriggeredBy, name)
}

// earlierUnits returns the names that the earlier resources of a group have if they are units.
func earlierUnits(c *agents.Call) (names []string) {
	if c == nil {
		return nil
	}
	for _, r := range c.Earlier {
		if name, err := unitName(strings.TrimPrefix(r.Agent, "systemd:")); err == nil {
			names = append(names, name)
		}
	}
	return names
}

// managedUnits returns a unit and those of its members that get Haven's drop-in.
func managedUnits(s state, members []member) []state {
	all := []state{s}
	for _, m := range members {
		perConnection := m.role == roleTask && strings.Contains(m.ID, "@") && !isTimer(s.ID) // such a unit has a new name each time
		if m.role != rolePartOf && !perConnection {
			all = append(all, m.state)
		}
	}
	return all
}

// agentOf returns the agent for a member, for the steps that concern one unit alone.
func (a *Agent) agentOf(m member) *Agent { return &Agent{units: a.units, unit: m.ID} }

// settle waits until no monitored member is starting or stopping, and updates their states.
func (t *session) settle(ctx context.Context, members []member) error {
	for i, m := range members {
		if !m.isUnsettled() {
			continue
		}
		s, err := t.pollUntil(ctx, t.inspect, m.ID, state.isSettled)
		if err != nil {
			return diag.Errorf("its member %s is %s: %w", m.ID, diag.Own(m.describe()), err)
		}
		members[i].state = s
	}
	return nil
}

// findDeadMember returns a member that should run and does not.
func findDeadMember(members []member) (member, bool) {
	for _, m := range members {
		if !m.isMonitored() || !m.isDown() {
			continue
		}
		switch {
		case m.Active == "failed":
			return m, true
		case m.role != roleRequired, m.ConditionFailed, m.StartAttempted && m.oneshot():
		// The member need not run, or has done its work.
		case !m.StartAttempted && anyMemberActive(members):
			// The member was installed after the start, which is no reason to restart the others.
		default:
			return m, true
		}
	}
	return member{}, false
}

// deadMemberReason says which member should run and does not; empty if there is none.
func (a *Agent) deadMemberReason(ctx context.Context, runner process.Runner, members []member, since time.Time) diag.Message {
	m, found := findDeadMember(members)
	if !found {
		return diag.Message{}
	}
	what := fmt.Sprintf("its member %s is %s", m.ID, m.describe())
	return a.agentOf(m).describeFailure(ctx, runner, what, m.state, since)
}

// awaitMembers completes a start: it returns the members' states once they have started or failed.
func (a *Agent) awaitMembers(ctx context.Context, t *session, s state, c *agents.Call) ([]member, error) {
	members, err := t.members(ctx, s, c)
	if err != nil {
		return nil, err
	}
	if err := t.settle(ctx, members); err != nil {
		return nil, err
	}
	mayExitEarly := func(m member) bool { return m.role == roleRequired && hasNoReadinessSignal(m.state) }
	if !slices.ContainsFunc(members, mayExitEarly) {
		return members, nil
	}
	if err := process.Pause(ctx, minUptime); err != nil {
		return nil, err
	}
	return t.members(ctx, s, c)
}

// stopAll stops a unit and its members, and returns the worst of their reports. Each unit waits for the units that
// systemd would stop before it, because at a shutdown Haven has to ask for stops that ignore the order. Each unit is
// killed on its own, so that a hanging unit does not use up the time of the others.
func (a *Agent) stopAll(ctx, graceful context.Context, c *agents.Call, s state, members []member) agents.Report {
	all := slices.DeleteFunc(append([]member{{s, roleRequired}}, members...), func(m member) bool {
		// systemd would not stop such a member now either. But an earlier attempt may have left its stop incomplete.
		isIncomplete := m.Active == "deactivating" || m.Active == "failed"
		return m.role == rolePartOf && s.isDown() && !isIncomplete
	})
	reports := make([]agents.Report, len(all))
	done := make([]chan struct{}, len(all))
	for i := range done {
		done[i] = make(chan struct{})
	}

	var wg sync.WaitGroup
	for i, m := range all {
		wg.Go(func() {
			defer close(done[i])
			for j, other := range all {
				if j != i && other.stopsBefore(m.state) {
					select {
					case <-done[j]:
					case <-graceful.Done():
					}
				}
			}
			t := a.units.session()
			defer t.close()
			reports[i] = a.agentOf(m).stop(ctx, graceful, t, c)
		})
	}
	wg.Wait()

	rank := map[agents.Outcome]int{agents.Failed: 1, agents.Unable: 2, agents.Unfinished: 3}
	return slices.MaxFunc(reports, func(x, y agents.Report) int {
		if x.Outcome == y.Outcome {
			return len(x.Reason) - len(y.Reason)
		}
		return rank[x.Outcome] - rank[y.Outcome]
	})
}

// stopsBefore reports whether a unit has to stop before another. A socket goes first, whatever its order: the socket
// would start its service again.
func (s state) stopsBefore(other state) bool {
	if slices.Contains(s.Activates, other.ID) {
		return true
	}
	return slices.Contains(s.After, other.ID) && !slices.Contains(other.Activates, s.ID)
}

// checkMembers returns an error if a member of an active unit does not run.
func (a *Agent) checkMembers(ctx context.Context, t *session, s state) error {
	members, err := t.members(ctx, s, nil)
	if reason := a.deadMemberReason(ctx, nil, members, time.Time{}); reason.Cause != "" {
		return diag.Errorf("%s: %s", a.unit, reason)
	}
	return err
}
