package configfile

import (
	"time"

	"golang.org/x/sys/unix"
)

// timestampResolution is the coarsest timestamp resolution of a file system. Two changes within this interval may have
// the same timestamp.
const timestampResolution = 2 * time.Second

// stamp tells by one stat(2) that a file need not be read again. Unlike inotify(7), stat also covers a symbolic link, a
// directory that is replaced, and a mount. The zero value knows no file.
type stamp struct {
	seen    unix.Stat_t
	since   time.Time // when stat first returned the value in seen
	settled bool      // the file was read when its last change was older than timestampResolution
}

// unchanged reports whether the file is certain to be unchanged since the previous call. If not, the caller must read
// the file.
func (s *stamp) unchanged(path string) bool {
	var now unix.Stat_t
	err := unix.Stat(path, &now)
	now.Atim = (unix.Timespec{})
	if err != nil || now != s.seen {
		*s = stamp{seen: now, since: time.Now()}
		return false
	}
	sure := s.settled
	s.settled = time.Since(s.since) > timestampResolution
	return sure
}
