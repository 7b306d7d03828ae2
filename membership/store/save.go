package store

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.etcd.io/bbolt"

	"haven/cluster/protocol"
)

// Save writes one Store effect. When it returns nil, this and all earlier
// effects are on stable storage, each written atomically.
//
// After an error the store keeps the data in memory, and Save or Flush write
// it as soon as the disk allows. Until then the file holds some earlier
// state. Only with ErrNotContiguous is the effect discarded.
func (s *Store) Save(w protocol.Store) error {
	if err := checkContiguous(w, spanOf(s.state.Entries)); err != nil {
		return fmt.Errorf("save to store %s: %w", s.path, err)
	}
	if w.Aside {
		old := s.state
		old.Entries = slices.Clone(old.Entries)
		s.unarchived = append(s.unarchived, old)
	}
	before := spanOf(s.state.Entries)
	applyInMemory(&s.state, w)
	s.count++
	if s.db == nil {
		return s.Flush()
	}
	err := s.writeArchives()
	if err == nil {
		err = catchPanics(s.path, func() error {
			return s.db.Update(func(tx *bbolt.Tx) error {
				return errors.Join(write(tx, w, before), putCount(tx, s.count))
			})
		})
	}
	if err != nil {
		// After a write error it is unknown which pages reached the disk, and the
		// kernel does not retry them. Rewrite the whole file.
		_ = s.closeFiles()
		return s.Flush()
	}
	s.appendToCopy(w)
	return nil
}

// Flush rewrites the file if it is behind the state in memory. That needs
// disk space for a second file, which the reserve provides.
func (s *Store) Flush() error {
	if s.db != nil {
		return nil
	}
	s.freeReserve()
	if err := s.rewrite(); err != nil {
		_ = s.closeFiles()
		return fmt.Errorf("write store %s: %w", s.path, err)
	}
	s.rewriteCopy()
	return nil
}

func (s *Store) rewrite() (err error) {
	dirInfo, err := os.Stat(s.dir)
	if err != nil {
		return err
	}
	if _, err := os.Lstat(s.path); errors.Is(err, fs.ErrNotExist) && !os.SameFile(dirInfo, s.dirInfo) {
		return fmt.Errorf("%s is a different directory than before and has no store: is its file system mounted?", s.dir)
	}
	s.lock, err = lockDir(s.dir)
	if err != nil {
		return err
	}
	if err := s.writeArchives(); err != nil {
		return err
	}
	if err := s.backUp(); err != nil {
		return err
	}
	if err := create(s.path, s.state, s.count); err != nil {
		return err
	}
	s.dirInfo = dirInfo
	s.db, err = openFile(s.path, false)
	return err
}

// checkContiguous returns ErrNotContiguous unless the entries of w are consecutive and continue
// the log.
func checkContiguous(w protocol.Store, log span) error {
	if len(w.Entries) == 0 {
		return nil
	}
	first := w.Entries[0].Index
	for i, e := range w.Entries {
		if e.Index != first+uint64(i) || e.Index == 0 {
			return fmt.Errorf("%w: %d comes after %d", ErrNotContiguous, e.Index, first+uint64(i)-1)
		}
	}
	if !w.Reset && !log.empty() && first > log.last+1 {
		return fmt.Errorf("%w: the log ends at %d, and %d would leave a hole", ErrNotContiguous, log.last, first)
	}
	return nil
}

// applyInMemory applies w in memory, as write does in the file.
func applyInMemory(stored *protocol.Stored, w protocol.Store) {
	if w.Reset {
		stored.Snapshot = nil
		stored.HardState = nil
		stored.Entries = nil
	}
	if w.Identity != nil {
		stored.Identity = *w.Identity
	}
	if w.Intent != nil {
		stored.Intent = *w.Intent
	}
	if w.Snapshot != nil {
		stored.Snapshot = w.Snapshot
	}
	if w.HardState != nil {
		stored.HardState = w.HardState
	}
	countBefore := func(index uint64) int { // counts the entries before index
		if log := spanOf(stored.Entries); !log.empty() && index > log.first {
			return int(min(index-log.first, uint64(len(stored.Entries))))
		}
		return 0
	}
	if len(w.Entries) > 0 {
		stored.Entries = append(stored.Entries[:countBefore(w.Entries[0].Index)], w.Entries...)
	}
	compacted := countBefore(w.Compact + 1)
	clear(stored.Entries[:compacted])
	stored.Entries = stored.Entries[compacted:]
}

// fullWrite returns the effect that fills an empty store with st.
func fullWrite(st *protocol.Stored) protocol.Store {
	w := protocol.Store{Snapshot: st.Snapshot, HardState: st.HardState, Entries: st.Entries, Intent: &st.Intent}
	if st.Identity != (protocol.Identity{}) {
		w.Identity = &st.Identity
	}
	return w
}

// maxArchives is how many archives are kept; the oldest go first.
const maxArchives = 16

// writeArchives writes each store that is to be archived into a file under its lineage's name.
func (s *Store) writeArchives() error {
	for len(s.unarchived) > 0 {
		lineage := s.unarchived[0].Identity.Lineage
		if lineage == "" {
			lineage = "none"
		}
		name := fmt.Sprintf("aside-%s-%s.db", filepath.Base(lineage), time.Now().UTC().Format("20060102T150405.000000Z"))
		if err := create(filepath.Join(s.dir, name), s.unarchived[0], 0); err != nil {
			return fmt.Errorf("move the store aside: %w", err)
		}
		s.pruneArchives()
		s.unarchived = s.unarchived[1:]
	}
	return nil
}

// pruneArchives keeps a lineage that forks again and again from filling the disk.
func (s *Store) pruneArchives() {
	copies, _ := filepath.Glob(filepath.Join(s.dir, "aside-*.db"))
	timestamp := func(name string) string { return name[strings.LastIndexByte(name, '-')+1:] }
	slices.SortFunc(copies, func(a, b string) int { return strings.Compare(timestamp(a), timestamp(b)) })
	for _, name := range copies[:max(0, len(copies)-maxArchives)] {
		os.Remove(name)
	}
}
