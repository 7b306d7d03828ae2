package nfs

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"haven/agents"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/process"
)

// Start starts the server with its exports. The grace period begins, in which clients reclaim their locks.
func (a *Agent) Start(ctx context.Context, c *agents.Call) agents.Report {
	old, err := a.load()
	if err != nil {
		return agents.Fail("%w", err)
	}
	if old.Group != "" && !old.belongsTo(c) {
		return agents.Fail("this node's NFS server is in use by another group")
	}
	if old.Group != "" {
		if a.checkServer(ctx, old) == nil {
			return agents.Report{Outcome: agents.Running}
		}
		if err := a.stop(ctx, c, old); err != nil {
			return agents.Fail("clean up after an earlier start: %w", err)
		}
	}

	if err := a.start(ctx, c); err != nil {
		return agents.Fail("%w", err)
	}
	return agents.Report{Outcome: agents.Running}
}

func (a *Agent) start(ctx context.Context, c *agents.Call) error {
	lease, err := leaseOf(c.Resource)
	if err != nil {
		return err
	}
	if err := a.prepareHost(ctx, c); err != nil {
		return err
	}
	s := server{
		Group:     c.ID().Group,
		Resource:  c.ID().Name,
		Lease:     lease,
		Delegated: a.kernel().read(leasesFile) == "1",
		Since:     process.Ticks(),
		Addresses: virtualIPs(slices.Concat(c.Earlier, c.Later)),
		Volumes:   mountPoints(c.Earlier),
	}
	if err := a.save(s); err != nil { // from now on systemd skips the distribution's units
		return err
	}
	if err := a.stopUnits(ctx, c, replacedUnits); err != nil {
		return err
	}
	if a.kernel().nfsdRuns() {
		return diag.New("nfsd was already running, without the clients' recovery state")
	}

	image, err := findImage(c, s.Volumes)
	if err != nil {
		return err
	}
	var restart restartState
	err = a.withVolume(ctx, func() (err error) {
		restart, err = a.openState(ctx, c, image, lease)
		if err == nil {
			a.sleepers.set(a.state().idleClients())
		}
		return err
	})
	if err != nil {
		return diag.Errorf("open the recovery state %s: %w", image, err)
	}
	s.Image = image
	s.Restart = restart
	a.recorder.Forget()
	a.startedHere.Store(s.Since)

	// Exports come before nfsd, which would answer "stale file handle" without the exports. One faulty export or client
	// must not take the others down; the monitor reports the fault.
	err = a.applyExports(ctx, c, s, resolveExports(ctx, c, a.dir))
	if err != nil && len(a.activeExports()) == 0 {
		return err
	}
	s.Daemons, err = a.startDaemons(ctx, c, s)
	if err != nil {
		return err
	}
	if err := a.startNFSD(ctx, c, s); err != nil {
		return err
	}
	s.Threads = a.kernel().read(threadsFile)
	s.Ports = serverPorts(ctx)
	s.Version3 = a.kernel().servesVersion("3")
	if err := a.checkServer(ctx, s); err != nil {
		return err
	}
	return a.save(s)
}

// mountPoints returns the directories on which the resources have mounted something.
func mountPoints(resources []config.Resource) []string {
	var dirs []string
	for _, r := range resources {
		if r.MountPoint() == "" {
			continue
		}
		if dir, err := filepath.EvalSymlinks(r.MountPoint()); err == nil {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// startNFSD starts the kernel's threads.
func (a *Agent) startNFSD(ctx context.Context, c *agents.Call, s server) error {
	if err := a.kernel().allowDelegations(false); err != nil {
		c.Log.Warn("cannot turn NFS delegations off; idle clients may delay a move", "group", c.Group, "error", err)
	}

	// rpc.nfsd gives lockd the same grace period.
	lease := fmt.Sprint(s.Lease.Seconds())
	grace := fmt.Sprint(s.Restart.Grace.Seconds())
	if err := runNFSD(ctx, c, s.Restart.Name, "--lease-time", lease, "--grace-time", grace); err != nil {
		return diag.Errorf("start nfsd: %w", err)
	}

	// If nfsdcld is slow to answer, the kernel removes the pipe to nfsdcld and silently uses a local list of clients.
	// No client has connected yet, so a failed start loses no lock.
	if a.kernel().servesVersion("4") && !exists(a.trackerPipe()) {
		return diag.New("the kernel did not connect to nfsdcld, so NFS 4 clients would lose their locks; see journalctl -t nfsdcld")
	}

	// lockd's grace period delays the locks of all versions, and does not end early by itself.
	if len(s.Restart.Clients.Locking) == 0 && a.kernel().lockdInGrace() {
		return os.WriteFile(a.path(lockdGraceFile), []byte("Y"), 0)
	}
	return nil
}

// runNFSD runs rpc.nfsd under the server's name. The kernel takes the server's scope and owner from the host name of
// whoever sets the number of threads. If the scope or the owner changes, clients do not reclaim (RFC 8881, 2.10.4).
func runNFSD(ctx context.Context, c *agents.Call, name string, args ...string) error {
	const script = `echo "$0" >/proc/sys/kernel/hostname && exec rpc.nfsd "$@"`
	return run(ctx, c, "unshare", append([]string{"--uts", "sh", "-c", script, name}, args...)...)
}

// Stop stops the server and releases its file systems. It also succeeds if the file systems have failed.
func (a *Agent) Stop(ctx context.Context, c *agents.Call) agents.Report {
	s, err := a.load()
	if err != nil {
		return agents.Fail("%w", err)
	}
	if !s.belongsTo(c) {
		return agents.Report{Outcome: agents.Stopped}
	}
	if err := a.stop(ctx, c, s); err != nil {
		return agents.Fail("%w", err)
	}
	return agents.Report{Outcome: agents.Stopped}
}

func (a *Agent) stop(ctx context.Context, c *agents.Call, s server) error {
	// Recovery works without these steps, as after a power cut.
	optional := func(step string, err error) {
		if err != nil {
			c.Log.Warn("cannot "+step+"; the NFS server stops anyway", "group", c.Group, "error", err)
		}
	}
	if s.Daemons != nil {
		optional("save the list of clients", a.withVolume(ctx, a.updateClients))
		optional("record the idle clients", a.saveIdleClients(ctx, s, new([]byte)))
		optional("expire the idle clients", a.withVolume(ctx, func() error { return s.expireIdleClients(ctx, a.kernel()) }))
	}

	a.sleepers.set(nil)
	if err := a.stopNFSD(ctx, s); err != nil {
		return err
	}
	if err := a.killDaemons(ctx, s); err != nil {
		return err
	}
	optional("close the clients' connections", s.destroyConnections())
	optional("withdraw the exports", a.withdrawExports())
	if s.Delegated {
		optional("restore fs.leases-enable", a.kernel().allowDelegations(true))
	}
	if err := a.withVolume(ctx, func() error { return a.unmountState(ctx) }); err != nil {
		return err
	}
	if err := a.recordFile().Remove(); err != nil {
		return err
	}
	if a.checkClientMounts() != nil {
		optional("return lockd to this node's own NFS 3 mounts", a.releaseLockd(ctx, c, s))
	}
	return nil
}

// stopNFSD stops the kernel's threads.
func (a *Agent) stopNFSD(ctx context.Context, s server) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if tracker, ok := s.Daemons[clientTracker]; ok {
		go a.killTrackerAfterPipe(ctx, tracker)
	}
	stopped := make(chan error, 1)
	// The write waits for the threads' I/O.
	go func() { stopped <- os.WriteFile(a.path(threadsFile), []byte("0\n"), 0) }()
	select {
	case err := <-stopped:
		if err != nil && a.kernel().nfsdMayRun() {
			return diag.Errorf("stop nfsd: %w", err)
		}
		return nil
	case <-ctx.Done():
		return diag.Errorf("stop nfsd: %w", context.Cause(ctx))
	}
}
