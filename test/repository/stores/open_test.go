package stores

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"haven/cluster"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/config/key"
	"haven/control/server"
	"haven/internal/clock"
	"haven/membership/store"
	"haven/test/repository/pinned"
)

// member is what a daemon knows when it has started with a state directory, and has not heard from any other.
type member struct {
	stored   protocol.Stored
	status   *api.Status
	config   config.Cluster
	history  []api.Notice // from the cluster state
	journal  []api.Notice // from the file "history"
	versions []api.ConfigVersion
}

// start opens a state directory as a daemon does after a boot.
func start(t *testing.T, dir string) member {
	t.Helper()
	s, stored, err := store.Open(dir)
	must(t, err)
	must(t, errors.Join(s.Flush(), s.Close()))

	journal := server.NewJournal(5000)
	must(t, journal.Restore(filepath.Join(dir, "history")))
	m := member{stored: stored}
	for _, record := range journal.Records() {
		m.journal = append(m.journal, record.Notice)
	}
	if len(m.journal) == 0 {
		t.Fatal("the file history has no notice")
	}

	// The clock continues where the sample ends, so that nothing has expired.
	now := clock.Instant{Boot: time.Minute, Raw: time.Minute, Wall: m.journal[len(m.journal)-1].Timestamp}
	core, err := cluster.New(protocol.Options{
		Node:   stored.Identity.Node,
		Boot:   "another boot",
		RunID:  "1",
		Stored: stored,
		Random: func(n int) []byte { return make([]byte, n) },
		Sealer: key.NewRing(key.Keys{key.FromSecret([key.Size]byte{1})}),
	}, now)
	must(t, err)
	m.status = core.Status()
	m.config = core.Config()
	m.history = core.History()
	for _, effect := range core.Step(protocol.Tick{}, now) {
		if configured, ok := effect.(protocol.Configured); ok {
			m.versions = configured.Versions
		}
	}
	return m
}

// unpack returns a new directory with the files of an archive.
func unpack(t *testing.T, path string) string {
	t.Helper()
	unzipped, err := gzip.NewReader(bytes.NewReader(pinned.Read(t, path)))
	must(t, err)
	dir := t.TempDir()
	archive := tar.NewReader(unzipped)
	for {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return dir
		}
		must(t, err)
		file := filepath.Join(dir, header.Name)
		if header.Typeflag == tar.TypeDir {
			must(t, os.MkdirAll(file, 0o700))
			continue
		}
		content, err := io.ReadAll(archive)
		must(t, err)
		must(t, os.WriteFile(file, content, 0o600))
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
