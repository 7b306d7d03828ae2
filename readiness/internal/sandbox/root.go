package sandbox

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"haven/internal/mountinfo"
)

const (
	// staging is where the supervisor mounts the tmpfs that takes all writes. The tmpfs covers a directory that every
	// machine has and the sandbox does not show, so that nothing has to be created on the machine.
	staging = "/dev/shm"
	newRoot = staging + "/root"
)

// kernelDirs are those for which the sandbox has its own file systems.
var kernelDirs = []string{"/proc", "/sys", "/dev"}

// devices are those in the sandbox's /dev.
var devices = []string{"null", "zero", "full", "random", "urandom", "tty"}

// isWithin reports whether a path is one of the directories, or below one.
func isWithin(path string, dirs ...string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return path == dir || dir == "/" || strings.HasPrefix(path, dir+"/") })
}

// visibleMounts returns the mounts that the sandbox may show, parents first.
func visibleMounts(all []mountinfo.Mount, hidden []string) (visible []mountinfo.Mount) {
	topmost := map[string]mountinfo.Mount{}
	for _, m := range all {
		topmost[m.Point] = m
	}

	hidden = slices.Concat(kernelDirs, []string{credentialsDir}, hidden, bindMountsOf(all, hidden))
	for _, point := range slices.Sorted(maps.Keys(topmost)) {
		m := topmost[point]
		switch {
		case point == "/":
			visible = append(visible, m)
		case isWithin(point, hidden...):
		case slices.Contains(mountinfo.LocalTypes, m.FSType), m.Dev == topmost["/"].Dev: // the latter is a bind mount
			visible = append(visible, m)
		default:
			hidden = append(hidden, point)
		}
	}
	return visible
}

// bindMountsOf returns the mount points at which parts of the given mounts were mounted again. A second mount of the
// whole file system is left out, because such a mount may be the source of a bind mount, which every node has.
func bindMountsOf(all []mountinfo.Mount, points []string) (found []string) {
	for _, original := range all {
		if !slices.Contains(points, original.Point) {
			continue
		}
		for _, m := range all {
			if m.Dev == original.Dev && m.Root != original.Root && isWithin(m.Root, original.Root) {
				found = append(found, m.Point)
			}
		}
	}
	return found
}

// overlay is a file system of the machine that the sandbox shows.
type overlay struct {
	Point    string
	Upper    string // the directory that takes the writes, as the supervisor sees it
	ReadOnly bool   // on the machine
}

// buildRoot mounts the sandbox's file systems below newRoot.
//
// buildRoot must not write below newRoot by a path from the machine: until init has made newRoot its root, an absolute
// symbolic link below newRoot leads to the machine's files.
func buildRoot(mounts []mountinfo.Mount, writeLimit uint64) (overlays []overlay, err error) {
	if err := mount("tmpfs", staging, "tmpfs", 0, fmt.Sprintf("mode=755,size=%d", writeLimit)); err != nil {
		return nil, err
	}
	if err := os.Mkdir(newRoot, 0o755); err != nil {
		return nil, err
	}

	for i, m := range mounts {
		layers := filepath.Join(staging, strconv.Itoa(i))
		isDir, err := copyMount(m, layers)
		if err != nil && m.Point == "/" {
			return nil, fmt.Errorf("a sandbox needs an overlay of the root file system: %w", err)
		}
		if err != nil || !isDir {
			continue // such as a mount that has just gone; a service that needs the mount fails on every node
		}
		readOnly := mountinfo.HasOption(m.Options, "ro") || mountinfo.HasOption(m.SuperOptions, "ro")
		overlays = append(overlays, overlay{Point: m.Point, Upper: layers + "/upper", ReadOnly: readOnly})
	}
	return overlays, buildDev()
}

// copyMount shows a mount in the sandbox. layers is a new directory for what is written to that mount.
func copyMount(m mountinfo.Mount, layers string) (isDir bool, err error) {
	// The options of an overlay name the lower layer by its descriptor, because its path could have commas or colons.
	lower, err := unix.Open(m.Point, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return false, err
	}
	defer unix.Close(lower)
	var stat unix.Stat_t
	if err := unix.Fstat(lower, &stat); err != nil {
		return false, err
	}
	if stat.Mode&unix.S_IFMT == unix.S_IFREG { // as /etc/hosts in a container
		return false, bindReadOnly(m.Point, newRoot+m.Point)
	}
	if stat.Mode&unix.S_IFMT != unix.S_IFDIR {
		return false, nil
	}

	// The top directory of an overlay has the owner and mode of its upper layer.
	upper, work := layers+"/upper", layers+"/work"
	for _, dir := range []string{layers, upper, work} {
		if err := os.Mkdir(dir, 0o755); err != nil {
			return false, err
		}
	}
	if err := unix.Chown(upper, int(stat.Uid), int(stat.Gid)); err != nil {
		return false, err
	}
	if err := unix.Chmod(upper, stat.Mode&^unix.S_IFMT); err != nil {
		return false, err
	}

	flags := uintptr(unix.MS_NODEV)
	if mountinfo.HasOption(m.Options, "noexec") {
		flags |= unix.MS_NOEXEC
	}
	if mountinfo.HasOption(m.Options, "nosuid") {
		flags |= unix.MS_NOSUID
	}
	// metacopy lets a service rename directories, and change the owner of files without copying their data.
	options := fmt.Sprintf("lowerdir=/proc/self/fd/%d,upperdir=%s,workdir=%s,index=off,metacopy=on", lower, upper, work)
	return true, mount("overlay", newRoot+m.Point, "overlay", flags, options)
}

// buildDev gives the sandbox a /dev without disks, watchdog or console.
func buildDev() error {
	const dev = staging + "/dev"
	for _, dir := range []string{dev, dev + "/pts", dev + "/shm"} {
		if err := os.Mkdir(dir, 0o755); err != nil {
			return err
		}
	}
	if err := unix.Chmod(dev+"/shm", 0o1777); err != nil {
		return err
	}
	// systemd would cover a plain directory with a tmpfs of its own.
	if err := mount(dev+"/shm", dev+"/shm", "", unix.MS_BIND, ""); err != nil {
		return err
	}
	for name, target := range map[string]string{
		"fd": "/proc/self/fd", "stdin": "fd/0", "stdout": "fd/1", "stderr": "fd/2", "ptmx": "pts/ptmx",
	} {
		if err := os.Symlink(target, dev+"/"+name); err != nil {
			return err
		}
	}
	for _, name := range devices {
		if err := os.WriteFile(dev+"/"+name, nil, 0o644); err != nil {
			return err
		}
		// A read-only mount still lets a device be written, but not its mode or owner.
		if err := bindReadOnly("/dev/"+name, dev+"/"+name); err != nil {
			return err
		}
	}
	if err := mount("devpts", dev+"/pts", "devpts", unix.MS_NOSUID|unix.MS_NOEXEC, "newinstance,ptmxmode=666,mode=620"); err != nil {
		return err
	}
	return mount(dev, newRoot+"/dev", "", unix.MS_BIND|unix.MS_REC, "")
}

// mount is mount(2) with an error that names its target.
func mount(source, target, fsType string, flags uintptr, options string) error {
	if err := unix.Mount(source, target, fsType, flags, options); err != nil {
		return fmt.Errorf("mount %s: %w", target, err)
	}
	return nil
}

// bindReadOnly mounts source on target. If the mount cannot be made read-only, it is unmounted again.
func bindReadOnly(source, target string) error {
	if err := mount(source, target, "", unix.MS_BIND, ""); err != nil {
		return err
	}
	err := remountReadOnly(target)
	if err != nil {
		_ = unix.Unmount(target, unix.MNT_DETACH)
	}
	return err
}

// remountReadOnly keeps the other restrictions of the mount, whose flags in statfs(2) have the values of mount(2).
func remountReadOnly(target string) error {
	var fs unix.Statfs_t
	if err := unix.Statfs(target, &fs); err != nil {
		return fmt.Errorf("statfs %s: %w", target, err)
	}
	kept := uintptr(fs.Flags) & (unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC)
	return mount("", target, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY|kept, "")
}
