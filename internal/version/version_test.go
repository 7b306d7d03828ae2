package version

import (
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"haven/test/support/machine"
)

func TestFull(t *testing.T) {
	defer func(was string) { versionFile, number = was, "" }(versionFile)
	for _, c := range []struct{ tree, number, want string }{
		{"1.2.3 2026-12-27\n", "", "1.2.3 (2026-12-27, "},
		{"1.2.4-dev\n", "", "1.2.4-dev ("},
		{"1.2.4-dev\n", "1.2.4-dev.7", "1.2.4-dev.7 ("},
	} {
		versionFile, number = c.tree, c.number
		if got, want := Full(), c.want+runtime.Version()+")"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// The changelog begins with this version and its date, or with Unreleased between releases.
func TestDocsChangelogHasThisVersion(t *testing.T) {
	want := "## Unreleased"
	if m := regexp.MustCompile(`^(\d+\.\d+\.\d+(?:-rc\d+)?) (\d{4}-\d\d-\d\d)\n$`).FindStringSubmatch(versionFile); m != nil {
		want = "## " + m[1] + " (" + m[2] + ")"
	} else if !regexp.MustCompile(`^\d+\.\d+\.\d+-dev\n$`).MatchString(versionFile) {
		t.Fatalf("VERSION has %q, want a line such as 1.2.3 2026-12-27, or 1.2.4-dev", versionFile)
	}
	text, err := os.ReadFile("../../CHANGELOG.md")
	if got := regexp.MustCompile(`(?m)^## .*`).Find(text); err != nil || string(got) != want {
		t.Errorf("CHANGELOG.md begins with %q (%v), but internal/version/VERSION asks for %q", got, err, want)
	}
}

// All that a build takes from outside the files is what scripts/version prints. It is the same in a clone
// and in its archive. test/repository/packages compares the programs and the packages themselves.
func TestArchiveIsLikeClone(t *testing.T) {
	if _, err := os.Stat("../../.git"); err != nil {
		t.Skip("this tree is an archive already")
	}
	machine.Need(t, "git")
	const script = `
		mkdir -p "$1/clone/scripts" "$1/clone/internal/version"
		cp --parents .gitattributes scripts/version scripts/source "$1/clone"
		cd "$1/clone"
		echo "$2" >internal/version/VERSION
		git init --quiet && git add . && git commit --quiet -m x
		scripts/source ../first.tar.gz
		tar -xmf ../first.tar.gz -C ..
		archive=$(echo ../haven-*)
		TZ=Asia/Tokyo "$archive/scripts/source" ../second.tar.gz
		cmp ../first.tar.gz ../second.tar.gz
		for tree in . "$archive"; do echo $("$tree/scripts/version") $("$tree/scripts/version" epoch); done`
	for file, want := range map[string]string{
		"1.2.3 2026-12-27": `^1\.2\.3 1798329600$`,
		"1.2.4-dev":        `^1\.2\.4-dev\.20270103120000\.g[0-9a-f]{8} 1798977600$`,
	} {
		cmd := exec.Command("sh", "-ec", script, "sh", t.TempDir(), file)
		cmd.Dir = "../.."
		cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "GIT_CONFIG_NOSYSTEM=1", "GIT_COMMITTER_DATE=2027-01-03T13:00:00+01:00",
			"GIT_AUTHOR_NAME=n", "GIT_AUTHOR_EMAIL=e", "GIT_COMMITTER_NAME=n", "GIT_COMMITTER_EMAIL=e"}
		out, err := cmd.CombinedOutput()
		clone, archive, _ := strings.Cut(strings.TrimSpace(string(out)), "\n")
		if err != nil || clone != archive || !regexp.MustCompile(want).MatchString(clone) {
			t.Errorf("with %q: %v\n%s\nwant twice: %s", file, err, out, want)
		}
	}
}
