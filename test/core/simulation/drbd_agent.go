package simulation

import (
	"time"

	"haven/agents"
	"haven/agents/drbd"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/cluster/replication"
)

// The agent's side of a volume. The decisions are those of package drbd; only the loops around them are modelled.

// Intervals of resources/copies.go, and the default of the agent's connect_wait.
const (
	copyInterval     = 3 * time.Second
	soleCopyInterval = time.Second
	connectWait      = 5 * time.Second
)

// copyAgent is what a daemon keeps about its copy.
type copyAgent struct {
	latency time.Duration // a fault: a state is this old when the core gets it

	contacted   bool  // the copy has been connected or Primary
	sample      int64 // of the newest SampleCopies
	sampled     int64 // the same, when the state was last read
	faultLogged bool  // a disk has failed since the state was last read
	isMisled    bool  // the next reading falls into a handshake that the peer rejects
	pending     *protocol.CopyReported
	dueAt       time.Duration // of the pending report, or else of the next reading
}

// status returns what the agent reads from the kernel.
func (c *volumeCopy) status() *drbd.Status {
	peer := drbd.Peer{Name: c.peer.n.name, Connection: "WFConnection", Role: "Unknown"}
	remote := drbd.PeerVolume{Replication: "Off", Disk: c.peerDisk}
	if c.standAlone {
		peer.Connection = drbd.StandAlone
	}
	if c.connected {
		peer.Connection = "Connected"
		peer.Role = c.peer.role()
		remote.Replication = "Established"
	}
	if target := c.v.syncTarget; target != nil {
		remote.Replication = "SyncSource"
		if target == c {
			remote.Replication = "SyncTarget"
		}
		remote.Sync = &drbd.Sync{Left: c.v.syncLeft.Truncate(time.Second) + time.Second, Speed: 100 << 10}
	}
	peer.Volumes = []drbd.PeerVolume{remote}
	s := &drbd.Status{
		Resource:   c.v.name,
		Version:    "8.4.11",
		Configured: true,
		Role:       c.role(),
		Volumes:    []drbd.Disk{{Role: c.role(), State: c.diskState()}},
		Peers:      []drbd.Peer{peer},

		DiskHasFailed: c.diskHasFailed,
	}
	if c.frozen() {
		s.Suspended = "fencing"
	}
	if c.lacksData() {
		s.Suspended = "no data"
	}
	return s
}

func (c *volumeCopy) role() string {
	if c.primary {
		return "Primary"
	}
	return "Secondary"
}

// observeContact reports whether the daemon has ever seen the copy connected or Primary.
func (c *volumeCopy) observeContact() bool {
	c.agent.contacted = c.agent.contacted || c.primary || c.connected
	return c.agent.contacted
}

// report reads the copy's state when that is due, and delivers it at a later tick.
func (c *volumeCopy) report() {
	a, now := &c.agent, c.v.w.now
	asked := a.pending == nil && (a.sample != a.sampled || a.faultLogged)
	if !c.n.responsive() || now < a.dueAt && !asked {
		return
	}
	a.dueAt = now + copyInterval
	if report := a.pending; report != nil {
		a.pending = nil
		if s := report.CopyState; s.Sole != "" || s.Unfit != "" || s.ServesPeer {
			a.dueAt = now + soleCopyInterval
		}
		c.audit.reportedSole = report.CopyState.Sole != ""
		c.n.deliver(*report)
		c.keep()
		return
	}
	a.sampled = a.sample
	a.faultLogged = false
	if _, r, found := drbd.GroupOf(c.n.activeConfig(), c.v.name); found {
		status := c.status()
		if a.isMisled {
			showRejectedHandshake(status)
			a.isMisled = false
		}
		state := protocol.CopyState(status.CopyState(c.observeContact()))
		state.Blank = c.standAlone && c.disk == diskInconsistent && c.data.isEmpty() && c.untracked.isEmpty()
		a.pending = &protocol.CopyReported{Storage: r.StorageName(), CopyState: state, Sample: a.sample}
		a.dueAt = now + a.latency
	}
}

// showRejectedHandshake changes a status to what DRBD 8.4 shows on an outdated Secondary, until a Primary without a disk
// has closed the connection.
func showRejectedHandshake(s *drbd.Status) {
	s.Volumes[0].State = drbd.UpToDate
	peer := &s.Peers[0]
	peer.Connection, peer.Role = "Connected", "Primary"
	peer.Volumes[0] = drbd.PeerVolume{Replication: "Established", Disk: drbd.Diskless}
}

// failDisk detaches the disk for an error. The agent reads that in the kernel log, and takes a sample at once.
func (c *volumeCopy) failDisk() {
	c.detached = true
	c.agent.faultLogged = true
}

// keep is the agent's KeepCopies.
func (c *volumeCopy) keep() {
	if !c.n.responsive() {
		return
	}
	def, r, found := drbd.GroupOf(c.n.activeConfig(), c.v.name)
	if !found {
		c.supplied = false
		return
	}
	cluster := c.n.daemon.publishedStatus()
	g, _ := cluster.FindGroup(def.Name)
	newest := cluster.NewestCopy(def.Name, r.Name)
	isManaged := cluster.IsManaged(g, c.n.name)
	if isManaged || c.primary || !drbd.NeedsProtection(&def, c.n.name) {
		c.supply()
	}

	switch s := c.status(); {
	case s.IsCurrent():
		c.diskHasFailed = false
	case s.MissesWrites(!c.blank, newest == c.n.name):
		c.diskHasFailed = true
	case isManaged && newest == c.peer.n.name && s.MayBeOutdated() && !c.diskHangs():
		c.disk = diskOutdated
	}
}

// permitConnection connects, disconnects or discards the node's copy of some storage.
func (n *node) permitConnection(e protocol.PermitConnection) {
	for _, c := range n.copies {
		if _, r, found := drbd.GroupOf(n.activeConfig(), c.v.name); !found || r.StorageName() != e.Storage {
			continue
		}
		if e.Connection == replication.ConnectionUndecided {
			continue
		}
		c.standAlone = e.Connection != replication.ConnectionAllowed
		if c.standAlone && c.connected {
			c.disconnect()
		}
		if e.Connection == replication.ConnectionAfterDiscard && !c.primary {
			n.w.tracef("%s discards its copy of %s", n.name, c.v.name)
			c.discard()
		}
	}
}

// supply sets or withdraws the policy and the handler, as the configuration demands.
func (c *volumeCopy) supply() {
	def, _, found := drbd.GroupOf(c.n.activeConfig(), c.v.name)
	isWanted := found && !c.v.unsupplied && drbd.NeedsProtection(&def, c.n.name)
	if isWanted && c.primary && !c.hasHandler() && c.peerDisk == diskUnknown {
		c.peerDisk = diskOutdated // DRBD freezes the writes only at the moment when it loses the peer
	}
	c.supplied = isWanted
}

// monitor is the monitor of a Primary.
func (c *volumeCopy) monitor() monitorResult {
	switch outcome, reason := c.status().Health(); outcome {
	case agents.Failed:
		return monitorResult{api.Failed, reason}
	case agents.Soft:
		return monitorResult{api.Soft, reason}
	}
	return monitorResult{outcome: api.Running}
}

// volumeCopy returns the copy that the resource promotes, or nil.
func (r *resource) volumeCopy() *volumeCopy { return r.n.copyOf(r.def) }

// waitsForVolume is called when an operation would end. It reports whether a promotion or demotion takes longer,
// and otherwise sets its result.
func (o *operation) waitsForVolume() bool {
	c := o.r.volumeCopy()
	if c == nil {
		return false
	}
	elapsed := o.n.w.now - o.at
	remaining := o.op.Timeout - elapsed - volumeTick
	var obstacle string
	switch {
	case o.op.Action == api.Stop && o.outcome == api.Stopped && c.blocked():
		obstacle = "its writes are frozen"
	case o.op.Action == api.Start && o.outcome == api.Running && !c.primary:
		if o.n.responsive() {
			c.supply()
		}
		wait := min(connectWait, o.op.Timeout/2)
		decision, _ := c.status().DecidePromotion(elapsed, remaining, c.observeContact(), wait)
		decision = c.status().Permit(decision, o.op.AcceptsLoss, o.op.MayUsePeer)
		if decision == drbd.PromoteNow && c.requestPrimary() {
			return false
		}
		if decision == drbd.PromoteNever {
			remaining = 0
		}
		obstacle = "it is not made Primary"
	default:
		return false
	}
	if remaining > 0 {
		o.scheduleFinish(volumeTick)
		return true
	}
	o.outcome = api.Failed
	o.effect = o.r.state
	o.reason = obstacle
	return false
}
