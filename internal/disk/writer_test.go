package disk

import (
	"errors"
	"io/fs"
	"path/filepath"
	"testing"
)

func TestWriterKeepsItsChildAndReplacesADeadOne(t *testing.T) {
	var w Writer
	defer w.Close()
	dir := t.TempDir()
	if err := w.TryWrite(dir); err != nil {
		t.Fatal(err)
	}
	first := w.child
	if err := w.TryWrite(filepath.Join(dir, "missing")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a write to a missing directory returned %v", err)
	}
	if w.child != first {
		t.Fatal("the second write has started another process")
	}

	if err := first.cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := w.TryWrite(dir); err == nil {
		t.Error("a dead child has answered")
	}
	if err := w.TryWrite(dir); err != nil {
		t.Errorf("the child was not replaced: %v", err)
	}
}
