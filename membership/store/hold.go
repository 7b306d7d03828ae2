package store

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"haven/cluster"
)

// hold is the content of the file under /run/haven that tells a restarted
// daemon until when the previous daemon was allowed to run groups.
type hold struct {
	Boot  string          `json:"boot_id"`
	Until cluster.Instant `json:"until"`
}

// holdSize is the size to which the content is padded with blanks. Every beat
// overwrites the file in a single write, which a crash of the daemon cannot
// tear.
const holdSize = 256

// HoldFile keeps the newest Hold effect for a restarted daemon of the same
// boot. It is never synced: after a reboot the value means nothing. Not safe
// for concurrent use.
type HoldFile struct {
	path, boot string
	file       *os.File
}

// NewHoldFile returns a HoldFile for path. The first Write creates the file.
func NewHoldFile(path, bootID string) *HoldFile { return &HoldFile{path: path, boot: bootID} }

// Write replaces the file's content. It creates the directory and the file if
// they are missing.
func (h *HoldFile) Write(until cluster.Instant) error {
	b, err := json.Marshal(hold{Boot: h.boot, Until: until})
	if err == nil && len(b) > holdSize {
		err = fmt.Errorf("%d bytes, room for %d", len(b), holdSize)
	}
	if err == nil {
		err = h.open()
	}
	if err == nil {
		b = append(b, bytes.Repeat([]byte(" "), holdSize-len(b))...)
		_, err = h.file.WriteAt(b, 0)
	}
	if err != nil {
		return fmt.Errorf("write hold %s: %w", h.path, err)
	}
	return nil
}

func (h *HoldFile) open() error {
	if h.file != nil {
		if st, err := h.file.Stat(); err == nil && st.Sys().(*syscall.Stat_t).Nlink > 0 {
			return nil
		}
		_ = h.Close()
	}
	open := func() (err error) {
		h.file, err = os.OpenFile(h.path, os.O_WRONLY|os.O_CREATE, 0o600)
		return err
	}
	err := open()
	if os.IsNotExist(err) {
		if err = os.MkdirAll(filepath.Dir(h.path), 0o755); err == nil {
			err = open()
		}
	}
	if err != nil {
		h.file = nil
	}
	return err
}

// Close closes the file and leaves it in place.
func (h *HoldFile) Close() error {
	if h.file == nil {
		return nil
	}
	f := h.file
	h.file = nil
	return f.Close()
}

// ReadHold returns the hold written during this boot. If the file is missing,
// invalid or from another boot, it returns the zero Instant: no hold.
func ReadHold(path, bootID string) cluster.Instant {
	b, err := os.ReadFile(path)
	if err != nil {
		return cluster.Instant{}
	}
	var h hold
	if json.Unmarshal(b[:min(len(b), holdSize)], &h) != nil || h.Boot != bootID || bootID == "" || h.Until.Boot < 0 || h.Until.Raw < 0 {
		return cluster.Instant{}
	}
	return h.Until
}
