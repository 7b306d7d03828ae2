package postgresql

import (
	"encoding/binary"
	"errors"

	"haven/internal/diag"
	"haven/internal/fileproxy"
)

// The segment in which a timeline begins exists twice: under that timeline, and under its parent. The server reads
// only the former, even for the WAL before the fork. If that file is incomplete, the server never finishes starting.

// removeUnfinishedSegments removes the first segment of a timeline if the server stopped while receiving that segment,
// before reaching the fork. WAL arrives in order, so the file contains nothing that is not in the parent's.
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
		info, err := fileproxy.Stat(files[0])
		if err != nil || info.Size() == 0 {
			continue
		}
		size := uint64(info.Size())
		own := l.dataPath("pg_wal", segmentName(t.id, t.begin, size))
		parent := l.dataPath("pg_wal", segmentName(h[i].id, t.begin, size))
		ownErr := checkPageBefore(own, t.begin, size)
		parentErr := checkPageBefore(parent, t.begin, size)
		if errors.Is(ownErr, errUnwritten) && parentErr == nil {
			return l.owner.Remove(own)
		}
	}
	return nil
}

var errUnwritten = diag.New("nothing has been written there")

// checkPageBefore returns errUnwritten if the page that leads up to a position is missing from a segment. The file may
// be a recycled one, so this checks the address in the page header (xlog_internal.h).
func checkPageBefore(file string, position, size uint64) error {
	const addressAt = 8 // offset of xlp_pageaddr
	if position%size == 0 {
		return nil
	}
	want := (position - 1) / walPageSize * walPageSize
	address, err := fileproxy.ReadAt(file, int64(want%size+addressAt), 8)
	if err != nil {
		return err
	}
	if binary.NativeEndian.Uint64(address) != want {
		return errUnwritten
	}
	return nil
}
