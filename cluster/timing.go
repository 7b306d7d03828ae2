package cluster

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/config"
)

// keepalive and deadtime have four uses, and each relies on the one before it being no longer:
//
//	useBeats    how often the coordinator beats, and how long its leader lease lasts
//	useSilence  when a node misses its coordinator, and how long it promises not to vote
//	useLease    how long a node lease lasts; it must outlast an election
//	useWait     how long a coordinator waits for a silent node; it must outlast that node's lease
//
// So a new timing comes into force one use at a time: a longer one from the last use to the first,
// a shorter one from the first to the last. Each step is an entry, and waits until every node that is
// in has confirmed the step before. Two nodes are then at most one step apart, also when they have lost
// each other, and the order holds between them. No lease or deadline is ever taken back.

// use is one of the four uses of a timing.
type use int

const (
	useBeats use = iota
	useSilence
	useLease
	useWait
	uses
)

// times is what one use needs.
type times struct {
	config.Timing
	// Promise is deadtime less a keepalive. It is kept by itself, because a longer keepalive makes it shorter.
	Promise time.Duration `json:"p"`
}

func timesOf(c *config.Cluster) times { return times{c.Timing(), c.Deadtime - c.Keepalive} }

// longest returns the longer of each time.
func (t times) longest(o times) times {
	return times{config.Timing{Keepalive: max(t.Keepalive, o.Keepalive), Deadtime: max(t.Deadtime, o.Deadtime)}, max(t.Promise, o.Promise)}
}

// timing is the timing in use. The configuration has the one that is wanted.
type timing struct {
	Index uint64 `json:"i,omitempty"` // of the newest step or new goal; 0: it has never changed
	Short times  `json:"s"`
	// During a change the last LongUses uses have Long.
	Long     times `json:"l,omitzero"`
	LongUses use   `json:"n,omitempty"`
}

// of returns the times of a use.
func (t timing) of(u use) times {
	if u >= uses-t.LongUses {
		return t.Long
	}
	return t.Short
}

// toward returns the timing after the next step, without its index. If some times get longer and
// others shorter, the longer ones come first.
func (t timing) toward(goal times) timing {
	shorter := t.Short.longest(goal) == t.Short
	switch {
	case t.LongUses == 0 && shorter:
		return timing{Short: goal, Long: t.Short, LongUses: uses - 1}
	case t.LongUses == 0:
		return timing{Short: t.Short, Long: t.Short.longest(goal), LongUses: 1}
	case shorter && t.LongUses == 1:
		return timing{Short: t.Short}
	case shorter:
		return timing{Short: t.Short, Long: t.Long, LongUses: t.LongUses - 1}
	case t.LongUses == uses-1:
		return timing{Short: t.Long}
	}
	return timing{Short: t.Short, Long: t.Long, LongUses: t.LongUses + 1}
}

// is reports whether all uses have the timing of a configuration.
func (t timing) is(c *config.Cluster) bool { return t.LongUses == 0 && t.Short == timesOf(c) }

// timing returns the timing in use.
func (s *state) timing() timing {
	if s.Timing.Index == 0 {
		return timing{Short: timesOf(&s.Config)}
	}
	return s.Timing
}

// retiming reports whether a change of timing is under way.
func (s *state) retiming() bool { return !s.timing().is(&s.Config) }

// keepTiming is called before a configuration comes into force. The timing in use stays as it is.
func (s *state) keepTiming(index uint64, next *config.Cluster) {
	if t := s.timing(); !t.is(next) {
		t.Index = index
		s.Timing, s.OldRaceUnit = t, s.raceUnit()
	}
}

// applyTiming takes the next step, unless the record is about an earlier one.
func (s *state) applyTiming(n Notice, index uint64, r *record) (Notice, bool) {
	if !s.retiming() || s.Timing.Index != r.Prev {
		return n, false
	}
	s.Timing = s.Timing.toward(timesOf(&s.Config))
	if s.Timing.Index = index; !s.retiming() {
		n.Text = s.Config.Timing().String() + " are in force"
	}
	return n, true
}

// toldTiming is the newest timing that another node has named.
type toldTiming struct {
	timing
	lineage string
}

// timing returns the timing in use. A node whose log is behind has it from the other nodes: it may
// have been out during a change, or its store may have gone back. It must not promise less than its
// coordinator counts on, nor take a longer lease.
func (r *replica) timing() timing {
	if r.log != nil && r.told.Index > r.log.known() && r.told.lineage == r.id.Lineage && !r.active() {
		return r.told.timing
	}
	if s := r.known(); s != nil {
		return s.timing()
	}
	return timing{Short: timesOf(&r.file)}
}

// tellTiming adds a timing that has ever changed to a message. Of the messages that are exchanged
// at rest, only the beat needs it.
func (r *replica) tellTiming(m *Message) {
	if t := r.timing(); t.Index > 0 && m.Answer == nil && m.Echo == nil && (m.Raft == nil || !r.log.follows()) {
		m.Timing = t
	}
}

// learnTiming takes note of the timing in a message of this lineage.
func (r *replica) learnTiming(m *Message) {
	t := m.Timing
	if r.log == nil || m.Lineage != r.id.Lineage || min(t.of(useBeats).Keepalive, t.of(useWait).Keepalive) < config.MinKeepalive {
		return
	}
	if t.Index > r.told.Index || m.Lineage != r.told.lineage || m.Beat != nil && m.Beat.Term >= r.log.term() {
		r.stale = r.stale || t != r.told.timing
		r.told = toldTiming{t, m.Lineage}
	}
}

// beatInterval is how often this node sends beats or Hellos.
func (r *replica) beatInterval() time.Duration { return r.timing().of(useBeats).Keepalive }

// keepalive is k: the longest time between two beats of any coordinator.
func (r *replica) keepalive() time.Duration { return r.timing().of(useSilence).Keepalive }

// deadtime is the silence after which this node does without its coordinator, or its one peer.
func (r *replica) deadtime() time.Duration { return r.timing().of(useSilence).Deadtime }

// promise is how long a voter refuses its vote after it has answered a beat.
func (r *replica) promise() time.Duration { return r.timing().of(useSilence).Promise }

// pace is p: the time for a step of an election.
func (r *replica) pace() time.Duration { return r.timing().of(useSilence).Pace() }

// gap is the longest time between two Steps that does not count as a pause.
func (r *replica) gap() time.Duration { return r.pace() * 5 / 4 }

// grace is how long this node's lease lasts after its newest echoed send time.
func (r *replica) grace() time.Duration { return r.timing().of(useLease).Grace(r.slack()) }

// longestGrace is the longest grace that any node may be using.
func (r *replica) longestGrace() time.Duration { return r.timing().of(useWait).Grace(r.slack()) }

// longestDeadtime is the deadtime that belongs to it: after that a coordinator takes a node for silent.
func (r *replica) longestDeadtime() time.Duration { return r.timing().of(useWait).Deadtime }

// initdead is the deadtime of a node that this daemon has never heard.
func (r *replica) initdead() time.Duration { return max(r.conf().Initdead, r.longestDeadtime()) }

// warntime is the silence after which a node is late. The configured one may not fit the beats yet.
func (r *replica) warntime() time.Duration {
	if !r.timing().is(r.conf()) {
		return r.longestDeadtime() / 2
	}
	return r.conf().Warntime
}

// slack is the allowance for an election's own work. It is four commits of the slowest
// voter's store, and at least 100 ms. The commit time is the 99th percentile, measured when
// the cluster was formed.
func (r *replica) slack() time.Duration {
	var slow time.Duration
	if r.log != nil {
		slow = r.log.state.StoreDelay
	}
	return max(config.Slack, 4*slow)
}

// leaseRenewed is called when an echo has set the end of the node lease. That confirms the timing in
// use: a longer lease has begun, or nothing is left of an earlier one that a shorter would not cover.
func (ln *localNode) leaseRenewed() {
	if t := ln.replica.timing(); t != ln.leaseTiming {
		ln.leaseTiming = t
		if ln.confirmedTiming() > 0 {
			ln.touch()
			if ln.replica.lead == nil {
				ln.answer()
			}
		}
	}
}

// confirmedTiming returns the step of a change that this node confirms, or 0.
func (ln *localNode) confirmedTiming() uint64 {
	if l := ln.replica.log; l.hasState() && l.state.retiming() && l.state.Timing == ln.leaseTiming {
		return ln.leaseTiming.Index
	}
	return 0
}

// leaseTooLong reports whether this node has a lease that no coordinator would wait for. No change
// waits for a node that is out, so it may have one from before. It is not taken in until that is over.
func (ln *localNode) leaseTooLong() bool {
	return !ln.nodeLease.IsZero() && !ln.surelyElapsed(ln.nodeLease.Add(-ln.replica.longestGrace()), 0)
}

const aboutTiming = "timing"

// decideTiming proposes the next step of a change once all nodes have confirmed the last.
func (c *coordinator) decideTiming() {
	if s := c.log.state; s.retiming() && len(c.timingWaitsFor()) == 0 && !c.pending(aboutTiming) {
		c.proposeOnce(aboutTiming, record{Kind: recordTiming, Prev: s.Timing.Index})
	}
}

// timingWaitsFor returns the nodes that are in, and have not confirmed the newest step. Silence is no
// excuse: such a node may be running groups, or deciding alone, by the timing that it knows.
func (c *coordinator) timingWaitsFor() []string {
	s := c.log.state
	return slices.DeleteFunc(sortedKeys(s.Nodes), func(node string) bool {
		ns, p := s.Nodes[node], c.peers[node]
		return !ns.In || p != nil && ns.isIn(p.boot, p.start) && p.Timing == s.Timing.Index
	})
}

// TimingChange is a change of keepalive and deadtime that is under way.
type TimingChange struct {
	Keepalive int64 `json:"keepalive_ms"` // as configured
	Deadtime  int64 `json:"deadtime_ms"`  // as configured
	// DeadtimeInUse is how long a node must be silent meanwhile before it counts as lost.
	DeadtimeInUse int64 `json:"deadtime_in_use_ms"`
	// WaitsFor lists the nodes that have not confirmed the newest step.
	WaitsFor []string `json:"waits_for,omitempty"`
}

// timingChange returns the change that is under way, or nil.
func (c *coordinator) timingChange() *TimingChange {
	s := c.log.state
	if !s.retiming() {
		return nil
	}
	return &TimingChange{Keepalive: s.Config.Keepalive.Milliseconds(), Deadtime: s.Config.Deadtime.Milliseconds(),
		DeadtimeInUse: c.replica.longestDeadtime().Milliseconds(), WaitsFor: c.timingWaitsFor()}
}

// previewTiming says when the timing of the next configuration would count, if it is another one.
func (c *coordinator) previewTiming(next *config.Cluster) []Transition {
	s, goal := c.log.state, next.Timing()
	if s.Config.Timing() == goal {
		return nil
	}
	text := fmt.Sprintf("%s replace %s, and no group is touched; they count as soon as every node has confirmed them", goal, s.Config.Timing())
	if left := c.replica.longestGrace() - goal.Grace(c.replica.slack()); left >= time.Second {
		text += fmt.Sprintf(", in about %s: the present leases must run out first", config.Span(left.Round(time.Second)))
	}
	away := slices.DeleteFunc(sortedKeys(s.Nodes), func(node string) bool { return !s.Nodes[node].In || !c.isSilent(node) })
	if len(away) > 0 {
		text += fmt.Sprintf("; but not before %s is back, or confirmed to be off", strings.Join(away, " and "))
	}
	return []Transition{{What: TransitionTiming, Text: text}}
}

// announceTiming emits Timing when it has changed.
func (c *Core) announceTiming() {
	if now := c.Timing(); now != c.timing {
		c.timing = now
		c.emit(now)
	}
}

// Timing returns the times that the driver must use now; see the effect Timing.
func (c *Core) Timing() Timing {
	return Timing{Keepalive: c.replica.keepalive(), Deadtime: c.replica.deadtime(), Grace: c.replica.grace()}
}
