package daemon

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cmd/havend/internal/startup"
	"haven/config/key"
	"haven/control"
	"haven/control/server"
	"haven/fencing/watchdog"
	"haven/membership/store"
)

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
	log := slog.New(slog.DiscardHandler)
	node := &openedNode{guard: watchdog.NewGuard(watchdog.GuardOptions{})}
	if err := os.WriteFile(s.StateDir, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	opened := make(chan error)
	go func() { opened <- s.Retry(log, func() error { return node.restore(&s, "", log) }) }()
	client := control.Dial(s.Socket)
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
	if err := os.Remove(s.StateDir); err != nil {
		t.Fatal(err)
	}
	if err := <-opened; err != nil {
		t.Fatal(err)
	}
	node.store.Close()
	if l, err := server.Listen(s.Socket); err != nil {
		t.Errorf("the socket is not free again: %v", err)
	} else {
		l.Close()
	}
}
