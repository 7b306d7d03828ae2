package store

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"haven/internal/nodefile"
)

// A store of version 0.4.0 has today's layout, and the core reads its entries. Only the file's header must change, so
// that version 0.4.0 cannot misread what this version adds. Open leaves the file as it is, because the core may still
// refuse the content. The first write gives the file a second name, and then replaces it as after a disk error. After a
// power cut at any point, FileName is one of these two files.

// backupName is the name under which the store of version 0.4.0 is kept.
const backupName = "haven-0.4.0.db"

// backUp is called before the file is replaced. The second name needs no disk space.
func (s *Store) backUp() error {
	if !s.needsBackup {
		return nil
	}
	backup := filepath.Join(s.dir, backupName)
	err := os.Remove(backup) // from a migration that was interrupted
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = os.Link(s.path, backup)
	}
	if err == nil {
		err = nodefile.SyncDir(s.dir)
	}
	if err != nil {
		return fmt.Errorf("keep the store of Haven 0.4.0 as %s: %w", backupName, err)
	}
	s.needsBackup = false
	return nil
}

// olderFormatError is ErrOlderFormat with the step to take.
type olderFormatError struct {
	path   string
	format int
}

func (olderFormatError) Unwrap() error { return ErrOlderFormat }

func (e olderFormatError) Error() string {
	return fmt.Sprintf("%s: %v: its format is %d, which this version cannot read; upgrade to Haven 0.4.0 first, as "+
		"/usr/share/doc/haven/how-to/upgrade.md describes under \"From 0.3.0\"", e.path, ErrOlderFormat, e.format)
}
