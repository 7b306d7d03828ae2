// Package pinned compares the current code with samples of its formats, so that no format changes by accident, and
// docs/how-to/upgrade.md stays true. A package keeps its samples in testdata/vX.Y.Z, a folder for each
// version, and reads them in tests whose names begin with TestPinned.
//
// Additions pass, removals and changes fail. The version in internal/version/VERSION may still change its formats:
// `make -C test pin` rewrites its samples, and git diff then shows what has changed. The samples of a released version
// never change, and no later version deletes them, so fix the code if one of those fails. `make -C test pin-release`
// writes their checksums into the folder released of this package, and TestPinnedReleases compares them.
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

// Advice says what to do if the code no longer matches a sample.
const Advice = "fix the code if the sample is of a released version; otherwise, if the change is intended, run make -C test pin " +
	"(go doc ./test/repository/pinned)"

// currentVersion returns this version's number without a suffix such as -dev.
func currentVersion() string {
	number, _, _ := strings.Cut(version.Number(), "-")
	return number
}

// checksumFile returns the path of the list that a version has once it is released.
func checksumFile(root, number string) string {
	return filepath.Join(root, "test/repository/pinned/released", number+".sha256")
}

// writableFile is CurrentFile for a sample that is about to change. It ends the test if this version is released.
func writableFile(t testing.TB, name string) string {
	t.Helper()
	if _, err := os.Stat(checksumFile(moduleRoot(t), currentVersion())); err == nil {
		t.Fatalf("the samples of %s are released: set the next version in internal/version/VERSION", currentVersion())
	}
	return CurrentFile(name)
}

// CurrentFile returns the path of a sample of this version.
func CurrentFile(name string) string {
	return filepath.Join("testdata", "v"+currentVersion(), name)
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

// Name is the path of a sample without testdata, such as v1.2.0/haven.toml.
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

// Write replaces a sample of this version.
func Write(t testing.TB, name string, content []byte) {
	t.Helper()
	path := writableFile(t, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, content, 0o644); err != nil {
		t.Fatal(err)
	}
}

// Remove deletes a sample of this version, if it exists.
func Remove(t testing.TB, name string) {
	t.Helper()
	if err := os.RemoveAll(writableFile(t, name)); err != nil {
		t.Fatal(err)
	}
}

// Samples returns the lines of a sample file in all versions. If [Writing], it first replaces this version's file by
// the current lines that no earlier version has.
func Samples(t testing.TB, name string, current []string) []string {
	t.Helper()
	read := func() (lines []string) {
		for _, path := range Files(t, name) {
			lines = append(lines, strings.Split(strings.TrimSuffix(string(Read(t, path)), "\n"), "\n")...)
		}
		return lines
	}
	if Writing() {
		Remove(t, name)
		if added := missing(current, read()); len(added) > 0 {
			Write(t, name, []byte(strings.Join(added, "\n")+"\n"))
		}
	}
	return read()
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
		t.Errorf("%s: %d things in the samples have changed or are gone:\n%s\n%s",
			name, len(lost), strings.Join(lost[:min(len(lost), 20)], "\n"), Advice)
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
