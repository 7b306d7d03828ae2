package config

import (
	"path"
	"slices"
	"strings"
)

// NoDefaultFiles is the entry of Group.Files that leaves out the files that Haven finds by itself.
const NoDefaultFiles = "!defaults"

// unlistableFiles are the directories that Group.Files may not list, contain or reach into: the kernel's, and Haven's own.
var unlistableFiles = []string{"/proc", "/sys", "/dev", "/etc/haven", "/var/lib/haven", "/run"}

// CheckFilesEntry returns what is wrong with an entry of Group.Files, or "".
func CheckFilesEntry(entry string) string {
	pattern, excludes := strings.CutPrefix(entry, "!")
	isName := excludes && !strings.Contains(pattern, "/")
	if path.Clean(pattern) != pattern || !isName && !path.IsAbs(pattern) {
		return `is not an absolute path without ".." and a final "/"`
	}
	if excludes {
		if _, err := path.Match(pattern, ""); err != nil {
			return "is not a valid pattern"
		}
		return ""
	}
	if strings.ContainsAny(pattern, "*?[") {
		return "has a wildcard, which only an exclusion may have"
	}
	overlaps := func(dir string) bool { return IsWithin(pattern, dir) || IsWithin(dir, pattern) }
	if i := slices.IndexFunc(unlistableFiles, overlaps); i >= 0 {
		return "overlaps " + unlistableFiles[i] + ", which is specific to a node"
	}
	return ""
}

// IsWithin reports whether a clean path is dir, or below it.
func IsWithin(name, dir string) bool {
	return dir == "/" || strings.HasPrefix(name+"/", dir+"/")
}
