package database

import (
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
	"haven/internal/phrase"
	"haven/internal/process"
	"haven/internal/safefile"
)

const asideSuffix = ".aside-"

// NewAsidePath returns an unused path for data that is moved out of a data directory. Report.KeptAside lists all such
// files and directories.
func NewAsidePath(data string) string {
	base := filepath.Clean(data) + asideSuffix + time.Now().Format("20060102-150405")
	name := base
	for n := 2; ; n++ {
		if _, err := os.Lstat(name); err != nil {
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

// path returns a path to one of the directory's files that is also valid in a child process.
func (d directory) path(name string) string {
	return fmt.Sprintf("/proc/%d/fd/%d/%s", os.Getpid(), d.Fd(), name)
}

// makeAside makes or opens a directory for old data.
func makeAside(path string) (directory, error) {
	if err := os.Mkdir(path, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return directory{}, err
	}
	d, err := openDirectory(path)
	if err != nil {
		return d, err
	}
	var s unix.Stat_t
	err = unix.Fstat(int(d.Fd()), &s)
	if err != nil || int(s.Uid) != os.Geteuid() {
		return d, errors.Join(diag.Errorf("%s is owned by another user", path), d.Close())
	}
	return d, nil
}

// withContents calls f with the names in a data directory, if it has any besides lost+found.
func withContents(data string, f func(d directory, names []string) error) error {
	d, err := openDirectory(data)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer d.Close()
	names, err := d.Readdirnames(0)
	names = slices.DeleteFunc(names, func(name string) bool { return name == "lost+found" })
	if err != nil || len(names) == 0 {
		return err
	}
	return f(d, names)
}

// moveAside moves the contents of data into aside, and syncs them. The directory itself stays, because it may be a
// mount point; in that case the files are copied and the originals stay too. begin is called before the first change.
// A move that was interrupted by a power failure can be resumed.
func moveAside(ctx context.Context, runner process.Runner, data, aside string, begin func() error) error {
	return withContents(data, func(from directory, names []string) error {
		to, err := makeAside(aside)
		if err != nil {
			return err
		}
		defer unix.Rmdir(aside) //nolint:errcheck // it stays unless it is empty
		defer to.Close()

		if err := checkMove(from, to); err != nil {
			return err
		}
		if err := begin(); err != nil {
			return err
		}
		for _, name := range names {
			err := unix.Rename(from.path(name), to.path(name))
			if errors.Is(err, unix.EXDEV) || errors.Is(err, unix.ENOTEMPTY) { // overlayfs cannot rename every directory either
				err = runProgram(ctx, runner, "cp", "-a", "--remove-destination", "--reflink=auto", from.path(name), to.path("."))
			}
			if err != nil {
				return diag.Errorf("%s: %w", name, err)
			}
		}
		return syncFileSystem(to.path("."))
	})
}

// checkMove returns an error if the files can be neither renamed nor copied.
func checkMove(from, to directory) error {
	stat := func(path string) (s unix.Statx_t) {
		// The error is ignored, because the rename will report it.
		_ = unix.Statx(unix.AT_FDCWD, path, unix.AT_SYMLINK_NOFOLLOW, unix.STATX_BASIC_STATS|unix.STATX_MNT_ID, &s)
		return s
	}
	source := stat(from.path("."))
	target := stat(to.path("."))
	sameDevice := target.Dev_major == source.Dev_major && target.Dev_minor == source.Dev_minor
	canRename := sameDevice && target.Mnt_id == source.Mnt_id

	var need uint64
	err := fs.WalkDir(os.DirFS(from.path(".")), ".", func(name string, _ fs.DirEntry, err error) error {
		s := stat(from.path(name))
		need += s.Blocks * 512
		if err == nil && s.Mnt_id != source.Mnt_id {
			return diag.Errorf("%s is a mount point: move the data away manually", name)
		}
		return err
	})
	if err != nil || canRename {
		return err
	}
	if free, err := freeSpace(to.path(".")); err == nil && free < need+need/10 {
		return diag.Errorf("the data takes %s, but only %s are free at the destination: free up space, or move the data away manually",
			diag.Own(phrase.Size(need)), diag.Own(phrase.Size(free)))
	}
	return nil
}

// removeContents deletes the contents of a data directory.
func removeContents(data string) error {
	return withContents(data, func(d directory, names []string) (err error) {
		for _, name := range names {
			err = errors.Join(err, os.RemoveAll(d.path(name)))
		}
		return err
	})
}

// hasFileOlderThan reports whether a directory may have a file from before t. Somebody has then put the old data back.
func hasFileOlderThan(dir string, t time.Time) bool {
	err := fs.WalkDir(os.DirFS(dir), ".", func(_ string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return err
		}
		if info, err := e.Info(); err != nil || info.ModTime().Before(t) {
			return fs.ErrExist
		}
		return nil
	})
	return err != nil
}

func syncFileSystem(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	return os.NewSyscallError("syncfs "+dir, unix.Syncfs(int(f.Fd())))
}

// runProgram looks up a system program and runs it.
func runProgram(ctx context.Context, runner process.Runner, program string, args ...string) error {
	path := process.Find(program)
	if path == "" {
		return diag.Errorf("executable %s not found", program)
	}
	_, err := process.RunChecked(ctx, runner, process.Command{Path: path, Args: args})
	return err
}
