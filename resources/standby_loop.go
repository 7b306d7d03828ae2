package resources

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"haven/agents"
	"haven/config"
)

// standbyInterval is the interval at which standby settings are reapplied, in case they were undone.
const standbyInterval = 10 * time.Second

// standbyLoop applies the standby settings of stopped resources, and retires them when they
// leave this node's configuration. The settings stay when the daemon exits.
type standbyLoop struct {
	View
	node string
	log  *slog.Logger

	// Provided by the Manager.
	idle       <-chan struct{}
	hasStandby func(config.Resource) bool
	standBy    func(ctx context.Context, group string, r config.Resource) (bool, error)
	recorded   func() ([]standbyResource, error)
	retire     func(context.Context, standbyResource) (bool, error)

	lastErrors map[string]string // the last error per resource, logged once
}

func (m *Manager) standbyLoop(v View) *standbyLoop {
	return &standbyLoop{
		View: v, node: m.options.Node, log: m.options.Log,
		idle: m.standbys.idle, standBy: m.standBy, recorded: m.readStandbyRecords, retire: m.retire,
		hasStandby: func(r config.Resource) bool { return agents.StandbyOf(m.agent(r.Agent), r) != nil },
		lastErrors: map[string]string{},
	}
}

// run reacts to configuration changes and stopped resources until the context ends.
func (s *standbyLoop) run(ctx context.Context) {
	var seen *config.Cluster
	var wanted, recorded []standbyResource
	var again <-chan time.Time // not reset by unrelated changes
	due := true
	for ctx.Err() == nil {
		changed := s.Changed()
		if c, _ := s.Config(); c != seen {
			seen = c
			wanted = s.wanted(c)
			due = true
		}
		if due {
			if seen != nil {
				// Read the records each time, because a stop also writes one.
				recorded = s.reconcile(ctx, wanted, s.removed(wanted))
			}
			again = nil
			if len(wanted)+len(recorded) > 0 {
				again = time.After(standbyInterval)
			}
		}

		select {
		case <-again:
			due = true
		case <-s.idle:
			due = true
		case <-changed:
			due = false // unless the configuration changed
		case <-ctx.Done():
		}
	}
}

// wanted returns this node's configured resources that need standby work.
func (s *standbyLoop) wanted(c *config.Cluster) (all []standbyResource) {
	for _, g := range c.Groups {
		if !slices.Contains(g.Nodes, s.node) {
			continue
		}
		for _, r := range g.Resources {
			if s.hasStandby(r) {
				all = append(all, standbyResource{Group: g.Name, Resource: r})
			}
		}
	}
	return all
}

// removed returns the recorded resources that are no longer configured, or now use another agent.
func (s *standbyLoop) removed(wanted []standbyResource) []standbyResource {
	all, err := s.recorded()
	s.logOnce("", err, "cannot read the list of standby resources; their settings may stay on this node")
	return slices.DeleteFunc(all, func(x standbyResource) bool {
		return slices.ContainsFunc(wanted, func(w standbyResource) bool {
			return keyOf(w) == keyOf(x) && w.Resource.Agent == x.Resource.Agent
		})
	})
}

func keyOf(s standbyResource) string { return agents.Key(s.Resource.IDIn(s.Group)) }

// reconcile applies the wanted resources, retires the obsolete ones, and returns those still to
// retire. Applying first avoids a gap in settings that both need.
func (s *standbyLoop) reconcile(ctx context.Context, wanted, recorded []standbyResource) (remaining []standbyResource) {
	blocked := func(w standbyResource) bool {
		return slices.ContainsFunc(recorded, func(x standbyResource) bool { return keyOf(x) == keyOf(w) })
	}
	var later []standbyResource
	for _, w := range wanted {
		if blocked(w) {
			later = append(later, w)
			continue
		}
		s.apply(ctx, w)
	}

	for _, x := range recorded {
		done, err := s.retire(ctx, x)
		if ctx.Err() != nil {
			return recorded
		}
		s.logOnce("retire "+keyOf(x), err, "cannot undo the standby settings of a removed resource",
			"group", x.Group, "resource", x.Resource.Name)
		if !done || err != nil {
			remaining = append(remaining, x)
		}
	}

	recorded = remaining
	for _, w := range later {
		if !blocked(w) {
			s.apply(ctx, w)
		}
	}
	return remaining
}

func (s *standbyLoop) apply(ctx context.Context, w standbyResource) {
	if s.Frozen(w.Group) {
		return // an operator may have undone the settings on purpose
	}
	done, err := s.standBy(ctx, w.Group, w.Resource)
	if ctx.Err() != nil || !done {
		return // an operation may have interrupted the call
	}
	s.logOnce(keyOf(w), err, "cannot apply the standby settings of a stopped resource",
		"group", w.Group, "resource", w.Resource.Name)
}

// logOnce logs an error unless it repeats the previous one.
func (s *standbyLoop) logOnce(what string, err error, text string, attrs ...any) {
	if err == nil {
		delete(s.lastErrors, what)
		return
	}
	if s.lastErrors[what] != err.Error() {
		s.lastErrors[what] = err.Error()
		s.log.Warn(text, append(attrs, "error", err)...)
	}
}
