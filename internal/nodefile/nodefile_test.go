package nodefile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

var kinds = map[string]func(string) File{"Volatile": Volatile, "Durable": Durable}

func TestConcurrentWritersLeaveWholeFiles(t *testing.T) {
	for name, kind := range kinds {
		path := filepath.Join(t.TempDir(), "file")
		var wg sync.WaitGroup
		for _, letter := range []string{"a", "b", "c", "d"} {
			wg.Go(func() {
				for range 5 {
					if err := kind(path).WithMode(0o664).Write([]byte(strings.Repeat(letter, 10_000))); err != nil {
						t.Errorf("%s: %v", name, err)
					}
					b, err := os.ReadFile(path)
					if err != nil || len(b) != 10_000 || strings.Trim(string(b), string(b[:1])) != "" {
						t.Errorf("%s: read %d bytes, mixed or not all (%v)", name, len(b), err)
					}
				}
			})
		}
		wg.Wait()
		if info, err := os.Stat(path); err != nil || info.Mode() != 0o664 {
			t.Errorf("%s: %v (%v), want mode 0664", name, info, err)
		}
	}
}

func TestFailureLeavesNothingBehind(t *testing.T) {
	for name, kind := range kinds {
		dir := t.TempDir()
		path := filepath.Join(dir, "directory") // a file cannot replace it
		if err := os.Mkdir(path, 0o700); err != nil {
			t.Fatal(err)
		}
		if kind(path).Write([]byte("x")) == nil {
			t.Errorf("%s has replaced a directory", name)
		}
		if entries, err := os.ReadDir(dir); err != nil || len(entries) != 1 {
			t.Errorf("%s has left %v (%v)", name, entries, err)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestAbsentIsToldFromDamagedAndUnreadable(t *testing.T) {
	type record struct{ A, B int }
	dir := t.TempDir()
	for name, content := range map[string]string{"whole": `{"A":1}`, "empty": "", "zeros": "\x00\x00", "cut": `{"A":1`, "other": `{"A":1,"B":""}`} {
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	}
	must(t, os.Symlink("loop", filepath.Join(dir, "loop")))

	for name, want := range map[string]struct {
		value                            record
		exists, absent, damaged, unknown bool
	}{
		"whole":         {value: record{A: 1}, exists: true},
		"missing":       {absent: true},
		"missing/below": {absent: true},
		"whole/below":   {absent: true},
		"empty":         {exists: true, damaged: true},
		"zeros":         {exists: true, damaged: true},
		"cut":           {exists: true, damaged: true},
		"other":         {exists: true, damaged: true},
		"loop":          {unknown: true},
	} {
		f := Volatile(filepath.Join(dir, name))
		value, err := f.ReadJSON[record]()
		isExpected := errors.Is(err, ErrAbsent) == want.absent && errors.Is(err, ErrDamaged) == want.damaged
		if value != want.value || !isExpected || (err == nil) != (name == "whole") {
			t.Errorf("%s: read %v, %v, want %+v", name, value, err, want)
		}
		if exists, err := f.Exists(); exists != want.exists || (err != nil) != want.unknown {
			t.Errorf("%s: exists is %v, %v, want %+v", name, exists, err, want)
		}
	}
	if _, err := Volatile(filepath.Join(dir, "zeros")).Read(); !errors.Is(err, ErrDamaged) {
		t.Errorf("zeros as text: %v", err)
	}
}

func TestDirectoriesAreCreatedOnlyOnRequest(t *testing.T) {
	for name, kind := range kinds {
		f := kind(filepath.Join(t.TempDir(), "a", "b", "record"))
		if err := f.WriteJSON(1); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s without a directory: %v", name, err)
		}
		must(t, f.Remove())
		must(t, f.WithDir(0o700).WriteJSON(1))
		for path, want := range map[string]fs.FileMode{f.Path(): 0o600, filepath.Dir(f.Path()): fs.ModeDir | 0o700} {
			if info, err := os.Stat(path); err != nil || info.Mode() != want {
				t.Errorf("%s: %s is %v (%v), want %v", name, path, info, err, want)
			}
		}
		must(t, f.Remove())
		if _, err := f.Read(); !errors.Is(err, ErrAbsent) {
			t.Errorf("%s after its removal: %v", name, err)
		}
	}
}
