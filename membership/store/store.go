// Package store keeps a node's part of the cluster's log on its disk, in one
// bbolt file.
//
// Everything given to Save in one call is one transaction: after a crash or a
// power cut at any moment, the store holds all of it or nothing of it. Each
// record carries a checksum, because bbolt does not checksum its data.
package store

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"time"

	"go.etcd.io/bbolt"
	"golang.org/x/sys/unix"

	"haven/cluster"
)

// FileName is the name of the store's file in the state directory.
const FileName = "haven.db"

var (
	// ErrInUse is returned by Open while another process has the store open.
	ErrInUse = errors.New("state directory is in use by another daemon")
	// ErrNewerFormat is returned by Open for a store of a newer Haven.
	ErrNewerFormat = errors.New("store was written by a newer Haven")
	// ErrDamaged is returned for a corrupt file.
	ErrDamaged = errors.New("store is damaged")
	// ErrNotContiguous is returned by Save for entries that do not continue the log: the
	// caller is wrong, not the disk.
	ErrNotContiguous = errors.New("entries do not follow")
)

var (
	bucketAbout   = []byte("about")   // what the file is: key "about"
	bucketState   = []byte("state")   // identity, snapshot, hard state
	bucketLog     = []byte("log")     // index, big-endian → entry
	bucketScratch = []byte("scratch") // for MeasureCommit

	keyAbout     = []byte("about")
	keyIdentity  = []byte("identity")
	keySnapshot  = []byte("snapshot")
	keyHardState = []byte("hard-state")
	keyIntent    = []byte("intent") // absent: none
	keyShape     = []byte("shape")
	keyCount     = []byte("count") // number of transactions; survives rewrites of the file
)

// stateKeys are the records of raft and the core. Any of them may be absent.
var stateKeys = [][]byte{keyIdentity, keySnapshot, keyHardState}

// about is the file's header. It is written when the file is created,
// and when its format changes.
type about struct {
	Format int `json:"format"`
}

// Store is an open store. Its methods may be called from one goroutine at a time.
type Store struct {
	dir  string
	path string
	home fs.FileInfo // the directory as it was found

	lock *os.File
	db   *bbolt.DB // nil: the file is behind held

	state      cluster.Stored   // everything passed to Save, written or not
	unarchived []cluster.Stored // old stores not yet written to their own files
	count      uint64           // of transactions
	copy       bootCopy
}

// Open opens the store in a directory, or creates it, and reads all
// of it. The directory is made with mode 0700, the file with 0600. It is
// locked until Close; a process that dies gives the lock up. Open succeeds on
// a read-only file system; Flush then returns the error.
//
// Errors: ErrInUse (naming the process if /proc/locks shows it),
// ErrNewerFormat, ErrDamaged, and file system errors.
func Open(dir string) (*Store, cluster.Stored, error) {
	s := &Store{dir: dir, path: filepath.Join(dir, FileName)}
	if err := s.open(); err != nil {
		s.Close()
		return nil, cluster.Stored{}, fmt.Errorf("open store in %s: %w", dir, err)
	}
	stored := s.state
	stored.Entries = slices.Clone(stored.Entries) // the store modifies its own slice
	return s, stored, nil
}

// Exists reports whether a directory has a store, or may have one that cannot be seen now.
func Exists(dir string) bool {
	_, err := os.Lstat(filepath.Join(dir, FileName))
	return !errors.Is(err, fs.ErrNotExist)
}

// Peek returns what Open would, while a daemon has the store open. It opens a copy, which it makes
// below scratch and removes again. Its errors are those of Open, except for ErrInUse.
func Peek(dir, scratch string) (stored cluster.Stored, err error) {
	if !Exists(dir) {
		return stored, nil
	}
	if scratch, err = os.MkdirTemp(scratch, "peek"); err != nil {
		return stored, err
	}
	defer os.RemoveAll(scratch)
	for range 5 { // a copy that is made during a write may look damaged
		var content []byte
		if content, err = os.ReadFile(filepath.Join(dir, FileName)); err == nil {
			err = os.WriteFile(filepath.Join(scratch, FileName), content, 0o600)
		}
		var s *Store
		if err == nil {
			s, stored, err = Open(scratch)
		}
		if err == nil {
			return stored, s.Close()
		}
	}
	return stored, fmt.Errorf("read a copy of the store in %s: %w", dir, err)
}

func (s *Store) open() (err error) {
	if err := makeDir(s.dir); err != nil {
		return err
	}
	if s.home, err = os.Stat(s.dir); err != nil {
		return err
	}
	if s.lock, err = lockDir(s.dir); err != nil {
		return err
	}
	if _, err := os.Lstat(s.path); errors.Is(err, fs.ErrNotExist) {
		if err := create(s.path, cluster.Stored{}, 0); err != nil {
			return err
		}
	}
	if s.db, err = openFile(s.path, false); errors.Is(err, unix.EROFS) {
		s.db, err = openFile(s.path, true)
	}
	if err != nil {
		return err
	}
	err = catchPanics(s.path, func() error {
		return s.db.View(func(tx *bbolt.Tx) (err error) {
			s.state, err = s.read(tx)
			s.count = countOf(tx)
			return err
		})
	})
	if err == nil && s.db.IsReadOnly() {
		_ = s.closeFiles()
	}
	return err
}

// create writes a complete file and renames it into place, so a power cut
// leaves no partial store.
func create(path string, content cluster.Stored, count uint64) error {
	fresh := filepath.Join(filepath.Dir(path), FileName+".new")
	if err := os.Remove(fresh); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	db, err := bbolt.Open(fresh, 0o600, &bbolt.Options{Timeout: lockTimeout})
	if err != nil {
		return err
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		for _, name := range [][]byte{bucketAbout, bucketState, bucketLog, bucketScratch} {
			if _, err := tx.CreateBucket(name); err != nil {
				return err
			}
		}
		if err := putJSON(tx.Bucket(bucketAbout), keyAbout, about{Format: cluster.StoreFormat}); err != nil {
			return err
		}
		return errors.Join(write(tx, fullWrite(&content), span{}), putCount(tx, count))
	})
	if err := errors.Join(err, db.Close()); err != nil {
		os.Remove(fresh)
		return err
	}
	if err := os.Rename(fresh, path); err != nil {
		return err
	}
	return syncDir(filepath.Dir(path))
}

// openFile opens the bbolt file. bbolt panics, or reads past the end of its
// mapping, on some damaged files.
func openFile(path string, readOnly bool) (db *bbolt.DB, err error) {
	var file *os.File
	err = catchPanics(path, func() (err error) {
		db, err = bbolt.Open(path, 0o600, &bbolt.Options{
			Timeout: lockTimeout, ReadOnly: readOnly,
			OpenFile: func(name string, flag int, mode os.FileMode) (*os.File, error) {
				f, err := os.OpenFile(name, flag&^os.O_CREATE, mode)
				file = f
				return f, err
			},
		})
		var refused unix.Errno
		if err != nil && !errors.As(err, &refused) {
			return fmt.Errorf("%s: %w: %w", path, ErrDamaged, err)
		}
		return err
	})
	if err != nil && file != nil {
		// After a panic bbolt keeps the file, and its mapping keeps the lock.
		_ = unix.Flock(int(file.Fd()), unix.LOCK_UN)
		file.Close()
	}
	if err != nil {
		return nil, err
	}
	// Detect a truncated file before reading past its end.
	err = catchPanics(path, func() error {
		return db.View(func(tx *bbolt.Tx) error {
			info, err := os.Stat(path)
			if err != nil {
				return err
			}
			if info.Size() < tx.Size() {
				return fmt.Errorf("%s: %w: it has %d bytes and should have at least %d", path, ErrDamaged, info.Size(), tx.Size())
			}
			return nil
		})
	})
	if err != nil {
		closeDB(path, db)
		return nil, err
	}
	return db, nil
}

// closeDB closes a file that may be damaged.
func closeDB(path string, db *bbolt.DB) {
	_ = catchPanics(path, db.Close)
}

// catchPanics turns panics and faults of f, which come from damaged files, into errors.
func catchPanics(path string, f func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%s: %w: %v", path, ErrDamaged, r)
		}
	}()
	return f()
}

// read checks everything and returns copies.
func (s *Store) read(tx *bbolt.Tx) (cluster.Stored, error) {
	if err := s.checkLayout(tx); err != nil {
		return cluster.Stored{}, err
	}
	var stored cluster.Stored
	state := tx.Bucket(bucketState)
	if _, err := getJSON(state, keyIdentity, &stored.Identity); err != nil {
		return cluster.Stored{}, s.damaged("identity", err)
	}
	if stored.Identity.Format > cluster.StoreFormat {
		return cluster.Stored{}, s.newer(stored.Identity.Format)
	}
	if _, err := getJSON(state, keyIntent, &stored.Intent); err != nil {
		return cluster.Stored{}, s.damaged("intent", err)
	}
	var err error
	if stored.Snapshot, _, err = get(state, keySnapshot); err != nil {
		return cluster.Stored{}, s.damaged("snapshot", err)
	}
	if stored.HardState, _, err = get(state, keyHardState); err != nil {
		return cluster.Stored{}, s.damaged("hard state", err)
	}
	if stored.Entries, err = s.readLog(tx); err != nil {
		return cluster.Stored{}, err
	}
	if want, ok, err := get(tx.Bucket(bucketAbout), keyShape); err != nil || !ok || !bytes.Equal(want, shape(tx, spanOf(stored.Entries))) {
		return cluster.Stored{}, s.damaged("list of records", errors.Join(err, errors.New("something is missing or was added")))
	}
	return stored, nil
}

// checkLayout reads the format before all else. A newer one may have other buckets, and must not
// count as damaged: the daemon would replace the file.
func (s *Store) checkLayout(tx *bbolt.Tx) error {
	if header := tx.Bucket(bucketAbout); header != nil {
		var what about
		if ok, err := getJSON(header, keyAbout, &what); what.Format > cluster.StoreFormat {
			return s.newer(what.Format)
		} else if err != nil || !ok {
			return s.damaged("file header", errors.Join(err, missing(ok)))
		}
	}
	for _, name := range [][]byte{bucketAbout, bucketState, bucketLog, bucketScratch} {
		if tx.Bucket(name) == nil {
			return s.damaged("file", fmt.Errorf("bucket %s is missing", name))
		}
	}
	return nil
}

func (s *Store) newer(format int) error {
	return fmt.Errorf("%s: %w: its format is %d, this program knows up to %d; "+
		"start the Haven that wrote it (or a newer one), or move the directory away to come back as a new node",
		s.path, ErrNewerFormat, format, cluster.StoreFormat)
}

// readLog returns the entries of the log, and checks that there is no gap.
func (s *Store) readLog(tx *bbolt.Tx) (entries []cluster.Entry, err error) {
	var last uint64
	c := tx.Bucket(bucketLog).Cursor()
	for k, v := c.First(); k != nil; k, v = c.Next() {
		if len(k) != 8 {
			return nil, s.damaged("log", fmt.Errorf("key of %d bytes", len(k)))
		}
		index := binary.BigEndian.Uint64(k)
		data, err := unseal(v)
		if err != nil {
			return nil, s.damaged(fmt.Sprintf("log entry %d", index), err)
		}
		if last != 0 && index != last+1 {
			return nil, s.damaged("log", fmt.Errorf("entry %d is followed by %d", last, index))
		}
		last = index
		entries = append(entries, cluster.Entry{Index: index, Data: data})
	}
	return entries, nil
}

func (s *Store) damaged(what string, err error) error {
	return fmt.Errorf("%s: %w: %s: %w; move the directory away to come back as a new node, or restore it from a copy taken while the daemon was stopped",
		s.path, ErrDamaged, what, err)
}

func missing(ok bool) error {
	if ok {
		return nil
	}
	return errors.New("missing")
}

// span is the first and the last index of the log; zero for an empty log.
//
// It is stored separately instead of being read with a cursor: a bbolt cursor moved
// in a transaction that deletes skips keys, and Cursor.Last of v1.5.0 never
// returns when all keys of a bucket of several pages were deleted in it.
type span struct{ first, last uint64 }

func (l span) empty() bool { return l.first == 0 }

func spanOf(entries []cluster.Entry) span {
	if len(entries) == 0 {
		return span{}
	}
	return span{entries[0].Index, entries[len(entries)-1].Index}
}

// write applies w. stored is the current span of the log.
func write(tx *bbolt.Tx, w cluster.Store, stored span) error {
	state := tx.Bucket(bucketState)
	if w.Reset {
		stored = span{}
		if err := tx.DeleteBucket(bucketLog); err != nil {
			return err
		}
		if _, err := tx.CreateBucket(bucketLog); err != nil {
			return err
		}
		for _, key := range [][]byte{keySnapshot, keyHardState} {
			if err := state.Delete(key); err != nil {
				return err
			}
		}
	}
	if w.Identity != nil {
		if err := putJSON(state, keyIdentity, w.Identity); err != nil {
			return err
		}
	}
	switch {
	case w.Intent == nil:
	case *w.Intent == (cluster.Intent{}):
		if err := state.Delete(keyIntent); err != nil {
			return err
		}
	default:
		if err := putJSON(state, keyIntent, w.Intent); err != nil {
			return err
		}
	}
	if w.Snapshot != nil {
		if err := state.Put(keySnapshot, seal(w.Snapshot)); err != nil {
			return err
		}
	}
	if w.HardState != nil {
		if err := state.Put(keyHardState, seal(w.HardState)); err != nil {
			return err
		}
	}
	stored, err := writeLog(tx.Bucket(bucketLog), w, stored)
	if err != nil {
		return err
	}
	return tx.Bucket(bucketAbout).Put(keyShape, seal(shape(tx, stored)))
}

// writeLog replaces the log from the first new entry on, then compacts it.
func writeLog(log *bbolt.Bucket, w cluster.Store, stored span) (span, error) {
	if len(w.Entries) > 0 {
		first, last := w.Entries[0].Index, w.Entries[len(w.Entries)-1].Index
		if !stored.empty() {
			if err := remove(log, max(first, stored.first), stored.last); err != nil {
				return span{}, err
			}
		}
		for _, e := range w.Entries {
			if err := log.Put(indexKey(e.Index), seal(e.Data)); err != nil {
				return span{}, err
			}
		}
		if stored.empty() || first < stored.first {
			stored.first = first
		}
		stored.last = last
	}
	if stored.empty() || w.Compact < stored.first {
		return stored, nil
	}
	if err := remove(log, stored.first, min(w.Compact, stored.last)); err != nil {
		return span{}, err
	}
	if w.Compact >= stored.last {
		return span{}, nil
	}
	stored.first = w.Compact + 1
	return stored, nil
}

// remove deletes the entries from one index to another, both included.
func remove(log *bbolt.Bucket, from, to uint64) error {
	for i := from; i <= to; i++ {
		if err := log.Delete(indexKey(i)); err != nil {
			return err
		}
	}
	return nil
}

// shape summarises the records: the checksum of each record of the state and
// what the log spans. It is stored with each transaction, so that a record
// lost with a damaged page is detected.
func shape(tx *bbolt.Tx, log span) []byte {
	var b []byte
	state := tx.Bucket(bucketState)
	for _, key := range stateKeys {
		v := state.Get(key)
		b = append(b, byte(min(len(v), 1)))
		b = append(b, v[:min(len(v), 4)]...)
	}
	if v := state.Get(keyIntent); v != nil {
		b = append(b, v[:min(len(v), 4)]...)
	}
	b = append(b, indexKey(log.first)...)
	return append(b, indexKey(log.last)...)
}

func indexKey(index uint64) []byte { return binary.BigEndian.AppendUint64(nil, index) }

// MeasureCommit does n tiny commits and returns the 99th percentile
// of their duration.
func (s *Store) MeasureCommit(n int) (p99 time.Duration, err error) {
	if n < 1 || s.db == nil {
		return 0, fmt.Errorf("measure store %s: %d commits, writable: %t", s.path, n, s.db != nil)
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

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// seal puts a checksum before the data.
func seal(data []byte) []byte {
	b := binary.BigEndian.AppendUint32(make([]byte, 0, 4+len(data)), crc32.Checksum(data, castagnoli))
	return append(b, data...)
}

// unseal returns a copy of the data.
func unseal(b []byte) ([]byte, error) {
	if len(b) < 4 || binary.BigEndian.Uint32(b) != crc32.Checksum(b[4:], castagnoli) {
		return nil, errors.New("checksum is wrong")
	}
	return slices.Concat([]byte{}, b[4:]), nil
}

func get(b *bbolt.Bucket, key []byte) (data []byte, ok bool, err error) {
	v := b.Get(key)
	if v == nil {
		return nil, false, nil
	}
	data, err = unseal(v)
	return data, err == nil, err
}

func getJSON(b *bbolt.Bucket, key []byte, into any) (bool, error) {
	data, ok, err := get(b, key)
	if err != nil || !ok {
		return false, err
	}
	return true, json.Unmarshal(data, into)
}

func putCount(tx *bbolt.Tx, count uint64) error {
	return tx.Bucket(bucketAbout).Put(keyCount, seal(indexKey(count)))
}

// countOf returns the number of transactions, or 0 if that record is damaged.
func countOf(tx *bbolt.Tx) uint64 {
	if about := tx.Bucket(bucketAbout); about != nil {
		if b, _, _ := get(about, keyCount); len(b) == 8 {
			return binary.BigEndian.Uint64(b)
		}
	}
	return 0
}

func putJSON(b *bbolt.Bucket, key []byte, from any) error {
	data, err := json.Marshal(from)
	if err != nil {
		return err
	}
	return b.Put(key, seal(data))
}
