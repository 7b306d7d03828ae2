package disk

import (
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// probe reads from a block device, or writes to a directory. It blocks for as long as the disk hangs.
func probe(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if info.IsDir() {
		return TryWrite(path)
	}
	return tryRead(path)
}

// tryRead reads two blocks of a device past the page cache. One block would not do: a controller may have the first one
// in its cache, and a thin volume answers for an unallocated one without asking its disk.
//
// The device is open only meanwhile, so that it can be deactivated. It is opened read-only, which causes no udev event.
func tryRead(device string) error {
	f, err := os.OpenFile(device, os.O_RDONLY|unix.O_DIRECT, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	// O_DIRECT needs an aligned buffer; see open(2).
	block, err := unix.Mmap(-1, 0, os.Getpagesize(), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Munmap(block) }()

	if _, err := f.ReadAt(block, 0); err != nil {
		return err
	}
	blockSize := int64(len(block))
	_, _ = f.ReadAt(block, rand.Int64N(max(size/blockSize, 1))*blockSize) // one bad sector does not make a disk useless
	return nil
}

// TryWrite writes and syncs a file without a name in a directory, so that no backup can see the file. It blocks for as
// long as the file system is frozen or its disk hangs.
func TryWrite(dir string) error {
	f, err := os.OpenFile(dir, unix.O_TMPFILE|os.O_WRONLY, 0o600)
	if errors.Is(err, unix.EOPNOTSUPP) {
		f, err = os.OpenFile(filepath.Join(dir, ".haven-probe"), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
		_ = os.Remove(filepath.Join(dir, ".haven-probe")) // also the file that a crash has left behind
	}
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := f.Write([]byte{0}); err != nil {
		return err
	}
	return f.Sync()
}
