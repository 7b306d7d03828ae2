package datadir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestReadFileTakesOnlyRegularFiles(t *testing.T) {
	dir := t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	if err := errors.Join(os.WriteFile(at("file"), []byte("text"), 0o600), os.Symlink("file", at("link")), os.Symlink("/dev/zero", at("device")),
		syscall.Mkfifo(at("pipe"), 0o600), os.WriteFile(at("long"), nil, 0o600), os.Truncate(at("long"), maxFileSize+1)); err != nil {
		t.Fatal(err)
	}
	if text, err := ReadFile(at("link")); string(text) != "text" || err != nil {
		t.Errorf("a link to a file: %q, %v", text, err)
	}
	for _, name := range []string{"device", "pipe", "long", ".", "missing"} {
		if _, err := ReadFile(at(name)); err == nil || errors.Is(err, fs.ErrNotExist) != (name == "missing") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
