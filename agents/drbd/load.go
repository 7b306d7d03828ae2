package drbd

import (
	"slices"
	"strconv"
	"sync"
	"time"

	"haven/internal/disk"
	"haven/internal/phrase"
)

// diskLoads measures the disks below the resources. The zero value is ready, and is safe for concurrent use.
type diskLoads struct {
	mu     sync.Mutex
	meters map[string]map[string]*disk.Meter // by resource, and then by the disk's name
}

// measure takes a reading of a resource's disks, and returns the load of the slowest. The measurement starts over unless
// the resource only replicates, because the disks of two nodes are comparable only while they get the same requests.
func (l *diskLoads) measure(k *Kernel, s *Status) (slowest disk.Load) {
	l.mu.Lock()
	defer l.mu.Unlock()
	previous := l.meters[s.Resource]
	delete(l.meters, s.Resource)
	if !s.onlyReplicates() {
		return disk.Load{}
	}

	sys := disk.Sysfs(k.path(string(disk.Sys)))
	meters := map[string]*disk.Meter{}
	for _, volume := range s.Volumes {
		for _, name := range sys.LocalDevices("drbd" + strconv.Itoa(volume.Minor)) {
			meters[name] = previous[name]
			if meters[name] == nil {
				meters[name] = &disk.Meter{}
			}
			if load := meters[name].Add(sys.Read(name, time.Now())); load.Latency > slowest.Latency {
				slowest = load
			}
		}
	}
	if l.meters == nil {
		l.meters = map[string]map[string]*disk.Meter{}
	}
	l.meters[s.Resource] = meters
	return slowest
}

// onlyReplicates reports whether all copies are connected and up to date, and neither a resync nor a verification runs.
func (s *Status) onlyReplicates() bool {
	isBusy := func(v PeerVolume) bool { return v.Replication != Established || v.Disk != UpToDate }
	differs := func(p Peer) bool { return !p.Connected() || slices.ContainsFunc(p.Volumes, isBusy) }
	return s.diskState() == UpToDate && len(s.Peers) > 0 && !slices.ContainsFunc(s.Peers, differs)
}

// disconnectCommand returns agents.CopyState.Disconnect for a resource whose slowest disk has that load.
func disconnectCommand(s *Status, load disk.Load) string {
	if !load.HoldsUpWrites {
		return ""
	}
	return "drbdadm disconnect " + phrase.Shell(s.Resource)
}
