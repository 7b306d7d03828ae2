package config_test

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"haven/config"
)

func TestReadSecret(t *testing.T) {
	dir := t.TempDir()
	file := func(name, text string, mode os.FileMode) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(path, mode); err != nil {
			t.Fatal(err)
		}
		return path
	}
	pipe := filepath.Join(dir, "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{file("own", "x y\n", 0o600), file("group", "x y", 0o640), file("crlf", "x y\r\n", 0o400)} {
		if s, err := config.ReadSecret(path); s != "x y" || err != nil {
			t.Errorf("%s: %q, %v", path, s, err)
		}
	}
	for path, want := range map[string]string{
		file("others", "x", 0o644):                     "mode 0644 lets others read or change it; run: chmod 600 ",
		file("world", "x", 0o604):                      "mode 0604",
		file("written", "x", 0o620):                    "mode 0620",
		file("empty", "\n", 0o600):                     "it is empty",
		file("lines", "x\naction=on\n", 0o600):         "more than one line",
		file("long", strings.Repeat("x", 5000), 0o600): "longer than 4096 bytes",
		filepath.Join(dir, "missing"):                  "no such file",
		dir:                                            "not a regular file",
		pipe:                                           "not a regular file",
		"relative":                                     "the path must be absolute",
	} {
		if s, err := config.ReadSecret(path); err == nil || s != "" || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), path) {
			t.Errorf("%s: %q, %v; want %q", path, s, err, want)
		}
	}
}
