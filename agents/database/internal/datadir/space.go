package datadir

import (
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"haven/internal/diag"
	"haven/internal/fileproxy"
	"haven/internal/phrase"
)

// Check returns an error if the old data cannot be moved aside, or if a file system is too small. It changes nothing,
// and the server may be running.
func (p CopyPlan) Check() error {
	needs := spaceNeeds{}
	for _, dir := range p.Directories {
		needs.add(dir.Path, int64(dir.Bytes))
		err := dir.withContents(p.Owner, func(d directory, names []string) error {
			size, err := measure(d, names)
			if err != nil {
				return diag.Errorf("cannot move the data in %s aside: %w", dir.Path, err)
			}
			parent := filepath.Dir(dir.Path)
			if err := unix.Access(parent, unix.W_OK); err != nil {
				return diag.Errorf("cannot move the data in %s aside, because %s is not writable: %w", dir.Path, parent, err)
			}
			if !sameMount(statx(dir.Path), statx(parent)) { // the files are copied, and then deleted
				needs.add(parent, size+size/10)
				needs.add(dir.Path, -size)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return needs.check()
}

// statx returns zeros for a file that has just been deleted.
func statx(path string) (s unix.Statx_t) {
	_ = unix.Statx(unix.AT_FDCWD, path, unix.AT_SYMLINK_NOFOLLOW, unix.STATX_BASIC_STATS|unix.STATX_MNT_ID, &s)
	return s
}

func device(s unix.Statx_t) uint64 { return unix.Mkdev(s.Dev_major, s.Dev_minor) }

func sameMount(a, b unix.Statx_t) bool { return device(a) == device(b) && a.Mnt_id == b.Mnt_id }

// measure returns the bytes that these entries of a directory occupy. It fails if they include a mount point.
func measure(d directory, names []string) (size int64, err error) {
	top := statx(d.Path("."))
	for _, name := range names {
		err := filepath.WalkDir(d.Path(name), func(path string, _ fs.DirEntry, _ error) error {
			s := statx(path)
			size += int64(s.Blocks) * 512
			if s.Mask != 0 && s.Mnt_id != top.Mnt_id {
				return diag.Errorf("%s is a mount point; mount that disk elsewhere, and replace the directory with a symbolic link",
					path[len(d.Path("")):])
			}
			return nil
		})
		if err != nil {
			return 0, err
		}
	}
	return size, nil
}

// spaceNeeds is the additional space that a copy needs, by device.
type spaceNeeds map[uint64]spaceNeed

type spaceNeed struct {
	dir   string // the first of the directories on the device
	bytes int64
}

func (n spaceNeeds) add(dir string, bytes int64) {
	for dir != filepath.Dir(dir) {
		if _, err := fileproxy.Stat(dir); err == nil {
			break
		}
		dir = filepath.Dir(dir)
	}
	id := device(statx(dir))
	need, known := n[id]
	if !known {
		need.dir = dir
	}
	need.bytes += bytes
	n[id] = need
}

func (n spaceNeeds) check() error {
	for _, id := range slices.Sorted(maps.Keys(n)) {
		need := n[id]
		free, err := freeSpace(need.dir)
		if err == nil && need.bytes > int64(free) {
			return diag.Errorf("the copy needs %s on the file system of %s, but only %s are free; free up space, or move the old data away manually",
				diag.Own(phrase.Size(uint64(need.bytes))), need.dir, diag.Own(phrase.Size(free)))
		}
	}
	return nil
}

// minFreeSpace is the free space below which a disk is full, in bytes.
const minFreeSpace = 1 << 20

// CheckSpace returns an error if the disk of a server's directory is known to be full.
func CheckSpace(dir string) error {
	if free, err := freeSpace(dir); err == nil && free < minFreeSpace {
		return diag.Errorf("the server's disk is full: %s", dir)
	}
	return nil
}

// freeSpace returns the bytes available to unprivileged users, or 0 if no inode is free.
func freeSpace(dir string) (uint64, error) {
	fs, err := fileproxy.Statfs(dir)
	if err != nil {
		return 0, err
	}
	if fs.Files > 0 && fs.Ffree == 0 {
		return 0, nil
	}
	return fs.Bavail * uint64(fs.Bsize), nil
}

// IsOwnedByRoot reports whether a file belongs to root, or cannot be examined.
func IsOwnedByRoot(path string) bool { return statx(path).Uid == 0 }
