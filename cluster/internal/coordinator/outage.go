package coordinator

import (
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/internal/phrase"
)

// noteColdStart notes a node that is admitted with a new daemon, and has no group left running.
func (ad *admission) noteColdStart(node string, ns *state.Node, p *peer) {
	runs := false
	for _, r := range p.report {
		runs = runs || r.State == api.GroupRunning
	}
	newCluster := !ns.EverJoined && node == ad.coordinator.Self // it has not been down
	if !runs && !p.Rejoining && !newCluster {
		ad.coldStarted = append(ad.coldStarted, node)
	}
}

// decideOutage records an outage of the whole cluster if every node that answers this coordinator
// has joined afresh. It decides once in a term, and waits deadtime for nodes that have not answered.
//
// While the whole cluster is down, no node can record that. Owners keep their grants over a
// reboot, so the log would show no break either. The first coordinator afterwards adds it.
func (ad *admission) decideOutage() {
	c := ad.coordinator
	if ad.outageDecided {
		return
	}
	var present []string
	waits := false
	for _, n := range c.consensus.NodeNames() {
		switch p := c.presenceOf(n); {
		case p == Present && !slices.Contains(ad.coldStarted, n):
			ad.outageDecided = true
			return
		case p == Present:
			present = append(present, n)
		case p == Awaited:
			waits = true
		}
	}
	if !slices.Contains(present, c.Self) || waits && !c.SurelyElapsed(c.lead.ElectedAt, c.consensus.Deadtime()) {
		return
	}
	ad.outageDecided = true

	since := c.Options.LastAlive
	for _, n := range c.log.State.History {
		if n.Timestamp < c.Started.Wall {
			since = max(since, n.Timestamp)
		}
	}
	r := &state.OutageRecord{Reason: "the whole cluster was down"}
	if since > 0 && since < c.lead.ElectedAt.Wall { // a clock may be wrong after a boot
		r.Since = since
		r.Reason += " for up to " + phrase.Duration(time.Duration(c.lead.ElectedAt.Wall-since)*time.Millisecond)
	}
	r.Reason += fmt.Sprintf(": havend has started again on %s, and found no group running", phrase.And(present))
	c.consensus.Propose(r)
}
