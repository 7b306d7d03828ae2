package postgresql

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"haven/agents/database"
	"haven/agents/database/internal/datadir"
	"haven/internal/diag"
	"haven/internal/fileproxy"
)

const walPageSize = 8192 // bytes

// lsn is a position in the WAL, in bytes.
type lsn uint64

func (p lsn) String() string { return fmt.Sprintf("%X/%X", uint64(p)>>32, uint32(p)) }

func parseLSN(text string) (uint64, error) {
	var high, low uint32
	_, err := fmt.Sscanf(text, "%X/%X", &high, &low)
	return uint64(high)<<32 | uint64(low), err
}

// timeline is the WAL from one promotion to the next (PostgreSQL, "Timelines").
type timeline struct {
	id    uint32
	begin uint64
}

// history lists a timeline's ancestors, oldest first, and then the timeline itself.
type history []timeline

func (h history) newest() uint32 { return h[len(h)-1].id }

// timelineAt returns the timeline that has the byte at a position.
func (h history) timelineAt(position uint64) (id uint32) {
	for _, t := range h {
		if t.begin <= position {
			id = t.id
		}
	}
	return id
}

func historyName(id uint32) string { return fmt.Sprintf("%08X.history", id) }

// segmentName returns the name of the file in pg_wal that has a position.
func segmentName(id uint32, position, segmentSize uint64) string {
	return fmt.Sprintf("%08X%08X%08X", id, position>>32, uint64(uint32(position))/segmentSize)
}

// segments returns the local files of a timeline.
func (l *layout) segments(id uint32) []string {
	files, _ := fileproxy.Glob(l.dataPath("pg_wal", fmt.Sprintf("%08X%s", id, strings.Repeat("[0-9A-F]", 16))))
	return files
}

// parseHistory reads the history file of a timeline. Each line has an ancestor, and the position where that ancestor
// ends.
func parseHistory(id uint32, text string) (history, error) {
	var h history
	var begin uint64
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		t := timeline{begin: begin}
		var end string
		_, err := fmt.Sscan(line, &t.id, &end)
		if err == nil {
			begin, err = parseLSN(end)
		}
		if err != nil {
			return nil, diag.Errorf("%s has the line %q: %w", historyName(id), line, err)
		}
		h = append(h, t)
	}
	return append(h, timeline{id, begin}), nil
}

func (h history) String() (text string) {
	for i, t := range h[1:] {
		text += fmt.Sprintf("%d\t%s\n", h[i].id, lsn(t.begin))
	}
	return text
}

func (l *layout) history(id uint32) (history, error) {
	text, err := datadir.ReadFile(l.dataPath("pg_wal", historyName(id)))
	if err != nil && id > 1 {
		return nil, err
	}
	return parseHistory(id, string(text))
}

// newestHistory returns the history that the local server follows in recovery.
func (l *layout) newestHistory() (history, error) {
	c, err := l.readControl()
	if err != nil {
		return nil, err
	}
	for exists(l.dataPath("pg_wal", historyName(c.Timeline+1))) {
		c.Timeline++
	}
	return l.history(c.Timeline)
}

var minRecoveryPoint = database.LazyRegexp(`Minimum recovery ending location: +(\S+)\s+Min recovery ending loc's timeline: +(\d+)`)

// ownHistory returns the history of the WAL that the server has written or replayed. The files in pg_wal do not tell:
// with restore_command, a former primary fetches the files of its successor. So this leaves out the timelines that
// contradict pg_control.
func (s *server) ownHistory(ctx context.Context, l *layout) (history, error) {
	c, err := l.readControl()
	if err != nil {
		return nil, err
	}
	h, err := l.newestHistory()
	if err != nil || h.newest() == c.Timeline {
		return h, err
	}

	out, err := s.run(ctx, l, "pg_controldata", l.data)
	if err != nil {
		return nil, err
	}
	var replayed, replayedOn uint64
	if m := minRecoveryPoint().FindStringSubmatch(out); m != nil {
		replayed, _ = parseLSN(m[1])
		replayedOn, _ = strconv.ParseUint(m[2], 10, 32)
	}
	fits := func(h history) bool {
		return h.timelineAt(c.Checkpoint) == c.Timeline && (replayed == 0 || uint64(h.timelineAt(replayed-1)) == replayedOn)
	}
	reached := max(c.Timeline, uint32(replayedOn))
	for id := h.newest(); id > reached && c.isStandby(); id-- { // a primary's pg_control has its timeline at once
		if h, err := l.history(id); err != nil || fits(h) {
			return h, err
		}
	}
	return l.history(reached)
}

// removeForeignTimelines removes the files of newer timelines that are not part of the server's history. Such files
// have come from the archive or from another server, and the server would refuse to start with them, or skip its own
// last WAL.
func (s *server) removeForeignTimelines(ctx context.Context, l *layout) error {
	if exists(l.dataPath("backup_label")) {
		return nil // pg_control does not say where the server's recovery begins
	}
	own, err := s.ownHistory(ctx, l)
	if err != nil {
		return nil // the server says what is missing
	}
	for id := own.newest() + 1; exists(l.dataPath("pg_wal", historyName(id))); id++ {
		for _, file := range append(l.segments(id), l.dataPath("pg_wal", historyName(id))) {
			if err := l.owner.Remove(file); err != nil {
				return err
			}
		}
	}
	return nil
}

// commonPrefix returns how many timelines two histories have in common according to their files, and the position at
// which either of them first leaves the last common timeline. That position is at most end.
func (h history) commonPrefix(other history, end uint64) (shared int, fork uint64) {
	for shared < min(len(h), len(other)) && h[shared] == other[shared] {
		shared++
	}
	for _, one := range []history{h, other} {
		if shared < len(one) {
			end = min(end, one[shared].begin)
		}
	}
	return shared, end
}
