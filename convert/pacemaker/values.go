package pacemaker

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/config"
	"haven/problem"
)

// infinity is Pacemaker's INFINITY.
const infinity = 1000000

// readScore reads a score, also as crmsh writes it, and reports whether the text is a score.
func readScore(text string) (int, bool) {
	text = strings.TrimSpace(text)
	switch strings.ToUpper(strings.TrimPrefix(text, "+")) {
	case "INFINITY", "INF", "MANDATORY":
		return infinity, true
	case "-INFINITY", "-INF":
		return -infinity, true
	case "OPTIONAL", "ADVISORY", "SERIALIZE":
		return 0, true
	}
	n, err := strconv.Atoi(text) // out of range: the nearest number
	return max(-infinity, min(n, infinity)), !errors.Is(err, strconv.ErrSyntax)
}

func isNegative(text string) bool {
	score, ok := readScore(text)
	return ok && score < 0
}

// addScores adds scores. -INFINITY wins against everything, and INFINITY against all numbers.
func addScores(a, b int) int {
	if min(a, b) == -infinity {
		return -infinity
	}
	if max(a, b) == infinity {
		return infinity
	}
	return max(-infinity, min(a+b, infinity))
}

// readBool reads a boolean, and reports whether the text is one.
func readBool(text string) (value, ok bool) {
	switch strings.ToLower(strings.TrimSpace(text)) {
	case "true", "yes", "on", "y", "1":
		return true, true
	case "false", "no", "off", "n", "0":
		return false, true
	}
	return false, false
}

func isOff(text string) bool {
	value, ok := readBool(text)
	return ok && !value
}

// durationUnits shortens the spellings of units to Go's. Longer spellings must come first.
var durationUnits = strings.NewReplacer(
	"msecs", "ms", "msec", "ms", "usecs", "us", "usec", "us",
	"seconds", "s", "second", "s", "secs", "s", "sec", "s",
	"minutes", "m", "minute", "m", "mins", "m", "min", "m",
	"hours", "h", "hour", "h", "hrs", "h", "hr", "h")

// parseDuration reads 90, 90s, 500ms, 2min, 5 minutes, 1h or PT1M30S.
func parseDuration(text string) (time.Duration, bool) {
	text = strings.ReplaceAll(cmp.Or(text, "0"), " ", "")
	text = strings.TrimPrefix(strings.ToLower(text), "pt")
	if strings.Trim(text, "0123456789") == "" {
		text += "s"
	}
	d, err := time.ParseDuration(durationUnits.Replace(text))
	if err != nil || d < 0 || d > config.MaxDuration {
		return 0, false
	}
	return d, true
}

// readValue reads an attribute with parse. It returns fallback if the attribute is empty or invalid, and records an invalid
// one for invalidValues. expected says what is valid.
func readValue[T any](e *element, attr string, fallback T, expected string, parse func(string) (T, bool)) T {
	text := e.get(attr)
	if text == "" {
		return fallback
	}
	value, ok := parse(text)
	if ok {
		return value
	}
	if e.expected == nil {
		e.expected = map[string]string{}
	}
	e.expected[attr] = expected
	return fallback
}

// score reads an attribute that is a number or INFINITY.
func (e *element) score(attr string, fallback int) int {
	return readValue(e, attr, fallback, "a number", readScore)
}

// flag reads an attribute that is a boolean.
func (e *element) flag(attr string, fallback bool) bool {
	return readValue(e, attr, fallback, "true or false", readBool)
}

// choice reads an attribute that is one of some words, in any case. It returns the word as it is listed, or "".
func (e *element) choice(attr string, words ...string) string {
	return readValue(e, attr, "", "one of "+strings.Join(words, ", "), func(text string) (string, bool) {
		i := slices.IndexFunc(words, func(word string) bool { return strings.EqualFold(word, text) })
		if i < 0 {
			return "", false
		}
		return words[i], true
	})
}

func (s settings) score(fallback int, names ...string) int {
	return s.find(names...).score("value", fallback)
}

func (s settings) flag(fallback bool, names ...string) bool {
	return s.find(names...).flag("value", fallback)
}

// milliseconds reads a time of corosync.conf.
func (s settings) milliseconds(fallback time.Duration, name string) time.Duration {
	return readValue(s.find(name), "value", fallback, "a number of milliseconds", func(text string) (time.Duration, bool) {
		n, err := strconv.ParseUint(text, 10, 32)
		return time.Duration(n) * time.Millisecond, err == nil
	})
}

// invalidValues returns an error for each invalid value that has been read in an element or below it.
func (e *element) invalidValues() (errs problem.List) {
	if e == nil {
		return nil
	}
	for _, attr := range slices.Sorted(maps.Keys(e.expected)) {
		name := attr + " of " + e.String()
		if e.kind == "nvpair" {
			name = e.attrs["name"]
		}
		fix := "correct the value in a copy of the file, and convert the copy"
		if strings.Contains(e.attrs[attr], "#") {
			fix = "put the comment on a line of its own in a copy of the file, and convert the copy"
		}
		// With a colon after its name, the value of Corosync's token would be hidden like a password.
		errs = append(errs, problem.Problem{
			Place:    e.Place,
			Headline: fmt.Sprintf("%s is %.80q, which is not %s", name, e.attrs[attr], e.expected[attr]),
			Fix:      fix,
		})
	}
	for _, child := range e.children {
		errs = append(errs, child.invalidValues()...)
	}
	return errs
}

// checkCharacters records the odd characters in the attributes of an element, and below it.
func (e *element) checkCharacters(odd *config.OddLines) {
	if e == nil {
		return
	}
	for _, attr := range slices.Sorted(maps.Keys(e.attrs)) {
		if attr != "description" {
			odd.Check(e.Place, e.attrs[attr])
		}
	}
	for _, child := range e.children {
		child.checkCharacters(odd)
	}
}
