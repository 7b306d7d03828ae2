// Package phrase puts numbers, lists and durations into English for messages.
package phrase

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// On returns " on NODE", or "" if node is empty.
func On(node string) string {
	if node == "" {
		return ""
	}
	return " on " + node
}

// Times returns "once" or "N times".
func Times(n int) string {
	if n == 1 {
		return "once"
	}
	return fmt.Sprintf("%d times", n)
}

// And joins words as "a, b and c".
func And(words []string) string { return join(words, " and ") }

// Or joins words as "a, b or c".
func Or(words []string) string { return join(words, " or ") }

func join(words []string, conjunction string) string {
	last := len(words) - 1
	if last < 1 {
		return strings.Join(words, "")
	}
	return strings.Join(words[:last], ", ") + conjunction + words[last]
}

// Count returns n and the noun, in the plural unless n is 1. It handles the endings of "witness" and "try".
func Count(n int, noun string) string {
	switch {
	case n == 1:
		return "1 " + noun
	case strings.HasSuffix(noun, "s"):
		noun += "e"
	case strings.HasSuffix(noun, "ry"):
		noun = strings.TrimSuffix(noun, "y") + "ie"
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// Duration formats a measured time, rounded for display: 120µs, 15ms, 1.2s, 12m34s. A configured
// time is exact; see config.FormatDuration.
func Duration(d time.Duration) string {
	switch {
	case d < time.Millisecond:
		return d.Round(10 * time.Microsecond).String()
	case d < time.Minute:
		return Tenths(d)
	}
	return d.Round(time.Second).String()
}

// Ago formats an age in its largest unit, rounded down: 5m ago, 3h ago, 2d ago. Less than a minute is "just now", and
// so is a negative age, which comes from another clock.
func Ago(age time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case age < time.Minute:
		return "just now"
	case age < time.Hour:
		return fmt.Sprintf("%dm ago", age/time.Minute)
	case age < 2*day:
		return fmt.Sprintf("%dh ago", age/time.Hour)
	}
	return fmt.Sprintf("%dd ago", age/day)
}

// Tenths formats a time to a tenth of a second, however long it is. Below a second it shows
// milliseconds.
func Tenths(d time.Duration) string {
	if d < time.Second {
		return d.Round(time.Millisecond).String()
	}
	return d.Round(100 * time.Millisecond).String()
}

// QuotedAnd formats names as "a", "b" and "c".
func QuotedAnd(names []string) string {
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = strconv.Quote(name)
	}
	return And(quoted)
}

// Size returns a number of bytes in whole MiB, or from 10 GiB on in whole GiB.
func Size[N int | int64 | uint64](bytes N) string {
	mebibytes := bytes >> 20
	if mebibytes < 10<<10 {
		return fmt.Sprintf("%d MiB", mebibytes)
	}
	return fmt.Sprintf("%d GiB", mebibytes>>10)
}

// Truncate cuts a text after limit bytes, at a character boundary. It adds an ellipsis if the text was cut.
func Truncate(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit], "") + "…"
}

// Shorten puts a text on one line of at most n characters. A text that was cut ends with an ellipsis.
func Shorten(text string, n int) string {
	r := []rune(strings.Join(strings.Fields(text), " "))
	if len(r) <= n {
		return string(r)
	}
	return string(r[:n-1]) + "…"
}
