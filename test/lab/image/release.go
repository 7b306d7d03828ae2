package image

import (
	"fmt"
	"maps"
	"slices"
)

// DefaultRelease is the Debian release of a tree for which none is named.
const DefaultRelease = 12

// These are mmdebstrap's defaults.
const (
	mirror         = "http://deb.debian.org/debian"
	securityMirror = "http://security.debian.org/debian-security"
)

// codenames has the Debian releases that a tree can have.
var codenames = map[int]string{12: "bookworm", 13: "trixie"}

// Releases returns the Debian releases that a tree can have, the oldest first.
func Releases() []int { return slices.Sorted(maps.Keys(codenames)) }

// suitesOf returns the codenames of Debian releases, or that of DefaultRelease if there are none.
func suitesOf(releases []int) ([]string, error) {
	if len(releases) == 0 {
		releases = []int{DefaultRelease}
	}
	var suites []string
	for _, release := range releases {
		suite, ok := codenames[release]
		if !ok {
			return nil, fmt.Errorf("there is no root tree of Debian %d, only of %v", release, Releases())
		}
		suites = append(suites, suite)
	}
	return suites, nil
}

// SourcesList returns a sources.list(5) for one of [Releases], with its security updates.
func SourcesList(release int) string {
	return fmt.Sprintf("deb %s %s main\ndeb %s %[2]s-security main\n", mirror, codenames[release], securityMirror)
}

// sources returns mmdebstrap's MIRROR arguments. For a single suite there are none: mmdebstrap then adds
// the updates and the security archive itself.
func sources(suites []string) []string {
	if len(suites) == 1 {
		return nil
	}
	var lines []string
	for _, suite := range suites {
		lines = append(lines, "deb "+mirror+" "+suite+" main")
	}
	return lines
}
