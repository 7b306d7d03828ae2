package startup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"haven/cluster"
	"haven/cluster/protocol"
	"haven/config/key"
	"haven/internal/clock/sysclock"
	"haven/membership/store"
)

// formed returns the settings of a machine whose store has a cluster of the one node "first", with
// that address.
func formed(t *testing.T, address string) Settings {
	t.Helper()
	dir := t.TempDir()
	s := Settings{
		ConfigFile: filepath.Join(dir, "haven.toml"), Key: filepath.Join(dir, "key"), Node: "first", RunDir: dir, StateDir: filepath.Join(dir, "state"),
	}
	text := "cluster = \"stored\"\n[nodes]\nfirst = [\"" + address + "\"]\n"
	if err := errors.Join(key.Generate(s.Key), os.WriteFile(s.ConfigFile, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
	b, err := s.Resume(nil, protocol.Options{Boot: "earlier", RunID: "1"})
	if err != nil {
		t.Fatal(err)
	}
	core, err := cluster.New(protocol.Options{
		Node: b.Node, Boot: "earlier", RunID: "1", Config: b.Config, Digest: b.Digest, Source: text, Sealer: b.Keys, Random: randomBytes,
	}, sysclock.Now())
	if err != nil {
		t.Fatal(err)
	}
	disk, _, err := store.Open(s.StateDir)
	if err != nil {
		t.Fatal(err)
	}
	defer disk.Close()
	now := sysclock.Now()
	for range 10 {
		now = now.Add(10 * time.Millisecond)
		for events := []protocol.Event{protocol.Tick{}}; len(events) > 0; events = events[1:] {
			for _, e := range core.Step(events[0], now) {
				if w, ok := e.(protocol.Store); ok {
					if err := disk.Save(w); err != nil {
						t.Fatal(err)
					}
					events = append(events, protocol.Saved{Seq: w.Seq})
				}
			}
		}
	}
	return s
}

func TestStartsFromTheStore(t *testing.T) {
	const here, elsewhere = "127.0.0.1", "192.0.2.1"
	file := func(text string) func(*Settings) error {
		return func(s *Settings) error { return os.WriteFile(s.ConfigFile, []byte(text), 0o600) }
	}
	byHost := func(s *Settings) error { s.Node = ""; return nil }
	noKey := func(s *Settings) error { return os.Remove(s.Key) }
	for _, c := range []struct {
		name, address string
		crashed       bool // a daemon has run in this boot
		change        func(*Settings) error
		want          string // starts, waits or ends
	}{
		{"a broken file", here, false, file("half a line"), "starts"},
		{"no file", here, false, func(s *Settings) error { return os.Remove(s.ConfigFile) }, "starts"},
		{"another cluster's file", here, false, file("cluster = \"other\"\n[nodes]\nx = [\"10.0.0.1\"]\n"), "starts"},
		{"of heartbeat's files only authkeys", here, false, func(s *Settings) error {
			s.HeartbeatDir = s.RunDir
			return os.WriteFile(s.KeyFile(), []byte("auth 1\n1 sha1 a-secret-that-is-long-enough\n"), 0o600)
		}, "starts"},
		{"another host name", here, false, byHost, "starts"},
		{"another host name and address", elsewhere, false, byHost, "waits"},
		{"another host name and address, after a crash", elsewhere, true, byHost, "starts"},
		{"--node of another node", here, true, func(s *Settings) error { s.Node = "second"; return nil }, "ends"},
		{"no key", here, false, noKey, "waits"},
		{"no key, after a crash", here, true, noKey, "starts"},
		{"a key for all to read, after a crash", here, true, func(s *Settings) error { return os.Chmod(s.Key, 0o644) }, "starts"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := formed(t, c.address)
			if c.crashed {
				keys, _ := s.ReadKeys()
				if err := s.SaveKeys("this", "first", keys); err != nil {
					t.Fatal(err)
				}
			}
			if err := c.change(&s); err != nil {
				t.Fatal(err)
			}
			stored, err := store.Peek(s.StateDir, s.RunDir)
			if err != nil {
				t.Fatal(err)
			}
			b, err := s.Resume(nil, protocol.Options{Boot: "this", Stored: stored})
			got := "starts"
			switch {
			case errors.As(err, new(TemporaryError)):
				got = "waits"
			case errors.As(err, new(PermanentError)):
				got = "ends"
			case err != nil || b.Node != "first" || b.Config.Name != "stored" || b.Keys == nil:
				t.Fatalf("%+v, %v", b, err)
			}
			if got != c.want {
				t.Errorf("it %s: %v", got, err)
			}
		})
	}
}

// A daemon that is started before haven init must not be restarted in a loop.
func TestMissingConfigurationIsPermanent(t *testing.T) {
	dir := t.TempDir()
	s := Settings{ConfigFile: filepath.Join(dir, "haven.toml"), Key: filepath.Join(dir, "key"), RunDir: dir, StateDir: dir}
	if _, err := s.LoadFirst(); !errors.As(err, new(PermanentError)) {
		t.Errorf("got %v, want a permanent error", err)
	}
}

// A node whose host name has changed has set its store aside, and starts again before it has the next log.
func TestStartsBetweenLogsUnderAFormerHostName(t *testing.T) {
	for address, starts := range map[string]bool{"127.0.0.1": true, "192.0.2.1": false} {
		s := formed(t, address)
		s.Node = ""
		stored := protocol.Stored{Identity: protocol.Identity{Format: protocol.StoreFormat, Node: "first"}}
		if b, err := s.Resume(nil, protocol.Options{Boot: "this", Stored: stored}); (b.Node == "first") != starts {
			t.Errorf("at %s: node %q, %v", address, b.Node, err)
		}
	}
}

// A node that leaves has set its store aside, and has a file without itself. Then it boots with another node's host name.
func TestDoesNotBecomeAnotherNodeBetweenLogs(t *testing.T) {
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	for address, starts := range map[string]bool{"127.0.0.1": true, "192.0.2.1": false} {
		s := formed(t, address)
		s.Node = ""
		if err := os.WriteFile(s.ConfigFile, fmt.Appendf(nil, "cluster = \"stored\"\n[nodes]\n%q = [%q]\n", host, address), 0o600); err != nil {
			t.Fatal(err)
		}
		stored := protocol.Stored{Identity: protocol.Identity{Format: protocol.StoreFormat, Node: "first"}}
		if b, err := s.Resume(nil, protocol.Options{Boot: "this", Stored: stored}); (err == nil) != starts {
			t.Errorf("at %s: node %q, %v", address, b.Node, err)
		}
	}
}

// A store that is damaged under a running daemon shows before that daemon is stopped.
func TestWouldStart(t *testing.T) {
	s := formed(t, "127.0.0.1")
	if err := s.DryRun(); err != nil {
		t.Error(err)
	}
	if err := os.WriteFile(filepath.Join(s.StateDir, store.FileName), []byte(strings.Repeat("x", 1<<16)), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := s.DryRun(); !errors.Is(err, store.ErrDamaged) {
		t.Error(err)
	}
}

func TestADamagedMarkerOfRemovalStillCounts(t *testing.T) {
	s := &Settings{StateDir: t.TempDir()}
	if err := errors.Join(s.RemovedFile().Write(nil), os.WriteFile(filepath.Join(s.StateDir, store.FileName), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	refusal, ok := errors.AsType[PermanentError](s.CheckRemoved())
	if !ok || !strings.Contains(refusal.Error(), "has been removed from its cluster") {
		t.Errorf("got %v", s.CheckRemoved())
	}
}
