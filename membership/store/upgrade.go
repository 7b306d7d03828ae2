package store

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"go.etcd.io/bbolt"

	"haven/cluster/protocol"
	"haven/internal/atomicfile"
)

// A store of version 0.3.0 has the same layout as a current one, and the core reads its entries. Open keeps the file
// as a backup, and replaces it by one with the current format number, which version 0.3.0 refuses. After a
// crash at any moment, FileName is one of these two files, and both have the same content.

// legacyFormat is the format of the stores of version 0.3.0.
const legacyFormat = 2

// LegacyFileName is the name of the store's backup from the upgrade from version 0.3.0.
const LegacyFileName = "haven-0.3.0.db"

// IsLegacy reports whether Open or Peek has found a store that version 0.3.0 was the last to use.
func IsLegacy(stored protocol.Stored) bool { return stored.Identity.Format == legacyFormat }

func hasLegacyHeader(tx *bbolt.Tx) bool {
	var header fileHeader
	meta := tx.Bucket(bucketMeta)
	if meta == nil {
		return false
	}
	_, err := getJSON(meta, keyHeader, &header)
	return err == nil && header.Format == legacyFormat
}

// upgrade is called before the file is replaced. A file of version 0.3.0 gets a second name, which needs no disk space.
func (s *Store) upgrade() error {
	if IsLegacy(s.state) {
		s.state.Identity.Format = protocol.StoreFormat
	}
	if !s.legacyFile {
		return nil
	}
	backup := filepath.Join(s.dir, LegacyFileName)
	err := os.Remove(backup) // from an upgrade that was interrupted or rolled back
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = os.Link(s.path, backup)
	}
	if err == nil {
		err = atomicfile.SyncDir(s.dir)
	}
	if err != nil {
		return fmt.Errorf("keep a backup of the store of Haven 0.3.0: %w", err)
	}
	s.legacyFile = false
	return nil
}
