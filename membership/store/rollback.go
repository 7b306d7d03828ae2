package store

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"haven/cluster/protocol"
)

// bootCopy is a copy of the store in /run, which survives a restart of the daemon but not a reboot. The copy detects
// and undoes the restore of an old backup on a running machine. The file is a list of transactions; the first holds all
// earlier state.
type bootCopy struct {
	path, boot string
	file       *os.File // nil: the copy must be rewritten
}

// transaction is a Store effect that has reached the disk.
type transaction struct {
	Boot  string         `json:"boot"`
	Count uint64         `json:"count"`
	Store protocol.Store `json:"store"`
}

// RecoverRollback compares the store with the copy that a daemon of the same boot left at path, and returns the store's
// content. If the store was rolled back, or replaced by another node's, the copy replaces the store and restored is
// true; the other node's store is archived. An empty store is left alone: an operator moved the old one away. From then
// on the copy is kept up to date.
//
// It returns the file system's error if the store cannot be written.
func (s *Store) RecoverRollback(path, boot string) (stored protocol.Stored, restored bool, err error) {
	s.copy = bootCopy{path: path, boot: boot}
	copied, count := s.copy.read()
	sameNode := copied.Identity.Node == s.state.Identity.Node
	foreign := !sameNode && copied.Identity.Lineage != ""
	rolledBack := sameNode && count > s.count
	if s.state.Identity.Lineage != "" && (foreign || rolledBack) {
		if foreign {
			s.unarchived = append(s.unarchived, s.state)
		}
		s.state = copied
		s.count = count
		restored = true
		if err := s.closeFiles(); err != nil {
			return stored, restored, fmt.Errorf("replace store %s, which is older than what this node has confirmed: %w", s.path, err)
		}
		err = s.Flush()
	} else if s.db != nil {
		s.rewriteCopy()
	}
	stored = s.state
	stored.Entries = append([]protocol.Entry(nil), s.state.Entries...)
	return stored, restored, err
}

// FromCopy returns a store for dir with the content of the copy at path, or nil if no daemon of this boot has left a
// cluster's log in that copy. Use it when Open cannot read the store's file: the copy has everything that was ever
// acknowledged. FromCopy does not touch the disk; the next Save or Flush replaces the file.
func FromCopy(dir, path, boot string) *Store {
	s := &Store{dir: dir, path: filepath.Join(dir, FileName), copy: bootCopy{path: path, boot: boot}}
	s.state, s.count = s.copy.read()
	if s.state.Identity.Lineage == "" {
		return nil
	}
	if format := s.state.Identity.Format; format < protocol.StoreFormat040 || format > protocol.StoreFormat {
		return nil // under this version's file header, neither version could read the content
	}
	return s
}

// read returns the content of the copy; count is 0 if there is no copy from this boot. A transaction torn by a crash is
// skipped: it was never acknowledged.
func (c *bootCopy) read() (stored protocol.Stored, count uint64) {
	f, err := os.Open(c.path)
	if err != nil {
		return stored, 0
	}
	defer f.Close()
	d := json.NewDecoder(f)
	for {
		var t transaction
		if err := d.Decode(&t); err != nil || t.Boot != c.boot {
			return stored, count
		}
		applyInMemory(&stored, t.Store)
		count = t.Count
	}
}

// appendToCopy appends a committed transaction. A snapshot starts a new copy.
func (s *Store) appendToCopy(w protocol.Store) {
	if s.copy.file == nil || w.Snapshot != nil || w.Reset {
		s.rewriteCopy()
		return
	}
	s.copy.add(s.count, w)
}

func (s *Store) rewriteCopy() {
	c := &s.copy
	if c.path == "" {
		return
	}
	c.close()
	tempPath := c.path + ".new"
	var err error
	c.file, err = os.OpenFile(tempPath, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		c.drop()
		return
	}
	c.add(s.count, fullWrite(&s.state))
	if c.file == nil {
		return // add has failed
	}
	if err := os.Rename(tempPath, c.path); err != nil {
		c.drop()
	}
}

// add writes one transaction. On an error it drops the copy, and the next
// transaction retries. A leftover copy is harmless: its count is lower than
// the store's.
func (c *bootCopy) add(count uint64, w protocol.Store) {
	b, err := json.Marshal(transaction{c.boot, count, w})
	if err == nil {
		_, err = c.file.Write(b)
	}
	if err != nil {
		c.drop()
	}
}

func (c *bootCopy) drop() {
	c.close()
	_ = errors.Join(os.Remove(c.path), os.Remove(c.path+".new"))
}

func (c *bootCopy) close() {
	if c.file != nil {
		c.file.Close()
		c.file = nil
	}
}
