package drbd

import (
	"fmt"
)

// splitBrainAdvice detects a split brain, in which both nodes were Primary while disconnected and
// DRBD refuses to reconnect them. It returns recovery instructions, or "" if none is visible
// here. Only the kernel log records a split brain; once that is overwritten, StandAlone is
// the only sign.
func (k *Kernel) splitBrainAdvice(s *Status) string {
	for i := range s.Peers {
		p := &s.Peers[i]
		disconnected := p.Connection == StandAlone || p.Connection == "WFConnection" || p.Connection == "Connecting"
		if !disconnected {
			continue
		}
		cause := k.history(s).cause
		if cause == causeSplitBrain {
			return fmt.Sprintf("SPLIT BRAIN: this node and %s have both written while disconnected, and DRBD refuses to reconnect them. %s",
				p.name(), s.splitBrainRecovery(p))
		}
		if p.Connection == StandAlone && cause != causeUnknown {
			return "Haven is trying to reconnect; if this persists, see journalctl -k"
		}
		if p.Connection == StandAlone {
			return fmt.Sprintf("after a drbdadm disconnect, run drbdadm connect %s; if the connection drops again, it is a split brain. %s",
				s.Resource, s.splitBrainRecovery(p))
		}
	}
	return ""
}

// splitBrainSuffix formats splitBrainAdvice as a suffix for a reason.
func splitBrainSuffix(k *Kernel, s *Status) string {
	if text := k.splitBrainAdvice(s); text != "" {
		return "; " + text
	}
	return ""
}

// splitBrainRecovery tells how to resolve a split brain. Only a Primary knows which copy is in use.
func (s *Status) splitBrainRecovery(p *Peer) string {
	if s.Primary() {
		return fmt.Sprintf("To keep this node's data and discard the changes of %s: %s", p.name(), s.resyncCommand(p.Name))
	}
	return "To discard the changes of one node: " + s.resyncCommand("")
}
