package simulation

import (
	"fmt"
	"math/big"
	"math/bits"
	"slices"
	"strings"
	"time"

	"haven/config"
)

// The kernel's side of DRBD 8.4 with protocol C. docs/internals/simulator.md describes the model and its limits.

// volumeTick is how often a volume changes its state, and a client writes to each Primary.
const volumeTick = 100 * time.Millisecond

// DRBD's disk states.
const (
	diskUpToDate     = "UpToDate"
	diskConsistent   = "Consistent"
	diskOutdated     = "Outdated"
	diskInconsistent = "Inconsistent"
	diskDiskless     = "Diskless"
	diskUnknown      = "DUnknown"
)

// writeSet is a set of writes, by their numbers. It must not be copied.
type writeSet struct{ bits big.Int }

func (s *writeSet) add(write int)         { s.bits.SetBit(&s.bits, write, 1) }
func (s *writeSet) copyFrom(o *writeSet)  { s.bits.Set(&o.bits) }
func (s *writeSet) keepOnly(o *writeSet)  { s.bits.And(&s.bits, &o.bits) }
func (s *writeSet) addAll(o *writeSet)    { s.bits.Or(&s.bits, &o.bits) }
func (s *writeSet) removeAll(o *writeSet) { s.bits.AndNot(&s.bits, &o.bits) }
func (s *writeSet) isEmpty() bool         { return s.bits.Sign() == 0 }

// countMissing returns how many writes of o are missing from s.
func (s *writeSet) countMissing(o *writeSet) (count int) {
	own := s.bits.Bits()
	for i, word := range o.bits.Bits() {
		if i < len(own) {
			word &^= own[i]
		}
		count += bits.OnesCount(uint(word))
	}
	return count
}

// volume is a DRBD resource on two nodes.
type volume struct {
	w      *World
	name   string
	copies [2]*volumeCopy

	handlers   bool          // drbd.conf has fencing resource-and-stonith, and Haven's fence-peer handler
	unsupplied bool          // Haven cannot supply them either
	dedicated  bool          // it has a link of its own, which partitions of the cluster do not cut
	timeout    time.Duration // until a node gives up a silent peer
	resyncTime time.Duration

	linkCut        bool
	reachableSince time.Duration // since when the two could connect
	syncTarget     *volumeCopy   // nil: no resync is running
	syncLeft       time.Duration
	lastWrite      int
	toldClients    writeSet // the acknowledged writes, if the world has an observer

	audit volumeAudit
}

// volumeCopy is a volume on one node.
type volumeCopy struct {
	v    *volume
	n    *node
	peer *volumeCopy

	// On the disk. DRBD compares generation identifiers to find the newer copy; the model compares the writes.
	data     writeSet
	disk     string // its state while it is attached
	peerDisk string // the peer's, as last known
	blank    bool   // it has no metadata, and cannot be attached
	// untracked has the writes that a restore has taken from this copy. DRBD believes that the copy still has them.
	untracked writeSet
	// wasPrimary means that the restored copy was Primary, so that DRBD sends its recent blocks to a peer that is level.
	wasPrimary bool

	diskHasFailed bool // the agent's marker, which is on the node's own disk

	// In the kernel.
	detached    bool
	supplied    bool // Haven has set the fencing policy and its handler
	primary     bool
	standAlone  bool // it does not try to connect
	connected   bool // by this node's view: each side notices a loss at its own time
	silentSince time.Duration
	handler     *fencePeerCall // nil: none is running

	agent copyAgent
	audit copyAudit
}

// volumeOf returns the volume that a resource promotes, or nil.
func (w *World) volumeOf(r config.Resource) *volume {
	if r.Agent != "drbddisk" || len(r.Args) == 0 {
		return nil
	}
	return w.volumeNamed(r.Args[0])
}

func (w *World) volumeNamed(name string) *volume {
	i := slices.IndexFunc(w.volumes, func(v *volume) bool { return v.name == name })
	if i < 0 {
		return nil
	}
	return w.volumes[i]
}

// copyOf returns the node's copy of the volume that one of the resources promotes, or nil.
func (n *node) copyOf(resources ...config.Resource) *volumeCopy {
	for _, c := range n.copies {
		if slices.ContainsFunc(resources, func(r config.Resource) bool { return n.w.volumeOf(r) == c.v }) {
			return c
		}
	}
	return nil
}

func (c *volumeCopy) running() bool { return c.n.powered && !c.n.suspended }

func (c *volumeCopy) diskState() string {
	if c.detached {
		return diskDiskless
	}
	return c.disk
}

func (c *volumeCopy) upToDate() bool { return c.diskState() == diskUpToDate }

// hasHandler reports whether the kernel has the policy resource-and-stonith, and calls Haven's handler.
func (c *volumeCopy) hasHandler() bool { return c.v.handlers || c.supplied }

// needsHandler reports whether the node may not write before the fence-peer handler has answered.
func (c *volumeCopy) needsHandler() bool { return c.hasHandler() && c.peerDisk == diskUnknown }

func (c *volumeCopy) frozen() bool { return c.primary && c.needsHandler() && c.upToDate() }

// lacksData reports whether a Primary can reach no complete copy. With Haven's settings, its I/O then waits.
func (c *volumeCopy) lacksData() bool {
	return c.primary && c.hasHandler() && !c.upToDate() && !(c.connected && c.peer.upToDate())
}

// blocked reports whether a Primary's writes wait, for a disk, for the handler or for a peer that is not given up yet.
func (c *volumeCopy) blocked() bool {
	waitsForPeer := c.primary && c.connected && (!c.v.replicating() || c.peer.diskHangs())
	return waitsForPeer || c.frozen() || c.primary && c.diskHangs()
}

// reachable reports whether packets pass between the two kernels.
func (v *volume) reachable() bool {
	a, b := v.copies[0], v.copies[1]
	linkUp := !v.linkCut && (v.dedicated || v.w.net.directBothWays(a.n, b.n))
	return linkUp && a.running() && b.running()
}

func (v *volume) replicating() bool {
	return v.copies[0].connected && v.copies[1].connected && v.reachable()
}

func (v *volume) inSync() bool {
	return v.replicating() && v.copies[0].upToDate() && v.copies[1].upToDate()
}

func (v *volume) tick() {
	v.w.after(volumeTick, v.tick)
	v.updateConnection()
	if v.replicating() && !v.copies[0].diskHangs() && !v.copies[1].diskHangs() {
		v.synchronize()
	}
	for _, c := range v.copies {
		if !c.running() {
			continue
		}
		if c.handler != nil {
			c.handler.step()
		}
		c.write()
		c.report()
	}
}

func (v *volume) updateConnection() {
	const connectTime = 300 * time.Millisecond
	for _, c := range v.copies {
		silent := c.running() && c.connected && !v.replicating()
		timedOut := v.w.trueFor(&c.silentSince, silent) >= v.timeout
		resetByPeer := silent && v.reachable()
		if timedOut || resetByPeer || c.dropsHungPeer() {
			c.disconnect()
		}
	}
	a, b := v.copies[0], v.copies[1]
	if v.w.trueFor(&v.reachableSince, v.reachable() && !a.connected) < connectTime || a.refuses() || b.refuses() {
		return
	}
	for _, c := range v.copies {
		c.connected = true
		c.handler = nil // DRBD ignores its answer
	}
}

// behind reports whether DRBD knows that the peer has writes which this copy lacks.
func (c *volumeCopy) behind() bool {
	if c.untracked.isEmpty() {
		return c.data.countMissing(&c.peer.data) > 0
	}
	var believed writeSet
	believed.copyFrom(&c.data)
	believed.addAll(&c.untracked)
	return believed.countMissing(&c.peer.data) > 0
}

// refuses reports whether the node drops a new connection: a resync overwrites neither a Primary's data, nor writes
// that the peer lacks.
func (c *volumeCopy) refuses() bool {
	if c.standAlone {
		return true
	}
	if c.diskHangs() {
		return true // it cannot write its metadata
	}
	if c.primary && (c.peer.primary || !c.upToDate()) {
		return true
	}
	if c.detached || c.peer.detached || c.disk == diskInconsistent {
		return false
	}
	if !c.behind() {
		return false
	}
	return c.primary || c.peer.behind() || c.peer.disk == diskInconsistent
}

func (c *volumeCopy) disconnect() {
	c.connected = false
	c.v.syncTarget = nil
	if c.peerDisk != diskOutdated && c.peerDisk != diskInconsistent {
		c.peerDisk = diskUnknown
	}
	if c.frozen() {
		c.v.w.tracef("%s freezes the writes to %s", c.n.name, c.v.name)
		c.callHandler()
	}
}

// synchronize begins, continues or ends a resync, and tells each node the other's disk state.
func (v *volume) synchronize() {
	switch target := v.syncTarget; {
	case v.copies[0].detached || v.copies[1].detached:
		v.syncTarget = nil
	case v.inSync() && v.copies[0].peerDisk == diskUpToDate:
		return
	case target == nil:
		v.compareCopies()
	case v.syncLeft > 0:
		v.syncLeft -= volumeTick
	default:
		target.data.copyFrom(&target.peer.data)
		target.data.removeAll(&target.untracked)
		target.disk = diskUpToDate
		v.syncTarget = nil
		v.w.tracef("%s has resynced %s", target.n.name, v.name)
	}
	for _, c := range v.copies {
		c.peerDisk = c.peer.diskState()
	}
}

func (v *volume) compareCopies() {
	for _, c := range v.copies {
		if c.wasPrimary && !c.behind() && !c.peer.primary {
			c.peer.data.removeAll(&c.untracked)
		}
		c.wasPrimary = false
	}
	for _, c := range v.copies {
		switch {
		case c.disk != diskInconsistent && !c.behind():
			c.disk = diskUpToDate
		case c.peer.disk != diskInconsistent:
			c.disk = diskInconsistent
			v.syncTarget = c
			v.syncLeft = v.resyncTime
		}
	}
}

// write is a client's write. It is acknowledged once it is on the disks of all connected nodes.
func (c *volumeCopy) write() {
	v := c.v
	if !c.primary || c.blocked() || c.isAbandoned() {
		return
	}
	var disks []*volumeCopy
	if c.upToDate() {
		disks = append(disks, c)
	}
	if c.connected && c.peer.upToDate() {
		disks = append(disks, c.peer)
	}
	if len(disks) == 0 {
		return // an I/O error
	}
	v.lastWrite++
	for _, d := range disks {
		d.data.add(v.lastWrite)
	}
	c.observeWrite(disks[0])
	c.recordAcknowledged(disks[0])
}

// isAbandoned reports whether the copy is Primary only because its demotion has failed. The file system on it has been
// unmounted, so no client reaches the copy.
func (c *volumeCopy) isAbandoned() bool {
	i := slices.IndexFunc(c.n.resources, func(r *resource) bool { return r.unstoppable && r.volumeCopy() == c })
	if i < 0 {
		return false
	}
	var fileSystems []*resource
	for _, r := range c.n.resources {
		if r.group == c.n.resources[i].group && r.def.Agent == "Filesystem" {
			fileSystems = append(fileSystems, r)
		}
	}
	return len(fileSystems) > 0 && !slices.ContainsFunc(fileSystems, (*resource).present)
}

// requestPrimary is drbdadm primary, with --force for an Outdated disk. It reports whether the kernel agrees now.
func (c *volumeCopy) requestPrimary() bool {
	switch {
	case c.connected && !c.v.replicating():
		c.disconnect() // it pings the peer first
		return false
	case c.connected:
		hasData := c.upToDate() || c.detached && c.peer.upToDate()
		return hasData && !c.peer.primary
	case c.needsHandler():
		c.callHandler()
		return false
	case c.disk == diskConsistent, c.disk == diskOutdated:
		c.disk = diskUpToDate
	}
	return c.upToDate()
}

// powerOff leaves the copy as the next boot finds it. A disk that was detached for an error works again then.
func (c *volumeCopy) powerOff() {
	c.primary = false
	c.supplied = false
	c.standAlone = true
	c.handler = nil
	c.disconnect()
	c.attach()
}

func (c *volumeCopy) attach() {
	c.detached = c.blank
	if c.disk == diskUpToDate && c.needsHandler() {
		c.disk = diskConsistent
	}
}

// overwrite is haven drbd resync: the copy is discarded, and filled from the peer.
func (c *volumeCopy) overwrite() error {
	isOnlyCopy := c.peer.detached || c.peer.disk == diskInconsistent
	if !c.v.reachable() || isOnlyCopy || c.primary {
		return fmt.Errorf("the copy of %s on %s cannot be overwritten now", c.v.name, c.n.name)
	}
	c.v.w.tracef("an operator overwrites %s on %s", c.v.name, c.n.name)
	c.v.audit.acknowledged.keepOnly(&c.peer.data)
	c.erase()
	c.blank = false
	c.attach()
	return nil
}

// discard gives the copy new metadata, so that the next resync fills all of it.
func (c *volumeCopy) discard() {
	c.data = writeSet{}
	c.untracked = writeSet{}
	c.wasPrimary = false
	c.disk = diskInconsistent
}

// erase puts in a new disk.
func (c *volumeCopy) erase() {
	c.discard()
	c.blank = true
	c.detached = true
}

// volume is the command that creates a volume.
func (c *command) volume() error {
	v := &volume{w: c.w, name: c.next(), timeout: time.Second, resyncTime: 2 * time.Second}
	v.copies = [2]*volumeCopy{{}, {}}
	for i, own := range v.copies {
		n, err := c.node()
		if err != nil {
			return err
		}
		*own = volumeCopy{v: v, n: n, peer: v.copies[1-i], disk: diskUpToDate, peerDisk: diskUnknown}
		n.copies = append(n.copies, own)
	}
	c.w.volumes = append(c.w.volumes, v)
	c.w.after(volumeTick, v.tick)
	return c.options(func(key, value string) (err error) {
		switch key {
		case "handlers":
			v.handlers = true
		case "unsupplied":
			v.unsupplied = true
		case "dedicated":
			v.dedicated = true
		case "timeout":
			v.timeout, err = time.ParseDuration(value)
		case "resync":
			v.resyncTime, err = time.ParseDuration(value)
		default:
			err = fmt.Errorf("unknown option")
		}
		return err
	})
}

// drbd is the command for a volume's faults and repairs.
func (c *command) drbd() error {
	n, err := c.node()
	if err != nil {
		return err
	}
	own := n.copyOf(config.Resource{Agent: "drbddisk", Args: []string{c.next()}})
	if own == nil {
		return fmt.Errorf("%s has no such volume", n.name)
	}
	switch what, value, _ := strings.Cut(c.next(), "="); what {
	case "cut":
		own.v.linkCut = true
	case "heal":
		own.v.linkCut = false
	case "disk-error":
		own.failDisk()
	case "new-disk":
		own.erase()
	case "resync":
		err = own.overwrite()
	case "rejected-handshake":
		own.agent.isMisled = true
	case "adjust":
		own.supplied = false
	case "no-handlers":
		own.v.handlers = false
		own.v.unsupplied = true
	case "slow-status":
		own.agent.latency, err = time.ParseDuration(value)
	default:
		err = fmt.Errorf("unknown fault %q", what)
	}
	return err
}
