package consensus

import (
	"time"

	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
)

// learnedTiming is the newest timing that another node has named.
type learnedTiming struct {
	state.Timing
	lineage string
}

// Timing returns the timing in use. A node whose log is behind has it from the other nodes: it may
// have been offline during a change, or its store may have been rolled back. It must not promise less than its
// coordinator counts on, nor take a longer lease.
func (m *Member) Timing() state.Timing {
	logIsBehind := m.Log != nil && m.learned.Index > m.Log.KnownIndex()
	if logIsBehind && m.learned.lineage == m.identity.Lineage && !m.Active() {
		return m.learned.Timing
	}
	if s := m.KnownState(); s != nil {
		return s.EffectiveTiming()
	}
	return state.Timing{Short: state.TimesOf(&m.file)}
}

// attachTiming adds a timing that has ever changed to a message. Of the messages that are exchanged
// at rest, only the heartbeat needs it.
func (m *Member) attachTiming(msg *protocol.Message) {
	t := m.Timing()
	if t.Index == 0 || msg.Answer != nil || msg.Echo != nil {
		return
	}
	if msg.Raft == nil || !m.Log.hasLeader() {
		msg.Timing = t
	}
}

// learnTiming takes note of the timing in a message of this lineage.
func (m *Member) learnTiming(msg *protocol.Message) {
	t := msg.Timing
	if m.Log == nil || msg.Lineage != m.identity.Lineage {
		return
	}
	if min(t.Of(state.UseHeartbeats).Keepalive, t.Of(state.UseWait).Keepalive) < config.MinKeepalive {
		return // the message has no timing, or an invalid one
	}
	fromCoordinator := msg.Heartbeat != nil && msg.Heartbeat.Term >= m.Log.Term()
	if t.Index > m.learned.Index || msg.Lineage != m.learned.lineage || fromCoordinator {
		if t != m.learned.Timing {
			m.Stale = true
		}
		m.learned = learnedTiming{t, msg.Lineage}
	}
}

// HeartbeatInterval returns how often this node sends heartbeats or Hellos.
func (m *Member) HeartbeatInterval() time.Duration {
	return m.Timing().Of(state.UseHeartbeats).Keepalive
}

// Keepalive returns the longest time between two heartbeats of any coordinator.
func (m *Member) Keepalive() time.Duration { return m.Timing().Of(state.UseSilence).Keepalive }

// Overdue returns the time after which a message that comes with every heartbeat counts as lost.
func (m *Member) Overdue() time.Duration { return m.Keepalive() + m.Keepalive()/2 }

// Deadtime returns the silence after which this node gives up on its coordinator, or on its only peer.
func (m *Member) Deadtime() time.Duration { return m.Timing().Of(state.UseSilence).Deadtime }

// promiseDuration returns how long a voter refuses its vote after it has answered a heartbeat.
func (m *Member) promiseDuration() time.Duration { return m.Timing().Of(state.UseSilence).Promise }

// Pace returns the time allowed for one step of an election.
func (m *Member) Pace() time.Duration { return m.Timing().Of(state.UseSilence).Pace() }

// PauseThreshold returns the longest time between two Steps that does not count as a pause.
func (m *Member) PauseThreshold() time.Duration { return m.Pace() * 5 / 4 }

// Grace returns how long this node's lease lasts after its newest echoed send time.
func (m *Member) Grace() time.Duration { return m.Timing().Of(state.UseLease).Grace(m.Slack()) }

// LongestGrace returns the longest grace that any node may be using.
func (m *Member) LongestGrace() time.Duration { return m.Timing().Of(state.UseWait).Grace(m.Slack()) }

// LongestDeadtime returns the longest deadtime that any node may be using. After it, a coordinator counts a node as
// silent.
func (m *Member) LongestDeadtime() time.Duration { return m.Timing().Of(state.UseWait).Deadtime }

// Initdead returns the deadtime of a node that this daemon has never heard.
func (m *Member) Initdead() time.Duration { return max(m.Config().Initdead, m.LongestDeadtime()) }

// Warntime returns the silence after which a node is late. The configured one may not fit the heartbeats yet.
func (m *Member) Warntime() time.Duration {
	if !m.Timing().Is(m.Config()) {
		return m.LongestDeadtime() / 2
	}
	return m.Config().Warntime
}

// Slack returns the allowance for an election's own work. It is four commits of the slowest
// voter's store, and at least 100 ms. The commit time is the 99th percentile, measured when
// the cluster was formed.
func (m *Member) Slack() time.Duration {
	var slow time.Duration
	if m.Log != nil {
		slow = m.Log.State.StoreDelay
	}
	return max(config.Slack, 4*slow)
}
