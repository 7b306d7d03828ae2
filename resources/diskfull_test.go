package resources_test

import (
	"os"
	"path/filepath"
	"testing"

	"haven/cluster/api"
)

// A run directory that takes no files, as on a full /run, lets everything be watched and
// stopped. Only a start has to wait: a node with disk space does it.
func TestRunDirectoryFull(t *testing.T) {
	b := newFixture(t)
	r := b.script("svc", "#!/bin/sh\ncase $1 in start) touch DIR/up;; stop) rm -f DIR/up;; status) [ -e DIR/up ] && echo running || echo stopped;; esac\n")
	b.want(api.Running, api.Start, r)
	for _, name := range []string{"operations", "output", "doubt"} {
		path := filepath.Join(b.dir, name)
		if err := os.RemoveAll(path); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, nil, 0o600); err != nil { // where a directory is needed
			t.Fatal(err)
		}
		defer os.Remove(path)
	}
	b.want(api.Running, api.Monitor, r)
	b.want(api.Stopped, api.Stop, r)
	b.want(api.Unable, api.Start, r)
	if err := os.Remove(filepath.Join(b.dir, "operations")); err != nil {
		t.Fatal(err)
	}
	b.want(api.Running, api.Start, r)
}
