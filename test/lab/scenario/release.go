package scenario

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"haven/test/lab/image"
)

// renames has, for each later release, the names that differ from those of [image.DefaultRelease].
var renames = map[int]*strings.Replacer{
	13: strings.NewReplacer(
		"15-main", "17-main",
		"15 main", "17 main",
		"postgresql/15/", "postgresql/17/",
		"PostgreSQL 15", "PostgreSQL 17",
		"MariaDB 10.11", "MariaDB 11.8",
	),
}

// Translate rewrites a scenario or a script for Debian 12 so that it names the database servers of another
// release: on Debian 13, postgresql@15-main becomes postgresql@17-main.
func Translate(text string, release int) string {
	replacer := renames[release]
	if replacer == nil {
		return text
	}
	return replacer.Replace(text)
}

// LoadFor is like [Load], but a scenario without a debian line is translated for the release, and gets its hosts.
func LoadFor(path string, release int) (*Scenario, error) {
	if !slices.Contains(image.Releases(), release) {
		return nil, fmt.Errorf("the labs have no Debian %d, only %v", release, image.Releases())
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	s, err := Parse(path, string(text))
	if err != nil || len(s.Topology.Debian) > 0 {
		return s, err
	}
	s, err = Parse(path, Translate(string(text), release))
	if err != nil {
		return nil, err
	}
	s.Topology.Debian = []int{release}
	return s, nil
}
