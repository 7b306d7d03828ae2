package nodefile

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Write replaces the file. On error the file is unchanged, unless only its directory could not be synced.
func (f File) Write(content []byte) error {
	draft, err := f.writeDraft(content)
	if err != nil {
		return err
	}
	if err := f.install(draft); err != nil {
		return err
	}
	return f.syncDir()
}

// WriteJSON is like Write, but encodes a value.
func (f File) WriteJSON(value any) error {
	content, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return f.Write(content)
}

// Mark writes a record that counts by its existence, and whose note may be nil. It does not wait for the disk, but
// syncs a durable file in the background. Until that has ended, a power cut can lose the file or only its note.
func (f File) Mark(note []byte) error {
	unsynced := f
	unsynced.lifetime = untilBoot
	if err := unsynced.Write(note); err != nil {
		return err
	}
	if f.lifetime == pastPowerCut {
		// After an error the file is still there, and the kernel writes it in its own time.
		go func() { _ = errors.Join(syncPath(f.path), f.syncDir()) }()
	}
	return nil
}

// Remove removes the file. If the file is absent, Remove succeeds at once, even on a read-only file system.
func (f File) Remove() error {
	removed, err := f.unlink()
	if !removed {
		return err
	}
	return f.syncDir()
}

func (f File) unlink() (removed bool, err error) {
	if _, err := os.Lstat(f.path); isAbsent(err) {
		return false, nil
	}
	err = unix.Unlink(f.path)
	if err != nil && !isAbsent(err) {
		return false, &fs.PathError{Op: "remove", Path: f.path, Err: err}
	}
	return true, nil
}

// writeDraft writes the hidden file that is to replace f, and returns its path.
func (f File) writeDraft(content []byte) (string, error) {
	if err := f.makeDir(); err != nil {
		return "", err
	}
	draft, err := os.CreateTemp(filepath.Dir(f.path), ".haven-*.new")
	if err != nil {
		return "", err
	}
	if err := errors.Join(f.fill(draft, content), draft.Close()); err != nil {
		_ = os.Remove(draft.Name()) // report the original error
		return "", err
	}
	return draft.Name(), nil
}

func (f File) fill(draft *os.File, content []byte) error {
	if _, err := draft.Write(content); err != nil {
		return err
	}
	if f.uid != os.Geteuid() || f.gid != os.Getegid() {
		if err := draft.Chown(f.uid, f.gid); err != nil {
			return err
		}
	}
	if err := draft.Chmod(f.mode); err != nil {
		return err
	}
	if f.lifetime == untilBoot {
		return nil
	}
	return draft.Sync() // before the rename, which XFS may otherwise store without the content
}

func (f File) install(draft string) error {
	err := os.Rename(draft, f.path)
	if err != nil {
		_ = os.Remove(draft) // report the original error
	}
	return err
}

func (f File) makeDir() error {
	switch {
	case f.dirMode == 0:
		return nil
	case f.lifetime == untilBoot:
		return os.MkdirAll(filepath.Dir(f.path), f.dirMode)
	}
	return MakeDir(filepath.Dir(f.path), f.dirMode)
}

func (f File) syncDir() error {
	if f.lifetime == untilBoot {
		return nil
	}
	return SyncDir(filepath.Dir(f.path))
}

// MakeDir creates a directory and its missing parents, and returns when they are on the disk. It also syncs the entry of
// a directory that exists, because its creator may not have done so.
func MakeDir(dir string, mode fs.FileMode) error {
	parent := filepath.Dir(filepath.Clean(dir))
	if _, err := os.Stat(parent); errors.Is(err, fs.ErrNotExist) && parent != dir {
		if err := MakeDir(parent, mode); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(dir, mode); err != nil {
		return err
	}
	return SyncDir(parent)
}

// SyncDir returns when a directory's new, renamed and removed entries are on the disk.
func SyncDir(dir string) error { return syncPath(dir) }

func syncPath(path string) error {
	opened, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(opened.Sync(), opened.Close())
}
