// Package safefile lets root use a path that a configuration names, although other users may own a
// part of it. It has two rules:
//
//   - From the first directory that another user can change, no link is followed, symbolic or hard,
//     and no pipe or device is opened. Otherwise that user would choose which file root uses.
//   - Root executes or trusts only a file that no other user can change or replace: see CheckProtected.
//
// The user of this process counts as root. All functions are safe for concurrent use.
package safefile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"haven/internal/diag"
	"haven/internal/phrase"
)

// ErrUnsafe is wrapped by the errors for a path that breaks a rule.
var ErrUnsafe = diag.New("not safe for root")

// maxLinks is the kernel's limit for the symbolic links in one path.
const maxLinks = 40

// trustedIDs are the users and groups that control this machine anyway. In a user namespace the owner of
// / has another number than 0. Older Debian systems give /usr/local/bin, which leads root's PATH, to
// the group staff.
var trustedIDs = sync.OnceValues(func() (users, groups []uint32) {
	users = []uint32{0, uint32(os.Geteuid())}
	groups = []uint32{0, uint32(os.Getegid())}
	var st unix.Stat_t
	if unix.Stat("/", &st) == nil {
		users = append(users, st.Uid)
	}
	if unix.Stat("/usr/local/bin", &st) == nil {
		groups = append(groups, st.Gid)
	}
	return users, groups
})

func ownedByRoot(st *unix.Stat_t) bool {
	users, _ := trustedIDs()
	return slices.Contains(users, st.Uid)
}

// exposure describes who else can change a file or directory, and how to fix that. It is zero if nobody can.
type exposure struct{ who, fix string }

func exposureOf(path string, st *unix.Stat_t) exposure {
	_, groups := trustedIDs()
	switch {
	case !ownedByRoot(st):
		return exposure{fmt.Sprintf("%s is owned by user %d", path, st.Uid), "chown root " + phrase.Shell(path)}
	case st.Mode&0o002 != 0:
		return exposure{path + " is world-writable", "chmod o-w " + phrase.Shell(path)}
	case st.Mode&0o020 != 0 && (!slices.Contains(groups, st.Gid) || hasACL(path)):
		return exposure{path + " is group-writable", "chmod g-w " + phrase.Shell(path)}
	}
	return exposure{}
}

// hasACL reports whether the group's permissions are the mask for further users (acl(5)).
func hasACL(path string) bool {
	size, err := unix.Getxattr(path, "system.posix_acl_access", nil)
	return err == nil && size > 0
}

// resolvedPath is a path, split at the first directory that another user can change.
type resolvedPath struct {
	safe string   // the directory of the split, or else the whole path; without links
	rest []string // the names after safe
	exposure
}

// follow follows a path for as long as only root can change where the path leads.
func follow(path string) (resolvedPath, error) {
	if !filepath.IsAbs(path) {
		dir, err := os.Getwd()
		if err != nil {
			return resolvedPath{}, err
		}
		path = dir + "/" + path
	}

	r := resolvedPath{safe: "/", rest: splitPath(path)}
	links := 0
	for len(r.rest) > 0 {
		next := filepath.Join(r.safe, r.rest[0])
		var dir, entry unix.Stat_t
		if err := unix.Stat(r.safe, &dir); err != nil {
			return r, &fs.PathError{Op: "stat", Path: r.safe, Err: err}
		}
		missing := unix.Lstat(next, &entry) != nil
		if e := exposureOf(r.safe, &dir); e.who != "" && (missing || !protectedByStickyBit(&dir, &entry)) {
			r.exposure = e
			return r, nil
		}
		switch {
		case missing: // whoever uses the path gets the error
			return resolvedPath{safe: filepath.Join(next, filepath.Join(r.rest[1:]...))}, nil
		case entry.Mode&unix.S_IFMT != unix.S_IFLNK:
			r.safe = next
			r.rest = r.rest[1:]
			continue
		}
		to, err := os.Readlink(next)
		links++
		if links > maxLinks {
			err = &fs.PathError{Op: "open", Path: path, Err: unix.ELOOP}
		}
		if err != nil {
			return r, err
		}
		r.rest = append(splitPath(to), r.rest[1:]...)
		if filepath.IsAbs(to) {
			r.safe = "/"
		}
	}
	return r, nil
}

// protectedByStickyBit reports whether an entry belongs to root in a sticky directory such as /tmp, where others cannot
// replace the entry.
func protectedByStickyBit(dir, entry *unix.Stat_t) bool {
	sticky := dir.Mode&unix.S_ISVTX != 0 && ownedByRoot(dir)
	hardLinked := entry.Mode&unix.S_IFMT != unix.S_IFDIR && entry.Nlink != 1
	return sticky && ownedByRoot(entry) && !hardLinked
}

func splitPath(path string) []string {
	return slices.DeleteFunc(strings.Split(path, "/"), func(name string) bool { return name == "" || name == "." })
}

// unsafeError returns the error for something that another user may have put at a path.
func (r resolvedPath) unsafeError(path, what string) error {
	return diag.Errorf("%s is %s, which is %w since %s: remove it, or name the real file in the configuration",
		path, diag.Own(what), ErrUnsafe, diag.Own(r.who))
}

// CheckProtected returns an error if another user can change the file at path, or put another in its
// place. A file that is missing for now, and that only root can create, is protected.
func CheckProtected(path string) error {
	r, err := follow(path)
	if err != nil {
		return err
	}
	var st unix.Stat_t
	if r.who == "" && unix.Stat(r.safe, &st) == nil {
		r.exposure = exposureOf(r.safe, &st)
	}
	if r.who != "" {
		return diag.Errorf("%s is %w, since %s: move it to a directory owned by root, or run: %s", path, ErrUnsafe, diag.Own(r.who), diag.Own(r.fix))
	}
	return nil
}

// Resolve returns path without its symbolic links. The path need not exist. exposed is true if another user can still
// change where the path leads; then only Open is free of races.
func Resolve(path string) (real string, exposed bool, err error) {
	r, err := follow(path)
	if err != nil {
		return path, false, err
	}
	real = r.safe
	for _, name := range r.rest {
		real = filepath.Join(real, name)
		if info, err := os.Lstat(real); err == nil && info.Mode()&fs.ModeSymlink != 0 {
			return path, true, r.unsafeError(real, "a symbolic link")
		}
	}
	return real, r.who != "", nil
}

// Open is os.OpenFile under the first rule. It never waits for the other end of a named pipe. flag
// must not have O_TRUNC, which would take effect before the file has been checked.
func Open(path string, flag int, mode fs.FileMode) (*os.File, error) {
	r, err := follow(path)
	if err != nil {
		return nil, err
	}
	flag |= unix.O_NONBLOCK | unix.O_NOCTTY | unix.O_CLOEXEC
	var fd int
	if r.who == "" {
		fd, err = unix.Open(path, flag, uint32(mode))
	} else {
		fd, err = r.open(flag, uint32(mode))
	}
	if errors.Is(err, ErrUnsafe) {
		return nil, err
	}
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	_ = unix.SetNonblock(fd, false) // a program may inherit the descriptor; fails only with O_PATH
	return os.NewFile(uintptr(fd), path), nil
}

// open opens the rest of the path name by name, so that no entry can be exchanged between its check and its use.
func (r resolvedPath) open(flag int, mode uint32) (int, error) {
	fd, err := unix.Open(r.safe, unix.O_PATH|unix.O_CLOEXEC, 0)
	path := r.safe
	for i := 0; err == nil && i < len(r.rest); i++ {
		dir := fd
		name := r.rest[i]
		how := unix.O_PATH | unix.O_CLOEXEC
		if i == len(r.rest)-1 {
			how = flag
		}
		path = filepath.Join(path, name)
		fd, err = unix.Openat(dir, name, how|unix.O_NOFOLLOW, mode)
		if what := describeUnsafeEntry(dir, name, fd); what != "" {
			if err == nil {
				unix.Close(fd)
			}
			err = r.unsafeError(path, what)
		}
		unix.Close(dir)
	}
	return fd, err
}

// isSameFile reports whether fd refers to the file that st describes.
func isSameFile(fd int, st *unix.Stat_t) bool {
	var opened unix.Stat_t
	if err := unix.Fstat(fd, &opened); err != nil {
		return false
	}
	return opened.Dev == st.Dev && opened.Ino == st.Ino
}

// describeUnsafeEntry describes what makes a directory entry unsafe, or returns "". fd is the opened entry, or -1 if
// opening it failed.
func describeUnsafeEntry(dir int, name string, fd int) string {
	var named unix.Stat_t
	err := unix.Fstatat(dir, name, &named, unix.AT_SYMLINK_NOFOLLOW)
	if fd >= 0 && (err != nil || !isSameFile(fd, &named)) {
		return "being replaced" // perhaps the entry was a hard link a moment ago
	}
	switch kind := named.Mode & unix.S_IFMT; {
	case err != nil, kind == unix.S_IFDIR:
		return ""
	case kind == unix.S_IFLNK:
		return "a symbolic link"
	case kind != unix.S_IFREG:
		return "not a regular file"
	case named.Nlink > 1:
		return "a hard link"
	}
	return ""
}

// Read returns the content of a regular file of at most limit bytes, under the first rule.
func Read(path string, limit int64) ([]byte, error) {
	f, err := Open(path, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return nil, errors.Join(err, diag.Errorf("%s is not a regular file", path))
	}
	b, err := io.ReadAll(io.LimitReader(f, limit+1))
	if int64(len(b)) > limit {
		return nil, diag.Errorf("%s is longer than %d bytes", path, limit)
	}
	return b, err
}
