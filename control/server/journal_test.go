package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"haven/cluster/api"
	"haven/control"
)

func notice(i int) api.Notice {
	return api.Notice{Kind: "test", Text: fmt.Sprint(i), Timestamp: int64(i)}
}

func TestJournalKeepsTheNewest(t *testing.T) {
	j := NewJournal(3)
	if got := j.Records(); len(got) != 0 {
		t.Fatalf("an empty journal has %v", got)
	}
	for i := 1; i <= 5; i++ {
		j.Append(notice(i))
		got := j.Records()
		if want := min(i, 3); len(got) != want {
			t.Fatalf("after %d notices: %d records, want %d", i, len(got), want)
		}
		for k, r := range got {
			want := i - len(got) + 1 + k
			if r.Seq != uint64(want) || r.Text != fmt.Sprint(want) {
				t.Errorf("after %d notices: record %d is %d %q, want %d", i, k, r.Seq, r.Text, want)
			}
		}
	}
}

func TestJournalHasAForkOnce(t *testing.T) {
	j := NewJournal(10)
	fork := api.Notice{Timestamp: 1, Kind: api.NoticeForked, Text: "n1 goes on without n2"}
	j.Append(fork) // when it happens
	j.Append(fork) // from the history in the cluster's log
	if got := j.Records(); len(got) != 1 {
		t.Errorf("got %v", got)
	}
}

func TestSubscription(t *testing.T) {
	j := NewJournal(3)
	next := func(s *Subscription) control.Record {
		t.Helper()
		ctx, cancel := context.WithCancel(t.Context())
		cancel() // Next must not need to wait
		r, err := s.Next(ctx)
		if err != nil {
			t.Fatalf("Next: %v", err)
		}
		return r
	}
	early := j.Subscribe(0)
	for i := 1; i <= 5; i++ {
		j.Append(notice(i))
	}
	r := next(early)
	if r.Kind != control.KindMissed || r.Seq != 2 || r.Text != "2 earlier events are no longer stored" {
		t.Errorf("a reader that was too slow gets %+v", r)
	}
	for want := uint64(3); want <= 5; want++ {
		if r := next(early); r.Seq != want || r.Kind != "test" {
			t.Errorf("got %+v, want record %d", r, want)
		}
	}
	for _, c := range []struct{ after, first uint64 }{{0, 3}, {2, 3}, {4, 5}, {99, 3}} {
		if r := next(j.Subscribe(c.after)); r.Seq != c.first || r.Kind != "test" {
			t.Errorf("Subscribe(%d) begins with %+v, want %d", c.after, r, c.first)
		}
	}
	if r := next(j.Subscribe(1)); r.Kind != control.KindMissed {
		t.Errorf("Subscribe(1) begins with %+v, want a notice that 2 was missed", r)
	}
}

func TestSubscriptionWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := NewJournal(3)
		sub := j.Subscribe(0)
		got := make(chan control.Record)
		go func() {
			r, err := sub.Next(t.Context())
			if err != nil {
				t.Errorf("Next: %v", err)
			}
			got <- r
		}()
		synctest.Wait()
		j.Append(notice(1))
		if r := <-got; r.Seq != 1 {
			t.Errorf("got %+v", r)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := sub.Next(ctx); !errors.Is(err, context.Canceled) {
			t.Errorf("Next with an ended context: %v", err)
		}
	})
}

// Records survive a restart without duplicates, even if a power cut truncated the last
// line.
func TestJournalOutlivesTheDaemon(t *testing.T) {
	path := filepath.Join(t.TempDir(), "history")
	run := func(notes func(j *Journal)) (texts string) {
		j := NewJournal(5000)
		if err := j.Restore(path); err != nil {
			t.Fatal(err)
		}
		notes(j)
		ctx, cancel := context.WithCancel(t.Context())
		cancel() // Persist still writes the pending records
		j.Persist(ctx, path)
		for _, r := range j.Records() {
			texts += r.Text + " "
		}
		return texts
	}
	log := []api.Notice{{Timestamp: 1, Index: 7, Text: "a"}, {Timestamp: 2, Index: 8, Text: "b"}, {Timestamp: 4, Index: 9, Text: "d"}}
	run(func(j *Journal) {
		j.Append(log[0])
		j.Append(log[1])
		j.Append(api.Notice{Timestamp: 3, Text: "c"})
	})
	f, err := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteString("\n" + `{"timestamp":5,"text":"unfini`); err != nil {
		t.Fatal(err)
	}
	f.Close()
	replayed := log[1]
	replayed.Replayed = true
	if got := run(func(j *Journal) { j.Append(log[0]); j.Append(replayed); j.Append(log[2]) }); got != "a b c d " {
		t.Errorf("after a restart: %s", got)
	}
	if got := run(func(*Journal) {}); got != "a b c d " {
		t.Errorf("after another: %s", got)
	}
	long := strings.Repeat("x", 1000)
	for range 3 {
		run(func(j *Journal) {
			for i := range 400 {
				j.Append(api.Notice{Timestamp: int64(i), Text: long})
			}
		})
	}
	for _, name := range []string{path, path + ".old"} {
		if info, err := os.Stat(name); err != nil || info.Size() > 2*maxFileSize || info.Mode() != 0o600 {
			t.Errorf("%s: %v, %v", name, info, err)
		}
	}
}

// The file is read after the daemon has begun to add notices. They follow it, once each, and are written.
func TestJournalRestoredLate(t *testing.T) {
	path := filepath.Join(t.TempDir(), "history")
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	var texts string
	for i, own := range []string{"b", "c", "d"} {
		j := NewJournal(5000)
		j.Append(api.Notice{Index: 7, Text: "a"})
		j.Append(api.Notice{Timestamp: int64(i), Text: own})
		if err := j.Restore(path); err != nil {
			t.Fatal(err)
		}
		j.Persist(ended, path)
		texts = ""
		for _, r := range j.Records() {
			texts += r.Text
		}
	}
	if texts != "abcd" {
		t.Error(texts)
	}
}

// Next waits for the next record, at most until ctx ends.
func (s *Subscription) Next(ctx context.Context) (control.Record, error) {
	for {
		r, ok, change := s.poll()
		if ok {
			return r, nil
		}
		select {
		case <-change:
		case <-ctx.Done():
			return control.Record{}, ctx.Err()
		}
	}
}
