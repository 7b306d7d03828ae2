package sandbox

import (
	"encoding/binary"
	"maps"
	"os"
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

// fileWatcher records which files the sandbox opens; see fanotify(7). If the kernel does not allow that, it records nothing.
type fileWatcher struct {
	fd      int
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
	w := &fileWatcher{fd: fd, events: os.NewFile(uintptr(fd), "fanotify"), written: map[string]bool{}, done: make(chan struct{})}
	go w.read()
	return w
}

// watch adds the file system of a directory.
func (w *fileWatcher) watch(dir string) {
	if w.events != nil {
		const events = unix.FAN_OPEN | unix.FAN_CLOSE_WRITE | unix.FAN_ONDIR
		_ = unix.FanotifyMark(w.fd, unix.FAN_MARK_ADD|unix.FAN_MARK_FILESYSTEM, events, unix.AT_FDCWD, dir)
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

// record notes the file of an event, and closes it.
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
