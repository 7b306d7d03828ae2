package coordinator

import (
	"fmt"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/internal/clock"
	"haven/internal/phrase"
)

// HandOverIfDiskFails resigns when this coordinator cannot write, but only if other nodes can take over: a majority
// that excludes this node must have stored a test entry and not be leaving. Otherwise, for example when all disks are
// full, the coordinator stays. Heartbeats and echoes need no disk, so all groups keep running.
func (c *Coordinator) HandOverIfDiskFails() {
	if c.consensus.DiskState().Fault == "" {
		c.testIndex = 0
		return
	}
	if c.lead.Resigned {
		return
	}
	if c.testIndex == 0 {
		c.consensus.ProposeEmpty()
		c.testIndex = c.log.Last()
	}
	canTakeOver := func(node string) bool {
		stays := c.Leaving || !c.IsLeaving(node) // a leaving node counts if this one is leaving too
		return node != c.Self && stays && c.canWrite(node) && c.log.Match(c.log.State.Node(node).RaftID) >= c.testIndex
	}
	if c.consensus.IsMajority(canTakeOver) && c.consensus.HasOtherNodeVoter(c.Self) {
		c.Note(api.LevelWarn, api.NoticeCoordinator, "", "",
			"stepping down as coordinator: this node cannot write the cluster state")
		// A candidate ignores this term's messages. If it had applied less than the other voters, they could not extend
		// its lease during a long election.
		c.consensus.AnnounceCommit()
		c.consensus.SendLeave()
	}
}

// diskFault returns why a node cannot write, as last reported, or "".
func (c *Coordinator) diskFault(node string) string {
	if node == c.Self {
		return c.consensus.DiskState().Fault
	}
	return c.peers.condition(node).Disk.Fault
}

// canWrite reports whether a voter answers and can write.
func (c *Coordinator) canWrite(node string) bool {
	if c.diskFault(node) != "" {
		return false
	}
	return node == c.Self || c.peers[node].hasAnswered() && c.lease.hears(node)
}

// logUnwritable returns an explanation if failed disks leave no majority that can store
// entries, or "".
func (c *Coordinator) logUnwritable() string {
	writable := 0
	var faults []string
	nodes := map[string][]string{} // by fault
	for _, id := range c.log.State.Voters {
		node := c.log.State.NodeByID(id)
		if c.canWrite(node) {
			writable++
		} else if fault := c.diskFault(node); fault != "" {
			if nodes[fault] == nil {
				faults = append(faults, fault)
			}
			nodes[fault] = append(nodes[fault], node)
		}
	}
	if writable > len(c.log.State.Voters)/2 || len(faults) == 0 {
		return ""
	}
	for i, fault := range faults {
		faults[i] = strings.Join(nodes[fault], ", ") + ": " + fault
	}
	return "too many nodes cannot write the cluster state (" + strings.Join(faults, "; ") + ")"
}

// Heartbeats are short, and need no disk. A node can therefore answer every heartbeat without receiving the log. Unless
// that lag is measured, the cluster looks healthy until the next decision is needed.

// lagLimit is how long an entry or a view may take to reach a node, unless four keepalives are longer.
const lagLimit = 5 * time.Second

// lagTracker measures how long a follower takes to reach a number that keeps rising. Only one goal is timed at once, so
// a follower that keeps up with a burst is never late.
type lagTracker struct {
	goal     uint64
	waited   time.Duration
	observed clock.Instant
	late     bool // stays set until the follower has caught up, or has reached a goal in time
}

// observe takes the follower's number and the newest one, and reports whether late has changed.
// At most one keepalive counts since the last call: a node that was away or paused has had no
// chance to catch up.
func (l *lagTracker) observe(has, newest uint64, now clock.Instant, keepalive time.Duration) (changed bool) {
	was := l.late
	l.waited += min(now.Shortest(l.observed), keepalive)
	l.observed = now
	overdue := l.waited >= max(lagLimit, 4*keepalive)
	if has < l.goal {
		l.late = l.late || overdue
	} else {
		l.goal = newest
		l.waited = 0
		l.late = l.late && overdue && has < newest
	}
	return l.late != was
}

// behind reports whether a node answers heartbeats, but does not get the log or the view in time.
func (p *peer) behind() bool { return p.logLag.late || p.viewLag.late }

// watchLag checks whether a node keeps up with the log and the view, and logs when the node falls behind or catches up.
func (c *Coordinator) watchLag(node string, p *peer, a *protocol.Answer) {
	has, last := c.log.Last(), c.log.Last()
	// A failed disk is reported separately, not as lag.
	if ns := c.log.State.Nodes[node]; ns != nil && ns.RaftID != 0 && a.Disk.Fault == "" {
		has = c.log.Match(ns.RaftID)
	}
	was := p.behind()
	k := c.consensus.Keepalive()
	if p.logLag.observe(has, last, c.Now, k) {
		c.Invalidate()
	}
	p.viewLag.observe(a.View, c.views.ViewVersion(), c.Now, k)
	if p.behind() == was {
		return
	}
	c.Invalidate()
	if was {
		c.NotePeer(api.LevelWarn, api.NoticeCaughtUp, node, "%s has caught up with the cluster state", node)
	} else {
		c.NotePeer(api.LevelError, api.NoticeBehind, node,
			"%s responds to heartbeats but lags behind the cluster state, so it is not a failover target; "+
				"check its links (haven link) and its disk", node)
	}
}

// watchCommit runs with each heartbeat, and detects an entry that no majority stores. Lost voters and failed disks are
// reported separately.
func (c *Coordinator) watchCommit() {
	committed := c.log.Committed()
	if c.lead.NoMajority || c.logUnwritable() != "" {
		c.commitLag.observed = c.Now
	}
	if !c.commitLag.observe(committed, c.log.Last(), c.Now, c.consensus.Keepalive()) {
		return
	}
	c.Invalidate()
	if c.commitLag.late {
		c.Note(api.LevelError, api.NoticeStalled, "", "",
			"the cluster cannot commit changes: no majority has stored entry %d of the cluster state; see haven status",
			committed+1)
	} else {
		c.Note(api.LevelWarn, api.NoticeStalled, "", "", "the cluster can commit changes again")
	}
}

// isBehind reports whether a node lags behind the log or the view. A silent node does not count, because its progress
// is unknown.
func (c *Coordinator) isBehind(node string) bool {
	p := c.peers[node]
	return p != nil && p.behind() && !c.isSilent(node)
}

// lagStatus returns whether the log is stalled, and which nodes are behind.
func (c *Coordinator) lagStatus() api.Lag {
	l := api.Lag{Stalled: c.commitLag.late}
	for _, node := range c.consensus.OtherNodes() {
		if c.isBehind(node) {
			l.Behind = append(l.Behind, node)
		}
	}
	return l
}

// slowVoters returns the voters with a slow disk that are healthy otherwise.
func (c *Coordinator) slowVoters() (nodes []string) {
	for _, id := range c.log.State.Voters {
		if n := c.log.State.NodeByID(id); c.slowDisk(n) != "" && c.isHealthyVoter(n) {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// commitsPerElection is the number of consecutive disk commits before a new coordinator can decide: the candidate and a
// voter each store a vote, and then each store the first entry.
const commitsPerElection = 4

// slowDisk returns NodeStatus.DiskSlow. A failover is late if the election is still under way when an isolated owner
// has stopped its groups, one grace period after the last heartbeat.
func (c *Coordinator) slowDisk(node string) string {
	latency := c.peers.condition(node).Disk.Latency
	limit := (c.consensus.Grace() - c.consensus.Deadtime()) / commitsPerElection
	if latency <= limit {
		return ""
	}
	return fmt.Sprintf("a commit takes at least %s (limit %s)",
		phrase.Duration(latency), phrase.Duration(limit))
}
