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
	for _, node := range m.OtherNodes() {
		if ns := m.Log.State.Nodes[node]; ns == nil || !ns.Waiver.Restarting {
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

// MayBeRestarting reports whether another node's daemon has announced a restart, and its machine has answered within
// deadtime.
func (m *Member) MayBeRestarting(node string) bool {
	if !m.Log.State.Node(node).Waiver.Restarting {
		return false
	}
	machine := m.restarting[node] // nil in the step that has applied the announcement
	return machine == nil || !m.SurelyElapsed(machine.answered, m.LongestDeadtime())
}
