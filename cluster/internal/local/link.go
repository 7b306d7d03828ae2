package local

import (
	"time"

	"haven/cluster/api"
	"haven/internal/clock"
)

// linkSettleTime is how long a group still counts as having no link after the link has returned. By then this node has
// heard any peer that was merely unreachable, and the partition has healed.
const linkSettleTime = 5 * time.Second

// linkState says whether clients can reach any virtual IP of a group on this node.
type linkState struct {
	down      bool          // no virtual IP of the group has a link now
	settlesAt clock.Instant // linkSettleTime after the link has returned
	unusable  bool          // the link is down, or has not settled yet; see protocol.GroupReport.NoLink
}

// updateLink derives the group's linkState from the monitors of the virtual IPs.
func (ln *Node) updateLink(lg *localGroup) {
	link := &lg.link
	down := lg.linkFault() != ""
	if link.down && !down {
		link.settlesAt = ln.Now.Add(linkSettleTime)
	}
	link.down = down
	unusable := down || !ln.IsDue(link.settlesAt)
	if unusable != link.unusable {
		link.unusable = unusable
		ln.InvalidateGroup(lg.name)
	}
}

// linkFault returns why none of the group's virtual IPs would work on this node, such as a lost carrier. The result is
// "" if some virtual IP may work, or if the group has no virtual IP.
func (lg *localGroup) linkFault() (reason string) {
	for _, lr := range lg.resources {
		if !lr.def.Address {
			continue
		}
		if lr.softFailure == "" || lr.lastOutcome == api.Unable {
			return ""
		}
		reason = lr.softFailure
	}
	return reason
}
