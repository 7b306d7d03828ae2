package cluster

import (
	"slices"
	"time"

	"haven/config"
)

// watchdog is this node's watchdog: the hardware resets the machine when nobody has
// fed it for its timeout.
type watchdog struct {
	asked   bool
	timeout time.Duration // as armed; 0: it is not
	reason  string        // why it is not
	fed     Instant       // until when it may be fed, as last told
	starved bool          // a reset is wanted: it is fed no more
	hadLog  bool          // this daemon has had a log: what ran here has its runner
}

// guarded reports whether the group's safety may rest on the armed watchdog of
// the node that runs it, whatever the configuration has become since it was
// armed: more than addresses, and not taken over by silence alone. Where the
// watchdog is what fences the node, that is everything but addresses: once it
// counts as fenced, nothing may be left there, not even what could not be stopped.
func guarded(g *config.Group, inForce config.Requires, fencesNode bool) bool {
	exclusive := slices.ContainsFunc(g.Resources, func(r config.Resource) bool { return r.Exclusive })
	strict := g.Requires == config.RequiresQuorum || g.Requires == config.RequiresFencing ||
		inForce == config.RequiresQuorum || inForce == config.RequiresFencing
	return !g.AddressesOnly() && (exclusive || strict || fencesNode)
}

// needsWatchdog reports whether a node must not take the group without one, where
// it is required: storage, and what only the watchdog fences. Anything else may
// run without; then the node never surely lapses.
func needsWatchdog(g *config.Group, node string, cfg *config.Cluster) bool {
	return cfg.Watchdog.On() && (slices.ContainsFunc(g.Resources, func(r config.Resource) bool { return r.Exclusive }) ||
		g.Requires == config.RequiresFencing && watchdogFenced(cfg, node))
}

// watchdogFenced reports whether a node is fenced by its own watchdog.
func watchdogFenced(cfg *config.Cluster, node string) bool {
	return slices.ContainsFunc(cfg.Fencing, func(d config.FenceDevice) bool {
		return d.Agent == config.FenceWatchdog && slices.Contains(d.Targets, node)
	})
}

// tendWatchdog arms it before anything exclusive can start here, and says until
// when it may be fed: while this node may run what it runs, while an orderly
// stop is within its budget, and while it runs nothing of the kind.
func (h *host) tendWatchdog() {
	cfg, w := h.replica.conf(), &h.dog
	if w.timeout == 0 {
		n, _ := cfg.Node(h.node)
		// What an earlier daemon armed goes on counting: it is taken over at once.
		if !w.asked && (h.opts.WatchdogOpen || cfg.Watchdog.On() && !n.Witness && h.replica.log.hasState()) {
			w.asked = true
			h.emit(Arm{Watchdog: cfg.Watchdog})
		}
		return
	}
	until := h.feedUntil(cfg)
	if w.starved = w.starved || h.mustSelfFence(cfg); w.starved {
		until = h.now
	}
	if until.Boot > w.fed.Boot+h.replica.keepalive()/4 || w.starved && w.fed.Boot > h.now.Boot {
		w.fed = until
		h.emit(Feed{Until: until})
	}
}

// feedUntil is until when the watchdog may be fed.
func (h *host) feedUntil(cfg *config.Cluster) Instant {
	// The daemon's own life: as long as its loop turns.
	alive := h.now.Add(3*h.replica.keepalive() + time.Second)
	var budget time.Duration
	held, fencesNode := false, watchdogFenced(cfg, h.node)
	if h.hold.IsZero() {
		return alive // in this boot nothing here has had a right to run, and nobody counts on a reset
	}
	if !h.dog.hadLog && len(h.groups) == 0 && !h.opts.Hold.IsZero() {
		return h.hold // the store was taken away: what an earlier daemon has left running is not known
	}
	for _, lg := range h.sorted() {
		inForce := lg.def.Requires
		if h.replica.log != nil && h.replica.log.state.Groups[lg.name] != nil {
			inForce = h.replica.log.state.Groups[lg.name].Requires
		}
		if !guarded(&lg.def, inForce, fencesNode) || lg.allStopped() && lg.op == 0 || h.outlives(lg) {
			continue
		}
		held = true
		budget = max(budget, lg.def.StopBudget())
	}
	if !held {
		return alive
	}
	return h.hold.Add(budget)
}

// mustSelfFence reports whether the log wants this life of this node
// fenced, and its watchdog is what does it.
func (h *host) mustSelfFence(cfg *config.Cluster) bool {
	if h.replica.log == nil {
		return false
	}
	ns := h.replica.log.state.Nodes[h.node]
	if ns == nil || ns.Boot != h.opts.Boot || !watchdogFenced(cfg, h.node) {
		return false
	}
	// Who hears of a shot for its silence is not silent: that one it is spared.
	// A failure alone is not enough: only the coordinator knows whether the node can be spared.
	return ns.Fencing != nil && ns.Fencing.Live
}

// disarm closes the watchdog: the daemon ends, and nothing here depends on it.
func (h *host) disarm() {
	if h.dog.timeout > 0 {
		h.dog.timeout = 0
		h.emit(Disarm{})
	}
}

func (h *host) armed(ev WatchdogArmed) {
	h.dog.timeout, h.dog.reason = ev.Timeout, ev.Reason
	if ev.Timeout == 0 {
		if h.replica.conf().Watchdog.Mode == config.WatchdogRequired {
			h.note("error", "watchdog", "", "", "the watchdog cannot be armed: %s; nothing with storage starts here", ev.Reason)
		} else if h.replica.conf().Watchdog.On() {
			h.note("warn", "watchdog", "", "", "there is no watchdog: %s", ev.Reason)
		}
		h.dog.asked = true // the next daemon tries again
	} else {
		h.note("info", "watchdog", "", "", "the watchdog is armed: it resets this machine %v after the last life sign of this daemon", ev.Timeout)
	}
	h.replica.up.nudge(true)
	h.touch()
}

// watchdogPending reports whether this node does not know yet whether it has a
// watchdog.
func (h *host) watchdogPending() bool {
	cfg := h.replica.conf()
	n, _ := cfg.Node(h.node)
	return cfg.Watchdog.On() && !n.Witness && h.dog.timeout == 0 && h.dog.reason == ""
}

// lacksWatchdog says why a group must not start on this node; empty: it may.
// What others count on is in the log: the start waits until it is there.
func (h *host) lacksWatchdog(g *groupState) bool {
	cfg := h.replica.conf()
	if !needsWatchdog(&g.Group, h.node, cfg) {
		return false
	}
	ns := h.replica.log.state.Nodes[h.node]
	if h.dog.timeout > 0 {
		return ns == nil || ns.Watchdog != h.dog.timeout
	}
	return cfg.Watchdog.Mode == config.WatchdogRequired || h.dog.asked && h.dog.reason == ""
}

// stopBudget counts what the node's life may still know of earlier
// configurations: it may not have heard of this one.
func (s *state) stopBudget(node string) time.Duration {
	b := s.node(node).Budget
	for _, g := range s.Groups {
		if all := g.everything(); slices.Contains(g.Group.Nodes, node) || slices.Contains(g.Ran, node) || g.Owner == node {
			b = max(b, all.StopBudget())
		}
	}
	return b
}
