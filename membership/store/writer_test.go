package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"haven/cluster/protocol"
)

// failing is a store whose writes fail with the error that was set last. The writer checks the disk at times of its own.
type failing struct {
	mu  sync.Mutex
	err error
}

func (f *failing) set(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.err = err
}

func (f *failing) Save(protocol.Store) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.err
}

func (f *failing) CheckDisk() (DiskSpace, error) {
	return DiskSpace{}, f.Save(protocol.Store{})
}

// TestUnwritableDisk: the core gets the fault once, and no write is confirmed. When the
// disk works again, all writes are confirmed in order.
func TestUnwritableDisk(t *testing.T) {
	disk := &failing{err: fmt.Errorf("write store: %w", syscall.ENOSPC)}
	events := make(chan protocol.Event, 20)
	w := NewWriter(disk, WriterOptions{Dir: "/var/lib/haven", Deliver: func(ev protocol.Event) { events <- ev }, Measured: func(DiskSpace) {}})
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- w.Run(ctx) }()
	expect := func(want ...protocol.Event) {
		t.Helper()
		var got []protocol.Event
		for range want {
			got = append(got, <-events)
		}
		if !slices.Equal(got, want) {
			t.Fatalf("got  %+v\nwant %+v", got, want)
		}
	}
	expect(protocol.DiskState{Fault: "/var/lib/haven: no space left on device"})
	w.Put(protocol.Store{Seq: 1})
	w.Put(protocol.Store{Seq: 2})
	cancel()
	if err := <-ended; err != nil || len(events) > 0 {
		t.Fatalf("%v, %d more events", err, len(events))
	}
	disk.set(nil)
	ctx, cancel = context.WithCancel(t.Context())
	defer cancel()
	go func() { ended <- w.Run(ctx) }()
	w.Put(protocol.Store{Seq: 3})
	var saved []uint64
	for len(saved) < 3 {
		switch ev := (<-events).(type) {
		case protocol.Saved:
			saved = append(saved, ev.Seq)
		case protocol.DiskState:
			if ev.Fault != "" {
				t.Fatal(ev)
			}
		default:
			t.Fatal(ev)
		}
	}
	if want := []uint64{1, 2, 3}; !slices.Equal(saved, want) {
		t.Errorf("got  %v\nwant %v", saved, want)
	}
	disk.set(ErrNotContiguous)
	w.Put(protocol.Store{Seq: 4})
	if err := <-ended; !errors.Is(err, ErrNotContiguous) {
		t.Errorf("got %v, want ErrNotContiguous, which a retry cannot fix", err)
	}
}

// slowStore is a store whose test writes take some time.
type slowStore struct{ delay atomic.Int64 }

func (s *slowStore) Save(protocol.Store) error { return nil }

func (s *slowStore) CheckDisk() (DiskSpace, error) {
	time.Sleep(time.Duration(s.delay.Load()))
	return DiskSpace{}, nil
}

// TestDiskLatency: a disk that is slow or hangs at rest is reported, and a short stall is not. Neither is a fault.
func TestDiskLatency(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &slowStore{}
		events := make(chan protocol.Event, 20)
		w := NewWriter(disk, WriterOptions{Deliver: func(ev protocol.Event) { events <- ev }, Measured: func(DiskSpace) {}})
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { _ = w.Run(ctx) }()
		time.Sleep(time.Second)
		for _, phase := range []struct {
			name          string
			delay, length time.Duration
			want          []protocol.Event
		}{
			{"fast", 50 * time.Millisecond, time.Minute, nil},
			{"a stall", 2 * time.Second, 15 * time.Second, nil},
			{"fast after the stall", 0, time.Minute, nil},
			{"slow", 500 * time.Millisecond, 25 * time.Second, []protocol.Event{protocol.DiskState{Latency: time.Second}}},
			{"jitter", 550 * time.Millisecond, time.Minute, nil},
			{"fast again", 0, 15 * time.Second, []protocol.Event{protocol.DiskState{}}},
			{"hung", time.Minute, 25 * time.Second, []protocol.Event{protocol.DiskState{Latency: diskCheckOverdue}}},
			{"thawed", 0, time.Minute, []protocol.Event{protocol.DiskState{}}},
		} {
			disk.delay.Store(int64(phase.delay))
			time.Sleep(phase.length)
			synctest.Wait()
			var got []protocol.Event
			for len(events) > 0 {
				got = append(got, <-events)
			}
			if !slices.Equal(got, phase.want) {
				t.Errorf("%s: got %+v, want %+v", phase.name, got, phase.want)
			}
		}
	})
}
