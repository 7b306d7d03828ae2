package store

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"haven/cluster/protocol"
	"haven/internal/clock"
	"haven/test/repository/pinned"
)

// The samples are the files that a daemon leaves: NODE.db.gz is /var/lib/haven/haven.db, NODE.copy.gz is /run/haven/store,
// and NODE.lease is /run/haven/lease.
func TestPinned(t *testing.T) {
	if pinned.Writing() {
		writeSamples(t)
	}
	var today []string
	describe := func(path string, s protocol.Stored) {
		name := pinned.Name(path)
		today = append(today, pinned.Flatten(t, name+" identity", s.Identity)...)
		today = append(today, pinned.Flatten(t, name+" intent", s.Intent)...)
		today = append(today, fmt.Sprintf("%s snapshot %08x, hard state %x", name, crc32.ChecksumIEEE(s.Snapshot), s.HardState))
		var log []byte
		for _, e := range s.Entries {
			log = fmt.Appendf(log, "%d %s", e.Index, e.Data)
		}
		today = append(today, fmt.Sprintf("%s %d entries %08x", name, len(s.Entries), crc32.ChecksumIEEE(log)))
	}
	for _, path := range pinned.Files(t, "*.db.gz") {
		stored, err := Peek(filepath.Dir(unpack(t, path)), t.TempDir())
		if err != nil {
			t.Fatalf("%v\n%s", err, pinned.Advice)
		}
		describe(path, stored)
	}
	for _, path := range pinned.Files(t, "*.lease") {
		var l struct {
			Boot string `json:"boot_id"`
		}
		if err := json.Unmarshal(pinned.Read(t, path), &l); err != nil {
			t.Fatal(err)
		}
		today = append(today, pinned.Flatten(t, pinned.Name(path), ReadLease(path, l.Boot))...)
		path = strings.TrimSuffix(path, "lease") + "copy.gz"
		copied := FromCopy(t.TempDir(), unpack(t, path), l.Boot)
		if copied == nil {
			t.Fatalf("%s has no log; %s", path, pinned.Advice)
		}
		describe(path, copied.state)
	}
	pinned.Lines(t, "meaning.txt", today)
	pinned.JSON(t, map[string]any{"lease": lease{}, "about": fileHeader{}, "transaction": transaction{}})
}

// writeSamples writes this version's samples. The store does not look into the snapshot and the entries.
func writeSamples(t *testing.T) {
	dir, run := t.TempDir(), t.TempDir()
	s, _, _ := recovered(t, dir, filepath.Join(run, "store"), "boot")
	err := s.Save(protocol.Store{
		Identity:  &protocol.Identity{Format: protocol.StoreFormat, Node: "n2", Lineage: "lineage", RaftID: 2},
		Intent:    &protocol.FenceIntent{Target: "n1", TargetBoot: "other boot", Boot: "boot"},
		Snapshot:  []byte("snapshot"),
		HardState: []byte("hard state"),
	})
	for index := range uint64(3) {
		saveEntry(t, s, index+1)
	}
	leaseFile := NewLeaseFile(filepath.Join(run, "lease"), "boot")
	until := clock.Instant{Boot: time.Hour, Raw: time.Minute}
	if err := errors.Join(err, s.Close(), leaseFile.Write(until), leaseFile.Close()); err != nil {
		t.Fatal(err)
	}
	pinned.Write(t, "n2.db.gz", pack(t, filepath.Join(dir, FileName)))
	pinned.Write(t, "n2.copy.gz", pack(t, filepath.Join(run, "store")))
	pinned.Write(t, "n2.lease", pinned.Read(t, filepath.Join(run, "lease")))
}

// pack returns the compressed content of a file.
func pack(t *testing.T, path string) []byte {
	t.Helper()
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, err := w.Write(pinned.Read(t, path))
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	return packed.Bytes()
}

// unpack returns the path of a file with the sample's content, named as a store's file.
func unpack(t *testing.T, path string) string {
	t.Helper()
	r, err := gzip.NewReader(bytes.NewReader(pinned.Read(t, path)))
	if err != nil {
		t.Fatal(err)
	}
	content, err := io.ReadAll(r)
	file := filepath.Join(t.TempDir(), FileName)
	if err == nil {
		err = os.WriteFile(file, content, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	return file
}

// The sample is from a real daemon. It has the current layout, so only the format number keeps it from being misread.
func TestOlderStoreIsRefusedAndKept(t *testing.T) {
	path := unpack(t, "testdata/format2.db.gz")
	before := pinned.Read(t, path)
	_, _, err := Open(filepath.Dir(path))
	if !errors.Is(err, ErrOlderFormat) || !strings.Contains(err.Error(), "upgrade to Haven 0.4.0 first") {
		t.Errorf("got %v, want ErrOlderFormat with the steps to take", err)
	}
	_, err = Peek(filepath.Dir(path), t.TempDir())
	if !errors.Is(err, ErrOlderFormat) || !strings.HasPrefix(err.Error(), path+": ") {
		t.Errorf("Peek: got %v, want ErrOlderFormat for %s", err, path)
	}
	if !bytes.Equal(before, pinned.Read(t, path)) {
		t.Error("the file has changed")
	}
}
