package store

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// A full disk must not keep a node from writing its log. So the store's file is
// preallocated beyond its size, and a reserve file next to it can be deleted
// to free the disk space for a rewrite.

const (
	reserveName = "reserve"
	// minReserve is the minimum preallocation, for the store and for the reserve.
	minReserve = 4 << 20
)

// DiskSpace is the size and the free space of a file system, in bytes.
type DiskSpace struct{ Size, Free uint64 }

// CheckDisk reserves disk space where possible, checks that the disk is writable,
// and returns the file system's usage. After an error the store must be
// rewritten with Flush.
func (s *Store) CheckDisk() (DiskSpace, error) {
	if err := s.Flush(); err != nil {
		return DiskSpace{}, err
	}
	var fsys unix.Statfs_t
	if err := unix.Statfs(s.dir, &fsys); err != nil {
		return DiskSpace{}, s.closeAfterError(err)
	}
	size := uint64(fsys.Bsize)
	space := DiskSpace{Size: fsys.Blocks * size, Free: fsys.Bavail * size}
	if err := s.reserveSpace(space.Free); err != nil && !isDiskFull(err) {
		return space, s.closeAfterError(err)
	}
	return space, nil
}

func (s *Store) closeAfterError(err error) error {
	_ = s.closeFiles()
	return err
}

// isDiskFull reports whether err means that disk space or quota is exhausted.
func isDiskFull(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }

// reserveSpace preallocates twice the store's size, and as much for the reserve.
// The reserve is taken only if the same amount stays free for other programs.
func (s *Store) reserveSpace(free uint64) error {
	st, err := os.Stat(s.path)
	if err != nil {
		return err
	}
	want := minReserve + 2*st.Size()
	if st.Sys().(*syscall.Stat_t).Blocks*512 < want { // fallocate takes milliseconds even if it has nothing to do
		if err := allocate(s.path, os.O_WRONLY, want, unix.FALLOC_FL_KEEP_SIZE); err != nil {
			return err
		}
	} else if err := unix.Access(s.path, unix.W_OK); err != nil {
		return &fs.PathError{Op: "access", Path: s.path, Err: err}
	}

	reserve := filepath.Join(s.dir, reserveName)
	st, err = os.Stat(reserve)
	tooSmall := errors.Is(err, fs.ErrNotExist) || err == nil && st.Size() < want
	if tooSmall && free > 2*uint64(want) {
		if err := allocate(reserve, os.O_WRONLY|os.O_CREATE, want, 0); err != nil {
			s.freeReserve()
			return err
		}
	}
	return tryWrite(reserve)
}

// allocate preallocates blocks. It does nothing on file systems without
// fallocate(2).
func allocate(path string, flag int, size int64, mode uint32) error {
	f, err := os.OpenFile(path, flag, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	if err = unix.Fallocate(int(f.Fd()), mode, 0, size); errors.Is(err, unix.EOPNOTSUPP) {
		return nil
	}
	return err
}

// tryWrite writes into preallocated space, to detect a read-only or missing disk before a decision depends on the disk.
func tryWrite(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer f.Close()
	if _, err := f.WriteString(time.Now().UTC().Format(time.RFC3339)); err != nil {
		return err
	}
	return unix.Fdatasync(int(f.Fd()))
}

// freeReserve frees the reserved disk space.
func (s *Store) freeReserve() { os.Remove(filepath.Join(s.dir, reserveName)) }
