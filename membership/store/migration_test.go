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

// storeOf040 makes a store with the header of version 0.4.0, and returns its path and its content.
func storeOf040(t *testing.T) (string, protocol.Stored) {
	t.Helper()
	path := filepath.Join(t.TempDir(), FileName)
	content := protocol.Stored{
		Identity: protocol.Identity{Format: protocol.StoreFormat040, Node: "n1", Lineage: "l", RaftID: 1},
		Snapshot: []byte("snapshot"),
		Entries:  []protocol.Entry{{Index: 2, Data: []byte("entry")}},
	}
	if err := create(path, content, 3); err != nil {
		t.Fatal(err)
	}
	db, err := openFile(path, false)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	err = db.Update(func(tx *bbolt.Tx) error {
		return putJSON(tx.Bucket(bucketMeta), keyHeader, fileHeader{Format: protocol.StoreFormat040})
	})
	if err != nil {
		t.Fatal(err)
	}
	return path, content
}

// Each case is what a power cut leaves at one point of the migration.
func TestMigrationKeepsTheOldFile(t *testing.T) {
	for name, leftovers := range map[string]func(path, backup string) error{
		"before it begins": func(string, string) error { return nil },
		"after the link":   os.Link,
		"while the new file is written": func(path, backup string) error {
			if err := os.Link(path, backup); err != nil {
				return err
			}
			return os.WriteFile(path+".new", []byte("torn"), 0o600)
		},
	} {
		t.Run(name, func(t *testing.T) {
			path, want := storeOf040(t)
			dir := filepath.Dir(path)
			backup := filepath.Join(dir, backupName)
			old := pinned.Read(t, path)
			if err := leftovers(path, backup); err != nil {
				t.Fatal(err)
			}

			for _, isMigrated := range []bool{false, true} {
				s, got, err := Open(dir)
				if err != nil || !reflect.DeepEqual(got, want) {
					t.Fatalf("got %+v, %v; want %+v", got, err, want)
				}
				if bytes.Equal(old, pinned.Read(t, path)) == isMigrated || s.needsBackup == isMigrated {
					t.Errorf("migrated: %t; the file must change with the first write, and not before", isMigrated)
				}
				if err := s.Flush(); err != nil {
					t.Fatal(err)
				}
				s.Close()
				if !bytes.Equal(old, pinned.Read(t, backup)) {
					t.Error("the backup is not the old file")
				}
			}
		})
	}
}

func TestFailedBackupLeavesTheStoreUnchanged(t *testing.T) {
	path, _ := storeOf040(t)
	old := pinned.Read(t, path)
	if err := os.MkdirAll(filepath.Join(filepath.Dir(path), backupName, "in the way"), 0o700); err != nil {
		t.Fatal(err)
	}
	s, _, err := Open(filepath.Dir(path))
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if err := s.Flush(); err == nil || !bytes.Equal(old, pinned.Read(t, path)) {
		t.Errorf("got %v, want an error and the old file", err)
	}
}
