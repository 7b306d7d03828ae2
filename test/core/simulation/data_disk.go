package simulation

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
)

// The disks that hold the data of groups. disk.go has the disk of the cluster state.

const (
	// diskSampleInterval is how often a daemon reads the counters of its disks.
	diskSampleInterval = time.Second
	// hungCheckTime is how long a health check or a database's monitor waits for a service whose disk hangs.
	hungCheckTime = 4 * time.Second
	// hungPeerTimeout is how long DRBD's Primary waits for a peer whose disk hangs.
	hungPeerTimeout = 20 * time.Second
)

// diskHang is a fault of a node in which disks complete no request, and report no error.
type diskHang struct {
	since     time.Duration
	resources []config.Resource // whose disks hang; nil: those of all resources
	withState bool              // the disk of the cluster state hangs too
	lasting   bool              // a reboot does not end the hang of the data disks
}

// hangDisk is the command that makes disks of a node hang.
func (c *command) hangDisk() error {
	w := c.w
	n, err := c.node()
	if err != nil {
		return err
	}
	if n.hang != nil {
		return fmt.Errorf("a disk of %s hangs already", n.name)
	}
	hang := &diskHang{since: w.now}
	for _, word := range c.words {
		def, isGroup := w.file.Group(word)
		switch {
		case word == "state":
			hang.withState = true
		case word == "lasting":
			hang.lasting = true
		case isGroup:
			hang.resources = append(hang.resources, def.Resources...)
		default:
			return fmt.Errorf("expected a group, state or lasting, not %q", word)
		}
	}
	n.hang = hang
	if hang.withState {
		n.disk.fill(w.now)
	}
	w.watchDisks()
	return nil
}

// endHang lets the node's disks answer again.
func (n *node) endHang() {
	if n.hang == nil {
		return
	}
	n.endStateHang()
	n.hang = nil
}

func (n *node) endStateHang() {
	if n.stateDiskHangs() {
		n.hang.withState = false
		n.freeSpace()
	}
}

// resetController ends what a loss of power ends of a hang.
func (n *node) resetController() {
	n.endStateHang()
	if n.hang != nil && !n.hang.lasting {
		n.endHang()
	}
}

func (n *node) stateDiskHangs() bool { return n.hang != nil && n.hang.withState }

// diskHangsFor reports whether the node's disk hangs for a resource that matches.
func (n *node) diskHangsFor(matches func(config.Resource) bool) bool {
	return n.hang != nil && (n.hang.resources == nil || slices.ContainsFunc(n.hang.resources, matches))
}

// diskHangs reports whether one of the resources has its data on a disk of the node that hangs.
func (n *node) diskHangs(resources ...config.Resource) bool {
	return n.hang != nil && slices.ContainsFunc(resources, func(r config.Resource) bool {
		return r.HasData() && n.diskHangsFor(func(hung config.Resource) bool { return sameDefinition(hung, r) })
	})
}

func (c *volumeCopy) diskHangs() bool {
	return c.n.diskHangsFor(func(r config.Resource) bool { return c.v.w.volumeOf(r) == c.v })
}

// dropsHungPeer reports whether a Primary has waited long enough for its peer's disk.
func (c *volumeCopy) dropsHungPeer() bool {
	waits := c.running() && c.primary && c.connected && c.peer.diskHangs()
	return waits && c.v.w.now-c.peer.n.hang.since >= hungPeerTimeout
}

// hangs reports whether the server runs and does not answer, by its own fault or that of its disk.
func (s *server) hangs() bool { return s.hung || s.running && s.n.diskHangsFor(s.db.hasPrimary) }

// watchDisks lets the daemons report their disks from now on. A world without a hang saves that work.
func (w *World) watchDisks() {
	if w.watchesDisks {
		return
	}
	w.watchesDisks = true
	for _, n := range w.nodes {
		w.after(w.between(0, diskSampleInterval), n.sampleDisks)
	}
}

// sampleDisks delivers the condition of the node's disks whenever that changes, as resources/disks.go does.
func (n *node) sampleDisks() {
	w := n.w
	w.after(diskSampleInterval, n.sampleDisks)
	if !n.responsive() {
		return
	}
	cfg := n.activeConfig()
	reports := map[string]protocol.DiskReport{}
	for _, g := range cfg.Groups {
		status := n.groupStatus(g.Name)
		if !slices.Contains(g.Nodes, n.name) || status != nil && status.Maintenance {
			continue
		}
		for _, r := range g.Resources {
			if r.HasData() {
				reports[r.StorageName()] = n.diskReport(r, cfg)
			}
		}
	}
	if !maps.Equal(reports, n.daemon.disks) {
		n.daemon.disks = reports
		n.deliver(protocol.DisksReported{Disks: reports})
	}
}

// diskReport rates the disk of a resource. A daemon counts only the time for which it has watched the disk.
func (n *node) diskReport(r config.Resource, cfg *config.Cluster) protocol.DiskReport {
	const path = "/dev/sdb"
	if !n.diskHangs(r) {
		return protocol.DiskReport{Phase: protocol.DiskAnswers}
	}
	waited := n.w.now - max(n.hang.since, n.resumedAt)
	switch {
	case waited >= cfg.EffectiveStorageTimeout():
		return protocol.DiskReport{Phase: protocol.DiskHung, Disk: path}
	case waited >= cfg.StorageStallTime():
		return protocol.DiskReport{Phase: protocol.DiskStalled, Disk: path}
	case n.startedAt > n.hang.since && waited >= protocol.DiskSlowTime:
		return protocol.DiskReport{Phase: protocol.DiskSilent}
	case n.startedAt > n.hang.since:
		return protocol.DiskReport{Phase: protocol.DiskInDoubt}
	case waited >= protocol.DiskSlowTime:
		return protocol.DiskReport{Phase: protocol.DiskSlow}
	}
	return protocol.DiskReport{Phase: protocol.DiskAnswers}
}

// needsHungDisk reports whether the operation cannot end, because a disk of its resource or of an earlier one hangs.
func (o *operation) needsHungDisk() bool {
	onHungDisk := o.n.diskHangs(o.op.Resource) || o.n.diskHangs(o.op.Earlier...)
	switch {
	case !onHungDisk || o.op.Resource.Address:
		return false
	case o.op.Action == api.Stop && o.r.server() != nil:
		return false // the server is killed
	}
	return o.op.Action == api.Start || o.r.state == stateRunning
}

// waitForDisk is called instead of the end of an operation that needs a hung disk. The operation fails at its timeout.
func (o *operation) waitForDisk() {
	const pollInterval = 250 * time.Millisecond
	w := o.n.w
	limit := o.op.Timeout
	outcome := api.Failed
	if o.op.Action == api.Monitor && o.op.Resource.Check != nil {
		outcome = api.Unhealthy
	}
	if outcome == api.Unhealthy || o.op.Action == api.Monitor && o.r.server() != nil {
		limit = min(limit, hungCheckTime)
	}
	if w.now-o.at < limit {
		o.scheduleFinish(pollInterval)
		return
	}
	o.outcome = outcome
	o.reason = "its disk hangs"
	if o.r.op == o {
		o.applyEffect(o.r.state)
	}
	w.rules.onHungOperation(o)
	o.deliverResult(o.outcome, o.reason)
}

// hangFailoverTime is longer than a failover takes after storage_timeout.
const hangFailoverTime = time.Minute

// awaitDisk waits until a group runs on a disk that answers, or until a failover is overdue.
func (c *command) awaitDisk() error {
	w := c.w
	def, ok := w.groupNamed(c.next())
	if !ok {
		return errors.New("there is no such group")
	}
	works := func(n *node) bool { return n.runs(&def) && !n.diskHangs(def.Resources...) }
	end := w.now + w.configInForce().EffectiveStorageTimeout() + hangFailoverTime
	for w.now < end && w.violation == nil && !slices.ContainsFunc(w.nodes, works) {
		w.Run(time.Second)
	}
	return nil
}
