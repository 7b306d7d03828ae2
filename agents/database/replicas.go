package database

import (
	"maps"
	"slices"
	"sort"
	"time"

	"haven/cluster/replication"
)

const (
	// stallTimeout is how long a replica may acknowledge nothing while commits wait for it.
	stallTimeout = 2 * time.Second
	// maxJoinLag is how far a replica may be behind when commits begin to wait for it.
	maxJoinLag = 750 * time.Millisecond
	// maxProbation caps the time for which a replica must stay within maxJoinLag after a stall. Each stall doubles that
	// time.
	maxProbation = time.Minute
	// maxSamples bounds the history of positions.
	maxSamples = 1024
)

// replicaTracker evaluates a primary's replicas from samples of their positions. It reads no clock and does no I/O.
type replicaTracker struct {
	maxLag time.Duration // 0: commits wait for replicas
	target uint64        // the primary's position when its task was applied

	history   []sample // of the primary: when each position was first seen
	known     map[string]*trackedReplica
	evaluated bool
}

type sample struct {
	at       time.Time
	position uint64
}

type trackedReplica struct {
	replication.Replica
	connected    bool
	missed       bool // the replica was not connected at the last poll
	received     uint64
	advancedAt   time.Time // when received last grew
	stalledPolls int       // polls since then
	lowLagSince  time.Time // since when the replica has been within maxJoinLag; zero while the lag is greater
	droppedAt    time.Time // when the replica last stalled
	probation    time.Duration
}

// advance notes the primary's position, and reports whether it has grown.
func (rs *replicaTracker) advance(now time.Time, position uint64) bool {
	n := len(rs.history)
	if n > 0 && position == rs.history[n-1].position {
		return false
	}
	if n > 0 && position < rs.history[n-1].position { // somebody has reset the position
		rs.history = nil
		n = 0
	}
	if n == maxSamples { // downsample the older half
		for i := range n / 4 {
			rs.history[i] = rs.history[2*i]
		}
		rs.history = slices.Delete(rs.history, n/4, n/2)
	}
	rs.history = append(rs.history, sample{now, position})
	return n > 0
}

// lagAt returns the age of the oldest write after an offset. If that write predates the history, exact is false and
// the age is a lower bound.
func (rs *replicaTracker) lagAt(now time.Time, offset uint64) (age time.Duration, exact bool) {
	i := sort.Search(len(rs.history), func(i int) bool { return rs.history[i].position > offset })
	if i == len(rs.history) {
		return 0, true
	}
	return now.Sub(rs.history[i].at), i > 0
}

// evaluate returns the report on the nodes that are connected. waitFor lists the replicas that commits wait for.
// pollSoon means that the next poll may change the report.
func (rs *replicaTracker) evaluate(
	now time.Time, nodes []string, connected []Replica, waitFor []string,
) (report []replication.Replica, pollSoon bool) {
	if rs.known == nil {
		rs.known = map[string]*trackedReplica{}
	}
	for _, node := range nodes {
		r := rs.known[node]
		if r == nil {
			r = &trackedReplica{Node: node}
			rs.known[node] = r
		}
		switch i := slices.IndexFunc(connected, func(c Replica) bool { return c.Node == node }); {
		case i >= 0:
			if !rs.evaluated && slices.Contains(waitFor, node) {
				r.KeepsUp = true // as established by the previous daemon
			}
			rs.update(now, r, connected[i])
			catchingUp := r.KeepsUp && !r.CaughtUp
			if catchingUp || r.stalling(now) {
				pollSoon = true
			}
		case r.connected && !r.missed:
			// Tolerate one miss: a dying primary loses its replicas first, and must not be reported as having no
			// replicas.
			r.missed = true
			r.CaughtUp = r.CaughtUp && r.received >= rs.target
			pollSoon = true
		default:
			r.connected = false
			r.KeepsUp = false
			r.lowLagSince = time.Time{}
		}
		if r.connected {
			report = append(report, r.Replica)
		}
	}
	rs.evaluated = true
	return report, pollSoon
}

// stalling reports whether a replica that commits wait for may soon be found to have stalled.
func (r *trackedReplica) stalling(now time.Time) bool {
	return r.KeepsUp && now.Sub(r.advancedAt) > stallTimeout/2 && r.stalledPolls > 1
}

// resetStallsIf forgets the stalls so far, if there are any and the primary is at fault.
func (rs *replicaTracker) resetStallsIf(now time.Time, atFault func() bool) {
	all := slices.Collect(maps.Values(rs.known))
	if slices.ContainsFunc(all, func(r *trackedReplica) bool { return r.stalling(now) }) && atFault() {
		for _, r := range all {
			r.advancedAt = now
			r.stalledPolls = 0
		}
	}
}

func (rs *replicaTracker) update(now time.Time, r *trackedReplica, seen Replica) {
	receiveLag, exact := rs.lagAt(now, seen.Received)
	r.stalledPolls++
	if !r.connected || seen.Received != r.received || seen.Received >= rs.history[len(rs.history)-1].position {
		r.advancedAt = now
		r.stalledPolls = 0
	}
	r.connected = true
	r.missed = false
	r.received = seen.Received

	lag, lagExact := rs.lagAt(now, seen.Applied)
	r.Lag = roundLag(lag)
	if rs.maxLag > 0 {
		staysInSync := r.KeepsUp && lag <= rs.maxLag
		getsInSync := lagExact && lag <= rs.maxLag/2
		r.KeepsUp = staysInSync || getsInSync
		r.CaughtUp = r.KeepsUp
		return
	}

	stalled := r.stalledPolls >= minSamples && min(receiveLag, now.Sub(r.advancedAt)) >= stallTimeout
	switch {
	case r.KeepsUp && stalled:
		if now.Sub(r.droppedAt) > 5*maxProbation {
			r.probation = 0
		}
		r.KeepsUp = false
		r.lowLagSince = time.Time{}
		r.droppedAt = now
		r.probation = min(max(2*r.probation, time.Second), maxProbation)
	case r.KeepsUp:
	case !exact || receiveLag > maxJoinLag:
		r.lowLagSince = time.Time{}
	default:
		if r.lowLagSince.IsZero() {
			r.lowLagSince = now
		}
		r.KeepsUp = now.Sub(r.lowLagSince) >= r.probation || now.Sub(r.droppedAt) > 5*maxProbation
	}
	r.CaughtUp = seen.Received >= rs.target
}

// roundLag rounds a lag down, so that a growing lag does not change the report every second.
func roundLag(lag time.Duration) time.Duration {
	switch {
	case lag >= 10*time.Minute:
		return lag.Truncate(time.Minute)
	case lag >= time.Minute:
		return lag.Truncate(10 * time.Second)
	}
	return lag.Truncate(time.Second)
}
