package filesystem

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"haven/agents"
	"haven/internal/diag"
)

// ioCheck tests a mounted file system with real I/O. The mount table cannot replace that: it lists an ext4 with an
// aborted journal and an xfs after a shutdown as rw.
//
// Its methods may block without limit, so they run only in a checker process.
type ioCheck struct {
	Directory string
	MountID   int
	Device    string // the block device to read; empty: none
	Bind      bool
	ReadOnly  bool // by configuration or type
	Network   bool
	SoftMount bool // EIO may only mean that the server is down
	NamedFile bool // see definition.namedFile
}

var (
	// brokenErrors prove that the file system or its device has failed. ext4 and xfs report corruption as EUCLEAN or
	// EBADMSG, and FUSE a dead server as ENOTCONN.
	brokenErrors = []error{
		unix.EIO, unix.EUCLEAN, unix.EBADMSG, unix.ESTALE, unix.ENOTCONN, unix.ESHUTDOWN,
		unix.ENXIO, unix.ENODEV, unix.ENOMEDIUM, unix.ENODATA, unix.ENOLINK, unix.EREMOTEIO, unix.EBADE,
	}
	// refusedErrors come from a healthy file system that does not allow a test: root is squashed, the directory is
	// immutable or encrypted, the mount is a file, or the type lacks the operation.
	refusedErrors = []error{
		unix.EACCES, unix.EPERM, unix.ENOKEY, unix.ENOTDIR, unix.EOPNOTSUPP, unix.ENOSYS, unix.EINVAL,
	}

	errNoInodes = diag.New("no free inodes")
)

func isAny(err error, targets []error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

func ignoreRefusal(err error) error {
	if isAny(err, refusedErrors) {
		return nil
	}
	return err
}

func warning(format string, args ...any) agents.Report {
	return agents.Reportf(agents.Soft, format, args...)
}

// report decides what the result of run means. Only a proven fault is a failure: a full file system would be just as
// full after a restart or a move, and an unknown error proves nothing.
func (c ioCheck) report(err error) agents.Report {
	switch {
	case err == nil:
		return agents.Report{Outcome: agents.Running}
	case errors.Is(err, unix.EROFS):
		return agents.Fail("the file system on %s is read-only (see dmesg)", c.Directory)
	case errors.Is(err, unix.EIO) && c.SoftMount:
		return warning("the server of %s is down or has failed: %v", c.Directory, err)
	case isAny(err, brokenErrors):
		return agents.Fail("the file system on %s has failed (see dmesg): %v", c.Directory, err)
	case errors.Is(err, errNoInodes):
		return warning("the file system on %s is full (no free inodes): delete files, or grow it", c.Directory)
	case errors.Is(err, unix.ENOSPC):
		return warning("the file system on %s is full: delete files, or grow it", c.Directory)
	case errors.Is(err, unix.EDQUOT):
		return warning("the file system on %s is full (quota exceeded): delete files, or raise the quota", c.Directory)
	}
	return warning("cannot check the file system on %s: %v", c.Directory, err)
}

// run returns the most serious problem that it finds.
func (c ioCheck) run() error {
	root, err := c.openRoot()
	if err != nil {
		return err
	}
	defer unix.Close(root)

	// stat fails on an xfs that has shut down, and statfs asks the server of a network file system.
	if err := unix.Fstat(root, new(unix.Stat_t)); ignoreRefusal(err) != nil {
		return diag.Errorf("stat: %w", err)
	}
	var usage unix.Statfs_t
	if err := unix.Fstatfs(root, &usage); ignoreRefusal(err) != nil {
		return diag.Errorf("statfs: %w", err)
	}
	if err := c.readDevice(); err != nil {
		return diag.Errorf("read %s: %w", c.Device, err)
	}
	if c.ReadOnly {
		return nil
	}

	full := checkSpace(&usage)
	err = c.write(root)
	explained := full != nil && errors.Is(err, unix.ENOSPC)
	if err != nil && !explained {
		return diag.Errorf("write a test file: %w", err)
	}
	return full
}

// openRoot returns an O_PATH descriptor for the root of the mount.
func (c ioCheck) openRoot() (int, error) {
	root, err := unix.Open(c.Directory, unix.O_PATH, 0)
	if err != nil {
		return -1, diag.Errorf("open: %w", err)
	}
	// The owner of a parent directory must not choose where root writes.
	if mountIDOf(fmt.Sprintf("/proc/self/fdinfo/%d", root)) != c.MountID {
		unix.Close(root)
		return -1, diag.New("the mount has changed")
	}
	if !c.Bind {
		return root, nil
	}
	// A bind mount can be unmounted while its file system is frozen. A checker that blocks on a clone of the mount does
	// not prevent that unmount.
	clone, err := unix.OpenTree(root, "", unix.OPEN_TREE_CLONE|unix.AT_EMPTY_PATH)
	if err != nil {
		return root, nil // an unbindable mount, or a kernel before 5.2
	}
	unix.Close(root)
	return clone, nil
}

// checkSpace returns an error if the file system is full for ordinary users. A test write does not show that, because
// root may use reserved blocks.
func checkSpace(usage *unix.Statfs_t) error {
	if usage.Files > 0 && usage.Ffree == 0 {
		return errNoInodes
	}
	// Writes fail before the last block is used, because they reserve space for metadata.
	const margin = 1 << 20
	size := usage.Blocks * uint64(usage.Frsize)
	available := usage.Bavail * uint64(usage.Frsize)
	if available < min(margin, size/100) {
		return unix.ENOSPC
	}
	return nil
}

// readDevice reads past the page cache, which would hide a dead device below a read-only or full file system.
func (c ioCheck) readDevice() error {
	if c.Device == "" {
		return nil
	}
	device, err := unix.Open(c.Device, unix.O_RDONLY|unix.O_DIRECT, 0)
	if errors.Is(err, unix.ENOENT) {
		return nil // a container has no device nodes
	}
	if err != nil {
		return ignoreRefusal(err)
	}
	defer unix.Close(device)

	// O_DIRECT needs an aligned buffer. The process exits soon, which unmaps the buffer.
	page, err := unix.Mmap(-1, 0, os.Getpagesize(), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return err
	}
	n, err := unix.Read(device, page)
	if err == nil && n == 0 {
		return unix.ENXIO // a removed device has the size 0
	}
	return ignoreRefusal(err)
}

// write tests writing, as far as the file system allows it. A file without a name leaves nothing behind, even after a
// crash, and does not change the directory's times.
func (c ioCheck) write(root int) error {
	if !c.Network { // a server may export read-only on purpose
		err := writeUnnamed(root)
		if !isAny(err, refusedErrors) {
			return err
		}
	}
	if !c.NamedFile {
		return nil
	}
	return writeNamed(root)
}

// testFileSize is too large for a file system to keep the data in the inode.
const testFileSize = 4096

// writeUnnamed writes a file without a name through to the device.
//
// It commits the journal only after the file is gone. An fsync of the file would leave an orphan inode on the disk
// until the next commit, for e2fsck to find after an error.
func writeUnnamed(root int) error {
	file, err := unix.Openat(root, ".", unix.O_TMPFILE|unix.O_EXCL|unix.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = unix.Write(file, make([]byte, testFileSize))
	if err == nil {
		err = unix.SyncFileRange(file, 0, 0, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT)
	}
	unix.Close(file)
	if err != nil {
		return err
	}

	directory, err := unix.Openat(root, ".", unix.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer unix.Close(directory)
	return unix.Fsync(directory)
}

// writeNamed writes, syncs and removes an ordinary file.
func writeNamed(root int) error {
	host, err := os.Hostname() // other nodes may test the same directory
	if err != nil {
		return err
	}
	name := ".haven-check-" + host
	remove := func() { _ = unix.Unlinkat(root, name, 0) } // if the removal fails, so does the next O_EXCL

	remove() // a crash may have left the file
	file, err := unix.Openat(root, name, unix.O_CREAT|unix.O_EXCL|unix.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer remove()
	defer unix.Close(file)
	if _, err := unix.Write(file, make([]byte, testFileSize)); err != nil {
		return err
	}
	return unix.Fsync(file)
}
