package simulation

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
)

// watchdog resets its machine when it is not fed. It counts in hardware, at the
// machine's own rate.
type watchdog struct {
	missing    bool          // the machine has none
	round      time.Duration // the driver rounds timeouts up to multiples of this
	pauses     bool          // it pauses with the machine, which is virtual
	unreliable bool          // a daemon that arms the device finds that it may never reset the node
	slow       bool          // it takes twice the timeout that it reports
	broken     bool          // it never resets the machine

	open       bool
	timeout    time.Duration
	fedAt      time.Duration // true time
	resumedAt  time.Duration // when it last continued after a pause
	until      clock.Instant // the newest Feed of the daemon that feeds it
	starved    bool          // it is being tested
	unfedAt    time.Duration // what fedAt was before the death of a daemon postponed the reset, or 0
	generation uint64        // incremented when it is opened or closed
}

// defaultWatchdogTimeout is the driver's default.
const defaultWatchdogTimeout = 15 * time.Second

// armWatchdog opens the watchdog, feeds it once and answers.
func (n *node) armWatchdog(c config.Watchdog) {
	g := &n.watchdog
	d := n.daemon
	if g.missing {
		n.deliverSoon(protocol.WatchdogArmed{Reason: "there is no " + c.Device})
		return
	}
	if g.unreliable {
		n.disarmWatchdog() // it may be inherited
		n.deliverSoon(protocol.WatchdogArmed{Reason: c.Device + " may never reset the node", OnlyUnreliable: true})
		return
	}
	d.feedsWatchdog = true
	timeout := c.Timeout
	if timeout <= 0 {
		timeout = defaultWatchdogTimeout
	}
	timeout = g.rounded(timeout)
	if g.open {
		timeout = g.timeout // the others rely on the timeout of the previous daemon
	} else {
		n.w.tracef("%s arms its watchdog, %s", n.name, timeout)
	}
	// Reopening does not postpone the reset if feeding had already ended; see inheritWatchdog.
	if !g.open || !n.clocks().Reached(g.until) {
		g.fedAt = n.w.now
	}
	g.open = true
	g.timeout = timeout
	g.generation++
	n.deliverSoon(protocol.WatchdogArmed{Timeout: timeout, Pausable: g.pauses})
	n.scheduleWatchdogTick(min(timeout/4, max(g.fedAt+unscale(timeout, n.clock.rawRate)-n.w.now, 0)))
}

// closeWatchdog is the end of a daemon that has not disarmed the watchdog. The kernel feeds the device then. A daemon that
// was running after its deadline has lowered the timeout to what remains, but one that hung has not.
func (n *node) closeWatchdog() {
	g := &n.watchdog
	if !g.open || !n.daemon.feedsWatchdog || n.suspended {
		return
	}
	if !n.clocks().Reached(g.until) {
		g.fedAt = n.w.now
	} else if n.daemon.paused || g.starved {
		g.unfedAt = g.fedAt
		g.fedAt = n.w.now
	}
}

// inheritWatchdog is the first step of a new daemon. It restores the time of a reset that closeWatchdog has postponed,
// but the shortest timeout is a second.
func (n *node) inheritWatchdog() {
	g := &n.watchdog
	if !g.open || g.unfedAt == 0 {
		return
	}
	inOneSecond := n.w.now + time.Second - unscale(g.timeout, n.clock.rawRate)
	g.fedAt = min(g.fedAt, max(g.unfedAt, inOneSecond))
	g.unfedAt = 0
	g.generation++
	n.scheduleWatchdogTick(0)
}

// starveWatchdog handles a Starve: the daemon feeds for the last time, and keeps the timeout.
func (n *node) starveWatchdog() {
	g := &n.watchdog
	if !n.clocks().Reached(g.until) {
		g.fedAt = n.w.now
	}
	g.until = n.clocks()
	g.starved = true
}

// feedWatchdog handles a Feed: the daemon may feed from now until the deadline.
func (n *node) feedWatchdog(until clock.Instant) {
	g := &n.watchdog
	if !g.open || !n.daemon.feedsWatchdog {
		n.w.violate("contract", "%s feeds a watchdog it has not opened", n.name)
		return
	}
	g.until = until
	g.starved = false
	if !n.clocks().Reached(until) {
		g.fedAt = n.w.now
	}
}

// hastenWatchdog handles a Reset: the daemon feeds for the last time, with a short timeout.
func (n *node) hastenWatchdog() {
	g := &n.watchdog
	if !n.clocks().Reached(g.until) && g.timeout > g.rounded(config.ShortWatchdogTimeout) {
		g.timeout = g.rounded(config.ShortWatchdogTimeout)
		g.fedAt = n.w.now
		g.generation++
		n.scheduleWatchdogTick(0)
	}
	n.feedWatchdog(n.clocks())
}

// rounded returns the timeout that the driver makes of a requested one.
func (g *watchdog) rounded(timeout time.Duration) time.Duration {
	round := max(g.round, time.Second)
	return (timeout + round - 1) / round * round
}

// disarmWatchdog closes the watchdog cleanly.
func (n *node) disarmWatchdog() {
	if n.watchdog.open {
		n.w.tracef("%s closes its watchdog", n.name)
	}
	n.watchdog.open = false
	n.watchdog.generation++
}

func (n *node) scheduleWatchdogTick(d time.Duration) {
	n.w.push(d, event{kind: evWatchdog, node: n, generation: n.watchdog.generation})
}

// watchdogTick feeds the watchdog if the daemon may, or resets the machine when it
// expires.
func (n *node) watchdogTick(e *event) {
	g := &n.watchdog
	w := n.w
	paused := n.suspended && g.pauses
	if !n.powered || !g.open || e.generation != g.generation || paused {
		return
	}
	if n.responsive() && n.daemon.feedsWatchdog && !n.clocks().Reached(g.until) {
		g.fedAt = w.now
	}
	left := g.fedAt + unscale(g.timeout, n.clock.rawRate) - w.now
	switch {
	case g.broken:
		left = g.timeout
	case g.slow:
		left += g.timeout
	}
	if left > 0 {
		n.scheduleWatchdogTick(min(left, g.timeout/4))
		return
	}
	w.tracef("%s is reset by its watchdog", n.name)
	w.rules.recordDisturbance()
	_ = n.powerOff()
	n.bootLater(w.between(10*time.Second, 30*time.Second))
}

// resumeWatchdog credits a pause to a watchdog that paused with its machine.
func (n *node) resumeWatchdog(pause time.Duration) {
	if n.watchdog.open && n.watchdog.pauses {
		n.watchdog.fedAt += pause
		if n.watchdog.unfedAt > 0 {
			n.watchdog.unfedAt += pause
		}
		n.watchdog.resumedAt = n.w.now
		n.scheduleWatchdogTick(0)
	}
}

// deliverSoon gives the daemon an event a moment later, unless it has restarted.
func (n *node) deliverSoon(ev protocol.Event) {
	generation := n.daemon.generation
	n.w.push(n.w.between(time.Millisecond, 10*time.Millisecond), event{kind: evNodeFunc, node: n, fn: func() {
		if n.runsDaemon(generation) {
			n.deliver(ev)
		}
	}})
}

// watchdog is the command that configures a machine's watchdog.
func (c *command) watchdog() error {
	n, err := c.node()
	if err != nil {
		return err
	}
	for len(c.words) > 0 {
		word := c.next()
		round, ok := strings.CutPrefix(word, "round=")
		switch {
		case ok:
			n.watchdog.round, err = time.ParseDuration(round)
			if err != nil {
				return err
			}
		case word == "none":
			n.watchdog.missing = true
		case word == "ok":
			n.watchdog.missing = false
			n.watchdog.slow = false
			n.watchdog.broken = false
			n.watchdog.unreliable = false
		case word == "unreliable":
			n.watchdog.unreliable = true
		case word == "slow":
			n.watchdog.slow = true
		case word == "broken":
			n.watchdog.broken = true
		case word == "pauses":
			n.watchdog.pauses = true
		default:
			return fmt.Errorf("a watchdog is none, ok, pauses, slow, broken, unreliable or round=D; not %q", word)
		}
	}
	return nil
}

// unfencedDevice is a disk that nothing fences, even if it follows storage that fences itself.
const unfencedDevice = "/dev/unfenced"

func isOnUnfencedDevice(r config.Resource) bool { return slices.Contains(r.Args, unfencedDevice) }

// hasSharedDiskOf reports whether the node has storage of the group that would take its writes after a pause, whatever
// another node has done meanwhile.
func (n *node) hasSharedDiskOf(g *groupState) bool {
	fencesItself := slices.ContainsFunc(g.def.Resources, func(r config.Resource) bool { return r.SelfFencing })
	return slices.ContainsFunc(n.resources, func(r *resource) bool {
		unfenced := r.def.Exclusive && !r.def.SelfFencing && (!fencesItself || isOnUnfencedDevice(r.def))
		return unfenced && r.present() && r.groupInForce() == g.name
	})
}

// watchdogs is the query for the newest test of each watchdog.
func (p *player) watchdogs(words []string) error {
	s, err := p.state(words)
	if err != nil {
		return err
	}
	for _, n := range s.Nodes {
		if n.WatchdogTest != nil {
			p.printf("%s", n.WatchdogTest.Describe(n.Name))
		}
		if n.FailedWatchdogTest != nil {
			p.printf("  the failure stands: %s", n.FailedWatchdogTest.Outcome)
		}
	}
	return nil
}
