// Package access tells which files the processes of this machine open and write. It only observes: it delays no process,
// opens none of the files, and keeps no file system busy.
package access

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"os"
	"path"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"haven/internal/process"
)

const (
	// maxDirs limits the watched directories below each root, and maxListed the entries that are read to find them.
	maxDirs   = 1500
	maxListed = 50000
	// maxChildren limits the entries that are read in one directory.
	maxChildren = 2000

	// A process can be identified only while it lives, so events are read at once. After promptReads reads within
	// promptPeriod, events are read once per batchInterval. The kernel then merges equal events, and drops the excess.
	promptReads   = 1000
	promptPeriod  = 30 * time.Second
	batchInterval = 250 * time.Millisecond
	bufferSize    = 64 << 10

	newEntry = unix.FAN_CREATE | unix.FAN_MOVED_TO
	writes   = newEntry | unix.FAN_CLOSE_WRITE

	atHandleFID = 0x200 // AT_HANDLE_FID of name_to_handle_at(2), since Linux 6.5
)

// openedByAll are files that nearly every process opens. The kernel is asked not to report them.
var openedByAll = []string{"/etc/ld.so.cache", "/etc/nsswitch.conf", "/etc/passwd", "/etc/group", "/etc/hosts", "/etc/locale.alias"}

var self = os.Getpid()

// Event says that a process has opened a file or a directory.
type Event struct {
	PID     int
	Path    string
	Written bool // the process has written or created the file
}

// Watcher watches trees of directories with fanotify(7). It is safe for concurrent use.
type Watcher struct {
	file *os.File

	mu    sync.Mutex
	dirs  map[string]string // the paths, by the IDs that the kernel reports
	limit int               // of dirs
	skip  func(dir string) bool
}

// NewWatcher returns a Watcher without directories. It needs root and Linux 5.9. Most containers do not allow fanotify.
func NewWatcher() (*Watcher, error) {
	// With file descriptors instead of names, each event would break the leases of Samba and NFS, and hold its mount.
	fd, err := unix.FanotifyInit(unix.FAN_CLASS_NOTIF|unix.FAN_REPORT_DFID_NAME|unix.FAN_CLOEXEC|unix.FAN_NONBLOCK, unix.O_RDONLY)
	if err != nil {
		return nil, os.NewSyscallError("fanotify_init", err)
	}
	return &Watcher{file: os.NewFile(uintptr(fd), "fanotify"), dirs: map[string]string{}}, nil
}

// Watch replaces the watched directories by the roots and their subdirectories, including future subdirectories. In a
// large tree it leaves out the deepest directories. It follows no link, and does not touch a directory for which skip
// is true. It may hang on a disk.
func (w *Watcher) Watch(roots []string, skip func(dir string) bool) {
	w.mu.Lock()
	w.skip = skip
	w.limit = 2 * maxDirs * len(roots)
	w.mu.Unlock()
	if len(roots) == 0 {
		_ = w.mark(unix.FAN_MARK_FLUSH, 0, "/") // marks that remain only cost time
	}
	for _, name := range openedByAll {
		_ = w.mark(unix.FAN_MARK_ADD|unix.FAN_MARK_IGNORED_MASK|unix.FAN_MARK_IGNORED_SURV_MODIFY, unix.FAN_OPEN, name) // likewise
	}

	w.mu.Lock()
	obsolete := map[string]bool{}
	for id := range w.dirs {
		obsolete[id] = true
	}
	w.mu.Unlock()
	for _, root := range roots {
		for _, id := range w.addTree(root, skip) {
			delete(obsolete, id)
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for id := range obsolete {
		delete(w.dirs, id)
	}
}

// addTree watches a directory and those below it, breadth first, and returns their IDs.
func (w *Watcher) addTree(root string, skip func(dir string) bool) (ids []string) {
	listed := 0
	for pending := []string{root}; len(pending) > 0 && len(ids) < maxDirs; pending = pending[1:] {
		dir := pending[0]
		if skip(dir) {
			continue
		}
		id, err := w.add(dir)
		if err != nil { // the directory is gone, or its file system has no IDs
			continue
		}
		ids = append(ids, id)
		if listed > maxListed {
			continue
		}
		for _, entry := range list(dir) {
			listed++
			if entry.IsDir() {
				pending = append(pending, path.Join(dir, entry.Name()))
			}
		}
	}
	return ids
}

// list returns up to maxChildren entries of a directory.
func list(dir string) []os.DirEntry {
	f, err := os.OpenFile(dir, os.O_RDONLY|syscall.O_DIRECTORY|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return nil
	}
	defer f.Close()
	entries, _ := f.ReadDir(maxChildren) // after an error, the entries read so far are returned
	return entries
}

// add watches one directory.
func (w *Watcher) add(dir string) (id string, err error) {
	const events = unix.FAN_OPEN | writes | unix.FAN_ONDIR | unix.FAN_EVENT_ON_CHILD
	if err := w.mark(unix.FAN_MARK_ADD|unix.FAN_MARK_ONLYDIR, events, dir); err != nil {
		return "", err
	}
	id, err = idOf(dir)
	if err != nil {
		return "", err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.dirs[id] = dir
	return id, nil
}

// mark is fanotify_mark(2). It fails after Run has ended.
func (w *Watcher) mark(flags uint, events uint64, name string) error {
	conn, err := w.file.SyscallConn()
	if err != nil {
		return err
	}
	if flags != unix.FAN_MARK_FLUSH {
		flags |= unix.FAN_MARK_DONT_FOLLOW
	}
	closed := conn.Control(func(fd uintptr) { err = unix.FanotifyMark(int(fd), flags, events, unix.AT_FDCWD, name) })
	return errors.Join(closed, err)
}

// idOf returns the ID of a directory's file system and its handle, laid out as in struct fanotify_event_info_fid.
func idOf(dir string) (string, error) {
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return "", err
	}
	handle, _, err := unix.NameToHandleAt(unix.AT_FDCWD, dir, atHandleFID)
	if err != nil {
		handle, _, err = unix.NameToHandleAt(unix.AT_FDCWD, dir, 0)
	}
	if err != nil {
		return "", err
	}
	id, err := binary.Append(nil, binary.NativeEndian, []int32{fs.Fsid.Val[0], fs.Fsid.Val[1], int32(handle.Size()), handle.Type()})
	return string(append(id, handle.Bytes()...)), err
}

// Run passes the events of other processes to report until ctx ends, and then closes the Watcher. On a machine that opens
// thousands of different files per second, it reports only a sample.
func (w *Watcher) Run(ctx context.Context, report func([]Event)) {
	context.AfterFunc(ctx, func() { w.file.Close() })
	buffer := make([]byte, bufferSize)
	var periodBegan time.Time
	reads := 0
	for ctx.Err() == nil {
		n, err := w.file.Read(buffer)
		records := decode(buffer[:n])
		events, newDirs := w.resolve(records)
		if len(events) > 0 {
			report(events)
		}
		w.addNew(newDirs)

		if slices.ContainsFunc(records, func(r record) bool { return r.pid != self }) {
			reads += 1 + len(records)/10 // a full buffer costs far more than one event
		}
		if time.Since(periodBegan) > promptPeriod {
			periodBegan = time.Now()
			reads = 0
		}
		if reads > promptReads || err != nil {
			_ = process.Pause(ctx, batchInterval)
		}
	}
}

// resolve returns the events of other processes, and the directories that have appeared.
func (w *Watcher) resolve(records []record) (events []Event, newDirs []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range records {
		dir, ok := w.dirs[r.dirID]
		if !ok {
			continue
		}
		name := path.Join(dir, r.name)
		if r.mask&unix.FAN_ONDIR != 0 && r.mask&newEntry != 0 {
			newDirs = append(newDirs, name)
		}
		if r.pid != self && r.pid != 0 { // the latter is outside of this PID namespace
			events = append(events, Event{PID: r.pid, Path: name, Written: r.mask&writes != 0})
		}
	}
	return events, newDirs
}

// addNew watches directories that have appeared, while there is room.
func (w *Watcher) addNew(dirs []string) {
	for _, dir := range dirs {
		w.mu.Lock()
		hasRoom, skip := len(w.dirs) < w.limit, w.skip
		w.mu.Unlock()
		if hasRoom {
			w.addTree(dir, skip)
		}
	}
}

// record is an event as the kernel reports it.
type record struct {
	mask        uint64
	pid         int
	dirID, name string
}

// decode returns the events in what was read. Each is a struct fanotify_event_metadata, a struct
// fanotify_event_info_fid and a name. It leaves out the event of an overflow, which has only the metadata.
func decode(data []byte) (records []record) {
	const (
		maskAt       = 8
		pidAt        = 20
		idAt         = unix.FAN_EVENT_METADATA_LEN + 4
		handleSizeAt = idAt + 8
		handleAt     = handleSizeAt + 8
	)
	order := binary.NativeEndian
	for len(data) >= unix.FAN_EVENT_METADATA_LEN {
		length := order.Uint32(data)
		if length < unix.FAN_EVENT_METADATA_LEN || length > uint32(len(data)) {
			break
		}
		event := data[:length]
		data = data[length:]
		if length < handleAt || order.Uint32(event[handleSizeAt:]) > length-handleAt {
			continue
		}
		nameAt := handleAt + order.Uint32(event[handleSizeAt:])
		name, _, _ := bytes.Cut(event[nameAt:], []byte{0})
		records = append(records, record{
			mask: order.Uint64(event[maskAt:]), pid: int(order.Uint32(event[pidAt:])), dirID: string(event[idAt:nameAt]), name: string(name),
		})
	}
	return records
}
