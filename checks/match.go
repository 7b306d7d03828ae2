package checks

import (
	"bytes"
	"fmt"
	"regexp"
	"unicode"
	"unicode/utf8"

	"haven/config"
	"haven/internal/diag"
)

// matcher compares an answer with a check's Expect and Match, both optional.
type matcher struct {
	expect []byte
	match  *regexp.Regexp
}

// newMatcher compiles what a check expects. A constructor calls it once.
func newMatcher(c config.HealthCheck) (matcher, error) {
	m := matcher{expect: []byte(c.Expect)}
	if c.Match == "" {
		return m, nil
	}
	re, err := regexp.Compile(c.Match)
	if err != nil {
		return m, diag.Errorf("match %q is not a regular expression: %w", c.Match, err)
	}
	m.match = re
	return m, nil
}

// empty reports whether any answer matches.
func (m matcher) empty() bool { return len(m.expect) == 0 && m.match == nil }

// check returns nil if text matches.
func (m matcher) check(text []byte) error {
	if len(m.expect) > 0 && !bytes.Contains(text, m.expect) {
		return diag.Errorf("%s does not contain %q", excerpt(text), m.expect)
	}
	if m.match != nil && !m.match.Match(text) {
		return diag.Errorf("%s does not match %q", excerpt(text), m.match)
	}
	return nil
}

// excerpt returns the start of a server's answer, quoted and short enough for
// a status line.
func excerpt(text []byte) string { return excerptOf(text, 60) }

func excerptOf(text []byte, maxLength int) string {
	text = bytes.TrimSpace(text)
	if len(text) == 0 {
		return "an empty answer"
	}
	cut := ""
	if len(text) > maxLength {
		text, cut = text[:maxLength], "…"
		for len(text) > maxLength-utf8.UTFMax && !utf8.Valid(text) {
			text = text[:len(text)-1]
		}
	}
	return fmt.Sprintf("%q%s", bytes.TrimRightFunc(text, unicode.IsSpace), cut)
}
