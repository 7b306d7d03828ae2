package limitedfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"haven/test/support/capped"
)

func TestRead(t *testing.T) {
	path := filepath.Join(t.TempDir(), "fstab")
	if _, err := Read(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing file: %v", err)
	}
	if err := os.WriteFile(path, make([]byte, MaxSize), 0o600); err != nil {
		t.Fatal(err)
	}
	if content, err := Read(path); err != nil || len(content) != MaxSize {
		t.Errorf("the largest file: %d bytes, %v", len(content), err)
	}
}

func TestEndlessFileIsRefused(t *testing.T) {
	capped.Run(t, func() {
		if _, err := Read("/dev/zero"); !strings.Contains(fmt.Sprint(err), "/dev/zero is longer than") {
			t.Errorf("got %v", err)
		}
	})
}
