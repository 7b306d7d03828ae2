package packagelock

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// The files are read directly, because dpkg-query or its libraries may be among the packages that are being replaced.

// dpkgPackage identifies a package in dpkg's database.
type dpkgPackage struct{ name, architecture string }

// unfinishedStates are the states of a package between the first and the last step of a change (dpkg(1)).
var unfinishedStates = []string{"half-installed", "unpacked", "half-configured"}

// unfinishedPackages returns the packages that a running package manager has begun to change, and has yet to configure.
// A file that cannot be read counts as empty.
func unfinishedPackages() []dpkgPackage {
	if !isDpkgLocked() {
		return nil
	}
	// dpkg writes each change into a numbered file, and merges these into the file status from time to time. The changes
	// are read first, so that a merge in between loses none of them.
	var changes []string
	paths, _ := filepath.Glob(dpkgDir + "/updates/[0-9]*") // the pattern is valid, and the result sorted
	for _, path := range paths {
		changes = append(changes, readText(path))
	}
	states := map[dpkgPackage]string{}
	for _, text := range slices.Concat([]string{readText(dpkgDir + "/status")}, changes) {
		addStates(states, text)
	}
	maps.DeleteFunc(states, func(_ dpkgPackage, state string) bool { return !slices.Contains(unfinishedStates, state) })
	return slices.Collect(maps.Keys(states))
}

// addStates records the state of each package in a text with the format of the file status (deb822(5)).
func addStates(states map[dpkgPackage]string, text string) {
	for stanza := range strings.SplitSeq(text, "\n\n") {
		var p dpkgPackage
		var state string
		for line := range strings.Lines(stanza) {
			switch field, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": "); field {
			case "Package":
				p.name = value
			case "Architecture":
				p.architecture = value
			case "Status": // such as "install ok unpacked"
				state = value[strings.LastIndex(value, " ")+1:]
			}
		}
		states[p] = state
	}
}

// hasScriptWith reports whether one of the package's maintainer scripts has any of the words.
func (p dpkgPackage) hasScriptWith(words []string) bool {
	var quoted []string
	for _, word := range words {
		quoted = append(quoted, regexp.QuoteMeta(word))
	}
	anyWord := regexp.MustCompile(`\b(` + strings.Join(quoted, "|") + `)\b`)
	for _, prefix := range []string{p.name, p.name + ":" + p.architecture} {
		for _, script := range []string{"preinst", "prerm", "postinst"} {
			if anyWord.MatchString(readText(filepath.Join(dpkgDir, "info", prefix+"."+script))) {
				return true
			}
		}
	}
	return false
}

func readText(path string) string {
	data, _ := os.ReadFile(path)
	return string(data)
}
