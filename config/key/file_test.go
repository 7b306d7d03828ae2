package key

import (
	"bytes"
	"encoding/base64"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"haven/test/support/machine"
)

const (
	one = "AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE="
	two = "AgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgI="
)

func write(t *testing.T, text string, mode os.FileMode) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(path, mode); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestGenerate(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	if err := Generate(path); err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if info.Mode().Perm() != 0o600 || info.Size() != 45 {
		t.Errorf("mode %v, %d bytes", info.Mode(), info.Size())
	}
	k, err := Read(path)
	if err != nil {
		t.Fatal(err)
	}
	if len(k) != 1 || k.IsWitness() {
		t.Errorf("keys %v", k)
	}
	before, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := Generate(path); !errors.Is(err, os.ErrExist) {
		t.Errorf("a key was overwritten: %v", err)
	}
	if after, err := os.ReadFile(path); err != nil || !bytes.Equal(before, after) {
		t.Errorf("the refused call changed the file: %v", err)
	}
	other := path + "2"
	if err := Generate(other); err != nil {
		t.Fatal(err)
	}
	if text, _ := os.ReadFile(other); bytes.Equal(text, before) {
		t.Error("two keys are equal")
	}
	if err := Generate(filepath.Join(path, "x")); err == nil {
		t.Error("Generate accepted a path below a regular file")
	}
}

func TestReadSeveral(t *testing.T) {
	path := write(t, "# new\n"+one+"\n\n  "+two+"\r\n", 0o400)
	k, err := Read(path)
	if err != nil {
		t.Fatal(err)
	}
	if len(k) != 2 || k[0].secret[0] != 1 || k[1].secret[0] != 2 {
		t.Errorf("%v", k)
	}
}

func TestReadRefuses(t *testing.T) {
	short := base64.StdEncoding.EncodeToString(make([]byte, 31))
	for _, c := range []struct {
		name, text string
		mode       os.FileMode
		want       string
	}{
		{"group may read", one, 0o640, "run: chmod 600 "},
		{"others may read", one, 0o604, "run: chmod 600 "},
		{"group may write", one, 0o620, "run: chmod 600 "},
		{"empty", "", 0o600, "the file contains no key"},
		{"comments only", "# none\n", 0o600, "the file contains no key"},
		{"not base64", "secret!\n", 0o600, "line 1 is not base64"},
		{"cut off", one[:40], 0o600, "line 1 has 30 bytes"},
		{"too short", one + "\n" + short + "\n", 0o600, "line 2 has 31 bytes; a key has 32"},
		{"two on a line", one + " " + two, 0o600, "line 1 is not base64"},
		{"twice", one + "\n" + one, 0o600, "line 2 repeats an earlier key"},
		{"zeros", base64.StdEncoding.EncodeToString(make([]byte, 32)), 0o600, "all zeros"},
		{"huge", strings.Repeat("\n", 5000), 0o600, "longer than 4096 bytes"},
		{"trailing bits", one[:42] + "F=", 0o600, "line 1 is not base64"},
	} {
		t.Run(c.name, func(t *testing.T) {
			path := write(t, c.text, c.mode)
			_, err := Read(path)
			if err == nil || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), path) {
				t.Errorf("got %v, want %q and the path", err, c.want)
			}
			if err != nil && strings.Contains(err.Error(), "secret!") {
				t.Error("the error quotes the file")
			}
		})
	}
}

func TestReadNoRegularFile(t *testing.T) {
	dir := t.TempDir()
	if _, err := Read(filepath.Join(dir, "none")); !errors.Is(err, os.ErrNotExist) || !strings.Contains(err.Error(), "haven key generate") {
		t.Errorf("missing: %v", err)
	}
	if err := os.Chmod(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := Read(dir); err == nil || !strings.Contains(err.Error(), "not a regular file") {
		t.Errorf("a directory: %v", err)
	}
	pipe := filepath.Join(dir, "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Read(pipe); err == nil || !strings.Contains(err.Error(), "not a regular file") {
		t.Errorf("a pipe: %v", err)
	}
}

func TestReadOwner(t *testing.T) {
	machine.Require(t, machine.Chown)
	path := write(t, one, 0o600)
	if err := os.Chown(path, 12345, -1); err != nil {
		t.Fatal(err)
	}
	if _, err := Read(path); err == nil || !strings.Contains(err.Error(), "belongs to user 12345") || !strings.Contains(err.Error(), "chown root") {
		t.Errorf("%v", err)
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(one + "\n"))
	f.Add([]byte("# c\n" + one + "\r\n\n" + two))
	f.Add([]byte("AQ==\n\x00"))
	f.Fuzz(func(t *testing.T, text []byte) {
		k, err := Parse(text)
		if (err == nil) == (len(k) == 0) {
			t.Fatalf("%d keys and %v", len(k), err)
		}
		if again, _ := Parse(k.Text()); !slices.Equal(again, k) {
			t.Fatalf("%v is written as %v", k, again)
		}
	})
}
