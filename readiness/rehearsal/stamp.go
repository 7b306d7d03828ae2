package rehearsal

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"haven/agents"
)

// sharedDirs match the directories that hold the files of many services, so that a new entry is usually unrelated to a
// group. Footprint.Watched has the entries that are related.
var sharedDirs = []string{
	"/etc", "/etc/alternatives", "/etc/default", "/etc/sysconfig", "/etc/init.d", "/etc/pam.d", "/etc/security",
	"/etc/ssl", "/etc/ssl/certs", "/etc/ssl/private", "/etc/pki/tls/*", "/etc/haven", "/etc/ha.d", "/etc/ha.d/resource.d",
	"/etc/systemd", localUnitDir, localUnitDir + "/*.target.wants", "/usr/lib/systemd/system",
	"/usr/bin", "/usr/sbin", "/usr/local/bin", "/usr/local/sbin",
}

const localUnitDir = "/etc/systemd/system"

func isShared(dir string) bool {
	return slices.ContainsFunc(sharedDirs, func(pattern string) bool {
		matches, _ := filepath.Match(pattern, dir) // the patterns are valid
		return matches
	})
}

func existingSharedDirs() (dirs []string) {
	for _, pattern := range sharedDirs {
		found, _ := filepath.Glob(pattern) // the patterns are valid
		dirs = append(dirs, found...)
	}
	return dirs
}

// setWatched sets Watched and Accounts, after setPaths. opened has all paths from the sandbox.
func (f *Footprint) setWatched(opened, programs []string) {
	var watched []string
	for _, path := range programs {
		watched = append(watched, path, agents.ResolveLinks(path))
	}
	for _, path := range opened {
		watched = append(watched, optionalFilesOf(path)...)
	}

	// The kernel reports the file that a symbolic link leads to, and not the link.
	used := f.withParents()
	for _, dir := range existingSharedDirs() {
		entries, _ := os.ReadDir(dir) // without the entries the footprint is only smaller
		for _, entry := range entries {
			if entry.Type() != os.ModeSymlink {
				continue
			}
			link := filepath.Join(dir, entry.Name())
			target, _ := filepath.EvalSymlinks(link) // empty if the link leads nowhere
			if _, isUsed := used[target]; isUsed && !isShared(target) {
				watched = append(watched, link)
			}
		}
	}
	slices.Sort(watched)
	f.Watched = slices.Compact(watched)
	f.Accounts = accountNames()
}

// optionalFilesOf returns the files that would change a unit or an init script if they existed. path is any file that was
// opened. A drop-in directory counts like its unit, because the instance of a template has no file of its own.
func optionalFilesOf(path string) []string {
	dir, name := filepath.Split(strings.TrimSuffix(path, ".d"))
	extension := filepath.Ext(name)
	service, _, _ := strings.Cut(strings.TrimSuffix(name, extension), "@")
	settings := []string{"/etc/default/" + service, "/etc/sysconfig/" + service}
	unit := filepath.Join(localUnitDir, name)
	switch {
	case dir == "/etc/init.d/":
		return append(settings, unit+".service")
	case !strings.HasSuffix(dir, "/systemd/system/"):
		return nil
	case extension == ".service":
		return append(settings, unit, unit+".d", unit+".wants", unit+".requires", localUnitDir+"/service.d")
	case extension == ".socket":
		return []string{unit, unit + ".d"}
	}
	return nil
}

// AwaitingRepair returns the footprint of a failed rehearsal, with a Stamp that changes with whatever may be the
// repair. A service cannot open what it lacks, so the footprint includes the paths of the earlier footprint, any user,
// and the directories that all services share.
func (f Footprint) AwaitingRepair(earlier Footprint) Footprint {
	lost := slices.DeleteFunc(slices.Concat(earlier.Read, earlier.Written), func(path string) bool {
		return slices.Contains(f.Read, path) || slices.Contains(f.Written, path)
	})
	watched := slices.Concat(f.Watched, earlier.Watched, lost, existingSharedDirs(), accountFiles)
	slices.Sort(watched)
	f.Watched = slices.Compact(watched)
	return f
}

// withParents returns the paths that were read or written, and the directories above them. The value is true for the
// paths that were read.
func (f Footprint) withParents() map[string]bool {
	read := map[string]bool{}
	for _, path := range slices.Concat(f.Written, f.Read) {
		for dir := path; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
			read[dir] = false
		}
	}
	for _, path := range f.Read {
		read[path] = true
	}
	return read
}

// Stamp returns a digest that changes when a file that was read or is watched changes, when a directory of the group's
// own configuration gains or loses an entry, or when any of the paths or the directories above them gets another owner,
// mode or mount options. The digest also changes with the Accounts, and when a file that the group would create already
// exists and belongs to another user. Apart from the accounts, Stamp reads no content.
func (f Footprint) Stamp() string {
	digest := sha256.New()
	read := f.withParents()
	for _, path := range slices.Sorted(maps.Keys(read)) {
		stampPath(digest, path, func(isDir bool) bool {
			if isDir {
				return isBelow(path, configurationDirs) && !isShared(path)
			}
			return read[path] && !slices.Contains(accountFiles, path) && !slices.Contains(passwordFiles, path)
		})
	}
	for _, path := range f.Watched {
		stampPath(digest, path, func(bool) bool { return isBelow(path+"/", configurationDirs) })
	}
	for _, path := range f.Created {
		if isForeign(path) {
			fmt.Fprintln(digest, path)
		}
	}
	stampAccounts(digest, f.Accounts)
	return hex.EncodeToString(digest.Sum(nil)[:16])
}

// stampPath describes a file or a directory, if it exists.
func stampPath(digest io.Writer, path string, contentMatters func(isDir bool) bool) {
	var stat unix.Stat_t
	if unix.Lstat(path, &stat) != nil {
		return
	}
	isDir := stat.Mode&unix.S_IFMT == unix.S_IFDIR
	isRuntimeDir := isDir && isBelow(path, runtimeDirs)
	if isBelow(path, volatileDirs) && !isRuntimeDir {
		return
	}
	fmt.Fprintln(digest, path, stat.Mode, stat.Uid, stat.Gid)
	if isDir {
		fmt.Fprintln(digest, restrictionsOf(path))
	}
	if contentMatters(isDir) {
		fmt.Fprintln(digest, stat.Size, stat.Mtim.Nano(), stat.Ctim.Nano())
	}
}

// changedSince reports whether a program or a configuration file that a sandbox has only read was changed or removed on
// the node since a time. Before a group's first rehearsal there is no stamp that would show that.
func changedSince(since time.Time, opened, written []string) bool {
	return slices.ContainsFunc(opened, func(path string) bool {
		if !isBelow(path, configurationDirs) || slices.Contains(written, path) {
			return false
		}
		var stat unix.Stat_t
		if unix.Lstat(path, &stat) == nil && stat.Mode&unix.S_IFMT == unix.S_IFDIR {
			return false
		}
		for unix.Lstat(path, &stat) != nil && path != "/" { // a removal changes the directory above
			path = filepath.Dir(path)
		}
		changed := time.Unix(stat.Ctim.Unix())
		return changed.After(since) && changed.Before(time.Now())
	})
}
