package datadir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"haven/internal/diag"
	"haven/internal/fileproxy"
	"haven/internal/process"
	"haven/internal/safefile"
)

const AsideSuffix = ".aside-"

// NewAsidePath returns an unused path for data that is moved out of a data directory. Report.DivergedBackups lists all such
// files and directories.
func NewAsidePath(data string) string {
	base := RealPath(data) + AsideSuffix + time.Now().Format("20060102-150405")
	name := base
	for n := 2; ; n++ {
		if _, err := fileproxy.Lstat(name); err != nil {
			return name
		}
		name = fmt.Sprintf("%s-%d", base, n)
	}
}

// directory is an open directory whose files are accessed through its descriptor. The server's user may own the
// parent, and must not be able to redirect root with a symlink.
type directory struct{ *os.File }

func openDirectory(path string) (directory, error) {
	f, err := safefile.Open(path, os.O_RDONLY|unix.O_DIRECTORY, 0)
	return directory{f}, err
}

// Path returns a path to one of the directory's files that is also valid in a child process.
func (d directory) Path(name string) string {
	return fmt.Sprintf("/proc/%d/fd/%d/%s", os.Getpid(), d.Fd(), name)
}

func (d directory) isOwnedBy(uid int) bool {
	var s unix.Stat_t
	err := unix.Fstat(int(d.Fd()), &s)
	return err == nil && int(s.Uid) == uid
}

// WithAside calls f with a new directory for files that are saved from a data directory. The server's user cannot
// redirect that path, which is valid only during the call. The directory stays unless it is empty.
func WithAside(data string, f func(aside string) error) error {
	path := NewAsidePath(data)
	d, err := makeAside(path)
	if err != nil {
		return err
	}
	defer fileproxy.Remove(path) //nolint:errcheck // only an empty directory is removed
	defer d.Close()
	return f(d.Path(""))
}

// makeAside makes or opens a directory for old data.
func makeAside(path string) (directory, error) {
	if err := fileproxy.Mkdir(path, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return directory{}, err
	}
	d, err := openDirectory(path)
	if err != nil {
		return d, err
	}
	if !d.isOwnedBy(os.Geteuid()) {
		return d, errors.Join(diag.Errorf("%s is owned by another user", path), d.Close())
	}
	return d, nil
}

// withContents calls f with the names of the server's files in the directory, if any exist. It fails unless the
// directory belongs to the UID owner.
func (dir Directory) withContents(owner int, f func(d directory, names []string) error) error {
	d, err := openDirectory(dir.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer d.Close()
	names, err := d.Readdirnames(0)
	names = slices.DeleteFunc(names, func(name string) bool { return !dir.Owns(name) })
	if err != nil || len(names) == 0 {
		return err
	}
	if !d.isOwnedBy(owner) {
		return diag.Errorf("%s is not owned by the server's user, so Haven does not move its files; check the path and its owner", dir.Path)
	}
	return f(d, names)
}

// MoveAside moves the server's files into aside, and syncs them. The directory itself stays, because it may be a
// mount point; in that case the files are copied and the originals stay too. A move that was interrupted by a power
// failure can be resumed.
func (dir Directory) MoveAside(ctx context.Context, runner process.Runner, owner int, aside string) error {
	return dir.withContents(owner, func(from directory, names []string) error {
		to, err := makeAside(aside)
		if err != nil {
			return err
		}
		defer unix.Rmdir(aside) //nolint:errcheck // only an empty directory is removed
		defer to.Close()
		return moveEntries(ctx, runner, from, to, names)
	})
}

func moveEntries(ctx context.Context, runner process.Runner, from, to directory, names []string) error {
	for _, name := range names {
		err := unix.Rename(from.Path(name), to.Path(name))
		if errors.Is(err, unix.EXDEV) || errors.Is(err, unix.ENOTEMPTY) { // overlayfs cannot rename every directory either
			args := []string{"-a", "--remove-destination", "--reflink=auto", from.Path(name), to.Path(".")}
			_, err = process.RunChecked(ctx, runner, process.Command{Path: cmp.Or(process.Find("cp"), "/bin/cp"), Args: args})
		}
		if err != nil {
			return diag.Errorf("%s: %w", name, err)
		}
	}
	return SyncFileSystem(to.Path("."))
}

// RemoveContents deletes the server's files in all directories.
func (p CopyPlan) RemoveContents() (err error) {
	for _, dir := range p.Directories {
		err = errors.Join(err, dir.withContents(p.Owner, func(d directory, names []string) (err error) {
			for _, name := range names {
				err = errors.Join(err, os.RemoveAll(d.Path(name)))
			}
			return err
		}))
	}
	return err
}

// HasFileOlderThan reports whether the server may have a file from before t. Somebody has then put the old data back.
func (p CopyPlan) HasFileOlderThan(t time.Time) bool {
	checkAge := func(_ string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return err
		}
		if info, err := e.Info(); err != nil || info.ModTime().Before(t) {
			return fs.ErrExist
		}
		return nil
	}
	return slices.ContainsFunc(p.Directories, func(dir Directory) bool {
		err := dir.withContents(p.Owner, func(d directory, names []string) (err error) {
			for _, name := range names {
				err = errors.Join(err, filepath.WalkDir(d.Path(name), checkAge))
			}
			return err
		})
		return err != nil
	})
}

func SyncFileSystem(dir string) error {
	f, err := os.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	return os.NewSyscallError("syncfs "+dir, unix.Syncfs(int(f.Fd())))
}
