package keepalived

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/config"
	"haven/internal/phrase"
	"haven/problem"
)

// statement is a keyword with its values and its block.
type statement struct {
	place   problem.Place
	number  int // counts the statements of a node's files, in the order in which keepalived reads them
	words   []string
	block   []*statement
	opened  bool // the statement has a block
	used    bool // the conversion has used the statement
	isEntry bool // the statement is a line of a list, so its first word is no keyword
}

// word returns the nth value, counting from 1, or "".
func (s *statement) word(n int) string {
	if s == nil || n >= len(s.words) {
		return ""
	}
	return s.words[n]
}

// precedes reports whether the statement exists, and keepalived reads the statement before other.
func (s *statement) precedes(other *statement) bool { return s != nil && s.number < other.number }

// all returns the block's statements that have one of the keywords, and marks them as read.
func (s *statement) all(keywords ...string) []*statement {
	var found []*statement
	for _, each := range s.block {
		if slices.Contains(keywords, each.words[0]) {
			each.used = true
			found = append(found, each)
		}
	}
	return found
}

// last returns the last such statement, which overrides earlier ones, or nil.
func (s *statement) last(keywords ...string) *statement {
	found := s.all(keywords...)
	if len(found) == 0 {
		return nil
	}
	return found[len(found)-1]
}

// merged joins all blocks of a keyword into one.
func (s *statement) merged(keyword string) *statement {
	one := &statement{place: s.place, words: []string{keyword}}
	for _, each := range s.all(keyword) {
		one.place = each.place
		one.block = append(one.block, each.block...)
	}
	return one
}

// values returns the lines of a block that has no keywords.
func (s *statement) values(keywords ...string) []*statement {
	var lines []*statement
	for _, each := range s.all(keywords...) {
		for _, line := range each.block {
			line.used = true
			line.isEntry = true
			lines = append(lines, line)
		}
	}
	return lines
}

// flag reads a keyword with an optional on or off.
func (s *statement) flag(keywords ...string) bool {
	f := s.last(keywords...)
	return f != nil && !slices.Contains(offWords, f.word(1))
}

// flagOr is like flag, but returns fallback if the block does not have the keyword.
func (s *statement) flagOr(keyword string, fallback bool) bool {
	if s.last(keyword) == nil {
		return fallback
	}
	return s.flag(keyword)
}

// discard keeps the statement and its block from being reported as unused.
func (s *statement) discard() {
	s.used = true
	s.block = nil
}

// scope is a block and its enclosing blocks, innermost first. A block inherits their settings.
type scope []*statement

func (s scope) last(keywords ...string) *statement {
	var found *statement
	for _, each := range s {
		if f := each.last(keywords...); f != nil && found == nil {
			found = f
		}
	}
	return found
}

// readInt reads a keyword's value; fallback is keepalived's default.
func (r *reader) readInt(s *statement, fallback, low, high int) int {
	if s == nil {
		return fallback
	}
	n, err := strconv.Atoi(s.word(1))
	if err != nil || n < low || n > high {
		r.warn(s.place, fmt.Sprintf("%s %q is not a number from %d to %d: %d is used", s.words[0], s.word(1), low, high,
			fallback), "")
		return fallback
	}
	return n
}

// readDuration reads seconds, which may have a fraction.
func (r *reader) readDuration(s *statement, fallback time.Duration) time.Duration {
	if s == nil {
		return fallback
	}
	n, err := strconv.ParseFloat(s.word(1), 64)
	if err != nil || math.IsNaN(n) || n < 0.001 || n > math.MaxInt32 {
		r.warn(s.place, fmt.Sprintf("%s %q is not a number of seconds: %s is used", s.words[0], s.word(1),
			config.FormatDuration(fallback)), "")
		return fallback
	}
	return time.Duration(math.Round(n*1000)) * time.Millisecond
}

// text returns the statement and its block on one line, without possible passwords.
func (s *statement) text() string {
	words := s.words[:1:1]
	if !secret.MatchString(words[0]) {
		words = append(words, s.words[1:]...)
		for _, each := range s.block {
			words = append(words, each.text())
		}
	}
	return printable(strings.Join(words, " "))
}

// printable truncates a text for a message and replaces control characters.
func printable(text string) string {
	const maxLength = 200
	return phrase.Truncate(problem.Printable(text), maxLength)
}

// script returns the value of a keyword that names a program, as written.
func (s *statement) script() string {
	if s == nil {
		return ""
	}
	return strings.Join(s.words[1:], " ")
}

// findNested returns the statements with one of the keywords, at any depth. It does not mark them as read.
func findNested(s *statement, keywords ...string) []*statement {
	var found []*statement
	for _, each := range s.block {
		if slices.Contains(keywords, each.word(0)) {
			found = append(found, each)
		}
		found = append(found, findNested(each, keywords...)...)
	}
	return found
}
