package simulation

import (
	"haven/cluster/api"
	"haven/cluster/protocol"
)

// killGroup carries out a Kill. A resource whose stop is made to fail stands for one that no signal reaches.
func (n *node) killGroup(e protocol.Kill) {
	for _, def := range e.Resources {
		r := n.byKey[e.Group+"/"+def.Name]
		if r == nil || !r.present() || r.stuck != nil {
			continue
		}
		t := r.faults()
		isBeyondReach := t.failStop || t.hangStop || t.hangAll || t.unable || t.alwaysRunning
		isBeingStarted := r.op != nil && r.op.op.Action != api.Stop
		if isBeyondReach || isBeingStarted {
			continue
		}
		n.w.tracef("%s kills %s", n.name, r.key)
		r.set(stateStopped)
		n.w.rules.checkOwnersOf(r)
	}
}
