package redact

import (
	"regexp"
	"strings"
)

// secretAssignment matches keys whose values must not appear in excerpts, which go to the journal.
var secretAssignment = regexp.MustCompile(`(?i)(` + secretKey + `)["']?\s*=\s*(?:"([^"]*)"|'([^']*)')`)

var afterScheme = regexp.MustCompile(`://[^\s"']+`)

// MaskURLs overwrites each URL after its scheme with asterisks, and keeps the line's length.
func MaskURLs(line string) string {
	return afterScheme.ReplaceAllStringFunc(line, func(s string) string {
		return "://" + strings.Repeat("*", len(s)-len("://"))
	})
}

// MaskLine hides secrets and keeps the line's length. Paths of password files and scripts stay
// visible.
func MaskLine(line string) string {
	if !containsAny(strings.ToLower(line), allWords) {
		return line
	}
	b := []byte(line)
	for _, m := range secretAssignment.FindAllStringSubmatchIndex(line, -1) {
		if key := strings.ToLower(line[m[2]:m[3]]); isPathKey(key) {
			continue
		}
		// Groups 2 and 3 are the value in double and in single quotes. One of them is unset.
		for i := 4; i < len(m); i += 2 {
			for j := m[i]; j >= 0 && j < m[i+1]; j++ {
				b[j] = '*'
			}
		}
	}
	return string(b)
}
