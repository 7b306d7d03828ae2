package layout

import (
	"io/fs"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"haven/cluster/api"
)

// A daemon works only beside the previous release. docs/internals/releasing.md says what a new minor version deletes.
func TestListedMarksOfOldVersionsAreGone(t *testing.T) {
	var (
		novelty = regexp.MustCompile(`since:"(\d+)"|\bSince: (\d+)[,}]|ClusterVersion = (\d+)\n`)
		mixed   = regexp.MustCompile(`(?m)(?:^from |bin/v|MIXED=)0\.(\d+)\.`)
		rolling = regexp.MustCompile(`^(test/scenarios/upgrade/(rolling|mixed)|\.ci/run)`)
	)
	repository := os.DirFS("../../..")
	searched := 0
	err := fs.WalkDir(repository, ".", func(path string, entry fs.DirEntry, err error) error {
		isProduct := strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") && !strings.HasPrefix(path, "test/")
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (path == ".git" || path == "bin" || path == "dist"):
			return fs.SkipDir
		case isProduct && path != "cluster/api/cluster_version.go":
			for _, mark := range marksBefore(t, repository, path, novelty, api.NewestVersion) {
				t.Errorf("%s: delete %q, and the rules that ask for it: every member supports that version", path, mark)
			}
		case rolling.MatchString(path):
			searched++
			for _, mark := range marksBefore(t, repository, path, mixed, api.PreviousVersion) {
				t.Errorf("%s: %q: a rolling upgrade starts from %v.0", path, mark, api.PreviousVersion)
			}
		}
		return nil
	})
	if err != nil || searched < 2 {
		t.Errorf("found %d files with rolling upgrades: %v", searched, err)
	}
}

// marksBefore returns the matches in a file whose number is below a version. Only one group of the pattern may match.
func marksBefore(t *testing.T, repository fs.FS, path string, pattern *regexp.Regexp, version api.ClusterVersion) (marks []string) {
	t.Helper()
	text, err := fs.ReadFile(repository, path)
	if err != nil {
		t.Fatal(err)
	}
	for _, match := range pattern.FindAllStringSubmatch(string(text), -1) {
		number, _ := strconv.Atoi(strings.Join(match[1:], ""))
		if api.ClusterVersion(number) < version {
			marks = append(marks, match[0])
		}
	}
	return marks
}

// The cluster version is the minor version of the release.
func TestListedClusterVersionIsThatOfTheRelease(t *testing.T) {
	text, err := os.ReadFile("../../../internal/version/VERSION")
	if err != nil || !strings.HasPrefix(string(text), api.NewestVersion.String()+".") {
		t.Errorf("the version is %q (%v), but NewestVersion is %v: see docs/internals/releasing.md", text, err, api.NewestVersion)
	}
}
