package servicefiles

import (
	"crypto/sha256"
	"fmt"
	"hash"
	"os"
	"path"
	"path/filepath"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// A stamp is a digest of the metadata of files. It tells cheaply whether anything has changed. No file is read for it,
// and its cost is limited however many files there are. Taking a stamp may hang on an unresponsive file system.

// stamper makes a stamp.
type stamper struct {
	sum      hash.Hash
	room     int // for further paths
	skips    func(name string) bool
	describe func(name string, st *unix.Stat_t) string
}

// walk adds a path and all below it. It leaves out the contents of a directory that do not fit.
func (w *stamper) walk(name string) {
	var st unix.Stat_t
	if w.room <= 0 || unix.Lstat(name, &st) != nil {
		return
	}
	w.room--
	fmt.Fprintf(w.sum, "%q %s\n", name, w.describe(name, &st))
	if st.Mode&unix.S_IFMT != unix.S_IFDIR {
		return
	}
	children := readNames(name, w.room+1)
	if len(children) > w.room {
		return
	}
	for _, child := range children {
		if child := path.Join(name, child); !w.skips(child) {
			w.walk(child)
		}
	}
}

func (w *stamper) String() string { return fmt.Sprintf("%x", w.sum.Sum(nil)[:16]) }

// readNames returns at most limit names in a directory, sorted. What cannot be read is left out.
func readNames(dir string, limit int) []string {
	f, err := os.OpenFile(dir, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return nil
	}
	defer f.Close()
	names, _ := f.Readdirnames(limit)
	slices.Sort(names)
	return names
}

// metadataOf describes a file by what changes with its content, owner or mode.
func metadataOf(_ string, st *unix.Stat_t) string {
	if st.Mode&unix.S_IFMT == unix.S_IFDIR { // the times of a directory change with its leftovers
		return fmt.Sprint(st.Mode, st.Uid, st.Gid)
	}
	return fmt.Sprint(st.Ino, st.Size, st.Ctim)
}

// ScanStamp returns a stamp that changes when Scan would have another result. It misses changes in the DNS, and in a
// directory with more entries than a set may have.
func (s Set) ScanStamp() string {
	w := stamper{sum: sha256.New(), room: maxEntries + maxSelected, skips: s.excludes, describe: metadataOf}
	parents := map[string]string{} // without links
	for _, name := range append(s.roots(), hostsFile, passwdFile, groupFile) {
		dir := path.Dir(name)
		if _, isKnown := parents[dir]; !isKnown {
			parents[dir], _ = filepath.EvalSymlinks(dir) // empty if the directory is missing
		}
		if !s.isOnStorage(path.Join(parents[dir], path.Base(name))) {
			w.walk(name)
		}
	}
	for _, name := range s.required() {
		var st unix.Stat_t
		if unix.Stat(name, &st) == nil { // the content does not matter
			fmt.Fprintln(w.sum, name, st.Mode, st.Uid, st.Gid)
		}
	}
	return w.String()
}

// Stamp returns a stamp that changes when a file of the set changes on this node, including a file that is specific to
// the node, or that a symbolic link points to. It includes the paths in more.
func (s Set) Stamp(more ...string) string {
	skips := func(name string) bool { return s.isOnStorage(name) || matches(leftovers, name) }
	w := stamper{sum: sha256.New(), room: maxEntries, skips: skips, describe: s.destinationMetadata}
	for _, name := range append(s.Paths(), more...) {
		if !skips(name) {
			w.walk(name)
		}
	}
	return w.String()
}

// destinationMetadata describes the file that a path leads to.
func (s Set) destinationMetadata(name string, own *unix.Stat_t) string {
	if len(s.Storage) == 0 && own.Mode&unix.S_IFMT == unix.S_IFREG { // resolving takes a system call for each part of the path
		return metadataOf(name, own)
	}
	resolved, err := filepath.EvalSymlinks(name)
	var st unix.Stat_t
	if err != nil || s.isOnStorage(resolved) || unix.Stat(resolved, &st) != nil {
		return ""
	}
	if st.Mode&unix.S_IFMT != unix.S_IFREG {
		return fmt.Sprint(resolved, st.Mode, st.Uid, st.Gid)
	}
	return metadataOf(resolved, &st)
}
