package nfs

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"haven/agents"
	"haven/internal/diag"
	"haven/internal/phrase"
	"haven/internal/process"
)

// Monitor calls the server as a client would, and applies changed exports. A server that is gone has failed. A server
// that does not answer is only reported: its threads may all be waiting for a slow or frozen disk.
func (a *Agent) Monitor(ctx context.Context, c *agents.Call) agents.Report {
	s, err := a.load()
	if err != nil {
		return agents.Fail("%w", err)
	}
	if !s.belongsTo(c) {
		return agents.Report{Outcome: agents.Stopped}
	}

	// A monitor that reaches its timeout would count as failed.
	ctx, cancel := context.WithTimeout(ctx, process.Remaining(ctx)/2)
	defer cancel()
	err = a.checkServer(ctx, s)
	if errors.Is(err, errDown) {
		return agents.Fail("%w", err)
	}
	if err == nil && c.Purpose != agents.Probe {
		changeErr := a.followChanges(ctx, c, s)
		exportErr := a.checkExports(ctx, c, s)
		err = cmp.Or(changeErr, exportErr, a.checkState(ctx, c.Group, s), a.checkClientMounts(), checkNetworks(c.Resource.Exports()...))
	}
	if err != nil {
		return agents.Reportf(agents.Soft, "%v", err)
	}
	return agents.Report{Outcome: agents.Running}
}

// errDown means that a part of the server is certainly gone, and not just slow.
var errDown = diag.New("is down")

// checkServer checks the helper daemons, and calls each RPC service that clients need.
func (a *Agent) checkServer(ctx context.Context, s server) error {
	if s.Daemons == nil {
		return diag.Errorf("the server %w: its start was interrupted", errDown)
	}
	for _, name := range slices.Sorted(maps.Keys(s.Daemons)) {
		if s.Daemons[name].Exited() {
			return diag.Errorf("%s %w; see journalctl -t %[1]s", phrase.Shell(name), errDown)
		}
	}

	if !s.Version3 {
		return nfs4.ping(ctx)
	}
	for _, service := range []service{nfs3, mountd, lockd, statd} {
		if err := service.ping(ctx); err != nil {
			return err
		}
	}
	return nil
}

// followChanges records a virtual IP that was added to the running group. It also restores the server's name after
// an administrator has changed the number of threads.
func (a *Agent) followChanges(ctx context.Context, c *agents.Call, s server) error {
	changed := false
	addresses := virtualIPs(slices.Concat(c.Earlier, c.Later))
	if len(addresses) > 0 && !slices.Equal(addresses, s.Addresses) {
		s.Addresses = addresses
		changed = true
	}
	threads := a.kernel().read(threadsFile)
	if threads != s.Threads && a.kernel().nfsdRuns() {
		if err := runNFSD(ctx, c, s.Restart.Name, threads); err != nil {
			return err
		}
		s.Threads = threads
		changed = true
	}
	if !changed {
		return nil
	}
	return a.save(s)
}

// checkState returns an error if the next owner would not find all clients in the recovery state.
func (a *Agent) checkState(ctx context.Context, group string, s server) error {
	return a.withVolume(ctx, func() error {
		var usage unix.Statfs_t
		err := unix.Statfs(a.state().dir, &usage)
		var problem string
		switch {
		case !isImage(s.Image):
			problem = "was deleted, or its owner or mode has changed"
		case err != nil || usage.Flags&unix.ST_RDONLY != 0:
			problem = "has I/O errors"
		case usage.Bavail == 0 || usage.Ffree == 0:
			problem = "is full"
		default:
			return nil
		}
		return diag.Errorf("the recovery state %s %s, so clients may lose their locks in a failover; "+
			"when they hold none, run haven resource restart %s", s.Image, diag.Own(problem), phrase.Shell(group))
	})
}

// Wait returns when a helper daemon has exited. Meanwhile Wait helps the clients to recover, which needs the virtual IP
// and so cannot be a part of the start.
func (a *Agent) Wait(ctx context.Context, c *agents.Call) error {
	s, err := a.load()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var work sync.WaitGroup
	defer work.Wait()
	defer cancel()

	work.Go(func() { a.recoverClients(ctx, c.Log.With("group", c.Group), s) })
	work.Go(func() { a.trackIdleClients(ctx, c.Log.With("group", c.Group), s) })
	exited := make(chan error, len(s.Daemons))
	for _, id := range s.Daemons {
		work.Go(func() { exited <- id.Wait(ctx) })
	}
	select {
	case err := <-exited:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
