package consensus

import (
	"time"

	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
)

// toldTiming is the newest timing that another node has named.
type toldTiming struct {
	state.Timing
	lineage string
}

// Timing returns the timing in use. A node whose log is behind has it from the other nodes: it may
// have been out during a change, or its store may have gone back. It must not promise less than its
// coordinator counts on, nor take a longer lease.
func (r *Member) Timing() state.Timing {
	if r.Log != nil && r.told.Index > r.Log.Known() && r.told.lineage == r.ID.Lineage && !r.Active() {
		return r.told.Timing
	}
	if s := r.Known(); s != nil {
		return s.EffectiveTiming()
	}
	return state.Timing{Short: state.TimesOf(&r.File)}
}

// tellTiming adds a timing that has ever changed to a message. Of the messages that are exchanged
// at rest, only the beat needs it.
func (r *Member) tellTiming(m *protocol.Message) {
	if t := r.Timing(); t.Index > 0 && m.Answer == nil && m.Echo == nil && (m.Raft == nil || !r.Log.follows()) {
		m.Timing = t
	}
}

// LearnTiming takes note of the timing in a message of this lineage.
func (r *Member) LearnTiming(m *protocol.Message) {
	t := m.Timing
	if r.Log == nil || m.Lineage != r.ID.Lineage || min(t.Of(state.UseHeartbeats).Keepalive, t.Of(state.UseWait).Keepalive) < config.MinKeepalive {
		return
	}
	if t.Index > r.told.Index || m.Lineage != r.told.lineage || m.Heartbeat != nil && m.Heartbeat.Term >= r.Log.Term() {
		r.Stale = r.Stale || t != r.told.Timing
		r.told = toldTiming{t, m.Lineage}
	}
}

// BeatInterval is how often this node sends beats or Hellos.
func (r *Member) BeatInterval() time.Duration { return r.Timing().Of(state.UseHeartbeats).Keepalive }

// Keepalive is k: the longest time between two beats of any coordinator.
func (r *Member) Keepalive() time.Duration { return r.Timing().Of(state.UseSilence).Keepalive }

// Deadtime is the silence after which this node does without its coordinator, or its one peer.
func (r *Member) Deadtime() time.Duration { return r.Timing().Of(state.UseSilence).Deadtime }

// promise is how long a voter refuses its vote after it has answered a beat.
func (r *Member) promise() time.Duration { return r.Timing().Of(state.UseSilence).Promise }

// Pace is p: the time for a step of an election.
func (r *Member) Pace() time.Duration { return r.Timing().Of(state.UseSilence).Pace() }

// Gap is the longest time between two Steps that does not count as a pause.
func (r *Member) Gap() time.Duration { return r.Pace() * 5 / 4 }

// Grace is how long this node's lease lasts after its newest echoed send time.
func (r *Member) Grace() time.Duration { return r.Timing().Of(state.UseLease).Grace(r.Slack()) }

// LongestGrace is the longest grace that any node may be using.
func (r *Member) LongestGrace() time.Duration { return r.Timing().Of(state.UseWait).Grace(r.Slack()) }

// LongestDeadtime is the deadtime that belongs to it: after that a coordinator takes a node for silent.
func (r *Member) LongestDeadtime() time.Duration { return r.Timing().Of(state.UseWait).Deadtime }

// Initdead is the deadtime of a node that this daemon has never heard.
func (r *Member) Initdead() time.Duration { return max(r.Config().Initdead, r.LongestDeadtime()) }

// Warntime is the silence after which a node is late. The configured one may not fit the beats yet.
func (r *Member) Warntime() time.Duration {
	if !r.Timing().Is(r.Config()) {
		return r.LongestDeadtime() / 2
	}
	return r.Config().Warntime
}

// Slack is the allowance for an election's own work. It is four commits of the slowest
// voter's store, and at least 100 ms. The commit time is the 99th percentile, measured when
// the cluster was formed.
func (r *Member) Slack() time.Duration {
	var slow time.Duration
	if r.Log != nil {
		slow = r.Log.State.StoreDelay
	}
	return max(config.Slack, 4*slow)
}
