package process

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestWhyNotRunnable: a program that cannot run is reported without running it, with the file at fault
// and the remedy.
func TestWhyNotRunnable(t *testing.T) {
	dir := t.TempDir()
	self, err := os.ReadFile("/proc/self/exe")
	if err != nil {
		t.Fatal(err)
	}
	foreign := append([]byte{}, self...)
	foreign[18], foreign[19] = 22, 0 // e_machine: S/390, with this machine's byte order
	for _, c := range []struct {
		name, text string
		mode       os.FileMode
		where, why string // empty: it can be run; DIR is its directory
	}{
		{"script", "#!/bin/sh -e\nexit 0\n", 0o755, "", ""},
		{"without-a-first-line", "exit 0\n", 0o755, "", ""},
		{"empty", "", 0o755, "", ""},
		{"binary", string(self), 0o755, "", ""},
		{"through-env", "#!/usr/bin/env -S sh -e\n", 0o755, "", ""},
		{"perl", "#!/usr/bin/perl -w\r\n", 0o755, "", ""},
		{"not-executable", "#!/bin/sh\n", 0o644, "DIR/not-executable", "chmod +x DIR/not-executable"},
		{"no-interpreter", "#!/bin/sh_that_is_not_there\n", 0o755, "/bin/sh_that_is_not_there", "in its #! line is missing"},
		{"no-interpreter-in-path", "#!/usr/bin/env nosuchpython -u\n", 0o755, "nosuchpython", "nosuchpython is not in /usr/local/sbin:"},
		{"carriage-returns", "#!/bin/sh\r\nexit 0\r\n", 0o755, "DIR/carriage-returns", "sed -i"},
		{"carriage-returns-behind-an-argument", "#!/bin/sh -e\r\n", 0o755, "DIR/carriage-returns-behind-an-argument", "sed -i"},
		{"another-machine", string(foreign), 0o755, "DIR/another-machine", "a different architecture (EM_S390"},
	} {
		path := filepath.Join(dir, c.name)
		if err := os.WriteFile(path, []byte(c.text), c.mode); err != nil {
			t.Fatal(err)
		}
		where, why := WhyNotRunnable(path)
		in := strings.NewReplacer("DIR", dir)
		if where != in.Replace(c.where) || (why == "") != (c.why == "") || !strings.Contains(why, in.Replace(c.why)) {
			t.Errorf("%s: got %q, %q", c.name, where, why)
		}
	}
	for path, want := range map[string]string{dir: "not a regular file", filepath.Join(dir, "nowhere"): "was not found on this node"} {
		if where, why := WhyNotRunnable(path); where != path || !strings.Contains(why, want) {
			t.Errorf("%s: got %q, %q", path, where, why)
		}
	}
}
