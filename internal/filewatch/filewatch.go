// Package filewatch tells a program that polls files when to look, so that the program rarely wakes up while the files
// do not change.
package filewatch

import (
	"context"
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// interval is the time between two ticks while the files change, or cannot be watched.
	interval = time.Second
	// idleInterval applies otherwise. inotify(7) misses some changes, such as a mount, or a write by another NFS client.
	idleInterval = 10 * time.Second
)

// Events selects the changes that cause a tick.
type Events uint32

const (
	// Writes is any write to a file.
	Writes Events = unix.IN_MODIFY
	// Edits is a file that is closed after writing, created, renamed or deleted, or whose owner or mode changes.
	Edits Events = unix.IN_CLOSE_WRITE | unix.IN_CREATE | unix.IN_MOVE | unix.IN_DELETE | unix.IN_ATTRIB
)

// Ticks returns a channel that receives a value at once, within a second of each change, and otherwise every ten
// seconds, until ctx ends. A path is a file, or a directory whose files are watched. Without paths, or while one cannot
// be watched, the channel receives a value every second.
//
// A call with paths takes one of the user's inotify instances, of which there are only 128 by default.
func Ticks(ctx context.Context, events Events, paths ...string) <-chan struct{} {
	ticks := make(chan struct{}, 1)
	go func() {
		w := open(events, paths)
		defer w.close()
		defer context.AfterFunc(ctx, w.close)()
		for ctx.Err() == nil {
			isWatching := w.arm() // before the tick, so that the poll or the watch sees each change
			select {
			case ticks <- struct{}{}:
			default:
			}
			if isWatching && w.staysQuietUntil(next(idleInterval)) {
				continue
			}
			select {
			case <-time.After(time.Until(next(interval))):
			case <-ctx.Done():
			}
		}
	}()
	return ticks
}

// next returns the next multiple of period on the wall clock, at which the daemon's other polls wake up too.
func next(period time.Duration) time.Time {
	now := time.Now()
	return now.Add(now.Truncate(period).Add(period).Sub(now)) // keeps the monotonic reading
}

// watcher is an inotify instance.
type watcher struct {
	file   *os.File // nil if there is no instance
	events Events
	paths  []string
}

func open(events Events, paths []string) *watcher {
	w := &watcher{events: events, paths: paths}
	if len(paths) == 0 {
		return w
	}
	if fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK); err == nil {
		w.file = os.NewFile(uintptr(fd), "inotify")
	}
	return w
}

func (w *watcher) close() {
	_ = w.file.Close() // the file may be nil or closed already
}

// arm watches each path for its next event, and reports whether that has worked. A lasting watch would wake the process
// at each write to a busy log, and would stay with a directory that has been replaced.
func (w *watcher) arm() bool {
	conn, err := w.file.SyscallConn()
	if err != nil {
		return false
	}
	var failure error
	err = conn.Control(func(fd uintptr) {
		for _, path := range w.paths {
			if _, err := unix.InotifyAddWatch(int(fd), path, uint32(w.events)|unix.IN_ONESHOT); err != nil {
				failure = err
			}
		}
	})
	return err == nil && failure == nil
}

// staysQuietUntil waits for an event, and reports whether the deadline has come first.
func (w *watcher) staysQuietUntil(deadline time.Time) bool {
	if err := w.file.SetReadDeadline(deadline); err != nil {
		return false
	}
	var events [4096]byte
	_, err := w.file.Read(events[:])
	return errors.Is(err, os.ErrDeadlineExceeded)
}
