package drbd

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Status is the state of one DRBD resource in this node's kernel.
type Status struct {
	Resource string `json:"resource"`
	Version  string `json:"version,omitempty"` // of the kernel module; empty: the module is not loaded
	// Configured is true if the resource is up. Otherwise the fields below are unset.
	Configured bool   `json:"configured"`
	Role       string `json:"role,omitempty"`      // Primary if any volume is; Secondary, Unknown
	Suspended  string `json:"suspended,omitempty"` // why writes are frozen; empty if writes are not frozen
	Volumes    []Disk `json:"volumes,omitempty"`   // this node's own
	Peers      []Peer `json:"peers,omitempty"`

	// DiskHasFailed means that this node has lost the disk, perhaps before a reboot, and has not caught up since.
	DiskHasFailed bool `json:"-"`
	// Uncompared means that DRBD has not compared this copy with the peer's since the resource was added to its group.
	Uncompared bool `json:"-"`
	// Hold says why Haven keeps the resource disconnected. It may also be set for a resource that is down.
	Hold Hold `json:"-"`

	host   string // this node's name in drbd.conf
	minors []int  // with DRBD 8; also those of a resource that is down
}

// Disk is this node's copy of one volume.
type Disk struct {
	Volume int    `json:"volume"`
	Minor  int    `json:"minor"`
	Role   string `json:"role"`
	State  string `json:"state"` // UpToDate, Consistent, Outdated, Inconsistent, Diskless, …
}

// Peer is another node of the resource, as seen from this one.
type Peer struct {
	Name       string       `json:"name,omitempty"` // with DRBD 8, taken from drbd.conf; may be empty
	Connection string       `json:"connection"`     // Connected, WFConnection (8), Connecting (9), StandAlone, …
	Role       string       `json:"role"`
	Volumes    []PeerVolume `json:"volumes,omitempty"`
}

// PeerVolume is the copy of one volume on a peer.
type PeerVolume struct {
	Volume      int    `json:"volume"`
	Replication string `json:"replication"` // Established, SyncSource, SyncTarget, … or Off
	Disk        string `json:"disk"`
	OutOfSync   int64  `json:"out_of_sync,omitempty"` // KiB that DRBD knows to differ from this node's copy
	Sync        *Sync  `json:"sync,omitempty"`        // a resync or verification that is in progress
}

// Sync is the progress of a resync.
type Sync struct {
	Percent float64       `json:"percent"`
	Left    time.Duration `json:"left,omitempty"`  // nanoseconds; 0: not known
	Speed   int64         `json:"speed,omitempty"` // KiB/s; 0: not known
	Stalled bool          `json:"stalled,omitempty"`
}

// timeLeft converts the kernel's estimate. The kernel rounds the estimate down, and so reports 0 during the last second
// of a resync. That must not be taken for a missing estimate.
func timeLeft(seconds int64) time.Duration {
	return time.Duration(max(seconds, 1)) * time.Second
}

// String returns the percentage and, if known, the speed and the time left.
func (s *Sync) String() string {
	text := fmt.Sprintf("%.1f %%", s.Percent)
	switch {
	case s.Speed >= 10*1024:
		text += fmt.Sprintf(", %d MiB/s", s.Speed/1024)
	case s.Speed > 0:
		text += fmt.Sprintf(", %d KiB/s", s.Speed)
	}
	switch {
	case s.Stalled:
		text += ", stalled"
	case s.Left > 0:
		text += fmt.Sprintf(", %v left", s.Left)
	}
	return text
}

// State names that DRBD 8.4 and 9 use.
const (
	primary      = "Primary"
	UpToDate     = "UpToDate"
	Consistent   = "Consistent"
	Outdated     = "Outdated"
	Inconsistent = "Inconsistent"
	Diskless     = "Diskless"
	Established  = "Established"
	StandAlone   = "StandAlone"
)

// Primary reports whether any volume is Primary.
func (s *Status) Primary() bool { return s.Role == primary }

// diskState returns the worst state among this node's disks.
func (s *Status) diskState() string {
	worst := ""
	for _, d := range s.Volumes {
		if worst == "" || diskStateRank(d.State) > diskStateRank(worst) {
			worst = d.State
		}
	}
	if worst == "" {
		return Diskless
	}
	return worst
}

// hasLostDisk reports whether a disk of this node is detached, or is not fully attached.
func (s *Status) hasLostDisk() bool {
	return diskStateRank(s.diskState()) > diskStateRank(Inconsistent)
}

// diskStates lists the disk states in DRBD's own order, the best first.
var diskStates = []string{
	UpToDate, Consistent, Outdated, Inconsistent, "Negotiating", "Detaching", "Failed", "Attaching", Diskless,
}

// diskStateRank ranks a disk state. A higher rank is worse.
func diskStateRank(state string) int {
	i := slices.Index(diskStates, state)
	if i < 0 {
		return len(state) + 100 // DUnknown, or a state of a later version: assume the worst
	}
	return i
}

// Connected reports whether the connection is up, including during a resync.
func (p *Peer) Connected() bool {
	switch p.Connection {
	case "Connected", "StartingSyncS", "StartingSyncT", "WFBitMapS", "WFBitMapT", "WFSyncUUID", "SyncSource", "SyncTarget",
		"PausedSyncS", "PausedSyncT", "VerifyS", "VerifyT", "Ahead", "Behind":
		return true
	}
	return false
}

// inTransition reports whether the connection is in a transient state.
func (p *Peer) inTransition() bool {
	switch p.Connection {
	case "Disconnecting", "Unconnected", "Timeout", "BrokenPipe", "NetworkFailure", "ProtocolError", "TearDown", "WFReportParams":
		return true
	}
	return p.Connected() && slices.ContainsFunc(p.Volumes, func(v PeerVolume) bool { return v.preparesSync() })
}

// name returns the peer's name for messages.
func (p *Peer) name() string {
	if p.Name == "" {
		return "the peer"
	}
	return p.Name
}

// diskState returns the worst state among the peer's disks.
func (p *Peer) diskState() string {
	worst := ""
	for _, v := range p.Volumes {
		if worst == "" || diskStateRank(v.Disk) > diskStateRank(worst) {
			worst = v.Disk
		}
	}
	if worst == "" {
		return "DUnknown"
	}
	return worst
}

// syncing returns the volume whose resync will take longest. A verification does not count,
// because both copies stay current.
func (p *Peer) syncing() (v PeerVolume, ok bool) {
	for _, w := range p.Volumes {
		hasBegun := strings.HasPrefix(w.Replication, "Sync") || strings.HasPrefix(w.Replication, "PausedSync")
		if !hasBegun && !w.preparesSync() {
			continue
		}
		takesLonger := w.Sync != nil && (v.Sync == nil || w.Sync.Left > v.Sync.Left)
		if !ok || takesLonger {
			v = w
			ok = true
		}
	}
	return v, ok
}

// verification describes the progress of drbdadm verify; empty if it is not running.
func (p *Peer) verification() string {
	for i := range p.Volumes {
		if v := &p.Volumes[i]; v.Replication == "VerifyS" || v.Replication == "VerifyT" {
			return ", online verification: " + progress(v)
		}
	}
	return ""
}

// mismatch returns how many KiB drbdadm verify has found to differ. Both nodes count the differences, and DRBD still
// calls both copies UpToDate. In any other state the same counter holds the backlog of a resync.
func (s *Status) mismatch(p *Peer) (kib int64) {
	if s.diskState() != UpToDate {
		return 0
	}
	for _, v := range p.Volumes {
		if v.Replication == Established && v.Disk == UpToDate {
			kib += v.OutOfSync
		}
	}
	return kib
}

// preparesSync reports whether the nodes are in the handshake that precedes a resync.
func (v *PeerVolume) preparesSync() bool {
	switch v.Replication {
	case "WFBitMapS", "WFBitMapT", "WFSyncUUID", "StartingSyncS", "StartingSyncT":
		return true
	}
	return false
}

// isSyncTarget reports whether this node is the target of a resync from the peer.
func (v *PeerVolume) isSyncTarget() bool {
	switch v.Replication {
	case "PausedSyncT", "WFBitMapT", "WFSyncUUID", "StartingSyncT":
		return true
	}
	return strings.HasSuffix(v.Replication, "SyncTarget")
}

// upToDatePeer returns a connected peer whose disks are all UpToDate.
func (s *Status) upToDatePeer() (Peer, bool) {
	for _, p := range s.Peers {
		if p.Connected() && p.diskState() == UpToDate {
			return p, true
		}
	}
	return Peer{}, false
}

// peerNames lists the peers for messages.
func (s *Status) peerNames() string {
	var names []string
	for _, p := range s.Peers {
		names = append(names, p.name())
	}
	if len(names) == 0 {
		return "the peer"
	}
	return strings.Join(names, ", ")
}

func (s *Status) anyConnected() bool {
	return slices.ContainsFunc(s.Peers, func(p Peer) bool { return p.Connected() })
}

func (s *Status) hasPrimaryPeer() bool {
	return slices.ContainsFunc(s.Peers, func(p Peer) bool { return p.Role == primary })
}
