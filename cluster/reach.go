package cluster

import (
	"math"
	"time"
)

// A pulled cable parts a node from its peer and from its clients alike. Its groups keep
// running, but acknowledge no writes. That time must not count when two copies of the data are
// compared (parted.go), or the idle copy would win.

// outages lists the times in which no client could reach a group on this node, oldest first.
type outages []outage

// outage is a span of step.awake.
type outage struct{ from, to time.Duration }

const (
	ongoing     = time.Duration(math.MaxInt64)
	outagesKept = 1000
	// firstResults is how long a new daemon takes to probe its addresses and ping hosts.
	firstResults = 10 * time.Second
)

// outOfReach reports whether none of the group's addresses has a carrier, or this node reaches
// no ping host.
func (h *host) outOfReach(lg *localGroup) bool {
	up, down := false, false
	for _, lr := range lg.resources {
		if lr.def.Address {
			up, down = up || lr.soft == "", down || lr.soft != ""
		}
	}
	return down && !up || h.noPing && len(h.replica.conf().Ping) > 0
}

// noteReach begins or ends an outage of a group.
func (r *replica) noteReach(group string, out bool) {
	list := r.outages[group]
	open := len(list) > 0 && list[len(list)-1].to == ongoing
	switch {
	case open == out:
	case open:
		list[len(list)-1].to = r.awake
	case len(list) == 0 && r.awake-r.started.Boot < firstResults:
		// It began under the previous daemon, most likely when the nodes parted.
		r.outages[group] = outages{{r.parted, ongoing}}
	default:
		r.outages[group] = append(list[max(len(list)-outagesKept, 0):], outage{r.awake, ongoing})
	}
}

// within returns how much of a span the outages cover.
func (list outages) within(from, to time.Duration) (sum time.Duration) {
	for _, o := range list {
		sum += max(min(o.to, to)-max(o.from, from), 0)
	}
	return sum
}
