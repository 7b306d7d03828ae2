package consensus

import (
	"time"

	"haven/cluster/protocol"
	"haven/config"
)

// keepalive and deadtime have three uses, which differ only during a change. Each must be at least as long as the one
// before it:
//
//	HeartbeatTiming  when a node misses its coordinator, and how long it promises not to vote; the coordinator sets it
//	LeaseTiming      how long a lease lasts, which must outlast an election; the log sets it
//	the active one   how long a coordinator waits for a silent node, which must outlast that node's lease

// learnedTiming is the timing of the leases in the newest log that another node has told of.
type learnedTiming struct {
	config.Timing
	lineage string
	index   uint64 // the entry that the node had applied
}

// LeaseTiming returns the timing by which this node takes its leases. A node whose log is behind learns the timing from
// the other nodes. Such a node may have been offline during a change, or its store may have been rolled back.
func (m *Member) LeaseTiming() config.Timing {
	if m.hasLearnedTiming() {
		return m.learned.Timing
	}
	if s := m.KnownState(); s != nil {
		return s.LeaseTiming()
	}
	return m.file.Timing()
}

func (m *Member) hasLearnedTiming() bool {
	logIsBehind := m.Log != nil && m.learned.index > m.Log.KnownIndex()
	return logIsBehind && m.learned.lineage == m.identity.Lineage && !m.Active()
}

// HeartbeatTiming returns the timing of the newest heartbeat that this daemon has sent or answered. Before the first
// heartbeat it returns a timing that covers whatever the previous daemon has promised.
func (m *Member) HeartbeatTiming() config.Timing {
	if m.heartbeatTiming != (config.Timing{}) {
		return m.heartbeatTiming
	}
	t := m.LeaseTiming()
	if !m.hasLearnedTiming() {
		t.Deadtime = m.Config().Deadtime
	}
	return t
}

// SetHeartbeatTiming is called with the timing of a heartbeat that this node sends or answers.
func (m *Member) SetHeartbeatTiming(t config.Timing) {
	if t != m.HeartbeatTiming() {
		m.Stale = true
	}
	m.heartbeatTiming = t
}

// attachTiming adds the timing of the leases to a message. Of the messages that are exchanged at rest, only the
// heartbeat needs the timing, and only in a cluster whose timing has ever changed.
func (m *Member) attachTiming(msg *protocol.Message) {
	needsTiming := msg.Heartbeat != nil || msg.Hello != nil || msg.Raft != nil && !m.Log.HasLeader()
	if needsTiming && m.Log.State.Retimed {
		msg.Timing = m.Log.State.LeaseTiming()
	}
}

// learnTiming takes note of the timing in a message of this lineage, unless the message is late.
func (m *Member) learnTiming(msg *protocol.Message, late bool) {
	if late || m.Log == nil || msg.Lineage != m.identity.Lineage || msg.Timing.Keepalive < config.MinKeepalive {
		return
	}
	fromCoordinator := msg.Heartbeat != nil && msg.Heartbeat.Term >= m.Log.Term()
	if msg.Applied.Index > m.learned.index || msg.Lineage != m.learned.lineage || fromCoordinator {
		before := m.LeaseTiming()
		m.learned = learnedTiming{Timing: msg.Timing, lineage: msg.Lineage, index: msg.Applied.Index}
		m.Stale = m.Stale || m.LeaseTiming() != before
	}
}

// HeartbeatInterval returns how often this node sends Hellos, and the longest interval of its heartbeats.
func (m *Member) HeartbeatInterval() time.Duration {
	return min(m.Keepalive(), m.LeaseTiming().Keepalive)
}

// Keepalive returns the longest time between two heartbeats of the coordinator.
func (m *Member) Keepalive() time.Duration { return m.HeartbeatTiming().Keepalive }

// Overdue returns the time after which a message that comes with every heartbeat counts as lost.
func (m *Member) Overdue() time.Duration { return m.Keepalive() + m.Keepalive()/2 }

// Deadtime returns the silence after which another node counts as lost.
func (m *Member) Deadtime() time.Duration { return m.HeartbeatTiming().Deadtime }

// promiseDuration returns how long a voter refuses its vote after it has answered a heartbeat.
func (m *Member) promiseDuration() time.Duration { return m.HeartbeatTiming().Promise() }

// CampaignDelay returns the coordinator's silence after which the first rank asks for votes. An election is safe as soon
// as the promises have ended, and it takes no group from any node: only a grant has to wait for deadtime. So the
// election's commits overlap the rest of deadtime. The margin is for voters that got the last heartbeat a little later,
// and would ignore the request.
func (m *Member) CampaignDelay() time.Duration { return m.promiseDuration() + m.Keepalive()/8 }

// Pace returns the time allowed for one step of an election.
func (m *Member) Pace() time.Duration { return m.HeartbeatTiming().Pace() }

// PauseThreshold returns the longest time between two Steps that does not count as a pause.
func (m *Member) PauseThreshold() time.Duration { return m.Pace() * 5 / 4 }

// Grace returns how long this node's lease lasts after its newest echoed send time.
func (m *Member) Grace() time.Duration { return m.LeaseTiming().Grace(m.Slack()) }

// LongestGrace returns the longest grace that any node may be using.
func (m *Member) LongestGrace() time.Duration { return m.Config().Timing().Grace(m.Slack()) }

// LongestDeadtime returns the longest deadtime that any node may be using. After that time, a coordinator counts a node
// as silent.
func (m *Member) LongestDeadtime() time.Duration { return m.Config().Deadtime }

// Initdead returns the deadtime of a node that this daemon has never heard. The extra time is for machines that are
// booting together, so it does not apply after a restart of the daemon.
func (m *Member) Initdead() time.Duration {
	if m.followsRestart {
		return m.Deadtime()
	}
	return max(m.Config().Initdead, m.Deadtime())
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
