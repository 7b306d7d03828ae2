package filesystem

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"haven/agents"
	"haven/internal/diag"
	"haven/internal/phrase"
	"haven/internal/process"
	"haven/internal/safefile"
)

// Start mounts the file system, unless it is already mounted as defined. It refuses a device
// that is in use elsewhere on this node.
func (a *Agent) Start(ctx context.Context, c *agents.Call) agents.Report {
	d, err := parseDefinition(c.Resource)
	if err != nil {
		return agents.Fail("%w", err)
	}
	here, err := a.ownView()
	if err != nil {
		return agents.Fail("start: %w", err)
	}
	key := d.key() // before the directory is resolved
	d.directory = canonical(d.directory, here.mounts)
	x, err := a.resolveDevice(ctx, c, d, here.mounts)
	if err != nil {
		return agents.Fail("start: %w", err)
	}

	if mounts := here.mounts.at(d.directory); len(mounts) > 0 {
		if slices.ContainsFunc(mounts, func(m mount) bool { return x.matches(d, m) }) {
			return a.checkMount(d, x, here.mounts)
		}
		return agents.Fail("start: something else is mounted on %s: %s; unmount it, or choose another directory", d.directory, mounts[len(mounts)-1].show())
	}
	if err := d.checkLinks(); err != nil {
		return agents.Fail("start: %w", err)
	}
	if path := d.missingPath(c); path != "" {
		return a.recordMissing(key, missingDependency{path: path, reason: path + " is missing: create it, or mount its file system first"}, "")
	}
	if x.missing != nil {
		return agents.Fail("start: %w", x.missing)
	}
	if d.kind == kindStorage {
		usage, err := a.describeUsage(d, x)
		if err != nil {
			return agents.Fail("start: not mounted on %s: %w", d.directory, err)
		}
		if usage != "" {
			return agents.Fail("start: not mounted on %s: %s", d.directory, diag.Own(usage))
		}
	}

	if err := a.createMountPoint(d); err != nil {
		return agents.Fail("start: %w", err)
	}
	if err := a.fsck(ctx, c, &d, x); err != nil {
		return agents.Fail("start: %w", err)
	}
	return a.mount(ctx, c, d, x, key)
}

// mount runs mount(8), records the new mount and checks it. key is passed to recordMissing.
func (a *Agent) mount(ctx context.Context, c *agents.Call, d definition, x device, key string) agents.Report {
	mountProgram, err := a.findProgram("mount")
	if err != nil {
		return agents.Fail("start: %w", err)
	}

	server := d.server(c)
	dialErr := dialServer(ctx, server, startDialTimeout)
	unreachable := missingDependency{
		server: server,
		reason: fmt.Sprintf("the server is not responding (%v): check it and the network, or set another port with the option port=", dialErr),
	}
	if dialErr != nil && !mountMayReach(dialErr) {
		return a.recordMissing(key, unreachable, "")
	}
	if dialErr != nil && d.isNFS() {
		d.options = append(d.options, "retry=0") // else mount.nfs tries for two minutes, with long pauses
	}

	var args []string
	if d.fstype != "" && d.kind != kindBind {
		args = append(args, "-t", d.fstype)
	}
	if len(d.options) > 0 {
		args = append(args, "-o", strings.Join(d.options, ","))
	}
	target, done, err := d.targetArgs()
	if err != nil {
		return agents.Fail("start: %w", err)
	}
	args = slices.Concat(args, []string{x.path}, target)
	endWatch := a.watchProgress(ctx, c, d, x, "mounting, with any recovery of the journal")
	out, err := c.Runner.Run(ctx, process.Command{Path: mountProgram, Args: args, Daemonizes: a.mayLeaveProcess(d.fstype)})
	endWatch()
	done()
	switch {
	case err != nil:
		return agents.Fail("start: mount %s on %s: %w", showSource(x.path), d.directory, err)
	case out.Exit != 0 && dialErr != nil:
		unreachable.reason += fmt.Sprintf("; mount: exit code %d%s", out.Exit, mountHint(out.All))
		return a.recordMissing(key, unreachable, out.Tail())
	case out.Exit != 0:
		return agents.Fail("start: mount %s on %s: exit code %d%s: %s", showSource(x.path), d.directory, out.Exit, mountHint(out.All), out.Tail())
	}

	here, err := a.ownView()
	if err != nil {
		return agents.Fail("start: %w", err)
	}
	if mounts := here.mounts.at(d.directory); len(mounts) > 0 {
		d.mountID = mounts[len(mounts)-1].ID
		a.recordMountID(c, d.mountID)
	}
	if !x.block && filepath.IsAbs(x.path) && d.kind == kindStorage {
		x = a.resolveImage(x.path) // the image has a loop device now
	}
	return a.checkMount(d, x, here.mounts)
}

// mayLeaveProcess reports whether a mount may leave a process running, such as a FUSE server.
// Only mount(8)'s external helpers do. Other mounts need no systemd scope, which takes longer
// to create than the mount itself.
func (a *Agent) mayLeaveProcess(fstype string) bool {
	_, err := a.findProgram("mount." + fstype)
	return err == nil || fstype == "" || !slices.Contains(diskTypes, fstype)
}

// canonical resolves symbolic links in dir, to match the mount table. It does not access a
// directory that the table lists, because that mount may hang.
func canonical(dir string, t mountTable) string {
	if len(t.at(dir)) > 0 {
		return dir
	}
	real, _, _ := safefile.Resolve(dir) // an unsafe link stays as it is, and Start refuses it
	return real
}

// checkLinks refuses symbolic links that another user may have made. With such links, that user would choose what root
// mounts, and where.
func (d definition) checkLinks() error {
	paths := []string{d.directory}
	if (d.kind == kindStorage || d.kind == kindBind) && filepath.IsAbs(d.device) {
		paths = append(paths, d.device)
	}
	for _, path := range paths {
		if _, _, err := safefile.Resolve(path); err != nil {
			return err
		}
	}
	return nil
}

// targetArgs returns the arguments of mount(8) that name the directory. If another user could still exchange the
// directory for a link, the arguments name a descriptor instead, which the caller must close with done. The helpers for
// network file systems, and the second step of a bind mount with options, need the path.
func (d definition) targetArgs() (args []string, done func(), err error) {
	_, exposed, _ := safefile.Resolve(d.directory)
	if !exposed || d.kind == kindNetwork || d.kind == kindBind {
		return []string{d.directory}, func() {}, d.checkLinks()
	}
	f, err := safefile.Open(d.directory, unix.O_PATH, 0)
	if err != nil {
		return nil, nil, err
	}
	// With the dot, the descriptor's link is not the last part of the path. Debian 13's mount uses move_mount(2), which
	// would not follow a link in the last part.
	descriptor := fmt.Sprintf("/proc/%d/fd/%d/.", os.Getpid(), f.Fd())
	return []string{"--no-canonicalize", descriptor}, func() { f.Close() }, nil
}

// createMountPoint creates the mount point, but not its parent: a missing parent usually means a
// missing earlier mount.
func (a *Agent) createMountPoint(d definition) error {
	info, err := os.Stat(d.directory)
	if errors.Is(err, os.ErrNotExist) {
		err := os.Mkdir(d.directory, 0o755)
		if errors.Is(err, os.ErrNotExist) {
			return diag.Errorf("directory %s: %s is missing: create it, or mount its file system first",
				d.directory, filepath.Dir(d.directory))
		}
		if err != nil {
			return diag.Errorf("create the directory: %w", err)
		}
		return nil
	}
	if err != nil {
		return diag.Errorf("check the directory: %w", err)
	}
	if !info.IsDir() && d.kind != kindBind { // a file can be bound to a file
		return diag.Errorf("%s is not a directory", d.directory)
	}
	return nil
}

// describeUsage describes where a device is in use on this node; empty if it is not.
func (a *Agent) describeUsage(d definition, x device) (string, error) {
	views, err := a.views()
	if err != nil {
		return "", err
	}
	for _, v := range views {
		for _, m := range v.mounts {
			if x.matches(d, m) {
				return fmt.Sprintf("%s is already mounted on %s", d.device, v.describe(m)), nil
			}
		}
	}
	if len(x.otherSubvolumes) == 0 && x.inUseByKernel(a.Sys) {
		return fmt.Sprintf("%s has no visible mount, but the kernel still uses its file system: "+
			"it was unmounted lazily (umount -l) and has open files, or is part of an overlay, or is mounted in a namespace without a process", d.device), nil
	}
	return "", nil
}

// fsck checks ext2, ext3 and ext4. e2fsck -p replays the journal, and runs a full check only
// if the kernel found errors or a periodic check is due. xfs and btrfs recover when mounted,
// and network file systems on their server. If d has no type, fsck sets the detected one.
func (a *Agent) fsck(ctx context.Context, c *agents.Call, d *definition, x device) error {
	if d.kind != kindStorage || !filepath.IsAbs(x.path) {
		return nil
	}
	mayBeExt := d.fstype == "" || slices.Contains(extTypes, d.fstype)
	if !mayBeExt {
		return nil // the kernel refuses a device of another type
	}
	found, err := a.detectType(ctx, c, x)
	if err != nil {
		return err
	}
	if typesConflict(d.fstype, found) {
		return diag.Errorf("%s contains %s, but fstype is %s", showSource(d.device), found, d.fstype)
	}
	if d.fstype == "" && slices.Contains(diskTypes, found) {
		d.fstype = found // mount need not detect the type again, and needs no scope: see mayLeaveProcess
	}

	ext := slices.Contains(extTypes, found)
	if found == "" {
		ext = slices.Contains(extTypes, d.fstype)
	}
	switch {
	case !d.wantsFsck(), !ext && d.fsck == "auto":
		return nil
	case !ext:
		return diag.Errorf("fsck = force: %s contains %q, but only ext2, ext3 and ext4 are checked", showSource(d.device), diag.Own(found))
	}
	return a.e2fsck(ctx, c, d, x)
}

// typesConflict reports whether a device of the detected type cannot be mounted as the configured one.
func typesConflict(configured, detected string) bool {
	if configured == "" || detected == "" || configured == detected {
		return false
	}
	if slices.Contains(extTypes, configured) && slices.Contains(extTypes, detected) {
		return false
	}
	return slices.Contains(diskTypes, configured) && slices.Contains(diskTypes, detected)
}

// releaseOrphans lets e2fsck -p release files that were deleted but still open, as it does after a crash. On a file
// system with errors, e2fsck skips the orphan list, then finds the list's inodes, and would ask an operator about them.
// These are the codes of that finding and its question; any other problem still stops e2fsck. See e2fsck.conf(5).
const releaseOrphans = `
[problems]
0x010036 = {
	preen_ok = true
}
0x010037 = {
	preen_ok = true
}
`

// e2fsck runs e2fsck -p, unless the file system is clean. A missing e2fsck is an error only with fsck = force.
func (a *Agent) e2fsck(ctx context.Context, c *agents.Call, d *definition, x device) error {
	e2fsck, err := a.findProgram("e2fsck", "fsck.ext4")
	if err != nil {
		if d.fsck == "force" {
			return err
		}
		c.Log.Warn("mounting a file system without checking it", "group", c.Group, "resource", c.Resource.Name, "error", err)
		return nil
	}
	state, err := a.readExtState(ctx, c, x)
	if err != nil {
		return err
	}
	if state == extClean && d.fsck != "force" {
		return nil
	}
	args := []string{"-p", x.path}
	// The journal may hold a superblock from before the errors. e2fsck 1.47.0 would replay the journal, and skip the
	// check.
	if state == extErrors || d.fsck == "force" {
		args = []string{"-p", "-f", x.path}
	}
	settings, _ := os.ReadFile(filepath.Join(a.Etc, "e2fsck.conf")) // optional
	endWatch := a.watchProgress(ctx, c, *d, x, "checking the file system")
	out, err := c.Runner.Run(ctx, process.Command{
		Path:  e2fsck,
		Args:  args,
		Env:   []string{"E2FSCK_CONFIG=/proc/self/fd/0"},
		Stdin: string(settings) + releaseOrphans,
	})
	endWatch()
	switch {
	case err != nil:
		return diag.Errorf("check %s with e2fsck -p (see journalctl -k for faults of the disk): %w", x.path, err)
	case out.Exit&^3 != 0: // 1: errors fixed; 2: reboot advised, which only matters for a mounted root
		return diag.Errorf("check %s: e2fsck -p could not fix it (exit code %d): run e2fsck -f %s manually, then haven resource cleanup: %s",
			x.path, out.Exit, phrase.Shell(x.path), out.Tail())
	case out.Exit != 0:
		c.Log.Warn("file system had errors, which e2fsck has fixed",
			"group", c.Group, "resource", c.Resource.Name, "device", x.path, "output", out.Tail())
	}
	return nil
}

// detectType asks blkid(8) what is on a device; empty: unknown.
func (a *Agent) detectType(ctx context.Context, c *agents.Call, x device) (string, error) {
	blkid, err := a.findProgram("blkid")
	if err != nil {
		return "", nil // mount will find out
	}
	args := []string{"-p", "-s", "TYPE", "-o", "value", x.path}
	out, err := c.Runner.Run(ctx, process.Command{Path: blkid, Args: args, SeparateStdout: true})
	if err != nil {
		return "", diag.Errorf("detect the file system on %s: %w", x.path, err)
	}
	return strings.TrimSpace(out.Stdout), nil
}

// mountHint explains terse errors of mount(8).
func mountHint(output string) diag.Own {
	output = strings.ToLower(output)
	switch {
	case strings.Contains(output, "wrong medium type"):
		return " (a DRBD device can only be mounted where it is Primary)"
	case strings.Contains(output, "unknown filesystem type"):
		return " (the kernel does not support this file system, or its module is not installed)"
	case strings.Contains(output, "/sbin/mount.<type>"): // not "helper program": the generic error mentions that too
		return " (the mount helper is missing: package nfs-common or cifs-utils)"
	}
	return ""
}
