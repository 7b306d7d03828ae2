package sandbox

import (
	"context"
	"os"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"haven/internal/mountinfo"
	"haven/internal/process"
)

// An overlay keeps its device busy even after the machine has unmounted the device, and nobody knows beforehand which
// file systems a service uses. So the mount of a further device is deferred: the sandbox has a symbolic link in place
// of the mount point. Any path that leads through the link changes the link's access time. Run then begins again, and
// shows that mount.

const (
	linkInterval = 50 * time.Millisecond // between two looks at the links
	// coveredSuffix is added to the name of a deferred mount point, to make room for its link.
	coveredSuffix = ".haven-covered"
)

// systemDirs are used by nearly every service or by systemd. To defer their mounts would only cost time.
var systemDirs = []string{"/etc", "/run", "/tmp", "/usr/local", "/var/lib", "/var/log/journal", "/var/tmp"}

// deferMounts divides the visible mounts into those that get an overlay and those that get a link. needed has the mount
// points that earlier attempts have used. A mount below a deferred mount is in neither list.
func deferMounts(visible []mountinfo.Mount, needed []string) (shown []mountinfo.Mount, deferred []string) {
	busy := map[string]bool{} // by device
	for _, m := range visible {
		isOnMount := func(dir string) bool { return isWithin(dir, m.Point) }
		if slices.Contains(needed, m.Point) || slices.ContainsFunc(systemDirs, isOnMount) {
			busy[m.Dev] = true
		}
	}
	for _, m := range visible {
		switch {
		case isWithin(m.Point, deferred...):
		case busy[m.Dev], m.FSType == "tmpfs":
			shown = append(shown, m)
		default:
			deferred = append(deferred, m.Point)
		}
	}
	return shown, deferred
}

// releaseMounts unmounts the supervisor's copies of the mounts that are not shown. Unless the machine's mounts are shared,
// such a copy would outlast the original.
func releaseMounts(all, shown []mountinfo.Mount) {
	var points []string // once for each mount, since mounts may be stacked
	for _, m := range all {
		hasSamePoint := func(other mountinfo.Mount) bool { return other.Point == m.Point }
		if !isWithin(m.Point, kernelDirs...) && !slices.ContainsFunc(shown, hasSamePoint) {
			points = append(points, m.Point)
		}
	}
	// A parent takes its children along, so no path leads through a network file system that may hang.
	slices.Sort(points)
	for _, point := range points {
		_ = unix.Unmount(point, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
	}
}

// secondLink returns the link to which the first link of the i-th deferred mount leads. A read-only mount records no
// access time, and with ProtectSystem=strict a service has few writable mounts other than /dev/shm.
func secondLink(i int) string {
	return "/dev/shm/.deferred-" + strconv.Itoa(i)
}

// placeLinks replaces the i-th deferred mount point by its links. It runs inside the sandbox.
func placeLinks(i int, point string) error {
	if os.Rename(point, point+coveredSuffix) != nil {
		return nil // the mount has just gone, or another mount covers the mount point
	}
	for link, target := range map[string]string{point: secondLink(i), secondLink(i): ".nowhere"} {
		if err := os.Symlink(target, link); err != nil {
			return err
		}
		// Otherwise an access within the same tick of the kernel's clock would not show.
		if err := unix.Lutimes(link, []unix.Timeval{{Sec: 1}, {Sec: 1}}); err != nil {
			return &os.PathError{Op: "lutimes", Path: link, Err: err}
		}
	}
	return nil
}

// usedMounts returns the deferred mount points that the sandbox has tried to use.
func usedMounts(deferred []string) (used []string) {
	for i, point := range deferred {
		if wasFollowed(newRoot+point) || wasFollowed(newRoot+secondLink(i)) {
			used = append(used, point)
		}
	}
	return used
}

func wasFollowed(link string) bool {
	var stat unix.Stat_t
	return unix.Lstat(link, &stat) == nil && stat.Mode&unix.S_IFMT == unix.S_IFLNK && stat.Atim.Nano() > stat.Mtim.Nano()
}

// awaitUse returns when the sandbox has tried to use a deferred mount, or when ctx ends.
func awaitUse(ctx context.Context, deferred []string) {
	for len(usedMounts(deferred)) == 0 {
		if process.Pause(ctx, linkInterval) != nil {
			return
		}
	}
}
