package state

import (
	"slices"
	"time"

	"haven/config"
)

// Some settings say what the silence of a node proves: requires, the watchdog, keepalive and deadtime. The coordinator
// may rely on a new value only when the node acts on that value, so a change of such a setting has a Scope.
//
// While the change is pending, a node meets the obligations of both configurations, and the coordinator relies on the
// active one. Once the node has confirmed the change, the node's silence proves what either configuration says, whether
// or not the node learns of the outcome. So a failure at any moment leads to an ordinary failover.
//
// The functions in this file return those obligations.

// addSettings adds the nodes that have to confirm the settings of the next configuration to a scope.
func (s *State) addSettings(scope *Scope, next *config.Cluster) {
	scope.Requires = s.changedRequires(*scope, next)
	for name := range scope.Requires {
		scope.Nodes = slices.Concat(scope.Nodes, s.Groups[name].Spec.Nodes, s.Groups[name].MayRunOnNodes)
	}

	active := &s.Config
	concernsAll := next.Timing() != active.Timing() || next.Watchdog.EffectiveStopTime() < active.Watchdog.EffectiveStopTime()
	for name := range s.Nodes {
		becomesWatchdogFenced := WatchdogFenced(next, name) && !WatchdogFenced(active, name)
		if !active.IsWitness(name) && (concernsAll || becomesWatchdogFenced) {
			scope.Nodes = append(scope.Nodes, name)
		}
	}
}

// changedRequires returns Scope.Requires for the next configuration.
func (s *State) changedRequires(scope Scope, next *config.Cluster) map[string]config.Requires {
	changed := map[string]config.Requires{}
	for _, def := range next.Groups {
		for _, name := range append([]string{def.Name}, scope.Groups[def.Name].Origins...) {
			g := s.Groups[name]
			switch {
			case g == nil || g.Spec.Requires == def.Requires:
			case changed[name] == "" || changed[name] == def.Requires:
				changed[name] = def.Requires
			default:
				// The group is split into groups with different values. No value asks more of the owner than "quorum".
				changed[name] = config.RequiresQuorum
			}
		}
	}
	return changed
}

// nextConfig returns the pending configuration, or else the active one.
func (s *State) nextConfig() *config.Cluster {
	if s.Pending == nil {
		return &s.Config
	}
	return &s.Pending.Config
}

// NextRequires returns what a group requires in the pending configuration, or else in the active one.
func (s *State) NextRequires(g *Group) config.Requires {
	if requires, changes := s.PendingScope().Requires[g.Spec.Name]; changes {
		return requires
	}
	return g.Spec.Requires
}

// LeaseTiming returns the timing by which nodes take their leases.
func (s *State) LeaseTiming() config.Timing {
	return s.Config.Timing().Shorter(s.nextConfig().Timing())
}

// TimingIsChanging reports whether the pending configuration has another keepalive or deadtime.
func (s *State) TimingIsChanging() bool { return s.nextConfig().Timing() != s.Config.Timing() }

// StopTime returns how long after the end of its lease a node may feed its watchdog.
func (s *State) StopTime() time.Duration {
	return min(s.Config.Watchdog.EffectiveStopTime(), s.nextConfig().Watchdog.EffectiveStopTime())
}

// MayBeWatchdogFenced reports whether the other nodes may count a node as off once its watchdog must have expired.
func (s *State) MayBeWatchdogFenced(node string) bool {
	return WatchdogFenced(&s.Config, node) || WatchdogFenced(s.nextConfig(), node)
}
