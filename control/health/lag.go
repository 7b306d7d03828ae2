package health

import (
	"fmt"
	"slices"
)

// assessLag reports a stalled log, and the nodes that lag behind it.
func (a *assessment) assessLag() {
	s := a.status
	if s.Stalled && s.LogUnwritable == "" {
		fix := fmt.Sprintf("on %s: haven doctor; if it finds nothing: systemctl restart havend", s.Coordinator)
		if len(s.Behind) > 0 {
			fix = a.lagFix(s.Behind[0])
		}
		a.add(Crit, "nothing can be decided, and no group can fail over: no majority stores the cluster's log; running groups keep running", fix)
	}
	for _, n := range s.Behind {
		a.subject = subject{node: n}
		a.add(Warn, fmt.Sprintf("node %s answers heartbeats, but does not keep up with the cluster's log: no failover counts on it", n), a.lagFix(n))
	}
	a.subject = subject{}
}

// lagFix names a cause only if this node has measured it.
func (a *assessment) lagFix(node string) string {
	if i := slices.IndexFunc(a.links, func(l Link) bool { return l.Peer == node && l.LosesLargePackets() }); i >= 0 {
		_, fix := a.links[i].Explain()
		return fix
	}
	return fmt.Sprintf("on %s: haven link shows lost packets, and haven doctor a slow disk; "+
		"long messages from %s must pass every firewall and tunnel on the way", node, a.status.Coordinator)
}
