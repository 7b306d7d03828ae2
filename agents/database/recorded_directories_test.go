package database

import (
	"context"
	"path/filepath"
	"slices"
	"testing"

	"haven/internal/nodefile"
)

// directoryLister is a Server that only knows its directories.
type directoryLister struct {
	Server
	paths []string
	calls int
}

func (s *directoryLister) Directories(context.Context) ([]string, error) {
	s.calls++
	return s.paths, nil
}

func TestNextDaemonFindsDisksWithoutReadingThem(t *testing.T) {
	file := nodefile.Volatile(filepath.Join(t.TempDir(), "directories"))
	server := &directoryLister{paths: []string{"/srv/data", "/srv/log"}}
	var first, next storage
	first.recordedDirectories(t.Context(), server, file)

	got := next.recordedDirectories(t.Context(), server, file)
	if !slices.Equal(got, server.paths) || server.calls != 1 {
		t.Errorf("the next daemon has %q after %d lookups, want %q after one", got, server.calls, server.paths)
	}

	server.paths = []string{"/srv/moved"}
	next.directories(t.Context(), server, anyAge)
	if got := next.recordedDirectories(t.Context(), server, file); !slices.Equal(got, server.paths) {
		t.Errorf("after its own lookup the next daemon has %q, want %q", got, server.paths)
	}
}
