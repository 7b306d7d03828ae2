package postgresql

import (
	"encoding/binary"
	"errors"
	"os"
)

// The segment in which a timeline begins is there twice: under that timeline, and under its parent. The server
// reads only the first of these, also for what lies before the fork. If that is wrong, it never finishes its start.

// removeUnfinishedSegments removes the first segment of a timeline if the server ended while it received that, before it had got to
// the fork. WAL arrives in order, so the file has nothing that the parent's has not.
func (l *layout) removeUnfinishedSegments() error {
	h, err := l.newestHistory()
	if err != nil {
		return nil // the server says what is missing
	}
	for i, t := range h[1:] {
		files := l.segments(t.id)
		if len(files) == 0 {
			continue
		}
		info, err := os.Stat(files[0])
		if err != nil || info.Size() == 0 {
			continue
		}
		size := uint64(info.Size())
		own := l.in("pg_wal", segmentName(t.id, t.begin, size))
		parent := l.in("pg_wal", segmentName(h[i].id, t.begin, size))
		if a, b := blankBefore(own, t.begin, size), blankBefore(parent, t.begin, size); errors.Is(a, errBlank) && b == nil {
			return l.owner.remove(own)
		}
	}
	return nil
}

var errBlank = errors.New("nothing has been written there")

// blankBefore returns errBlank if a segment lacks the page that leads up to a position. The file may be a recycled one,
// so this goes by the address in the page's header (xlog_internal.h).
func blankBefore(file string, position, size uint64) error {
	const page, addressAt = 8192, 8
	if position%size == 0 {
		return nil
	}
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	want := (position - 1) / page * page
	address := make([]byte, 8)
	if _, err := f.ReadAt(address, int64(want%size+addressAt)); err != nil {
		return err
	}
	if binary.NativeEndian.Uint64(address) != want {
		return errBlank
	}
	return nil
}
