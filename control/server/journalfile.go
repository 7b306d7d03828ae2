package server

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"time"

	"haven/cluster/api"
	"haven/control"
	"haven/internal/process"
)

// maxFileSize is the size at which the journal's file is rotated to PATH.old. The two files hold a
// few thousand notices.
const maxFileSize = 512 << 10

// touchInterval is how often Persist sets the modification time of its file.
const touchInterval = 10 * time.Second

// Restore loads the notices that Persist wrote in earlier daemons. It skips lines truncated by a power cut. The loaded
// notices go before the notices that the journal has already, which get new sequence numbers.
func (j *Journal) Restore(path string) error {
	old := NewJournal(j.size)
	for _, file := range []string{path + ".old", path} {
		b, err := os.ReadFile(file)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		for line := range bytes.SplitSeq(b, []byte("\n")) {
			var n api.Notice
			if json.Unmarshal(line, &n) == nil && n.Text != "" {
				old.Append(n)
			}
		}
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.restored = old.last
	for _, r := range j.records() {
		old.Append(r.Notice)
	}
	j.ring = old.ring
	j.last = old.last
	j.index = old.index
	close(j.change)
	j.change = make(chan struct{})
	return nil
}

// Persist appends new notices to a file until ctx ends. It retries a failed write with the next
// notice. It does not sync: after a power cut the cluster's log still has the newest decisions.
// It keeps the file's modification time current, so that the next daemon can tell when an outage began.
func (j *Journal) Persist(ctx context.Context, path string) {
	touch := time.NewTimer(process.UntilTick(touchInterval))
	defer touch.Stop()
	sub := j.Subscribe(j.restored)
	for {
		change := sub.flush(path)
		select {
		case <-change:
		case now := <-touch.C:
			_ = os.Chtimes(path, now, now) // the outage only seems longer if this fails
			touch.Reset(process.UntilTick(touchInterval))
		case <-ctx.Done():
			sub.flush(path)
			return
		}
	}
}

// flush appends the unread notices to a file. If that fails, they remain unread.
// It returns a channel that is closed when the next notice arrives.
func (s *Subscription) flush(path string) <-chan struct{} {
	start := s.seen
	var lines []byte
	r, ok, change := s.poll()
	for ok {
		if b, err := json.Marshal(r.Notice); err == nil && r.Kind != control.KindMissed {
			lines = append(lines, '\n') // a leading newline ends a truncated line
			lines = append(lines, b...)
		}
		r, ok, change = s.poll()
	}

	if len(lines) > 0 {
		if err := appendToFile(path, lines); err != nil {
			s.seen = start
		}
	}
	return change
}

func appendToFile(path string, lines []byte) error {
	if info, err := os.Stat(path); err == nil && info.Size() > maxFileSize {
		if err := os.Rename(path, path+".old"); err != nil {
			return err
		}
	}
	f, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(lines)
	return errors.Join(err, f.Close())
}
