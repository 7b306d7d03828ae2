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
	"haven/config"
	"haven/internal/diag"
	"haven/internal/process"
	"haven/internal/safefile"
)

// errNoDevice means that the device is currently not on this node.
var errNoDevice = diag.New("no such device on this node")

// device is a definition's device as currently resolved on this node.
type device struct {
	path  string   // given to mount; empty: the device is not on this node
	devs  []string // major:minor, to match mounts
	names []string // block device names in /sys; for a bind mount, the path within its file system
	block bool
	btrfs string // UUID of the device's btrfs, while that file system is active
	// otherSubvolumes lists the btrfs subvolumes mounted by earlier resources of the group. Those resources stop later,
	// and the last one checks that the device is free.
	otherSubvolumes []string
	// missing explains why there is no device. Mounts are then matched by their source alone.
	missing error
}

// resolveDevice resolves a definition's device. A missing device is not an error.
func (a *Agent) resolveDevice(ctx context.Context, c *agents.Call, d definition, mounts mountTable) (device, error) {
	x, err := a.locate(ctx, c, d, mounts)
	if err != nil || d.kind != kindStorage {
		return x, err
	}
	var others []string
	for _, r := range c.Earlier {
		other, err := parseDefinition(r)
		if err != nil || r.Agent != c.Resource.Agent {
			continue
		}
		for _, m := range mounts.at(canonical(other.directory, mounts)) {
			if m.FSType == "btrfs" && m.Point != d.directory && x.matches(d, m) {
				others = append(others, m.Root)
			}
		}
	}
	x.otherSubvolumes = others
	return x, nil
}

// locate resolves a definition's device without regard to the group's other resources.
func (a *Agent) locate(ctx context.Context, c *agents.Call, d definition, mounts mountTable) (device, error) {
	switch d.kind {
	case kindNetwork, kindMemory:
		return device{path: d.device}, nil
	case kindBind:
		return locateBind(d, mounts)
	}

	path := d.device
	if tag, value, ok := strings.Cut(path, "="); ok && slices.Contains(deviceTags, tag) {
		var err error
		path, err = a.findByTag(ctx, c, tag, value)
		if errors.Is(err, errNoDevice) {
			return device{missing: err}, nil
		}
		if err != nil {
			return device{}, err
		}
	}
	if !filepath.IsAbs(path) {
		return device{path: path}, nil // such as a ZFS dataset
	}
	path, _, err := safefile.Resolve(path)
	if err != nil { // a stop must not unmount the target of an unsafe link
		return device{missing: err}, nil
	}
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return device{missing: diag.Errorf("%s: %w", showSource(d.device), errNoDevice)}, nil
	case err != nil:
		return device{}, diag.Errorf("find device %s: %w", showSource(d.device), err)
	case info.Mode().IsRegular():
		return a.resolveImage(path), nil
	case info.IsDir():
		return device{missing: diag.Errorf("%s is a directory, not a device; to mount a local directory, set options = bind", showSource(d.device))}, nil
	case info.Mode()&os.ModeDevice == 0 || info.Mode()&os.ModeCharDevice != 0:
		return device{missing: diag.Errorf("%s is not a block device", showSource(d.device))}, nil
	}

	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return device{}, diag.Errorf("find device %s: %w", showSource(d.device), err)
	}
	x := device{path: path, block: true}
	number := deviceNumber(st.Rdev)
	x.devs = []string{number}
	if link, err := os.Readlink(filepath.Join(a.Sys, "dev/block", number)); err == nil {
		x.names = []string{filepath.Base(link)}
		x.addBtrfsMembers(a.Sys)
	}
	return x, nil
}

// locateBind resolves the source of a bind mount.
func locateBind(d definition, mounts mountTable) (device, error) {
	// Do not access the source of an existing mount without need: its file system may hang.
	x, err := locateBindSource(d, d.device, mounts)
	if err != nil || slices.ContainsFunc(mounts.at(d.directory), func(m mount) bool { return x.matches(d, m) }) {
		return x, err
	}
	source, _, _ := safefile.Resolve(d.device) // Start refuses an unsafe link
	return locateBindSource(d, source, mounts)
}

// locateBindSource finds the source of a bind mount, a path without symbolic links, in the mount table.
func locateBindSource(d definition, source string, mounts mountTable) (device, error) {
	dev, part, ok := mounts.location(source)
	if !ok {
		return device{}, diag.Errorf("find %s: the root mount is not visible to this process", source)
	}
	return device{path: d.device, devs: []string{dev}, names: []string{part}}, nil
}

// addBtrfsMembers adds the other devices of the same btrfs, since a mount may name any of them.
func (x *device) addBtrfsMembers(sys string) {
	member, _ := filepath.Glob(filepath.Join(sys, "fs/btrfs/*/devices", x.names[0]))
	for _, path := range member {
		x.btrfs = filepath.Base(filepath.Dir(filepath.Dir(path)))
		entries, err := os.ReadDir(filepath.Dir(path))
		if err != nil {
			continue
		}
		for _, e := range entries {
			number, err := os.ReadFile(filepath.Join(sys, "class/block", e.Name(), "dev"))
			if err == nil && !slices.Contains(x.names, e.Name()) {
				x.names = append(x.names, e.Name())
				x.devs = append(x.devs, strings.TrimSpace(string(number)))
			}
		}
	}
}

// resolveImage finds the loop devices of a file.
func (a *Agent) resolveImage(path string) device {
	x := device{path: path}
	backing, _ := filepath.Glob(filepath.Join(a.Sys, "block/loop*/loop/backing_file"))
	for _, file := range backing {
		if text, err := os.ReadFile(file); err != nil || strings.TrimSpace(string(text)) != path {
			continue
		}
		loop := filepath.Dir(filepath.Dir(file))
		if number, err := os.ReadFile(filepath.Join(loop, "dev")); err == nil {
			x.devs = append(x.devs, strings.TrimSpace(string(number)))
			x.names = append(x.names, filepath.Base(loop))
		}
	}
	return x
}

// findByTag finds a device by label or UUID, through udev's links or else findfs(8).
func (a *Agent) findByTag(ctx context.Context, c *agents.Call, tag, value string) (string, error) {
	link := filepath.Join("/dev/disk/by-"+strings.ToLower(tag), udevEncode(value))
	if _, err := os.Stat(link); err == nil {
		return link, nil
	}
	if c.Runner == nil { // nothing may be run
		return "", diag.Errorf("%s=%s: %w", tag, value, errNoDevice)
	}
	findfs, err := a.findProgram("findfs")
	if err != nil {
		return "", err
	}
	out, err := c.Runner.Run(ctx, process.Command{Path: findfs, Args: []string{tag + "=" + value}, SeparateStdout: true})
	if err != nil {
		return "", diag.Errorf("find the device with %s %s: %w", tag, value, err)
	}
	if path := strings.TrimSpace(out.Stdout); out.Exit == 0 && filepath.IsAbs(path) {
		return path, nil
	}
	const exitNotFound = 1 // see findfs(8)
	if out.Exit != exitNotFound {
		return "", diag.Errorf("find the device with %s %s: findfs has named none, with exit code %d: %s", tag, value, out.Exit, out.Tail())
	}
	return "", diag.Errorf("%s=%s: %w", tag, value, errNoDevice)
}

// udevEncode escapes a label as udev does in its links: all but letters, digits and #+-.:=@_
// become \xHH. See udev_util_encode_string(3).
func udevEncode(s string) string {
	var b strings.Builder
	for _, r := range s {
		isLower := r >= 'a' && r <= 'z'
		isUpper := r >= 'A' && r <= 'Z'
		isDigit := r >= '0' && r <= '9'
		isAlphanumeric := isLower || isUpper || isDigit
		if isAlphanumeric || r >= 0x80 || strings.ContainsRune("#+-.:=@_", r) {
			b.WriteRune(r)
		} else {
			fmt.Fprintf(&b, `\x%02x`, r)
		}
	}
	return b.String()
}

// matches reports whether a mount belongs to this device and not to another resource.
func (x *device) matches(d definition, m mount) bool {
	trim := func(s string) string {
		if t := strings.TrimRight(s, "/"); t != "" && !strings.HasSuffix(t, ":") {
			return t
		}
		return s
	}
	containsMount := func(subvolume string) bool { return config.IsWithin(m.Root, subvolume) }
	isSMB := m.FSType == "cifs" || m.FSType == "smb3"

	switch {
	case m.FSType == "btrfs" && m.Point != d.directory && slices.ContainsFunc(x.otherSubvolumes, containsMount):
		return false
	case d.kind == kindNetwork && isSMB && trim(m.share()+m.Root) == trim(d.device):
		return true
	case d.kind == kindNetwork:
		return trim(m.Source) == trim(d.device) && m.Root == "/"
	case d.kind == kindMemory:
		return m.FSType == d.fstype && m.Point == d.directory
	case d.kind == kindBind:
		// An NFS directory may get its own device number on first use.
		return slices.Contains(x.names, m.fsPath()) && (m.isNFS() || slices.Contains(x.devs, m.Dev))
	}
	return x.matchesDevice(d, m)
}

// matchesDevice handles the definitions that mount a device or an image.
func (x *device) matchesDevice(d definition, m mount) bool {
	switch {
	case x.missing != nil:
		return m.Source == d.device || d.isOccupiedBy(m)
	case slices.Contains(x.devs, m.Dev):
		return true
	case x.block && strings.HasPrefix(m.Dev, "0:") && strings.HasPrefix(m.Source, "/dev/"):
		var st unix.Stat_t
		if err := unix.Stat(m.Source, &st); err != nil {
			return false
		}
		return st.Mode&unix.S_IFMT == unix.S_IFBLK && slices.Contains(x.devs, deviceNumber(st.Rdev))
	case !x.block && len(x.devs) == 0 && !filepath.IsAbs(x.path):
		return m.Source == d.device && (d.fstype == "" || m.FSType == d.fstype)
	}
	return false
}

// isOccupiedBy reports whether the directory has any device mounted on it, or the mount of the
// last start. Device names can change, for example after a lost path, so a different name
// does not prove that the resource is stopped.
func (d *definition) isOccupiedBy(m mount) bool {
	anyDevice := d.kind == kindStorage && strings.HasPrefix(m.Source, "/dev/")
	return m.Point == d.directory && (m.ID == d.mountID || anyDevice)
}

// inUseByKernel reports whether the kernel still uses a file system on the device, even without a
// visible mount: after a lazy unmount, below an overlay, or in a namespace without
// processes. Drivers list active file systems in /sys/fs.
func (x *device) inUseByKernel(sys string) bool {
	for _, name := range x.names {
		for _, pattern := range []string{"fs/*/" + name, "fs/btrfs/*/devices/" + name} {
			if found, _ := filepath.Glob(filepath.Join(sys, pattern)); len(found) > 0 {
				return true
			}
		}
	}
	return false
}

// isBusy reports whether the device is held exclusively. It opens the device, so monitors
// and probes must not call it.
func (x *device) isBusy() bool {
	if !x.block {
		return false
	}
	fd, err := unix.Open(x.path, unix.O_RDONLY|unix.O_EXCL|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err == nil {
		unix.Close(fd)
	}
	return errors.Is(err, unix.EBUSY)
}

// findProgram returns the path of the first of the named programs that is installed.
func (a *Agent) findProgram(names ...string) (string, error) {
	for _, name := range names {
		for _, dir := range a.Path {
			path := filepath.Join(dir, name)
			if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() && info.Mode().Perm()&0o111 != 0 {
				return path, nil
			}
		}
	}
	return "", diag.Errorf("%s was not found on this node; looked in %s", diag.Own(strings.Join(names, " or ")), diag.Own(strings.Join(a.Path, ", ")))
}
