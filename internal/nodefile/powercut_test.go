package nodefile

import (
	"errors"
	"path/filepath"
	"testing"

	"haven/test/support/powercut"
)

// The volatile files show that the test can fail.
func TestDurableFilesOutlastAPowerCutOnXFS(t *testing.T) {
	disk := powercut.NewXFS(t)
	path := func(name string) string { return filepath.Join(disk.Dir, name) }
	for _, name := range []string{"volatile", "durable", "background", "removed", "removed-in-background", "removed-volatile"} {
		must(t, Durable(path(name)).Write([]byte("old")))
	}
	// Each change gets a power cut of its own, because a later sync would store the earlier changes too.
	afterPowerCut := func(name, want string, wantErr error) {
		t.Helper()
		got, err := Durable(filepath.Join(disk.Cut(), name)).Read()
		if string(got) != want || !errors.Is(err, wantErr) {
			t.Errorf("%s has %q, %v, want %q, %v", name, got, err, want, wantErr)
		}
	}

	must(t, Volatile(path("volatile")).Write([]byte("new")))
	disk.SyncAnotherFile()
	afterPowerCut("volatile", "", ErrDamaged)

	must(t, Volatile(path("removed-volatile")).Remove())
	afterPowerCut("removed-volatile", "old", nil)

	must(t, Durable(path("durable")).Write([]byte("new")))
	afterPowerCut("durable", "new", nil)

	must(t, Durable(path("a/b/durable")).WithDir(0o700).Write([]byte("new")))
	afterPowerCut("a/b/durable", "new", nil)

	must(t, Durable(path("removed")).Remove())
	afterPowerCut("removed", "", ErrAbsent)

	b := Durable(path("background")).InBackground()
	b.Write("new")
	b.Wait(t.Context())
	afterPowerCut("background", "new", nil)

	b = Durable(path("removed-in-background")).InBackground()
	must(t, b.Remove())
	b.Wait(t.Context())
	afterPowerCut("removed-in-background", "", ErrAbsent)
}
