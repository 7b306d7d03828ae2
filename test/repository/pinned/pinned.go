// Package pinned compares the current code with the samples of released versions, so that
// docs/reference/releases.md stays true. A package keeps its samples in testdata/vX.Y.Z, a folder for each
// version, and reads them in tests whose names begin with TestPinned.
//
// Additions pass, removals and changes fail. If such a test fails, fix the code: the samples of a released
// version never change. `make -C test pin` writes those of the version in internal/version/VERSION, as far as they are new.
// A version that needs maintenance mode for its upgrade deletes the earlier samples of the messages that it no longer
// reads, and keeps those of the stores.
package pinned

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"haven/internal/version"
)

// Writing reports whether `make -C test pin` runs the test.
func Writing() bool { return os.Getenv("HAVEN_PIN") != "" }

// isRelease reports whether this version is a release. What that does not pin, the next one could change unnoticed.
func isRelease() bool { return !strings.Contains(version.Number(), "-") }

// currentFile is the path of a sample of this version.
func currentFile(name string) string {
	number, _, _ := strings.Cut(version.Number(), "-")
	return filepath.Join("testdata", "v"+number, name)
}

// Files returns the paths of the samples that match a pattern, of all versions. There must be one.
func Files(t testing.TB, pattern string) []string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join("testdata", "v[0-9]*", pattern))
	if err != nil || len(paths) == 0 && !Writing() {
		t.Fatalf("there is no sample %s (%v): run make -C test pin", pattern, err)
	}
	return paths
}

// Name is the path of a sample without testdata, such as v0.2.0/haven.toml.
func Name(path string) string { return strings.TrimPrefix(path, "testdata/") }

// Read returns the content of a sample.
func Read(t testing.TB, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// Samples returns the lines of a sample file in all versions. If [Writing], it first writes the current lines
// that no earlier version has to this version's file.
func Samples(t testing.TB, name string, current []string) []string {
	t.Helper()
	read := func(except string) (lines []string) {
		for _, path := range Files(t, name) {
			if path != except {
				lines = append(lines, strings.Split(strings.TrimSuffix(string(Read(t, path)), "\n"), "\n")...)
			}
		}
		return lines
	}
	if own := currentFile(name); Writing() {
		if added := missing(current, read(own)); len(added) > 0 {
			if err := os.MkdirAll(filepath.Dir(own), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(own, []byte(strings.Join(added, "\n")+"\n"), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
	return read("")
}

// Lines checks that every line that a version has pinned in the named file is among the current ones.
func Lines(t testing.TB, name string, current []string) {
	t.Helper()
	reportLost(t, name, missing(Samples(t, name, slices.Sorted(slices.Values(current))), current))
}

// Kinds is Lines for the kinds of a message: a new one fails too, until it is pinned.
func Kinds(t testing.TB, name string, current []string) {
	t.Helper()
	Lines(t, name, current)
	if added := missing(current, Samples(t, name, slices.Sorted(slices.Values(current)))); len(added) > 0 {
		t.Errorf("%s: %q are new: check that the previous release can do without them, and run make -C test pin", name, added)
	}
}

func reportLost(t testing.TB, name string, lost []string) {
	t.Helper()
	if len(lost) > 0 {
		t.Errorf("%s: a released version relies on %d things that have changed (see go doc ./test/repository/pinned):\n%s",
			name, len(lost), strings.Join(lost[:min(len(lost), 20)], "\n"))
	}
}

// missing returns the lines of want that are not in have, in their order and each once.
func missing(want, have []string) (lines []string) {
	seen := map[string]bool{}
	for _, line := range have {
		seen[line] = true
	}
	for _, line := range want {
		if !seen[line] {
			lines = append(lines, line)
			seen[line] = true
		}
	}
	return lines
}
