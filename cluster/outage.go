package cluster

import (
	"fmt"
	"slices"
	"time"

	"haven/internal/phrase"
)

// While the whole cluster is down, no node can record that. Owners keep their grants over a
// reboot, so the log would show no break either. The first coordinator afterwards adds it.

// joinsAfresh notes a node that is taken in with a new daemon, and has no group left running.
func (ad *admission) joinsAfresh(node string, ns *nodeState, p *peer) {
	runs := false
	for _, r := range p.report {
		runs = runs || r.State == GroupRunning
	}
	if !runs && !p.Rejoining && (ns.EverJoined || node != ad.coordinator.node) { // a new cluster has not been down
		ad.fresh = append(ad.fresh, node)
	}
}

// decideOutage records an outage of the whole cluster if every node that answers this coordinator
// has joined afresh. It decides once in a term, and waits deadtime for nodes that have not answered.
func (ad *admission) decideOutage() {
	c := ad.coordinator
	if ad.outageDecided {
		return
	}
	var here []string
	waits := false
	for _, n := range c.replica.roster.members() {
		switch p := c.presenceOf(n); {
		case p == present && !slices.Contains(ad.fresh, n):
			ad.outageDecided = true
			return
		case p == present:
			here = append(here, n)
		case p == awaited:
			waits = true
		}
	}
	if !slices.Contains(here, c.node) || waits && !c.surelyElapsed(c.electedAt, c.replica.deadtime()) {
		return
	}
	ad.outageDecided = true
	since := c.opts.LastAlive
	for _, n := range c.log.state.History {
		if n.Timestamp < c.started.Wall {
			since = max(since, n.Timestamp)
		}
	}
	r := record{Kind: recordOutage, Why: "the whole cluster was down"}
	if since > 0 && since < c.electedAt.Wall { // a clock may be wrong after a boot
		r.Number = since
		r.Why += " for up to " + phrase.Duration(time.Duration(c.electedAt.Wall-since)*time.Millisecond)
	}
	r.Why += fmt.Sprintf(": havend has started again on %s, and found no group running", phrase.And(here))
	c.replica.propose(r)
}
