package sandbox

import (
	"encoding/binary"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const (
	maxPaths  = 5000 // in an Outcome
	drainTime = 100 * time.Millisecond
)

// fileWatcher records which files the sandbox opens; see fanotify(7). If the kernel does not allow fanotify, the
// watcher records nothing.
type fileWatcher struct {
	events  *os.File        // nil if there is no fanotify
	written map[string]bool // by each path that was opened
	done    chan struct{}
}

func newFileWatcher() *fileWatcher {
	const fileFlags = unix.O_RDONLY | unix.O_NONBLOCK | unix.O_CLOEXEC | unix.O_LARGEFILE
	fd, err := unix.FanotifyInit(unix.FAN_CLASS_NOTIF|unix.FAN_CLOEXEC|unix.FAN_NONBLOCK, fileFlags)
	if err != nil {
		return &fileWatcher{}
	}
	w := &fileWatcher{events: os.NewFile(uintptr(fd), "fanotify"), written: map[string]bool{}, done: make(chan struct{})}
	go w.read()
	return w
}

// watcherFD is the descriptor of the supervisor's fileWatcher in init.
const watcherFD = 3

// startWatching makes the supervisor's fileWatcher record. Init calls this function after preparing the sandbox, so
// that only the files of the services are recorded.
func startWatching(overlays []overlay) {
	defer unix.Close(watcherFD)
	const events = unix.FAN_OPEN | unix.FAN_CLOSE_WRITE | unix.FAN_ONDIR
	for _, o := range overlays {
		_ = unix.FanotifyMark(watcherFD, unix.FAN_MARK_ADD|unix.FAN_MARK_FILESYSTEM, events, unix.AT_FDCWD, o.Point)
	}
}

func (w *fileWatcher) read() {
	defer close(w.done)
	buffer := make([]byte, 4096)
	for {
		n, err := w.events.Read(buffer)
		if os.IsTimeout(err) {
			return
		}
		// Any other error is that of one event, whose file could not be opened.
		for event := range slices.Chunk(buffer[:n], unix.FAN_EVENT_METADATA_LEN) {
			var e unix.FanotifyEventMetadata
			if _, err := binary.Decode(event, binary.NativeEndian, &e); err == nil && e.Fd >= 0 {
				w.record(int(e.Fd), e.Mask&unix.FAN_CLOSE_WRITE != 0)
			}
		}
	}
}

// record notes the file of an event, and closes the event's descriptor.
func (w *fileWatcher) record(fd int, written bool) {
	defer unix.Close(fd)
	path, err := os.Readlink("/proc/self/fd/" + strconv.Itoa(fd))
	if err != nil || len(w.written) >= maxPaths {
		return
	}
	path = strings.TrimSuffix(path, " (deleted)")
	w.written[path] = w.written[path] || written
}

// finish returns the paths. Call it when the sandbox's processes have ended.
func (w *fileWatcher) finish() (opened, written []string) {
	if w.events == nil {
		return nil, nil
	}
	_ = w.events.SetReadDeadline(time.Now().Add(drainTime))
	<-w.done

	opened = slices.Sorted(maps.Keys(w.written))
	for _, path := range opened {
		if w.written[path] {
			written = append(written, path)
		}
	}
	return opened, written
}

// newPaths returns what the services have left in the upper layers of the overlays. A rename or a new directory opens
// no file, so a fileWatcher misses such changes.
func newPaths(s spec) (paths []string) {
	for _, o := range s.Overlays {
		_ = filepath.WalkDir(o.Upper, func(upper string, entry fs.DirEntry, err error) error {
			if len(paths) >= maxPaths {
				return fs.SkipAll
			}
			path := filepath.Join(o.Point, strings.TrimPrefix(upper, o.Upper))
			if err == nil && path != o.Point && !s.isOwnPath(path) && isNew(upper, entry.Type()) {
				paths = append(paths, path)
			}
			return nil
		})
	}
	return paths
}

// isOwnPath reports whether the sandbox creates a path for itself, whatever runs in the sandbox.
func (s spec) isOwnPath(path string) bool {
	if slices.Contains(s.Deferred, strings.TrimSuffix(path, coveredSuffix)) {
		return true
	}
	isBelowPath := func(point string) bool { return isWithin(point, path) }
	return isWithin(path, systemdStateDirs...) || slices.ContainsFunc(s.HiddenMounts, isBelowPath)
}

// isNew reports whether an entry of an upper layer has a new name or new content. The kernel also copies an entry to
// the upper layer when the entry's owner or mode changes, or when something below the entry changes, and tells these
// cases apart by extended attributes.
func isNew(upper string, kind fs.FileMode) bool {
	has := func(attribute string) bool {
		_, err := unix.Lgetxattr(upper, "trusted.overlay."+attribute, nil)
		return err == nil
	}
	switch {
	case has("redirect"): // the entry was renamed
		return true
	case kind.IsRegular():
		return !has("metacopy")
	case kind == fs.ModeDir, kind == fs.ModeSymlink:
		return !has("origin")
	}
	return false // a socket, a FIFO, or the mark of a removed file
}
