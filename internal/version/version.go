// Package version identifies this build of Haven.
package version

import (
	"cmp"
	_ "embed"
	"runtime"
	"strings"
)

// versionFile is the one place that names the version: "1.2.3 2026-12-27" for a release and its date, and
// "1.2.4-dev" between releases.
//
//go:embed VERSION
var versionFile string

// number is set by make, from scripts/version.
var number string

// Number returns the release, such as "1.2.3". Between releases it is "1.2.4-dev"; make adds the time and the name of
// the commit to that number.
func Number() string { return cmp.Or(number, strings.Fields(versionFile)[0]) }

// Full returns the version with the date of the release, if this build is a release, and the version of Go: "1.2.3
// (2026-12-27, go1.27.5)".
func Full() string {
	details := append(strings.Fields(versionFile)[1:], runtime.Version())
	return Number() + " (" + strings.Join(details, ", ") + ")"
}
