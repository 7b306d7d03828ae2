package rehearsal

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"haven/internal/process"
	"haven/problem"
)

// Footprint is what a group has used in its rehearsal. A footprint comes from observation, and so needs no knowledge of
// the services. Its methods look at the node as it is now. The methods are cheap, but may block on a disk that hangs.
type Footprint struct {
	Read    []string `json:"read,omitempty"`    // files and directories: programs, libraries, units, configuration
	Written []string `json:"written,omitempty"` // files, and directories in which files or sockets were created
	Created []string `json:"created,omitempty"` // files that the node does not have
	Ports   []Port   `json:"ports,omitempty"`

	// Watched are further paths whose creation, change or removal matters, although the group has not opened them.
	Watched []string `json:"watched,omitempty"`
	// Accounts are the users and groups that the group may use, sorted.
	Accounts []string `json:"accounts,omitempty"`
}

// volatileDirs have the state of running programs, which says nothing about the next start.
var volatileDirs = []string{"/run", "/tmp", "/var/tmp", "/var/log/journal", "/dev"}

// runtimeDirs are the volatileDirs whose subdirectories do matter: a service may rely on the boot to have made them.
var runtimeDirs = []string{"/run"}

// configurationDirs are those in which a new file may change a service.
var configurationDirs = []string{"/etc", "/usr", "/opt"}

func isBelow(path string, dirs []string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return strings.HasPrefix(path, dir+"/") })
}

// setPaths keeps those paths from the sandbox that exist on the node. A new file counts as the directory in which the
// file would be created.
func (f *Footprint) setPaths(opened, written []string) {
	for _, path := range written {
		if !exists(path) {
			f.Created = append(f.Created, path)
		}
		for !exists(path) && path != filepath.Dir(path) {
			path = filepath.Dir(path)
		}
		// systemd opens the machine ID for writing, and a file in a service's private mount has no path on the node.
		if path != "/etc/machine-id" && path != "/" {
			f.Written = append(f.Written, path)
		}
	}
	slices.Sort(f.Written)
	f.Written = slices.Compact(f.Written)

	for _, path := range opened {
		if !slices.Contains(written, path) && !isBelow(path, volatileDirs) && exists(path) {
			f.Read = append(f.Read, path)
		}
	}
}

// socketDirs returns the directories of the Unix sockets in the text of /proc/net/unix. Binding a socket opens no file,
// so fanotify does not report sockets.
func socketDirs(table string) (dirs []string) {
	for line := range strings.Lines(table) {
		_, path, isAbsolute := strings.Cut(line, " /")
		if !isAbsolute {
			continue
		}
		dir, err := filepath.EvalSymlinks(filepath.Dir("/" + path))
		if err == nil && !slices.Contains(dirs, dir) {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// restrictionsOf returns what the mount of a directory forbids, as flags of statfs(2).
func restrictionsOf(dir string) uint64 {
	var fs unix.Statfs_t
	_ = unix.Statfs(dir, &fs) // after an error no flag is set
	return uint64(fs.Flags) & (unix.ST_RDONLY | unix.ST_NOEXEC | unix.ST_NOSUID)
}

// isForeign reports whether a file exists, and has another owner than its directory. A service that was once started by
// hand as root leaves such logs and locks, and then cannot open them.
func isForeign(path string) bool {
	var file, dir unix.Stat_t
	return unix.Lstat(path, &file) == nil && unix.Stat(filepath.Dir(path), &dir) == nil && file.Uid != dir.Uid
}

// Obstacles returns what would keep the group from starting on the node, although its sandbox has not shown the
// obstacle: a port that is taken, or a file system that takes no writes. The result is only meaningful while the group
// is not active on the node.
func (f Footprint) Obstacles(group string) []problem.Problem {
	return slices.Concat(takenPorts(group, f.Ports), unwritable(group, f.Written))
}

var unwritableCode = problem.Declare("standby-disk-unwritable", problem.Kind{
	Meaning: "On a standby, a file system is full or read-only, and a group wrote to that file system in its rehearsal (a " +
		"trial start in a sandbox). The group may fail on that node.",
	Advice:            "Free space or inodes on the file system, or make it writable.",
	EndangersFailover: true,
})

// minFreeSpace is what a service is assumed to need for its PID file, lock files and first log lines.
const minFreeSpace = 256 << 10

// unwritable returns a problem for the first path on each file system that takes no writes.
func unwritable(group string, paths []string) (found []problem.Problem) {
	reported := map[uint64]bool{} // by device
	for _, path := range paths {
		var fs unix.Statfs_t
		var stat unix.Stat_t
		if unix.Statfs(path, &fs) != nil || unix.Stat(path, &stat) != nil || reported[stat.Dev] {
			continue
		}
		p := problem.Problem{Code: unwritableCode, Group: group, Part: problem.PartOf(path), Level: problem.Warn}
		switch {
		case fs.Flags&unix.ST_RDONLY != 0:
			p.Headline = "a file system that group " + group + " writes to is read-only"
			p.Fix = "to see its mount, run on that node: findmnt --options ro"
		case fs.Blocks > 0 && fs.Bavail*uint64(fs.Bsize) < minFreeSpace, fs.Files > 0 && fs.Ffree == 0:
			p.Headline = "a file system that group " + group + " writes to is full"
			p.Fix = "free space or inodes; to see them, run on that node: df --output"
		default:
			continue
		}
		p.Output = problem.Output("in its rehearsal, the group wrote to " + process.Printable(path)) // a witness learns no names of files
		reported[stat.Dev] = true
		found = append(found, p)
	}
	return found
}
