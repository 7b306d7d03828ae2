package atomicfile

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

var writers = map[string]func(string, []byte, fs.FileMode) error{
	"Write": Write,
	"WriteSynced": func(path string, data []byte, mode fs.FileMode) error {
		return WriteSynced(path, data, mode, os.Geteuid(), os.Getegid())
	},
}

func TestConcurrentWritersLeaveWholeFiles(t *testing.T) {
	for name, write := range writers {
		path := filepath.Join(t.TempDir(), "file")
		var wg sync.WaitGroup
		for _, letter := range []string{"a", "b", "c", "d"} {
			wg.Go(func() {
				for range 5 {
					if err := write(path, []byte(strings.Repeat(letter, 10_000)), 0o664); err != nil {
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
	for name, write := range writers {
		dir := t.TempDir()
		path := filepath.Join(dir, "directory") // a file cannot replace it
		if err := os.Mkdir(path, 0o700); err != nil {
			t.Fatal(err)
		}
		if write(path, []byte("x"), 0o600) == nil {
			t.Errorf("%s has replaced a directory", name)
		}
		if entries, err := os.ReadDir(dir); err != nil || len(entries) != 1 {
			t.Errorf("%s has left %v (%v)", name, entries, err)
		}
	}
}
