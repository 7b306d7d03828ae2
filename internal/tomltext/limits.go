package tomltext

import (
	"fmt"
	"strings"
)

// The decoder and the scanner keep the whole path of each entry, so their memory grows with the product of these
// limits, and not just with the size of the text. A configuration needs seven levels.
const (
	maxLevels  = 16      // of tables, keys and lists within each other
	maxKeySize = 1000    // bytes of a key together with the names of its tables
	maxEntries = 200_000 // tables, keys and members of lists
)

// LimitError says which limit a text exceeds.
type LimitError struct {
	Line   int // from 1
	Reason string
}

func (e *LimitError) Error() string { return fmt.Sprintf("line %d: %s", e.Line, e.Reason) }

// CheckLimits returns a *LimitError for a text that would take too much time or memory to decode. It reads only up to
// the first syntax error, at which the decoder stops too.
func CheckLimits(text string) error {
	s := scanner{text: text, found: func(Entry) {}}
	s.run()
	if s.exceeded != nil {
		return s.exceeded
	}
	return nil
}

// admit counts an entry, and reports whether it is within the limits.
func (s *scanner) admit(path []string) bool {
	s.entries++
	size := 0
	for _, part := range path {
		size += len(part)
	}

	var reason string
	switch {
	case len(path) > maxLevels:
		reason = fmt.Sprintf("tables and lists are nested more than %d deep", maxLevels)
	case size > maxKeySize:
		reason = fmt.Sprintf("a key is longer than %d bytes, with the names of its tables", maxKeySize)
	case s.entries > maxEntries:
		reason = fmt.Sprintf("there are more than %d keys and members of lists", maxEntries)
	default:
		return true
	}
	s.exceeded = &LimitError{Line: 1 + strings.Count(s.text[:s.pos], "\n"), Reason: reason}
	return false
}
