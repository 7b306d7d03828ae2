package filesystem

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"haven/agents"
	"haven/internal/diag"
	"haven/internal/mountinfo"
	"haven/internal/phrase"
	"haven/internal/process"
)

// Monitor checks that the mount matches the definition, and that the file system works. An I/O error or a read-only
// state is Failed; a full or frozen file system is Soft. A probe only reads the mount table.
func (a *Agent) Monitor(ctx context.Context, c *agents.Call) agents.Report {
	d, err := a.loadDefinition(c)
	if err != nil {
		return agents.Fail("%w", err)
	}
	here, err := a.ownView()
	if err != nil {
		return agents.Fail("monitor: %w", err)
	}
	d.directory = canonical(d.directory, here.mounts)
	x, err := a.resolveDevice(ctx, c, d, here.mounts)
	if err != nil {
		return agents.Fail("monitor: %w", err)
	}

	seeksStray := c.Purpose.IsIdle()
	mounts := here.mounts.at(d.directory)
	if slices.ContainsFunc(mounts, func(m mount) bool { return x.matches(d, m) }) {
		if seeksStray {
			return agents.Report{Outcome: agents.Running}
		}
		r := a.checkMount(d, x, here.mounts)
		if r.Outcome != agents.Running || c.Purpose == agents.Probe {
			return r
		}
		return a.checkHealth(ctx, c, d, x, mounts[len(mounts)-1])
	}

	if i := slices.IndexFunc(mounts, d.isOccupiedBy); i >= 0 {
		return agents.Fail("something else is mounted instead of %s: %s", showSource(d.device), mounts[i].show())
	}
	if d.kind == kindStorage {
		// The device must be unused everywhere on this node: after Stopped, another node may mount it.
		usage, err := a.describeUsage(d, x)
		if err != nil {
			return agents.Fail("monitor: %w", err)
		}
		if usage != "" && seeksStray {
			return agents.Reportf(agents.Running, "%s", diag.Own(usage))
		}
		if usage != "" {
			return agents.Fail("not mounted on %s, but %s", d.directory, diag.Own(usage))
		}
	}
	if len(mounts) > 0 {
		return agents.Reportf(agents.Stopped, "something else is mounted on %s: %s", d.directory, mounts[len(mounts)-1].show())
	}
	return agents.Report{Outcome: agents.Stopped}
}

// checkMount checks the mount's entry in the mount table.
func (a *Agent) checkMount(d definition, x device, t mountTable) agents.Report {
	mounts := t.at(d.directory)
	i := len(mounts) - 1
	for i >= 0 && !x.matches(d, mounts[i]) {
		i--
	}
	if i < 0 {
		return agents.Fail("%s is not what is mounted on %s", showSource(d.device), d.directory)
	}
	m := mounts[i]
	if top, ok := t.covering(d.directory); ok && top.ID != m.ID {
		return agents.Fail("%s is mounted on %s, but hidden by %s", showSource(d.device), d.directory, top.show())
	}
	// A subvolume that was renamed since the start is still the right one.
	subvolume := d.subvolume()
	otherSubvolume := m.FSType == "btrfs" && subvolume != "" && subvolume != m.Root
	if otherSubvolume && m.ID != d.mountID {
		return agents.Fail("%s has subvolume %s mounted on %s instead of %s", showSource(d.device), m.Root, d.directory, subvolume)
	}
	switch {
	case mountinfo.HasOption(m.SuperOptions, "shutdown"):
		return agents.Fail("the kernel has shut down the file system on %s after errors (see dmesg)", d.directory)
	case d.readOnly() || slices.Contains(readOnlyTypes, m.FSType):
		// The mount is meant to be read-only.
	case mountinfo.HasOption(m.SuperOptions, "ro") || mountinfo.HasOption(m.SuperOptions, "emergency_ro"):
		return agents.Fail("the file system on %s is read-only: the kernel has found errors (see dmesg), or the device cannot be written", d.directory)
	case mountinfo.HasOption(m.Options, "ro"):
		return agents.Fail("%s has been remounted read-only", d.directory)
	}
	return agents.Report{Outcome: agents.Running}
}

// checkHealth checks the file system of the resource's mount m.
func (a *Agent) checkHealth(ctx context.Context, c *agents.Call, d definition, x device, m mount) agents.Report {
	check := ioCheck{
		Directory: d.directory,
		MountID:   m.ID,
		Device:    a.blockDevice(x, m),
		Bind:      d.kind == kindBind,
		ReadOnly:  d.readOnly() || slices.Contains(readOnlyTypes, m.FSType),
		Network:   d.kind == kindNetwork || slices.Contains(networkTypes, m.FSType),
		SoftMount: mountinfo.HasOption(m.SuperOptions, "soft"),
		NamedFile: d.namedFile,
	}
	r := a.checkIO(ctx, c, check)
	switch {
	case r.Outcome != agents.Running:
		return r
	case x.missing != nil:
		return warning("it is mounted, but its device can no longer be found: %v", x.missing)
	case !a.hasRecordedErrors(check.Device):
		return r
	case d.wantsFsck():
		return warning("the file system on %s has errors (see dmesg): run haven resource restart %s to check it with e2fsck; "+
			"the group is down during the check, which can take hours on a large volume",
			d.directory, phrase.Shell(c.Group))
	}
	return warning("the file system on %s has errors (see dmesg): run e2fsck while %s is unmounted",
		d.directory, check.Device)
}

// blockDevice returns the path of the block device that a mount depends on. The path is empty if the mount has no such
// device, or if a btrfs has several devices and may survive the loss of one.
func (a *Agent) blockDevice(x device, m mount) string {
	if x.block && len(x.names) == 1 {
		return filepath.Join("/dev", x.names[0])
	}
	link, err := os.Readlink(filepath.Join(a.Sys, "dev/block", m.Dev))
	if err != nil {
		return ""
	}
	return filepath.Join("/dev", filepath.Base(link))
}

// hasRecordedErrors reports whether an ext4 has found errors since its last e2fsck. With errors=continue, the default
// of mkfs, the file system stays writable.
func (a *Agent) hasRecordedErrors(device string) bool {
	count, err := os.ReadFile(filepath.Join(a.Sys, "fs/ext4", filepath.Base(device), "errors_count"))
	return err == nil && strings.TrimSpace(string(count)) != "0"
}

// Wait returns when the current mount is unmounted or hidden. See proc_pid_mounts(5) for the
// notification.
func (a *Agent) Wait(ctx context.Context, c *agents.Call) error {
	d, err := a.loadDefinition(c)
	if err != nil {
		return err
	}
	changes, err := watchMounts(a.Proc)
	if err != nil {
		return err
	}
	defer changes.close()

	watchedID := 0
	for {
		here, err := a.ownView()
		if err != nil {
			return err
		}
		dir := canonical(d.directory, here.mounts)
		top, ok := here.mounts.covering(dir)
		switch {
		case !ok || top.Point != dir:
			return nil // unmounted
		case watchedID == 0:
			// The mount may have been hidden or replaced since the last monitor.
			x, err := a.resolveDevice(ctx, c, d, here.mounts)
			if err != nil {
				return err
			}
			d.directory = dir
			if !x.matches(d, top) && !d.isOccupiedBy(top) {
				return nil
			}
			watchedID = top.ID
		case top.ID != watchedID:
			return nil // hidden
		}
		if err := changes.wait(ctx); err != nil {
			return err
		}
	}
}

// mountChanges watches the mount table.
type mountChanges struct{ file, wake int }

func watchMounts(proc string) (*mountChanges, error) {
	// Use the process's file, because a thread may exit.
	file, err := unix.Open(proc+"/self/mountinfo", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, diag.Errorf("watch mounts: %w", err)
	}
	wake, err := unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	if err != nil {
		unix.Close(file)
		return nil, diag.Errorf("watch mounts: %w", err)
	}
	return &mountChanges{file, wake}, nil
}

func (c *mountChanges) close() {
	unix.Close(c.file)
	unix.Close(c.wake)
}

// minInterval rate-limits the checks: on a container host the mount table changes constantly.
const minInterval = 100 * time.Millisecond

// wait waits for the next change, or for the context to end.
func (c *mountChanges) wait(ctx context.Context) error {
	woken := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(woken)
		_, _ = unix.Write(c.wake, []byte{1, 0, 0, 0, 0, 0, 0, 0})
	})
	defer func() {
		if !stop() {
			<-woken // wait before the descriptor is closed and reused
		}
	}()
	fds := []unix.PollFd{{Fd: int32(c.file), Events: unix.POLLPRI}, {Fd: int32(c.wake), Events: unix.POLLIN}}
	for {
		_, err := unix.Poll(fds, -1)
		if err == unix.EINTR {
			continue
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			return diag.Errorf("watch mounts: %w", err)
		}
		_ = process.Pause(ctx, minInterval)
		return ctx.Err()
	}
}
