package store

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"haven/cluster/protocol"
	"haven/internal/clock"
)

// lease is the content of the file under /run/haven that tells a restarted
// daemon until when the previous daemon was allowed to run groups.
type lease struct {
	Format int           `json:"format"` // protocol.StoreFormat
	Boot   string        `json:"boot_id"`
	Until  clock.Instant `json:"until"`
}

// leaseSize is the size to which the content is padded with blanks. Every heartbeat
// overwrites the file in a single write, which a crash of the daemon cannot
// tear.
const leaseSize = 256

// LeaseFile keeps the newest NodeLease effect for a restarted daemon of the same
// boot. It is never synced: after a reboot the value means nothing. Not safe
// for concurrent use.
type LeaseFile struct {
	path, boot string
	file       *os.File
}

// NewLeaseFile returns a LeaseFile for path. The first Write creates the file.
func NewLeaseFile(path, bootID string) *LeaseFile { return &LeaseFile{path: path, boot: bootID} }

// Write replaces the file's content. It creates the directory and the file if
// they are missing.
func (l *LeaseFile) Write(until clock.Instant) error {
	if err := l.write(until); err != nil {
		return fmt.Errorf("write lease %s: %w", l.path, err)
	}
	return nil
}

func (l *LeaseFile) write(until clock.Instant) error {
	b, err := json.Marshal(lease{Format: protocol.StoreFormat, Boot: l.boot, Until: until})
	if err != nil {
		return err
	}
	if len(b) > leaseSize {
		return fmt.Errorf("%d bytes, room for %d", len(b), leaseSize)
	}
	if err := l.open(); err != nil {
		return err
	}
	b = append(b, bytes.Repeat([]byte(" "), leaseSize-len(b))...)
	_, err = l.file.WriteAt(b, 0)
	return err
}

// open opens the file, unless it is open and has not been deleted.
func (l *LeaseFile) open() error {
	if l.file != nil {
		if st, err := l.file.Stat(); err == nil && st.Sys().(*syscall.Stat_t).Nlink > 0 {
			return nil
		}
		_ = l.Close()
	}
	file, err := os.OpenFile(l.path, os.O_WRONLY|os.O_CREATE, 0o600)
	if os.IsNotExist(err) {
		if err := os.MkdirAll(filepath.Dir(l.path), 0o755); err != nil {
			return err
		}
		file, err = os.OpenFile(l.path, os.O_WRONLY|os.O_CREATE, 0o600)
	}
	if err != nil {
		return err
	}
	l.file = file
	return nil
}

// Close closes the file and leaves it in place.
func (l *LeaseFile) Close() error {
	if l.file == nil {
		return nil
	}
	f := l.file
	l.file = nil
	return f.Close()
}

// ReadLease returns the lease written during this boot. If the file is missing,
// invalid or from another boot, it returns the zero Instant: no lease.
// The lease of a newer format is ignored too.
func ReadLease(path, bootID string) clock.Instant {
	b, err := os.ReadFile(path)
	if err != nil {
		return clock.Instant{}
	}
	var stored lease
	if err := json.Unmarshal(b[:min(len(b), leaseSize)], &stored); err != nil {
		return clock.Instant{}
	}
	sameBoot := bootID != "" && stored.Boot == bootID
	if !sameBoot || stored.Format > protocol.StoreFormat || stored.Until.Boot < 0 || stored.Until.Raw < 0 {
		return clock.Instant{}
	}
	return stored.Until
}
