// Package atomicfile replaces files in one step: a reader finds the old content or the new, even if
// the writer is killed or another one writes at the same time.
//
// The content goes to a hidden file in the same directory, whose name ends in ".new". That file is then renamed; a
// killed writer leaves the hidden file behind. The directory must exist. A symbolic link is replaced, not followed. The
// umask does not apply.
package atomicfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// Write replaces a file without waiting for the disk, so a power cut can leave the file empty. That suits files that
// matter only until the next boot. On error the file is unchanged.
func Write(path string, data []byte, mode fs.FileMode) error {
	return replace(path, data, func(f *os.File) error { return f.Chmod(mode) })
}

// WriteSynced replaces a file, gives it an owner, and returns when file and directory are on the
// disk. On error the file is unchanged, unless only the directory could not be synced.
func WriteSynced(path string, data []byte, mode fs.FileMode, uid, gid int) error {
	err := replace(path, data, func(f *os.File) error {
		if uid != os.Geteuid() || gid != os.Getegid() {
			if err := f.Chown(uid, gid); err != nil {
				return err
			}
		}
		if err := f.Chmod(mode); err != nil {
			return err
		}
		return f.Sync()
	})
	if err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// SyncDir returns when a directory's new, renamed and removed entries are on the disk.
func SyncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// replace calls finish on the new file, after the write and before the rename.
func replace(path string, data []byte, finish func(*os.File) error) error {
	f, err := os.CreateTemp(filepath.Dir(path), ".haven-*.new")
	if err != nil {
		return err
	}

	_, err = f.Write(data)
	if err == nil {
		err = finish(f)
	}
	err = errors.Join(err, f.Close())
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		_ = os.Remove(f.Name()) // report the original error
	}
	return err
}
