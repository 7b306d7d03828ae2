package resources

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"haven/agents"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/disk"
	"haven/internal/process"
)

const (
	// diskLookupInterval is how often the disks of a resource are looked up. Devices appear and vanish with its group.
	diskLookupInterval = 3 * time.Second
	// diskLookupTimeout limits the programs that an agent runs for a lookup.
	diskLookupTimeout = 30 * time.Second
	// pathFailoverTime is added to storage_timeout while another path of a multipath device works. Before the kernel
	// gives a silent path up, it waits 30 s for the SCSI command and then resets the device, the target and the adapter.
	pathFailoverTime = 3 * time.Minute
)

// watchedStorage is a resource whose disks are watched. Its lookups run in a goroutine of their own, because they may
// block on the very disk that hangs. The disks of the previous lookup then stay in use.
type watchedStorage struct {
	call  atomic.Pointer[agents.Call]
	disks atomic.Pointer[[]disk.Disk]
	stop  context.CancelFunc
}

// watchDisks delivers the condition of this node's disks whenever the condition changes, until the context ends.
func (m *Manager) watchDisks(ctx context.Context, v View) {
	watcher := disk.NewWatcher()
	defer watcher.Close()
	watched := map[string]*watchedStorage{} // by storage name
	var seen *config.Cluster
	var delivered map[string]protocol.DiskReport
	for ctx.Err() == nil {
		changed := v.Changed()
		if c, _ := v.Config(); c != seen {
			seen = c
			m.updateWatchedStorage(ctx, v, watched, m.diskUsers(c))
		}
		if reports := sampleDisks(watcher, watched, seen); !maps.Equal(reports, delivered) {
			delivered = reports
			m.options.Deliver(protocol.DisksReported{Disks: reports})
		}
		if len(watched) > 0 {
			_ = process.Pause(ctx, disk.Interval) // the loop checks the context
			continue
		}
		watcher.Close()
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// diskUsers returns a call for each resource with data that this node may run, by its storage name.
func (m *Manager) diskUsers(c *config.Cluster) map[string]*agents.Call {
	calls := map[string]*agents.Call{}
	for _, g := range c.Groups {
		if !slices.Contains(g.Nodes, m.options.Node) {
			continue
		}
		for i, r := range g.Resources {
			if r.HasData() {
				calls[r.StorageName()] = &agents.Call{
					Group: g.Name, Resource: r, Earlier: g.Resources[:i],
					Runner: Programs{Purpose: "disks"}.Transient(), Log: m.options.Log,
				}
			}
		}
	}
	return calls
}

// updateWatchedStorage starts and stops the lookups for a new configuration. Storage that remains keeps its disks, so
// that a change of the configuration does not restart storage_timeout.
func (m *Manager) updateWatchedStorage(ctx context.Context, v View, watched map[string]*watchedStorage, calls map[string]*agents.Call) {
	for name, s := range watched {
		if calls[name] == nil {
			s.stop()
			delete(watched, name)
		}
	}
	for name, call := range calls {
		if s := watched[name]; s != nil {
			s.call.Store(call)
			continue
		}
		lookups, stop := context.WithCancel(ctx)
		s := &watchedStorage{stop: stop}
		s.call.Store(call)
		s.disks.Store(new([]disk.Disk))
		watched[name] = s
		go m.lookUpDisks(lookups, v, s)
	}
}

// lookUpDisks keeps the disks of a resource up to date, until the context ends. In maintenance the resource has no
// watched disks, because a probe would get in the way of an administrator who removes a device.
func (m *Manager) lookUpDisks(ctx context.Context, v View, s *watchedStorage) {
	for ctx.Err() == nil {
		call := s.call.Load()
		if v.InMaintenance(call.Group) {
			s.disks.Store(new([]disk.Disk))
		} else if disks, err := m.disksOf(ctx, call); err == nil {
			s.disks.Store(&disks)
		}
		_ = process.Pause(ctx, diskLookupInterval) // the loop checks the context
	}
}

// disksOf returns the disks on which a resource keeps its data on this node.
func (m *Manager) disksOf(ctx context.Context, call *agents.Call) ([]disk.Disk, error) {
	agent, ok := m.agent(call.Resource.Agent).(agents.DiskUser)
	if !ok {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, diskLookupTimeout)
	defer cancel()
	paths, err := agent.Disks(ctx, call)
	if err != nil {
		return nil, err
	}
	var disks []disk.Disk
	for _, path := range paths {
		disks = append(disks, disk.Sys.Find(path)...)
	}
	return disks, nil
}

// sampleDisks returns the worst disk of each resource that has disks, by its storage name.
func sampleDisks(watcher *disk.Watcher, watched map[string]*watchedStorage, c *config.Cluster) map[string]protocol.DiskReport {
	byStorage := map[string][]disk.Disk{}
	var all []disk.Disk
	for name, s := range watched {
		byStorage[name] = *s.disks.Load()
		all = append(all, byStorage[name]...)
	}
	samples := watcher.Sample(all)

	reports := map[string]protocol.DiskReport{}
	for name, disks := range byStorage {
		for _, d := range disks {
			report := protocol.DiskReport{Phase: diskPhase(samples[d], c)}
			if report.Phase.IsStuck() {
				report.Disk = disk.Sys.Label(d)
			}
			reports[name] = reports[name].Worse(report)
		}
	}
	return reports
}

// diskPhase rates a disk. A slow disk completes requests, so it is not hung.
func diskPhase(s disk.Sample, c *config.Cluster) protocol.DiskPhase {
	timeout := c.EffectiveStorageTimeout()
	if s.PathWorks {
		timeout += pathFailoverTime
	}
	switch {
	case s.Waiting >= timeout:
		return protocol.DiskHung
	case s.Waiting >= c.StorageStallTime():
		return protocol.DiskStalled
	case s.Works && s.Waiting >= protocol.DiskSlowTime:
		return protocol.DiskSlow
	case s.Waiting >= protocol.DiskSlowTime:
		return protocol.DiskSilent
	case s.Works:
		return protocol.DiskAnswers
	}
	return protocol.DiskInDoubt
}
