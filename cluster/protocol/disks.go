package protocol

import "time"

// DisksReported is the condition of the disks that hold the resources' data on this node, whether or not the node runs
// those resources. The driver sends the event after each change. The disk of the cluster state is in DiskState instead.
type DisksReported struct {
	// Disks has the worst disk of each resource, by config.Resource.StorageName. It must not be modified.
	Disks map[string]DiskReport
}

func (DisksReported) event() {}

// DiskReport is the condition of a disk.
type DiskReport struct {
	Phase DiskPhase `json:"p,omitempty"`
	Disk  string    `json:"d,omitempty"` // the disk's path, if Phase.IsStuck
}

// Worse returns the report with the later phase, or r if the phases are the same.
func (r DiskReport) Worse(other DiskReport) DiskReport {
	if other.Phase > r.Phase {
		return other
	}
	return r
}

// DiskPhase says whether a disk completes I/O.
type DiskPhase int

// The phases of a disk. Of several disks, the one with the latest phase counts.
const (
	DiskNone    DiskPhase = iota // no disk is known, as for a logical volume that is not active
	DiskAnswers                  // the disk completes I/O
	DiskSlow                     // the disk worked until DiskSlowTime ago, and is saturated or beginning to hang
	DiskInDoubt                  // the disk returns errors, or could not be tested
	DiskSilent                   // like DiskSlow, but the disk was not known to work before, as when the daemon starts during a hang
	DiskStalled                  // I/O has waited for config.Cluster.StorageStallTime, and none has completed
	DiskHung                     // I/O has waited for storage_timeout, and none has completed
)

// DiskSlowTime is how long a disk must leave all I/O waiting to become DiskSlow. It is shorter than the time after which
// a health check fails by default.
const DiskSlowTime = 2 * time.Second

// Works reports whether the disk has completed I/O lately.
func (p DiskPhase) Works() bool { return p == DiskAnswers || p == DiskSlow }

// LeavesIOWaiting reports whether I/O has waited for at least DiskSlowTime, and none has completed.
func (p DiskPhase) LeavesIOWaiting() bool { return p == DiskSlow || p >= DiskSilent }

// IsStuck reports whether the disk is stalled or hung.
func (p DiskPhase) IsStuck() bool { return p >= DiskStalled }
