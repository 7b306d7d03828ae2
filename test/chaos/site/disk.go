package site

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"haven/membership/store"
)

// mountDisk gives a machine's store a small file system of its own. It outlives the machine's
// boots, whose mounts are copies of this program's.
func mountDisk(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := unix.Mount("tmpfs", dir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=755,size=64m"); err != nil {
		return fmt.Errorf("mount a disk on %s: %w", dir, err)
	}
	return nil
}

// releasePreallocated frees the space that is preallocated past the end of a file.
func releasePreallocated(path string) error {
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	return unix.Fallocate(int(file.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, info.Size(), 1<<30)
}

// FillDisk takes all disk space from the store: the free space, the reserve file
// and the space preallocated past its end. Call free to undo it.
func (m *Machine) FillDisk() (free func() error, err error) {
	dir := m.Path(StateDir)
	err = releasePreallocated(filepath.Join(dir, store.FileName))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("release a store's preallocated space: %w", err)
	}
	_ = os.Remove(filepath.Join(dir, "reserve"))

	filler, err := os.Create(filepath.Join(dir, "filler"))
	if err != nil {
		return nil, err
	}
	defer filler.Close()
	for size := 1 << 16; size > 0; {
		if _, err := filler.Write(make([]byte, size)); err != nil {
			size /= 2
		}
	}
	return func() error { return os.Remove(filler.Name()) }, nil
}
