package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"

	"go.etcd.io/bbolt"
	"golang.org/x/sys/unix"

	"haven/cluster/protocol"
	"haven/internal/nodefile"
)

// Open opens the store in a directory, or creates it, and reads all of it. The directory is made with mode 0700, the
// file with 0600. The directory is locked until Close; a process that dies gives the lock up. Open succeeds on a
// read-only file system; Flush then returns the error. An existing store is not changed before the first write.
//
// Errors: ErrInUse (naming the process if /proc/locks shows it),
// ErrNewerFormat, ErrOlderFormat, ErrDamaged, and file system errors.
func Open(dir string) (*Store, protocol.Stored, error) {
	s := &Store{dir: dir, path: filepath.Join(dir, FileName)}
	if err := s.open(); err != nil {
		s.Close()
		return nil, protocol.Stored{}, fmt.Errorf("open store in %s: %w", dir, err)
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
func Peek(dir, scratch string) (stored protocol.Stored, err error) {
	if !Exists(dir) {
		return stored, nil
	}
	scratch, err = os.MkdirTemp(scratch, "peek")
	if err != nil {
		return stored, err
	}
	defer os.RemoveAll(scratch)
	for range 5 { // a copy that is made during a write may look damaged
		var s *Store
		s, stored, err = openCopy(dir, scratch)
		if err == nil {
			return stored, s.Close()
		}
	}

	if older, ok := errors.AsType[olderFormatError](err); ok {
		older.path = filepath.Join(dir, FileName) // the operator knows the store, not its copy
		return stored, older
	}
	return stored, fmt.Errorf("read a copy of the store in %s: %w", dir, err)
}

// openCopy copies the store in dir to scratch, and opens the copy.
func openCopy(dir, scratch string) (*Store, protocol.Stored, error) {
	content, err := os.ReadFile(filepath.Join(dir, FileName))
	if err != nil {
		return nil, protocol.Stored{}, err
	}
	if err := os.WriteFile(filepath.Join(scratch, FileName), content, 0o600); err != nil {
		return nil, protocol.Stored{}, err
	}
	return Open(scratch)
}

func (s *Store) open() (err error) {
	if err := makeDir(s.dir); err != nil {
		return err
	}
	s.dirInfo, err = os.Stat(s.dir)
	if err != nil {
		return err
	}
	s.lock, err = lockDir(s.dir)
	if err != nil {
		return err
	}
	if _, err := os.Lstat(s.path); errors.Is(err, fs.ErrNotExist) {
		if err := create(s.path, protocol.Stored{}, 0); err != nil {
			return err
		}
	}
	s.db, err = openFile(s.path, false)
	if errors.Is(err, unix.EROFS) {
		s.db, err = openFile(s.path, true)
	}
	if err != nil {
		return err
	}
	err = catchPanics(s.path, func() error {
		return s.db.View(func(tx *bbolt.Tx) (err error) {
			s.state, err = s.read(tx)
			s.count = transactionCount(tx)
			return err
		})
	})
	if err == nil && (s.db.IsReadOnly() || s.needsBackup) {
		_ = s.closeFiles() // the next write replaces the file
	}
	return err
}

// create writes a complete file and renames it into place, so a power cut
// leaves no partial store.
func create(path string, content protocol.Stored, count uint64) error {
	tempPath := filepath.Join(filepath.Dir(path), FileName+".new")
	if err := os.Remove(tempPath); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	db, err := bbolt.Open(tempPath, 0o600, &bbolt.Options{Timeout: lockTimeout})
	if err != nil {
		return err
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		for _, name := range [][]byte{bucketMeta, bucketState, bucketLog, bucketScratch} {
			if _, err := tx.CreateBucket(name); err != nil {
				return err
			}
		}
		if err := putJSON(tx.Bucket(bucketMeta), keyHeader, fileHeader{Format: protocol.StoreFormat}); err != nil {
			return err
		}
		return errors.Join(write(tx, fullWrite(&content), span{}), putCount(tx, count))
	})
	if err := errors.Join(err, db.Close()); err != nil {
		os.Remove(tempPath)
		return err
	}
	if err := os.Rename(tempPath, path); err != nil {
		return err
	}
	return nodefile.SyncDir(filepath.Dir(path))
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
		var errno unix.Errno
		if err != nil && !errors.As(err, &errno) {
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
	err = catchPanics(path, func() error {
		return db.View(func(tx *bbolt.Tx) error {
			if err := checkSize(file, tx); err != nil {
				return err
			}
			return checkMetaPages(file, tx)
		})
	})
	if err != nil {
		closeDB(path, db)
		return nil, err
	}
	return db, nil
}

// checkSize detects a truncated file, before anything reads past its end.
func checkSize(file *os.File, tx *bbolt.Tx) error {
	info, err := file.Stat()
	if err != nil {
		return err
	}
	if info.Size() < tx.Size() {
		return fmt.Errorf("%s: %w: it has %d bytes and should have at least %d", file.Name(), ErrDamaged, info.Size(), tx.Size())
	}
	return nil
}

// transactionIDOffset is where a meta page has the number of its transaction (Meta in bbolt's internal/common).
const transactionIDOffset = 64

// checkMetaPages detects that the newest transaction is lost. bbolt writes its two meta pages in turn, and silently
// uses the older one if the newer one is damaged. The node would then forget a vote or an entry that it has acknowledged.
// A power cut does not cause this, because a meta page's content lies within one sector.
func checkMetaPages(file *os.File, tx *bbolt.Tx) error {
	previous := uint64(tx.ID()) - 1
	offset := int64(previous%2)*int64(tx.DB().Info().PageSize) + transactionIDOffset
	var other [8]byte
	if _, err := file.ReadAt(other[:], offset); err != nil {
		return err
	}
	if binary.NativeEndian.Uint64(other[:]) != previous {
		return fmt.Errorf("%s: %w: a meta page is invalid, so the newest change may be missing", file.Name(), ErrDamaged)
	}
	return nil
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
