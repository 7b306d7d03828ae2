package ldirectord

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"haven/problem"
)

// line is one parsed line of the file.
type line struct {
	number        int
	place         problem.Place
	indent        int // bytes of white space
	key           string
	value         string // as written, quotes included, the comment cut off
	hasEquals     bool   // there is an equals sign
	hasQuotedHash bool   // there is a # between quotes
	hasCutWord    bool   // the comment begins within a word
}

// opensBlock reports whether the line begins a virtual service.
func (l *line) opensBlock() bool { return l.key == "virtual" || l.key == "virtual6" }

// block is a virtual service as written: its line and the lines of its settings.
type block struct {
	line
	options
	reals      []line
	unindented bool // a line has lost its indentation, which has been reported
}

// read applies each line to the whole file or to its virtual service.
func (r *reader) read(text string) {
	lines := r.splitLines(text)
	var current *block
	var ended *line // the line that ended the block before an indented line
	for i := range lines {
		l := &lines[i]
		if len(r.errors) > maxProblems {
			return
		}
		switch {
		case l.opensBlock():
			if l.indent > 0 {
				r.fail(l.place, l.key+"= has to begin in the first column", "remove the spaces before it")
			}
			current = &block{line: *l}
			if len(r.blocks) == maxVirtuals {
				r.fail(l.place, fmt.Sprintf("more than %d virtual services in one file", maxVirtuals),
					"use several files, each a resource of its own: ldirectord::FILE")
				return
			}
			r.blocks = append(r.blocks, current)
			ended = nil
		case l.indent == 0 && current != nil && directives[l.key].scope == scopeVirtual:
			r.reportUnindented(l, current)
			r.applyDirective(&current.options, l, current)
		case l.indent > 0:
			if current == nil {
				r.fail(l.place, fmt.Sprintf("%s is indented, but there is no virtual= above it", l.key),
					"add virtual=ADDRESS:PORT in the first column above it, or remove the indentation from a global directive")
				continue
			}
			if ended != nil && !current.unindented {
				r.fail(l.place, fmt.Sprintf("this line is indented, but %s in line %d has ended the block of %s=%s in line %d",
					ended.key, ended.number, current.key, current.value, current.number),
					fmt.Sprintf("put line %d above line %d if it is a global directive, or indent it too", ended.number,
						current.number))
				ended = nil // report the mistake only once
			}
			if l.hasQuotedHash {
				r.warnOnce(l.place, "the # between quotes is kept; ldirectord truncated the line there", "")
			}
			r.applyDirective(&current.options, l, current)
		default:
			if current != nil {
				ended = l
			}
			r.applyDirective(&r.global, l, nil)
		}
	}
}

// reportUnindented reports the first line of a virtual service that has lost its indentation.
func (r *reader) reportUnindented(l *line, b *block) {
	if b.unindented {
		return
	}
	b.unindented = true
	r.fail(l.place, fmt.Sprintf("%s= is in the first column, so it belongs to no virtual service: "+
		"the lines of %s=%s have lost their indentation (common when copying from a web page)", l.key, b.key, b.value),
		fmt.Sprintf("indent all lines that belong to %s=%s by four spaces or a tab", b.key, b.value))
}

// splitLines returns the lines that are neither blank nor a comment, and reports those that are too long or unprintable.
func (r *reader) splitLines(text string) []line {
	r.odd.CheckLineEndings(r.file, text)
	var lines []line
	for i, raw := range strings.Split(text, "\n") {
		raw = strings.TrimSuffix(raw, "\r")
		l := line{number: i + 1, place: r.linePlace(i+1, raw)}
		if len(raw) > maxLine {
			r.fail(l.place, fmt.Sprintf("the line is longer than %d bytes", maxLine), "")
			continue
		}
		rest := strings.TrimLeftFunc(raw, unicode.IsSpace)
		l.indent = len(raw) - len(rest)
		l.parseContent(rest)
		mayBeAnyText := l.key == "receive" && isEnclosed(l.value, `"`) && isPrintable(l.value)
		if !mayBeAnyText {
			r.odd.Check(l.place, l.key+l.value)
		}
		if !isPrintable(l.key + l.value) {
			r.fail(l.place, "the line is not printable text", "use UTF-8 text on a single line")
		} else if l.key != "" || l.hasEquals {
			lines = append(lines, l)
		}
	}
	return lines
}

// parseContent cuts off a comment and splits at the first equals sign. A # between
// quotes begins no comment.
func (l *line) parseContent(rest string) {
	quoted := false
	for i, c := range rest {
		if c == '"' {
			quoted = !quoted
		}
		if c != '#' {
			continue
		}
		if quoted {
			l.hasQuotedHash = true
			continue
		}
		rest = rest[:i]
		l.hasCutWord = strings.TrimRightFunc(rest, unicode.IsSpace) == rest
		break
	}
	l.key, l.value, l.hasEquals = strings.Cut(rest, "=")
	l.key, l.value = strings.TrimSpace(l.key), strings.TrimSpace(l.value)
}

func isPrintable(s string) bool { return utf8.ValidString(s) && printable(s) == s }

// printable keeps a file's control characters off the terminal.
func printable(s string) string {
	return strings.Map(func(c rune) rune {
		if c != '\t' && unicode.IsControl(c) {
			return '?'
		}
		return c
	}, s)
}
