package nfs

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"haven/agents"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/nodefile"
	"haven/internal/process"
)

// The recovery state is in a small file system of its own, in a fully allocated file on the exported volume. So the
// state fails over with the data, and stays writable when clients fill the volume. A plain directory would not: nfsdcld
// and statd create a file for each change.

const (
	imageName = ".haven-nfs-state"
	imageSize = 8 << 20 // bytes
	// imageInodes limits the NFS 3 clients with locks. Each has two files during a grace period.
	imageInodes = "4096"
	// releaseTimeout is how long another program, such as udev, may keep the state busy.
	releaseTimeout = 5 * time.Second
)

// findImage returns the path of the image, which need not exist. An existing image stays in use when the exports
// change.
func findImage(c *agents.Call, volumes []string) (string, error) {
	for _, volume := range volumes {
		if image := filepath.Join(volume, imageName); isImage(image) {
			return image, nil
		}
	}
	first := c.Resource.Exports()[0].Directory
	volume := config.VolumeOf(first, c.Earlier)
	if volume == "" {
		return "", diag.Errorf("%s is not on a file system of the group", first)
	}
	return filepath.Join(volume, imageName), nil
}

// isImage reports whether path is a file that only root can have written. The kernel must not mount what a client has
// put at that path.
func isImage(path string) bool {
	var info unix.Stat_t
	if err := unix.Lstat(path, &info); err != nil {
		return false
	}
	onlyRootWrites := info.Uid == 0 && info.Mode&0o022 == 0
	return info.Mode&unix.S_IFMT == unix.S_IFREG && onlyRootWrites && info.Size == imageSize
}

// openState mounts the image, after creating it if necessary, and prepares the state for a new server.
func (a *Agent) openState(ctx context.Context, c *agents.Call, image string, lease time.Duration) (restartState, error) {
	open := func() (restartState, error) {
		if err := mountImage(ctx, image, a.state().dir); err != nil {
			return restartState{}, err
		}
		return a.state().beginRestart(lease)
	}

	if isImage(image) {
		restart, err := open()
		damaged := errors.Is(err, errDamaged) || errors.Is(err, unix.EUCLEAN) || errors.Is(err, unix.EBADMSG)
		if !damaged {
			return restart, err
		}
		// Otherwise no node could start the server.
		c.Log.Warn("replacing the damaged recovery state of the NFS server; clients lose their locks",
			"group", c.Group, "file", image, "error", err)
		if err := errors.Join(a.unmountState(ctx), os.Remove(image)); err != nil {
			return restartState{}, err
		}
	}
	if err := a.createImage(ctx, c, image); err != nil {
		return restartState{}, diag.Errorf("create it (the volume must be writable, with %d MiB free): %w", imageSize>>20, err)
	}
	return open()
}

// createImage creates an empty file system.
func (a *Agent) createImage(ctx context.Context, c *agents.Call, image string) error {
	// mkfs leaves holes, so mkfs writes to another file, of which every byte is copied.
	sparse := filepath.Join(a.dir, "new-image")
	defer os.Remove(sparse)
	err := run(ctx, c, "mkfs.ext4", "-q", "-F", "-m", "0", "-b", "1024", "-N", imageInodes,
		"-E", "lazy_itable_init=0,lazy_journal_init=0", sparse, strconv.Itoa(imageSize/1024))
	if err != nil {
		return err
	}
	content, err := os.ReadFile(sparse)
	if err != nil {
		return err
	}
	if exists(image) { // a client's file or directory
		if err := os.Rename(image, image+"."+rand.Text()); err != nil {
			return err
		}
	}
	return nodefile.Durable(image).WithOwner(0, 0).Write(content)
}

var errDamaged = diag.New("it is not a valid file system")

// mountImage mounts an image through a loop device, which disappears with the mount.
func mountImage(ctx context.Context, image, dir string) error {
	file, err := os.OpenFile(image, os.O_RDWR|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	defer file.Close()

	// The loop device keeps this lock, so the image is never mounted twice.
	locked, err := process.Await(ctx, releaseTimeout, func() (bool, error) {
		return unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB) == nil, nil
	})
	if !locked {
		return cmp.Or(err, diag.New("it is still in use; see losetup --list"))
	}
	_ = unix.Fallocate(int(file.Fd()), 0, 0, imageSize) // fstrim or a restore may have left holes

	device, err := attachLoop(ctx, file)
	if err != nil {
		return diag.Errorf("set up a loop device: %w", err)
	}
	defer device.Close()
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	// With these options a change is on the disk within a second, even without fsync.
	const flags = unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC | unix.MS_NOATIME
	err = unix.Mount(device.Name(), dir, "ext4", flags, "commit=1,nodelalloc,errors=remount-ro")
	if errors.Is(err, unix.EINVAL) {
		return diag.Errorf("%w: %w", errDamaged, err)
	}
	return err
}

// attachLoop returns a new loop device for the file; see loop(4). It needs Linux 5.8.
func attachLoop(ctx context.Context, file *os.File) (*os.File, error) {
	control, err := os.OpenFile("/dev/loop-control", os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer control.Close()

	settings := &unix.LoopConfig{Fd: uint32(file.Fd()), Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR}}
	for ctx.Err() == nil {
		number, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
		if err != nil {
			return nil, err
		}
		device, err := os.OpenFile(fmt.Sprintf("/dev/loop%d", number), os.O_RDWR, 0)
		if err != nil {
			return nil, err
		}
		err = unix.IoctlLoopConfigure(int(device.Fd()), settings)
		if err == nil {
			return device, nil
		}
		device.Close()
		if !errors.Is(err, unix.EBUSY) { // otherwise another program was faster
			return nil, err
		}
	}
	return nil, context.Cause(ctx)
}

// unmountState unmounts the image, if it is mounted.
func (a *Agent) unmountState(ctx context.Context) error {
	dir := a.state().dir
	unmounted, err := process.Await(ctx, releaseTimeout, func() (bool, error) {
		err := unix.Unmount(dir, 0)
		switch {
		case err == nil, errors.Is(err, unix.EINVAL), errors.Is(err, unix.ENOENT):
			return true, nil
		case errors.Is(err, unix.EBUSY):
			return false, nil
		}
		return false, err
	})
	if !unmounted {
		return diag.Errorf("unmount %s: %w", dir, cmp.Or(err, diag.New("it is busy; fuser -vm shows who uses it")))
	}
	// This also removes copies of the mount in other namespaces, which would keep the volume busy.
	return os.RemoveAll(dir)
}
