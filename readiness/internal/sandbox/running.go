package sandbox

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"haven/internal/process"
)

// running describes the machine's processes. A sandbox has none of these processes, and so must not have their sockets
// and PID files: a service would refuse to start in the sandbox only because the same service runs on the machine. What
// a dead process has left behind stays, since a real start would find that too.
type running struct {
	PIDs    []int
	Sockets []string // the paths of the Unix sockets that are bound
}

// maxPIDFileSize is the size in bytes above which a file is not taken for a PID file.
const maxPIDFileSize = 256

// findRunning looks at the machine. The supervisor can call this function, because the supervisor still has the
// machine's /proc and network.
func findRunning() (r running, err error) {
	table, err := os.ReadFile("/proc/net/unix")
	if err != nil {
		return r, err
	}
	for line := range strings.Lines(string(table)) {
		if _, path, isAbsolute := strings.Cut(line, " /"); isAbsolute {
			r.Sockets = append(r.Sockets, "/"+strings.TrimSuffix(path, "\n"))
		}
	}
	slices.Sort(r.Sockets)
	r.Sockets = slices.Compact(r.Sockets) // each connection has a line
	r.PIDs, err = process.PIDs()
	return r, err
}

// removeFiles removes the sockets, and the PID files in /run. It runs inside the sandbox. A file that cannot be removed
// matters to one service at most, and does not prevent the rehearsal.
func (r running) removeFiles() {
	for _, path := range r.Sockets {
		if info, err := os.Lstat(path); err == nil && info.Mode().Type() == fs.ModeSocket {
			_ = os.Remove(path)
		}
	}
	_ = filepath.WalkDir("/run", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && r.isPIDFile(path, entry) {
			_ = os.Remove(path)
		}
		return nil
	})
}

// isPIDFile reports whether a file is named like a PID file or a lock file, and begins with the ID of a running service.
func (r running) isPIDFile(path string, entry fs.DirEntry) bool {
	if !strings.Contains(path, "pid") && !strings.Contains(path, "lock") {
		return false
	}
	info, err := entry.Info()
	if err != nil || !info.Mode().IsRegular() || info.Size() > maxPIDFileSize {
		return false
	}
	text, _ := os.ReadFile(path) // after an error there is no number
	line, _, _ := strings.Cut(string(text), "\n")
	pid, err := strconv.Atoi(strings.TrimSpace(line))
	return err == nil && pid > 1 && slices.Contains(r.PIDs, pid)
}
