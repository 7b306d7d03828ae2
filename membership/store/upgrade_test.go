package store

import (
	"bytes"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"go.etcd.io/bbolt"

	"haven/cluster/protocol"
	"haven/test/repository/pinned"
)

const legacySample = "testdata/v0.3.0/n2.db.gz"

// mustUpgrade opens the store of 0.3.0 in dir, and checks that the original is kept and the content unchanged.
func mustUpgrade(t *testing.T, dir string, original []byte) {
	t.Helper()
	s, first := mustOpen(t, dir)
	err := s.db.View(func(tx *bbolt.Tx) error {
		if hasLegacyHeader(tx) {
			t.Error("version 0.3.0 would still accept the file")
		}
		return nil
	})
	if err != nil || s.Close() != nil || !IsLegacy(first) {
		t.Fatalf("error %v, identity %+v", err, first.Identity)
	}

	s, second := mustOpen(t, dir)
	first.Identity.Format = protocol.StoreFormat
	if len(first.Entries) == 0 || !reflect.DeepEqual(first, second) {
		t.Error("the content has changed")
	}
	if err := s.Save(protocol.Store{HardState: []byte("later")}); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(pinned.Read(t, filepath.Join(dir, LegacyFileName)), original) {
		t.Error("the backup is not the original file")
	}
}

func TestLegacyStoreIsUpgradedAndKept(t *testing.T) {
	path := unpack(t, legacySample)
	original := pinned.Read(t, path)
	stored, err := Peek(filepath.Dir(path), t.TempDir())
	if err != nil || !IsLegacy(stored) || !bytes.Equal(pinned.Read(t, path), original) {
		t.Fatalf("Peek has changed the file, or has not recognized it: %v", err)
	}
	mustUpgrade(t, filepath.Dir(path), original)
}

// A crash leaves the backup and a part of the new file.
func TestInterruptedUpgradeIsRepeated(t *testing.T) {
	path := unpack(t, legacySample)
	dir := filepath.Dir(path)
	if err := os.Link(path, filepath.Join(dir, LegacyFileName)); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path+".new", []byte("torn"), 0o600); err != nil {
		t.Fatal(err)
	}
	mustUpgrade(t, dir, pinned.Read(t, path))
}

// The daemon starts, as with any disk that fails, and the upgrade is completed when the disk works.
func TestUpgradeWaitsForTheDisk(t *testing.T) {
	path := unpack(t, legacySample)
	original := pinned.Read(t, path)
	obstacle := filepath.Join(path+".new", "obstacle")
	if err := os.MkdirAll(obstacle, 0o700); err != nil {
		t.Fatal(err)
	}
	s, stored := mustOpen(t, filepath.Dir(path))
	if s.Flush() == nil || len(stored.Entries) == 0 || !bytes.Equal(pinned.Read(t, path), original) {
		t.Fatal("the store was not read, or its file has changed")
	}
	if err := os.Remove(obstacle); err != nil {
		t.Fatal(err)
	}
	if err := s.Flush(); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(pinned.Read(t, filepath.Join(filepath.Dir(path), LegacyFileName)), original) {
		t.Error("the backup is not the original file")
	}
}
