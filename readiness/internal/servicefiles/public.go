package servicefiles

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
)

// Contents has some of a node's files.
type Contents struct {
	Files map[string][]byte `json:"contents,omitempty"` // by path
	// Public lists the paths that every user of the node may read. All others may have secrets, and so do all files of a
	// node that does not fill this list.
	Public []string `json:"public,omitempty"`
}

// isPublic reports whether every user may read a file and pass through the directories above it, both along its name and
// where symbolic links lead. The parts of the path that do not exist hide nothing.
func isPublic(name string) bool {
	for _, part := range lineage(name) {
		resolved, err := filepath.EvalSymlinks(part)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil || slices.ContainsFunc(lineage(resolved), excludesAnybody) {
			return false
		}
	}
	return true
}

// excludesAnybody reports whether some user may not read a file, or not pass through a directory. Any ACL counts,
// because it can deny a single user what the mode allows to all others.
func excludesAnybody(name string) bool {
	info, err := os.Stat(name)
	if err != nil {
		return true
	}
	needed := fs.FileMode(0o444)
	if info.IsDir() {
		needed = 0o111
	}
	_, err = unix.Getxattr(name, accessACL, nil)
	hasNoACL := errors.Is(err, unix.ENODATA) || errors.Is(err, unix.ENOTSUP)
	return info.Mode()&needed != needed || !hasNoACL
}
