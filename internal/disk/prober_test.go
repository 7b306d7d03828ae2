package disk

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func awaitPhase(t *testing.T, p prober, path string, want probePhase) {
	t.Helper()
	deadline := time.After(time.Minute)
	for p.collect(path) != want {
		select {
		case <-time.After(time.Millisecond):
		case <-deadline:
			t.Fatalf("the probe of %s has not reached phase %d", path, want)
		}
	}
}

func TestProber(t *testing.T) {
	dir := t.TempDir()
	hung := filepath.Join(t.TempDir(), "fifo") // opening it blocks
	if err := unix.Mkfifo(hung, 0o600); err != nil {
		t.Fatal(err)
	}
	p := NewWatcher().prober
	defer p.close()

	t.Log("a probe that hangs delays no other")
	p.begin(hung)
	awaitPhase(t, p, hung, probeWaiting)
	p.begin(dir)
	awaitPhase(t, p, dir, probeAnswered)
	p.begin(dir + "/missing")
	awaitPhase(t, p, dir+"/missing", probeFailed)
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Errorf("the probe has left %v", left)
	}

	t.Log("a child that exits leaves no probe waiting, and is replaced")
	p.close()
	awaitPhase(t, p, hung, probeNone)
	p.begin(dir)
	awaitPhase(t, p, dir, probeAnswered)
}

func TestFindWithoutBlockDevice(t *testing.T) {
	for path, want := range map[string][]Disk{"/proc": {{Path: "/proc"}}, "/proc/version": nil, "/dev/missing": nil} {
		if got := Sys.Find(path); !slices.Equal(got, want) {
			t.Errorf("%s: %v, want %v", path, got, want)
		}
	}
}
