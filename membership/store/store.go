// Package store keeps a node's part of the cluster's log on its disk, in one
// bbolt file.
//
// Everything given to Save in one call is one transaction: after a crash or a power cut at any moment, the store holds
// either the whole transaction or none of it. Each record carries a checksum, because bbolt does not checksum its data.
package store

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"go.etcd.io/bbolt"

	"haven/cluster/protocol"
)

// FileName is the name of the store's file in the state directory.
const FileName = "haven.db"

var (
	// ErrInUse is returned by Open while another process has the store open.
	ErrInUse = errors.New("state directory is in use by another daemon")
	// ErrNewerFormat is returned by Open for a store of a newer Haven.
	ErrNewerFormat = errors.New("store was written by a newer Haven")
	// ErrOlderFormat is returned by Open for a store of version 0.3.0 or earlier.
	ErrOlderFormat = errors.New("store was written by an older Haven")
	// ErrDamaged is returned for a corrupt file.
	ErrDamaged = errors.New("store is damaged")
	// ErrNotContiguous is returned by Save for entries that do not continue the log: the
	// caller is wrong, not the disk.
	ErrNotContiguous = errors.New("log entries are not consecutive")
)

var (
	bucketMeta    = []byte("about")   // what the file is: key "about"
	bucketState   = []byte("state")   // identity, snapshot, hard state
	bucketLog     = []byte("log")     // index, big-endian → entry
	bucketScratch = []byte("scratch") // for MeasureCommit

	keyHeader    = []byte("about")
	keyIdentity  = []byte("identity")
	keySnapshot  = []byte("snapshot")
	keyHardState = []byte("hard-state")
	keyIntent    = []byte("intent") // absent: none
	keyManifest  = []byte("shape")
	keyCount     = []byte("count") // number of transactions; survives rewrites of the file
)

// stateKeys are the records of raft and the core. Any of them may be absent.
var stateKeys = [][]byte{keyIdentity, keySnapshot, keyHardState}

// fileHeader is the file's header. It is written when the file is created.
type fileHeader struct {
	Format int `json:"format"`
}

// Store is an open store. Its methods may be called from one goroutine at a time.
type Store struct {
	dir     string
	path    string
	dirInfo fs.FileInfo // the directory as it was found

	lock *os.File
	db   *bbolt.DB // nil: the file is behind state

	state       protocol.Stored   // everything passed to Save, written or not
	unarchived  []protocol.Stored // old stores not yet written to their own files
	count       uint64            // of transactions
	copy        bootCopy
	needsBackup bool // the file is still that of version 0.4.0; see migration.go
}

// read validates all records and returns copies of them.
func (s *Store) read(tx *bbolt.Tx) (protocol.Stored, error) {
	if err := s.checkLayout(tx); err != nil {
		return protocol.Stored{}, err
	}
	var stored protocol.Stored
	state := tx.Bucket(bucketState)
	if _, err := getJSON(state, keyIdentity, &stored.Identity); err != nil {
		return protocol.Stored{}, s.damagedError("identity", err)
	}
	if stored.Identity.Format > protocol.StoreFormat {
		return protocol.Stored{}, s.newerFormatError(stored.Identity.Format)
	}
	if _, err := getJSON(state, keyIntent, &stored.Intent); err != nil {
		return protocol.Stored{}, s.damagedError("intent", err)
	}
	var err error
	stored.Snapshot, _, err = get(state, keySnapshot)
	if err != nil {
		return protocol.Stored{}, s.damagedError("snapshot", err)
	}
	stored.HardState, _, err = get(state, keyHardState)
	if err != nil {
		return protocol.Stored{}, s.damagedError("hard state", err)
	}
	stored.Entries, err = s.readLog(tx)
	if err != nil {
		return protocol.Stored{}, err
	}
	want, ok, err := get(tx.Bucket(bucketMeta), keyManifest)
	if err != nil || !ok || !bytes.Equal(want, manifest(tx, spanOf(stored.Entries))) {
		return protocol.Stored{}, s.damagedError("list of records", errors.Join(err, errors.New("records are missing or unexpected")))
	}
	return stored, nil
}

// checkLayout reads the format before all else. A newer format may have other buckets, and must not count as damaged:
// the daemon would replace the file.
func (s *Store) checkLayout(tx *bbolt.Tx) error {
	if header := tx.Bucket(bucketMeta); header != nil {
		var decoded fileHeader
		found, err := getJSON(header, keyHeader, &decoded)
		if decoded.Format > protocol.StoreFormat {
			return s.newerFormatError(decoded.Format)
		}
		if !found {
			err = errors.Join(err, errors.New("missing"))
		}
		if err != nil {
			return s.damagedError("file header", err)
		}
		if decoded.Format < protocol.StoreFormat040 {
			return olderFormatError{path: s.path, format: decoded.Format}
		}
		s.needsBackup = decoded.Format == protocol.StoreFormat040
	}
	for _, name := range [][]byte{bucketMeta, bucketState, bucketLog, bucketScratch} {
		if tx.Bucket(name) == nil {
			return s.damagedError("file", fmt.Errorf("bucket %s is missing", name))
		}
	}
	return nil
}

func (s *Store) newerFormatError(format int) error {
	return fmt.Errorf("%s: %w: its format is %d, but this version supports up to %d; install the version that wrote it",
		s.path, ErrNewerFormat, format, protocol.StoreFormat)
}

// readLog returns the entries of the log, and checks that there is no gap.
func (s *Store) readLog(tx *bbolt.Tx) (entries []protocol.Entry, err error) {
	var last uint64
	c := tx.Bucket(bucketLog).Cursor()
	for k, v := c.First(); k != nil; k, v = c.Next() {
		if len(k) != 8 {
			return nil, s.damagedError("log", fmt.Errorf("key of %d bytes", len(k)))
		}
		index := binary.BigEndian.Uint64(k)
		data, err := verifyChecksum(v)
		if err != nil {
			return nil, s.damagedError(fmt.Sprintf("log entry %d", index), err)
		}
		if last != 0 && index != last+1 {
			return nil, s.damagedError("log", fmt.Errorf("entry %d is followed by %d", last, index))
		}
		last = index
		entries = append(entries, protocol.Entry{Index: index, Data: data})
	}
	return entries, nil
}

func (s *Store) damagedError(what string, err error) error {
	return fmt.Errorf("%s: %w: %s: %w", s.path, ErrDamaged, what, err)
}

// MeasureCommit does n tiny commits and returns the 99th percentile
// of their duration.
func (s *Store) MeasureCommit(n int) (p99 time.Duration, err error) {
	if n < 1 {
		return 0, fmt.Errorf("measure store %s: %d commits", s.path, n)
	}
	if err := s.Flush(); err != nil {
		return 0, err
	}
	times := make([]time.Duration, n)
	for i := range times {
		begin := time.Now()
		err := catchPanics(s.path, func() error {
			return s.db.Update(func(tx *bbolt.Tx) error {
				return tx.Bucket(bucketScratch).Put([]byte("n"), indexKey(uint64(i)))
			})
		})
		if err != nil {
			return 0, fmt.Errorf("measure store %s: %w", s.path, err)
		}
		times[i] = time.Since(begin)
	}
	slices.Sort(times)
	return times[(99*n+99)/100-1], nil
}

// Close closes and unlocks the store. It may be called more than once.
func (s *Store) Close() error {
	s.copy.close()
	if err := s.closeFiles(); err != nil {
		return fmt.Errorf("close store %s: %w", s.path, err)
	}
	return nil
}

// closeFiles closes the files, so that the file system can be unmounted and
// repaired.
func (s *Store) closeFiles() error {
	var err error
	if s.db != nil {
		err = catchPanics(s.path, s.db.Close)
		s.db = nil
	}
	if s.lock != nil {
		err = errors.Join(err, s.lock.Close())
		s.lock = nil
	}
	return err
}
