// Package nodefile keeps a node's small files: its own records, and the files that Haven writes for other programs.
//
// A file is either [Volatile] or [Durable]. Both are replaced in one step, so a reader finds the old content or the
// new, even if the writer is killed or another one writes at the same time. The content goes to a hidden file in the
// same directory, whose name ends in ".new", and which a killed writer leaves behind. A symbolic link is replaced, not
// followed.
//
// Reading has three kinds of errors: [ErrAbsent], [ErrDamaged], and any other for a file that cannot be read now. Only
// the first means that nothing has been recorded. Each reader decides what the other two mean for its record.
//
// Any call may block for as long as a disk hangs. All are safe for concurrent use.
package nodefile

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"

	"haven/internal/diag"
)

var (
	// ErrAbsent means that a file is known not to exist.
	ErrAbsent = diag.New("does not exist")
	// ErrDamaged means that a file exists, but that no later attempt will find its content either.
	ErrDamaged = diag.New("is damaged")
)

// File is the path of a file, and the way in which it is written. By default it has the mode 0600, belongs to the user
// of this process, and its directory must exist.
type File struct {
	path     string
	lifetime lifetime
	mode     fs.FileMode
	dirMode  fs.FileMode // zero: the directory must exist
	uid, gid int
}

type lifetime int

const (
	untilBoot lifetime = iota
	pastPowerCut
)

// Volatile returns a file that matters only until the next boot. Changing it does not wait for the disk, so after a
// power cut it may be absent, outdated or damaged.
func Volatile(path string) File {
	return File{path: path, lifetime: untilBoot, mode: 0o600, uid: os.Geteuid(), gid: os.Getegid()}
}

// Durable returns a file that outlasts a power cut. Writing it, removing it and creating its directory return when
// the change is on the disk. Where nothing may wait for that, use [Background] or [File.Mark].
func Durable(path string) File {
	f := Volatile(path)
	f.lifetime = pastPowerCut
	return f
}

// WithMode returns f with other permissions. The umask does not apply.
func (f File) WithMode(mode fs.FileMode) File {
	f.mode = mode
	return f
}

// WithOwner returns f with another owner.
func (f File) WithOwner(uid, gid int) File {
	f.uid = uid
	f.gid = gid
	return f
}

// WithDir returns f such that a write creates the missing directories, with the given permissions.
func (f File) WithDir(mode fs.FileMode) File {
	f.dirMode = mode
	return f
}

// Path returns the path of the file.
func (f File) Path() string { return f.path }

// Exists reports whether the file exists, whatever its content is. An error means that this is unknown.
func (f File) Exists() (bool, error) {
	_, err := os.Stat(f.path)
	if isAbsent(err) {
		return false, nil
	}
	return err == nil, err
}

// Read returns the content, which is nil after an error. A file that is empty or has only zero bytes is damaged: that is
// what a power cut leaves of a write that had not reached the disk.
func (f File) Read() ([]byte, error) {
	content, err := os.ReadFile(f.path)
	switch {
	case isAbsent(err):
		return nil, f.absent()
	case err != nil:
		return nil, err
	case len(bytes.Trim(content, "\x00")) == 0:
		return nil, f.Damaged(diag.New("it is empty"))
	}
	return content, nil
}

// ReadJSON is like Read, but decodes the content. A file that cannot be decoded is damaged. After an error, the value
// is zero.
func (f File) ReadJSON[T any]() (T, error) {
	var value, zero T
	content, err := f.Read()
	if err != nil {
		return zero, err
	}
	if err := json.Unmarshal(content, &value); err != nil {
		return zero, f.Damaged(err)
	}
	return value, nil
}

// Damaged returns the error for content that its reader refuses. It wraps ErrDamaged and the reason.
func (f File) Damaged(reason error) error {
	return diag.Errorf("%s %w: %w", f.path, ErrDamaged, reason)
}

func (f File) absent() error { return diag.Errorf("%s %w", f.path, ErrAbsent) }

func isAbsent(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR) }
