package database

import (
	"maps"
	"slices"
	"sort"
	"time"

	"haven/cluster/replication"
)

const (
	// stallTime is how long a replica may acknowledge nothing while commits wait for it.
	stallTime = 2 * time.Second
	// closeTime is how far a replica may be behind when commits begin to wait for it.
	closeTime = 750 * time.Millisecond
	// longestProbation caps the time for which a replica must stay within maxJoinLag after a stall. Each stall doubles it.
	longestProbation = time.Minute
	// mostSamples bounds the history of positions.
	mostSamples = 1024
)

// replicas evaluates a primary's replicas from samples of their positions. It reads no clock and does no I/O.
type replicas struct {
	maxLag time.Duration // 0: commits wait for replicas
	goal   uint64        // the primary's position when its task was applied

	history []sample // of the primary: when each position was first seen
	known   map[string]*replica
	judged  bool
}

type sample struct {
	at       time.Time
	position uint64
}

type replica struct {
	replication.Replica
	connected bool
	missed    bool // it was not connected at the last poll
	received  uint64
	moved     time.Time // when received last grew
	stalls    int       // polls since then
	near      time.Time // since when it has been within maxJoinLag; zero if it is not
	dropped   time.Time // when it last stalled
	probation time.Duration
}

// advance notes the primary's position, and reports whether it has grown.
func (rs *replicas) advance(now time.Time, position uint64) bool {
	n := len(rs.history)
	if n > 0 && position == rs.history[n-1].position {
		return false
	}
	if n > 0 && position < rs.history[n-1].position { // somebody has reset it
		rs.history = nil
		n = 0
	}
	if n == mostSamples { // downsample the older half
		for i := range n / 4 {
			rs.history[i] = rs.history[2*i]
		}
		rs.history = slices.Delete(rs.history, n/4, n/2)
	}
	rs.history = append(rs.history, sample{now, position})
	return n > 0
}

// behind returns the age of the oldest write after an offset. If that write predates the history, exact is false and
// the age is a lower bound.
func (rs *replicas) behind(now time.Time, offset uint64) (age time.Duration, sure bool) {
	i := sort.Search(len(rs.history), func(i int) bool { return rs.history[i].position > offset })
	if i == len(rs.history) {
		return 0, true
	}
	return now.Sub(rs.history[i].at), i > 0
}

// judge returns the report on the nodes that are connected. waitFor lists the replicas that commits wait for.
// pollSoon means that the next poll may change the report.
func (rs *replicas) judge(now time.Time, nodes []string, connected []Replica, counted []string) (report []replication.Replica, soon bool) {
	if rs.known == nil {
		rs.known = map[string]*replica{}
	}
	for _, node := range nodes {
		r := rs.known[node]
		if r == nil {
			r = &replica{Replica: replication.Replica{Node: node}}
			rs.known[node] = r
		}
		switch i := slices.IndexFunc(connected, func(c Replica) bool { return c.Node == node }); {
		case i >= 0:
			if !rs.judged && slices.Contains(counted, node) {
				r.KeepsUp = true // as established by the previous daemon
			}
			rs.update(now, r, connected[i])
			catchingUp := r.KeepsUp && !r.CaughtUp
			if catchingUp || r.stalling(now) {
				soon = true
			}
		case r.connected && !r.missed:
			// Tolerate one miss: a dying primary loses its replicas first, and must not be reported as having none.
			r.missed = true
			r.CaughtUp = r.CaughtUp && r.received >= rs.goal
			soon = true
		default:
			r.connected = false
			r.KeepsUp = false
			r.near = time.Time{}
		}
		if r.connected {
			report = append(report, r.Replica)
		}
	}
	rs.judged = true
	return report, soon
}

// stalling reports whether a replica that commits wait for may soon be found to have stalled.
func (r *replica) stalling(now time.Time) bool {
	return r.KeepsUp && now.Sub(r.moved) > stallTime/2 && r.stalls > 1
}

// excuse forgets the stalls so far, if there are any and the primary is at fault.
func (rs *replicas) excuse(now time.Time, atFault func() bool) {
	all := slices.Collect(maps.Values(rs.known))
	if slices.ContainsFunc(all, func(r *replica) bool { return r.stalling(now) }) && atFault() {
		for _, r := range all {
			r.moved = now
			r.stalls = 0
		}
	}
}

func (rs *replicas) update(now time.Time, r *replica, seen Replica) {
	waiting, sure := rs.behind(now, seen.Received)
	r.stalls++
	if !r.connected || seen.Received != r.received || seen.Received >= rs.history[len(rs.history)-1].position {
		r.moved = now
		r.stalls = 0
	}
	r.connected = true
	r.missed = false
	r.received = seen.Received

	lag, lagSure := rs.behind(now, seen.Applied)
	r.Lag = coarse(lag)
	if rs.maxLag > 0 {
		staysInSync := r.KeepsUp && lag <= rs.maxLag
		getsInSync := lagSure && lag <= rs.maxLag/2
		r.KeepsUp = staysInSync || getsInSync
		r.CaughtUp = r.KeepsUp
		return
	}

	stalled := r.stalls >= fewestLooks && min(waiting, now.Sub(r.moved)) >= stallTime
	switch {
	case r.KeepsUp && stalled:
		if now.Sub(r.dropped) > 5*longestProbation {
			r.probation = 0
		}
		r.KeepsUp = false
		r.near = time.Time{}
		r.dropped = now
		r.probation = min(max(2*r.probation, time.Second), longestProbation)
	case r.KeepsUp:
	case !sure || waiting > closeTime:
		r.near = time.Time{}
	default:
		if r.near.IsZero() {
			r.near = now
		}
		r.KeepsUp = now.Sub(r.near) >= r.probation || now.Sub(r.dropped) > 5*longestProbation
	}
	r.CaughtUp = seen.Received >= rs.goal
}

// coarse rounds a lag down, so that a growing one does not change the report every second.
func coarse(lag time.Duration) time.Duration {
	switch {
	case lag >= 10*time.Minute:
		return lag.Truncate(time.Minute)
	case lag >= time.Minute:
		return lag.Truncate(10 * time.Second)
	}
	return lag.Truncate(time.Second)
}
