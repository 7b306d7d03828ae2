package main

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"haven/cmd/haven/internal/clitest"
	"haven/test/support/machine"
)

// TestDocsExamplesAreValid: every file in etc/examples can be used as it is, once its
// passwords are there.
func TestDocsExamplesAreValid(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	for _, file := range exampleFiles(t) {
		t.Run(filepath.Base(filepath.Dir(file)), func(t *testing.T) {
			verifyExample(t, x, file)
		})
	}
}

// verifyExample checks that haven configure verify accepts a file, once its passwords are there.
func verifyExample(t *testing.T, x *clitest.Fixture, file string) {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	password := filepath.Join(dir, "pass")
	if err := os.WriteFile(password, []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	text = regexp.MustCompile(`password_file = "[^"]*"`).ReplaceAll(text, []byte(`password_file = "`+password+`"`))
	copied := filepath.Join(dir, "haven.toml")
	if err := os.WriteFile(copied, text, 0o600); err != nil {
		t.Fatal(err)
	}
	node := regexp.MustCompile(`(?m)^\[nodes\]\n(\w+) =`).FindSubmatch(text)
	if node == nil {
		t.Fatal("no node")
	}
	out, code := x.Haven(t, "configure", "verify", "--node", string(node[1]), copied)
	if code != 0 && bytes.Contains(text, []byte(`"fence_`)) {
		machine.Need(t, "/usr/sbin/fence_dummy")
	}
	if code != 0 || !strings.Contains(out, "is valid") {
		t.Errorf("exit code %d:\n%s", code, out)
	}
}

func exampleFiles(t *testing.T) []string {
	files, err := filepath.Glob("../../etc/examples/*/haven.toml")
	if err != nil || len(files) < 4 {
		t.Fatalf("found %q, %v", files, err)
	}
	return files
}
