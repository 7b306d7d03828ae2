// Package transcript tells a change of behavior from a change of timing in two versions of a transcript of the
// simulation, so that a change of the core that shifts many times can still be reviewed. Whatever it does not know to be
// a matter of timing counts as behavior.
package transcript

import (
	"regexp"
	"slices"
	"strings"
	"time"
)

// Change describes how two versions of a transcript differ.
type Change struct {
	// Behavior is true if a line was added, removed or reworded, or if the order has changed in a way that matters.
	Behavior bool
	// Shift is the change of a time or of a measured duration that has the largest magnitude. It is negative for earlier
	// or shorter, and zero if Behavior is true.
	Shift time.Duration
	// Line is the number, from 1, of the line of the new version that has the first change of behavior, or else the Shift.
	Line int
	// Text is the content of that line. It is empty if the new version ends before it.
	Text string
}

// instant is the precision of the times of events.
const instant = 100 * time.Millisecond

var (
	eventLine = regexp.MustCompile(`^\+(\d+\.\d)s (.*)`)
	logLine   = regexp.MustCompile(`^ *(\d+\.\d{3}) (.*)`)
	// measured matches "away for 1.5s" and the like. Other durations, such as the timeout of a watchdog, are decisions.
	measured = regexp.MustCompile(`\bfor (?:up to )?((?:\d+(?:\.\d+)?(?:ms|h|m|s))+)\b`)
)

type lineKind int

const (
	untimed lineKind = iota // a command, a comment, or the answer to a query
	event                   // something that happened in the world
	logged                  // a line of the log of a node
)

// identity is what must stay the same about a line.
type identity struct {
	block int // times of events count from the start of their block
	kind  lineKind
	words string // the line without its times
}

type line struct {
	identity
	text      string
	at        time.Duration
	durations []time.Duration
}

// Compare returns how the transcript after differs from the transcript before.
func Compare(before, after string) Change {
	old, current := parse(before), parse(after)
	// Each current line takes the first old line with its identity, which may overtake the lines in front of it.
	var change Change
	for i, now := range current {
		at := slices.IndexFunc(old, func(l line) bool { return l.identity == now.identity })
		if at < 0 || !mayOvertake(old[at], old[:at]) || !followClosely(now, old[:at], current[i+1:]) {
			return Change{Behavior: true, Line: i + 1, Text: now.text}
		}
		if shift := largestShift(old[at], now); shift.Abs() > change.Shift.Abs() {
			change = Change{Shift: shift, Line: i + 1, Text: now.text}
		}
		old = slices.Delete(old, at, at+1)
	}
	if len(old) > 0 {
		return Change{Behavior: true, Line: len(current) + 1}
	}
	return change
}

func parse(transcript string) []line {
	var lines []line
	block := 0
	for text := range strings.Lines(transcript) {
		text = strings.TrimSuffix(text, "\n")
		if text == "" {
			block++
		}
		l := line{block: block, words: text, text: text}
		if m := eventLine.FindStringSubmatch(text); m != nil {
			l.kind, l.at, l.words = event, duration(m[1]+"s"), m[2]
		} else if m := logLine.FindStringSubmatch(text); m != nil {
			l.kind, l.at, l.words = logged, duration(m[1]+"s"), m[2]
		}
		for _, m := range measured.FindAllStringSubmatch(l.words, -1) {
			l.durations = append(l.durations, duration(m[1]))
		}
		l.words = measured.ReplaceAllString(l.words, "for \x00")
		lines = append(lines, l)
	}
	return lines
}

func duration(text string) time.Duration {
	d, _ := time.ParseDuration(text) // the patterns admit only durations
	return d
}

// mayOvertake reports whether the order between l and each of the lines in front of it is a matter of chance.
func mayOvertake(l line, inFront []line) bool {
	for _, other := range inFront {
		if !areSimultaneous(l, other) || !areIndependent(l, other) {
			return false
		}
	}
	return true
}

// followClosely reports whether the lines that l has overtaken still happen at its instant, among the rest of the transcript.
func followClosely(l line, overtaken, rest []line) bool {
	for _, other := range overtaken {
		at := slices.IndexFunc(rest, func(r line) bool { return r.identity == other.identity })
		if at < 0 || !areSimultaneous(l, rest[at]) {
			return false
		}
	}
	return true
}

func areSimultaneous(a, b line) bool {
	return a.kind != untimed && a.kind == b.kind && a.block == b.block && (a.at-b.at).Abs() <= instant
}

// areIndependent reports whether two timed lines, which begin with the name of their node, can be in either order.
// The order on one node always matters. So does that of a start and whatever may have made room for it.
func areIndependent(a, b line) bool {
	first, second := strings.Fields(a.words), strings.Fields(b.words)
	switch {
	case len(first) == 0 || len(second) == 0 || first[0] == second[0]:
		return false
	case a.kind == logged:
		return true
	case slices.Contains(first, second[0]) || slices.Contains(second, first[0]):
		return false
	}
	groupA, groupB := startedGroup(first), startedGroup(second)
	if groupA == "" || groupB == "" {
		return groupA == groupB
	}
	return groupA != groupB
}

// startedGroup returns the group of an event such as "n1 starts web/httpd", and "" for other events.
func startedGroup(words []string) string {
	if len(words) < 3 || words[1] != "starts" {
		return ""
	}
	group, _, _ := strings.Cut(words[2], "/")
	return group
}

// largestShift compares the times of two lines that have the same identity.
func largestShift(before, after line) time.Duration {
	largest := after.at - before.at
	for i, d := range after.durations {
		if shift := d - before.durations[i]; shift.Abs() > largest.Abs() {
			largest = shift
		}
	}
	return largest
}
