// Package release identifies this build of Haven.
package release

import (
	"cmp"
	"runtime"
	"runtime/debug"
	"strings"
)

// Set by `make`. After `go install` they are empty, and the module's version
// is used.
var version, commit, date string

// Version is the release, such as "1.2.3", or "1.2.4-dev7" for the seventh commit after it;
// "unknown" where it was built without either.
func Version() string {
	if build, ok := debug.ReadBuildInfo(); ok && version == "" && build.Main.Version != "(devel)" {
		return cmp.Or(strings.TrimPrefix(build.Main.Version, "v"), "unknown")
	}
	return cmp.Or(version, "unknown")
}

// Full is the version with the commit, its date and the version of Go, as far as they are known:
// "1.2.3 (7b7dcef, 2026-12-22, go1.26.8)".
func Full() string {
	var known []string
	for _, s := range []string{commit, date, runtime.Version()} {
		if s != "" {
			known = append(known, s)
		}
	}
	return Version() + " (" + strings.Join(known, ", ") + ")"
}
