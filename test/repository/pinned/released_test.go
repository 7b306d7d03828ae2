package pinned

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// firstKeptRelease is the oldest version whose samples every later one keeps.
const firstKeptRelease = "0.4.0"

var (
	releaseHeading = regexp.MustCompile(`(?m)^## (\d+\.\d+\.\d+) `)
	samplePath     = regexp.MustCompile(`/testdata/v(\d+\.\d+\.\d+)/`)
)

// The samples of a released version are all there, as they were at the release.
func TestPinnedReleases(t *testing.T) {
	unreleased := currentVersion()
	if isRelease() && !Writing() {
		unreleased = ""
	}
	faults, err := checkReleases(os.DirFS(moduleRoot(t)), unreleased)
	if err != nil {
		t.Fatal(err)
	}
	for _, fault := range faults {
		t.Error(fault)
	}
}

// checkReleases compares the samples in a repository with their checksums. Every version that has samples or is in the
// changelog needs checksums, except for the unreleased one.
func checkReleases(repository fs.FS, unreleased string) (faults []string, err error) {
	samples, err := sumSamples(repository)
	if err != nil {
		return nil, err
	}
	changelog, err := fs.ReadFile(repository, "CHANGELOG.md")
	if err != nil {
		return nil, err
	}
	versions := append(slices.Collect(maps.Keys(samples)), firstKeptRelease)
	for _, heading := range releaseHeading.FindAllSubmatch(changelog, -1) { // the newest comes first
		if string(heading[1]) == firstKeptRelease {
			break
		}
		versions = append(versions, string(heading[1]))
	}

	slices.Sort(versions)
	for _, number := range slices.Compact(versions) {
		file := checksumFile(".", number)
		list, err := fs.ReadFile(repository, file)
		switch {
		case err == nil:
			faults = append(faults, compareSums(string(list), samples[number])...)
		case number != unreleased:
			faults = append(faults, file+" is missing: restore it, or run make -C test pin-release if you are making that release")
		}
	}
	return faults, nil
}

// compareSums compares the output of sha256sum with the current checksums, by path.
func compareSums(list string, current map[string]string) (faults []string) {
	released := map[string]bool{}
	for line := range strings.Lines(list) {
		sum, file, _ := strings.Cut(strings.TrimSpace(line), "  ")
		released[file] = true
		switch current[file] {
		case sum:
		case "":
			faults = append(faults, file+" is missing: restore this sample of a released version")
		default:
			faults = append(faults, file+" has changed: restore this sample of a released version, and fix the code")
		}
	}
	for _, file := range slices.Sorted(maps.Keys(current)) {
		if !released[file] {
			faults = append(faults, file+" is new: put it into the folder of the unreleased version")
		}
	}
	return faults
}

// sumSamples returns the SHA-256 of each sample, by version and path.
func sumSamples(repository fs.FS) (map[string]map[string]string, error) {
	sums := map[string]map[string]string{}
	err := fs.WalkDir(repository, ".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		isHidden := file != "." && strings.HasPrefix(path.Base(file), ".")
		if entry.IsDir() && (isHidden || file == "bin" || file == "dist") {
			return fs.SkipDir
		}
		match := samplePath.FindStringSubmatch(file)
		if entry.IsDir() || match == nil {
			return nil
		}
		if sums[match[1]] == nil {
			sums[match[1]] = map[string]string{}
		}
		content, err := fs.ReadFile(repository, file)
		sums[match[1]][file] = fmt.Sprintf("%x", sha256.Sum256(content))
		return err
	})
	return sums, err
}

func TestCheckReleases(t *testing.T) {
	const (
		sample = "p/testdata/v0.5.0/json.txt"
		list   = "test/repository/pinned/released/0.5.0.sha256"
	)
	for name, c := range map[string]struct {
		write  string
		delete []string
		want   string
	}{
		"no change":                   {},
		"an unreleased sample":        {write: "p/testdata/v0.6.0/json.txt"},
		"a changed sample":            {write: sample, want: sample + " has changed"},
		"a deleted sample":            {delete: []string{sample}, want: sample + " is missing"},
		"an added sample":             {write: "q/testdata/v0.5.0/json.txt", want: "q/testdata/v0.5.0/json.txt is new"},
		"a deleted release":           {delete: []string{sample, list}, want: list + " is missing"},
		"a release without checksums": {write: "p/testdata/v0.5.1/json.txt", want: "0.5.1.sha256 is missing"},
	} {
		repository := fstest.MapFS{
			"CHANGELOG.md":             {Data: []byte("## Unreleased\n## 0.5.0 (b)\n## 0.4.0 (a)\n## 0.3.0 (z)\n")},
			sample:                     {Data: []byte("released")},
			list:                       {Data: fmt.Appendf(nil, "%x  %s\n", sha256.Sum256([]byte("released")), sample)},
			checksumFile(".", "0.4.0"): {},
		}
		if c.write != "" {
			repository[c.write] = &fstest.MapFile{Data: []byte("other")}
		}
		for _, file := range c.delete {
			delete(repository, file)
		}
		faults, err := checkReleases(repository, "0.6.0")
		got := strings.Join(faults, "\n")
		if err != nil || len(faults) > 1 || (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, %v, want %q", name, faults, err, c.want)
		}
	}
}
