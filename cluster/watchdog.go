package cluster

import (
	"fmt"
	"slices"
	"time"

	"haven/config"
)

// watchdog is the state of this node's watchdog, which resets the machine unless it is fed
// within its timeout.
type watchdog struct {
	local *localNode

	asked          bool
	timeout        time.Duration // 0 if not armed
	reason         string        // why it is not armed
	fed            Instant       // as in the last Feed effect
	feedingStopped bool          // feeding has stopped, to force a reset
}

// guarded reports whether other nodes may rely on an armed watchdog to end the group, even if
// the watchdog is no longer configured. A group of addresses alone is never guarded. Any other
// is if it has storage, requires quorum or fencing, or if the watchdog is the node's fence
// device: a fenced node must run nothing.
func guarded(g *config.Group, inForce config.Requires, fencesNode bool) bool {
	strict := g.Requires == config.RequiresQuorum || g.Requires == config.RequiresFencing ||
		inForce == config.RequiresQuorum || inForce == config.RequiresFencing
	return !g.AddressesOnly() && (hasStorage(*g) || strict || fencesNode)
}

// needsWatchdog reports whether a group needs the configured watchdog on a node: it has
// storage, or requires fencing by the watchdog. Other groups may run without one, but then
// never surely lapse.
func needsWatchdog(g *config.Group, node string, cfg *config.Cluster) bool {
	return cfg.Watchdog.On() && (hasStorage(*g) || g.Requires == config.RequiresFencing && watchdogFenced(cfg, node))
}

// watchdogFenced reports whether a node is fenced by its own watchdog.
func watchdogFenced(cfg *config.Cluster, node string) bool {
	return slices.ContainsFunc(cfg.Fencing, func(d config.FenceDevice) bool {
		return d.Agent == config.FenceWatchdog && slices.Contains(d.Targets, node)
	})
}

// update arms the watchdog before any exclusive resource can start, and then extends the time
// for which the driver may feed it.
func (w *watchdog) update() {
	ln := w.local
	cfg := ln.replica.conf()
	if w.timeout == 0 {
		n, _ := cfg.Node(ln.node)
		// A watchdog that the previous daemon armed is still running, so take it over at once.
		if !w.asked && (ln.opts.WatchdogOpen || cfg.Watchdog.On() && !n.Witness && ln.replica.log.hasState()) {
			w.asked = true
			ln.emit(Arm{Watchdog: cfg.Watchdog})
		}
		return
	}
	until := w.feedUntil(cfg)
	if w.feedingStopped = w.feedingStopped || w.mustSelfFence(cfg); w.feedingStopped {
		until = ln.now
	}
	// A later deadline can wait. An earlier one cannot: the other nodes are about to rely on it.
	if until.Boot > w.fed.Boot+ln.replica.keepalive()/4 || until.Boot < w.fed.Boot {
		w.fed = until
		ln.emit(Feed{Until: until})
	}
}

// feedUntil returns the end of the node lease plus the stop time while a guarded group runs.
// Otherwise the watchdog is fed for as long as the daemon's loop runs.
func (w *watchdog) feedUntil(cfg *config.Cluster) Instant {
	ln := w.local
	alive := ln.now.Add(3*ln.replica.keepalive() + time.Second)
	fencesNode := watchdogFenced(cfg, ln.node)
	if ln.nodeLease.IsZero() {
		return alive // no node lease in this boot, so no node relies on a reset
	}
	if !ln.hadLog && len(ln.groups) == 0 && !ln.opts.NodeLease.IsZero() {
		return ln.nodeLease // the store is gone, so the previous daemon's groups are unknown
	}
	for lg := range ln.index.services.all() {
		inForce := lg.def.Requires
		if ln.replica.log != nil && ln.replica.log.state.Groups[lg.name] != nil {
			inForce = ln.replica.log.state.Groups[lg.name].Requires
		}
		if guarded(&lg.def, inForce, fencesNode) && (!lg.allStopped() || lg.op != 0) && !ln.survivesLapse(lg) {
			return ln.nodeLease.Add(w.stopTime())
		}
	}
	return alive
}

// stopTime is stop_time on this node. A daemon that the log has not taken in uses the shortest: its store or
// its file may have a longer one for which no coordinator waits any more.
func (w *watchdog) stopTime() time.Duration {
	if !w.local.isIn() {
		return config.MinStopTime
	}
	return w.local.replica.log.state.Config.Watchdog.TimeToStop()
}

// surelyReset reports whether a node has stopped its guarded groups, or else has been reset by its
// watchdog: grace, stop_time and its timeout have passed since lastRenewal. It is the other half of feedUntil.
// stop_time is the longest that the node may be using.
func (c *coordinator) surelyReset(node string) bool {
	ns := c.log.state.Nodes[node]
	if ns == nil || ns.Watchdog == 0 {
		return false
	}
	stopTime := max(c.log.state.Config.Watchdog.TimeToStop(), ns.OldStopTime.Length)
	return c.surelyElapsed(c.lastRenewal(node), c.replica.longestGrace()+stopTime+ns.Watchdog)
}

// oldStopTime is a stop time that a new configuration has shortened. It counts for a node until that
// has applied the entry (decideThaw).
type oldStopTime struct {
	Length time.Duration `json:"length"`
	Index  uint64        `json:"index"` // the newest entry that has shortened it
}

// mustSelfFence reports whether the log wants this boot of the node fenced by its own
// watchdog.
func (w *watchdog) mustSelfFence(cfg *config.Cluster) bool {
	ln := w.local
	if ln.replica.log == nil {
		return false
	}
	ns := ln.replica.log.state.Nodes[ln.node]
	if ns != nil && ns.ResetBoot == ln.opts.Boot {
		return true
	}
	if ns == nil || ns.Boot != ln.opts.Boot || !watchdogFenced(cfg, ln.node) {
		return false
	}
	// Fencing for silence does not count: a node that receives the entry is not silent. Nor
	// does a failure alone: only the coordinator knows whether the node can be spared.
	return ns.Fencing != nil && ns.Fencing.EvenIfOnline
}

// resetsForStop reports whether a failed stop makes a node reset itself instead of blocking the group:
// the node has an armed watchdog, and has run storage that it no longer owns. If the group was taken
// over, the other nodes have relied on that reset already. After a release nothing is at risk yet, so
// the limits for fencing apply: the group must be wanted, quorum must remain, and only one node is
// reset for one cause.
func (c *coordinator) resetsForStop(g *groupState, node string, p *peer, f *FailureReport) bool {
	s := c.log.state
	if !f.Block || f.NeverRan || p.Watchdog == 0 || g.Owner == node || s.frozen(g) || !hasStorage(g.withOldResources()) {
		return false
	}
	if s.node(node).FencedBoot == p.boot || g.Owner != "" && g.mayRunOn(node) {
		return true
	}
	return g.Wanted && !g.Removed && g.Halted == "" && c.required(g) != config.RequiresFencing &&
		s.whyNotFenced(g, node) == "" && c.fencer.keepsQuorumWithout(node)
}

// applyReset records that a node resets itself. The group needs no block: it is not granted while
// that node reports it, nor before the node's silence proves the reset (notElsewhere). An owner that
// has it already must wait for the same proof, before it starts a resource again.
func (s *state) applyReset(n Notice, g *groupState, r *record) Notice {
	s.node(r.Node).ResetBoot = r.Boot
	if g.Owner == "" {
		g.FencedNode = r.Node
	} else {
		g.Unproven = true
	}
	n.Kind, n.Fence = NoticeFencing, FenceDecided
	n.Text = fmt.Sprintf("%s/%s cannot be stopped on %s: %s; %s no longer owns the group, so its watchdog resets it",
		r.Group, r.Failure.Resource, r.Node, r.Failure.Reason, r.Node)
	return n
}

// hasStorage reports whether a group has a resource that two nodes must never use at once.
func hasStorage(g config.Group) bool {
	return slices.ContainsFunc(g.Resources, func(r config.Resource) bool { return r.Exclusive })
}

// disarm closes the watchdog: the daemon ends, and nothing here depends on it.
func (w *watchdog) disarm() {
	if w.timeout > 0 {
		w.timeout = 0
		w.local.emit(Disarm{})
	}
}

// armed records the result of an Arm effect, and reports it to the coordinator at once.
func (w *watchdog) armed(ev WatchdogArmed) {
	ln := w.local
	w.timeout, w.reason = ev.Timeout, ev.Reason
	if ev.Timeout == 0 {
		if ln.replica.conf().Watchdog.Mode == config.WatchdogRequired {
			ln.note(LevelError, NoticeWatchdog, "", "", "the watchdog cannot be armed: %s; groups with storage do not start here", ev.Reason)
		} else if ln.replica.conf().Watchdog.On() {
			ln.note(LevelWarn, NoticeWatchdog, "", "", "there is no watchdog: %s", ev.Reason)
		}
		w.asked = true // the next daemon tries again
	} else {
		ln.note(LevelInfo, NoticeWatchdog, "", "", "the watchdog is armed: it resets this machine %v after this daemon stops feeding it", ev.Timeout)
	}
	ln.replica.observer.contactNow(true)
	ln.touch()
}

// pending reports whether this node does not know yet whether it has a watchdog.
func (w *watchdog) pending() bool {
	ln := w.local
	cfg := ln.replica.conf()
	n, _ := cfg.Node(ln.node)
	return cfg.Watchdog.On() && !n.Witness && w.timeout == 0 && w.reason == ""
}

// lacking reports whether a group must not start here for lack of a watchdog. Other nodes rely
// on the timeout in the log, so the start also waits for that entry.
func (w *watchdog) lacking(g *groupState) bool {
	ln := w.local
	cfg := ln.replica.conf()
	if !needsWatchdog(&g.Group, ln.node, cfg) {
		return false
	}
	ns := ln.replica.log.state.Nodes[ln.node]
	if w.timeout > 0 {
		return ns == nil || ns.Watchdog != w.timeout
	}
	return cfg.Watchdog.Mode == config.WatchdogRequired || w.asked && w.reason == ""
}
