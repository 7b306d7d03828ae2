package consensus

import (
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// A daemon that restarts is as silent as one whose machine has failed. But the kernel of a running machine refuses a
// connection to the cluster's port. So every node pings the machine in that way for as long as the restart lasts.

// pingsPerKeepalive gives enough pings within deadtime for a network that loses many packets.
const pingsPerKeepalive = 4

// restartingMachine is what this node knows of another node's machine, whose daemon is restarting.
type restartingMachine struct {
	pinged   clock.Instant
	answered clock.Instant // at first, when this daemon learned of the restart
}

// pingRestartingMachines sends the pings that are due.
func (m *Member) pingRestartingMachines() {
	if !m.Log.HasState() {
		return
	}
	m.followsRestart = m.followsRestart || m.isCompletingRestart()
	for _, node := range m.OtherNodes() {
		if !m.suspectsRestart(node) {
			delete(m.restarting, node)
			continue
		}
		if m.restarting[node] == nil {
			m.restarting[node] = &restartingMachine{answered: m.Now}
		}
		interval := m.Keepalive() / pingsPerKeepalive
		if machine := m.restarting[node]; m.IsDue(machine.pinged.Add(interval)) {
			machine.pinged = m.Now
			m.Emit(protocol.PingMachine{Node: node})
			m.WakeIn(interval)
		}
	}
}

// MachineAnswered records the answer to a PingMachine.
func (m *Member) MachineAnswered(node string) {
	if machine := m.restarting[node]; machine != nil {
		machine.answered = m.Now
	}
}

// suspectsRestart reports whether another node's daemon has announced a restart, or may have done so unheard. Daemons often
// restart together, and this node has heard nothing during its own restart.
func (m *Member) suspectsRestart(node string) bool {
	return m.Log.State.Node(node).Waiver.Restarting || m.isCompletingRestart()
}

// MayBeRestarting reports whether suspectsRestart holds for a node whose machine has answered within deadtime.
func (m *Member) MayBeRestarting(node string) bool {
	if !m.suspectsRestart(node) {
		return false
	}
	machine := m.restarting[node] // nil in the step that has applied the announcement
	return machine == nil || !m.SurelyElapsed(machine.answered, m.LongestDeadtime())
}

// isCompletingRestart reports whether this daemon has replaced one that has announced its restart, and has yet to join. Such
// a node has not booted alone: its network is up, and it has been a member all along.
func (m *Member) isCompletingRestart() bool {
	if !m.Log.HasState() {
		return false
	}
	ns := m.Log.State.Node(m.Self)
	return ns.Waiver.Restarting && ns.Boot == m.Options.Boot && ns.RunID != m.Options.RunID
}
