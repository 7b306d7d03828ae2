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

	"haven/cluster/protocol"
	"haven/test/repository/pinned"
)

// The samples are what real daemons have left: NODE.db.gz is /var/lib/haven/haven.db, NODE.copy.gz is /run/haven/store,
// and NODE.lease is /run/haven/lease.
func TestPinned(t *testing.T) {
	var today []string
	describe := func(path string, s protocol.Stored) {
		name := pinned.Name(path)
		today = append(today, pinned.Flatten(t, name+" identity", s.Identity)...)
		today = append(today, fmt.Sprintf("%s snapshot %08x, hard state %x", name, crc32.ChecksumIEEE(s.Snapshot), s.HardState))
		var log []byte
		for _, e := range s.Entries {
			log = fmt.Appendf(log, "%d %s", e.Index, e.Data)
		}
		today = append(today, fmt.Sprintf("%s %d entries %08x", name, len(s.Entries), crc32.ChecksumIEEE(log)))
	}
	for _, path := range pinned.Files(t, "*.db.gz") {
		_, stored := mustOpen(t, filepath.Dir(unpack(t, path)))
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
			t.Fatalf("%s has no log", path)
		}
		describe(path, copied.state)
	}
	pinned.Lines(t, "meaning.txt", today)
	pinned.JSON(t, map[string]any{"lease": lease{}, "about": fileHeader{}, "transaction": transaction{}})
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

// Format 1 is that of version 0.1.0.
func TestOlderStoreIsRefusedAndKept(t *testing.T) {
	path := unpack(t, "testdata/format1.db.gz")
	before := pinned.Read(t, path)
	_, _, err := Open(filepath.Dir(path))
	if !errors.Is(err, ErrOlderFormat) || !strings.Contains(err.Error(), "stop havend on all nodes") {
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
