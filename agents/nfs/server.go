package nfs

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"haven/agents"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/process"
)

// The kernel's control files; see nfsd(7).
const (
	nfsdDir        = "/proc/fs/nfsd"
	threadsFile    = nfsdDir + "/threads"
	versionsFile   = nfsdDir + "/versions"
	unlockFile     = nfsdDir + "/unlock_filesystem"
	lockdGraceFile = "/proc/fs/lockd/nlm_end_grace"
)

// Start starts the server with its exports. The grace period begins, in which clients reclaim their locks.
func (a *Agent) Start(ctx context.Context, c *agents.Call) agents.Report {
	old, err := a.load()
	if err != nil {
		return agents.Fail("%w", err)
	}
	if old.Group != "" && old.Group != c.Group {
		return agents.Fail("this node's NFS server is in use by group %s", old.Group)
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
	if err := a.prepareHost(ctx, c); err != nil {
		return err
	}
	s := server{
		Group:     c.Group,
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
	if a.nfsdRuns() {
		return diag.New("nfsd was already running, without the clients' recovery state")
	}

	image, err := findImage(c, s.Volumes)
	if err != nil {
		return err
	}
	var restart restartState
	err = a.withVolume(ctx, func() (err error) {
		restart, err = a.openState(ctx, c, image)
		return err
	})
	if err != nil {
		return diag.Errorf("open the recovery state %s: %w", image, err)
	}
	s.Image = image
	s.Restart = restart

	// Exports come before nfsd, which would answer "stale file handle" without them. One faulty export
	// must not take the others down; the monitor reports it.
	err = a.applyExports(ctx, c, s)
	if err != nil && len(a.activeExports()) == 0 {
		return err
	}
	s.Daemons, err = a.startDaemons(ctx, c, s)
	if err != nil {
		return err
	}
	if err := a.startNFSD(ctx, c, restart); err != nil {
		return err
	}
	s.Threads = a.read(threadsFile)
	s.Ports = serverPorts(ctx)
	s.Version3 = a.servesVersion("3")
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
func (a *Agent) startNFSD(ctx context.Context, c *agents.Call, restart restartState) error {
	if err := runNFSD(ctx, c, restart.Name); err != nil {
		return diag.Errorf("start nfsd: %w", err)
	}

	// If nfsdcld is slow to answer, the kernel removes their pipe and silently uses a local list of clients.
	// None has connected yet, so a failed start loses no lock.
	if a.servesVersion("4") && !exists(a.trackerPipe()) {
		return diag.New("the kernel did not connect to nfsdcld, so NFS 4 clients would lose their locks; see journalctl -t nfsdcld")
	}

	// lockd's grace period delays the locks of all versions, and does not end early by itself.
	if len(restart.Clients.Locking) == 0 && a.lockdInGrace() {
		return os.WriteFile(a.path(lockdGraceFile), []byte("Y"), 0)
	}
	return nil
}

// runNFSD runs rpc.nfsd under the server's name. The kernel takes the server's scope and owner from the host name of
// whoever sets the number of threads. If they change, clients do not reclaim (RFC 8881, 2.10.4).
func runNFSD(ctx context.Context, c *agents.Call, name string, args ...string) error {
	const script = `echo "$0" >/proc/sys/kernel/hostname && exec rpc.nfsd "$@"`
	return run(ctx, c, "unshare", append([]string{"--uts", "sh", "-c", script, name}, args...)...)
}

// nfsdRuns reports whether the kernel's server has threads.
func (a *Agent) nfsdRuns() bool {
	threads := a.read(threadsFile)
	return threads != "" && threads != "0"
}

func (a *Agent) servesVersion(version string) bool {
	return slices.Contains(strings.Fields(a.read(versionsFile)), "+"+version)
}

func (a *Agent) lockdInGrace() bool {
	return strings.HasPrefix(a.read(lockdGraceFile), "N") // a zero byte follows
}

// Stop stops the server and releases its file systems. It also succeeds if they have failed.
func (a *Agent) Stop(ctx context.Context, c *agents.Call) agents.Report {
	s, err := a.load()
	if err != nil {
		return agents.Fail("%w", err)
	}
	if s.Group != c.Group {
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
		optional("save the list of clients", a.withVolume(ctx, func() error { return a.updateClients(true) }))
	}

	if err := a.stopNFSD(ctx, c, s); err != nil {
		return err
	}
	if err := a.killDaemons(ctx, s); err != nil {
		return err
	}
	optional("close the clients' connections", s.destroyConnections())
	optional("withdraw the exports", a.withdrawExports())
	if err := a.withVolume(ctx, func() error { return a.unmountState(ctx) }); err != nil {
		return err
	}
	if err := os.Remove(a.recordFile()); err != nil {
		return err
	}
	if a.checkClientMounts() != nil {
		optional("return lockd to this node's own NFS 3 mounts", a.releaseLockd(ctx, c, s))
	}
	return nil
}

// stopNFSD stops the kernel's threads.
func (a *Agent) stopNFSD(ctx context.Context, c *agents.Call, s server) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if tracker, ok := s.Daemons[clientTracker]; ok {
		go a.killTrackerAfterPipe(ctx, tracker)
	}
	err := run(ctx, c, "rpc.nfsd", "0")
	if err != nil && a.nfsdRuns() {
		return diag.Errorf("stop nfsd: %w", err)
	}
	return nil
}
