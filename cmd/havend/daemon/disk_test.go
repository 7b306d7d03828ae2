package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/cmd/havend/internal/startup"
	"haven/config/key"
	"haven/control"
	"haven/control/server"
	"haven/fencing/watchdog"
	"haven/internal/clock"
	"haven/membership/store"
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

func (f *failing) CheckDisk() (store.DiskSpace, error) {
	return store.DiskSpace{}, f.Save(protocol.Store{})
}

// TestUnwritableDisk: the core gets the fault once, and no write is confirmed. When the
// disk works again, all writes are confirmed in order.
func TestUnwritableDisk(t *testing.T) {
	disk := &failing{err: fmt.Errorf("write store: %w", syscall.ENOSPC)}
	events := make(chan protocol.Event, 20)
	stores := newQueue[protocol.Store]()
	l := &logWriter{store: disk, dir: "/var/lib/haven", deliver: func(ev protocol.Event) { events <- ev }, measured: func(store.DiskSpace) {}}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- l.write(ctx, stores) }()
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
	stores.put(protocol.Store{Seq: 1})
	stores.put(protocol.Store{Seq: 2})
	cancel()
	if err := <-ended; err != nil || len(events) > 0 {
		t.Fatalf("%v, %d more events", err, len(events))
	}
	disk.set(nil)
	ctx, cancel = context.WithCancel(t.Context())
	defer cancel()
	go func() { ended <- l.write(ctx, stores) }()
	stores.put(protocol.Store{Seq: 3})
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
	disk.set(store.ErrNotContiguous)
	stores.put(protocol.Store{Seq: 4})
	if err := <-ended; !errors.Is(err, store.ErrNotContiguous) {
		t.Errorf("got %v, want ErrNotContiguous, which a retry cannot fix", err)
	}
}

// slowStore is a store whose test writes take some time.
type slowStore struct{ delay atomic.Int64 }

func (s *slowStore) Save(protocol.Store) error { return nil }

func (s *slowStore) CheckDisk() (store.DiskSpace, error) {
	time.Sleep(time.Duration(s.delay.Load()))
	return store.DiskSpace{}, nil
}

// TestDiskLatency: a disk that is slow or hangs at rest is reported, and a short stall is not. Neither is a fault.
func TestDiskLatency(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &slowStore{}
		events := make(chan protocol.Event, 20)
		l := &logWriter{store: disk, deliver: func(ev protocol.Event) { events <- ev }, measured: func(store.DiskSpace) {}}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { _ = l.write(ctx, newQueue[protocol.Store]()) }()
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

func TestLowSpace(t *testing.T) {
	for _, c := range []struct {
		room store.DiskSpace
		want string
	}{
		{store.DiskSpace{Size: 100 << 30, Free: 3 << 30}, ""}, // only 3 %, but 3 GiB is enough
		{store.DiskSpace{Size: 10 << 30, Free: 600 << 20}, ""},
		{store.DiskSpace{Size: 10 << 30, Free: 400 << 20}, "3 % of the file system of /s is free"},
		{store.DiskSpace{Size: 10 << 30}, "0 % of the file system of /s is free"},
	} {
		got := ""
		for _, p := range lowSpace("n1", "/s", c.room) {
			got = p.Cause
		}
		if got != c.want {
			t.Errorf("%+v: %q, want %q", c.room, got, c.want)
		}
	}
}

// TestStoreThatCannotBeOpened: the daemon waits, reports why, and continues as soon as it
// can open the store.
func TestStoreThatCannotBeOpened(t *testing.T) {
	dir := t.TempDir()
	s := startup.Settings{ConfigFile: filepath.Join(dir, "haven.toml"), Key: filepath.Join(dir, "key"), Node: "first", RunDir: dir}
	const text = "cluster = \"stored\"\n[nodes]\nfirst = [\"127.0.0.1\"]\n"
	if err := errors.Join(key.Generate(s.Key), os.WriteFile(s.ConfigFile, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
	s.StateDir, s.Socket = filepath.Join(s.RunDir, "new"), filepath.Join(s.RunDir, "socket")
	d := &daemon{settings: &s, guard: watchdog.NewGuard(watchdog.GuardOptions{}), log: slog.New(slog.DiscardHandler)}
	if err := os.WriteFile(d.settings.StateDir, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	opened := make(chan error)
	go func() { opened <- s.Retry(d.log, func() error { return d.initCore(clock.Instant{}) }) }()
	client := control.Dial(d.settings.Socket)
	defer client.Close()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		_, err := client.Status(t.Context())
		var e *control.Error
		if errors.As(err, &e) && e.Code == api.CodeUnavailable {
			if !strings.Contains(e.Text, "havend is waiting for its disk") || !strings.Contains(e.Text, "is not a directory") {
				t.Errorf("unexpected error text: %s", e.Text)
			}
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("the daemon does not say why it waits: %v", err)
		}
	}
	if err := os.Remove(d.settings.StateDir); err != nil {
		t.Fatal(err)
	}
	if err := <-opened; err != nil {
		t.Fatal(err)
	}
	d.store.Close()
	if l, err := server.Listen(d.settings.Socket); err != nil {
		t.Errorf("the socket is not free again: %v", err)
	} else {
		l.Close()
	}
}
