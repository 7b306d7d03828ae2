package problem

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// Place is a position in a file. A zero Line means the whole file, for example when something is
// missing.
type Place struct {
	File    string `json:"file,omitempty"`
	Line    int    `json:"line,omitempty"`    // from 1
	Column  int    `json:"column,omitempty"`  // byte within Excerpt, from 1; 0: no caret
	Length  int    `json:"length,omitempty"`  // bytes under the caret
	Excerpt string `json:"excerpt,omitempty"` // the line as written
}

// On narrows the place to the first occurrence of word between spaces, quotes or commas. If there
// is none, it returns p unchanged.
func (p Place) On(word string) Place {
	if word == "" || p.Column == 0 {
		return p
	}
	const delimiters = " \t\"',[]{}="
	for from := p.Column - 1; from < len(p.Excerpt); {
		i := strings.Index(p.Excerpt[from:], word)
		if i < 0 {
			return p
		}
		begin := from + i
		end := begin + len(word)
		startsWord := begin == 0 || strings.IndexByte(delimiters, p.Excerpt[begin-1]) >= 0
		endsWord := end == len(p.Excerpt) || strings.IndexByte(delimiters, p.Excerpt[end]) >= 0
		if startsWord && endsWord {
			p.Column = begin + 1
			p.Length = len(word)
			return p
		}
		from = begin + 1
	}
	return p
}

// position returns "FILE:LINE: ", as far as those are known.
func (p Place) position() string {
	switch {
	case p.File != "" && p.Line > 0:
		return fmt.Sprintf("%s:%d: ", p.File, p.Line)
	case p.File != "":
		return p.File + ": "
	case p.Line > 0:
		return fmt.Sprintf("line %d: ", p.Line)
	}
	return ""
}

// quote returns the excerpt and its caret, each after a newline, or "".
func (p Place) quote() string {
	if p.Excerpt == "" {
		return ""
	}
	text := "\n    " + Printable(p.Excerpt)
	at := p.Column - 1
	if at < 0 || at > len(p.Excerpt) {
		return text
	}
	end := min(at+max(p.Length, 1), len(p.Excerpt))
	carets := max(utf8.RuneCountInString(p.Excerpt[at:end]), 1)
	return text + "\n    " + padding(p.Excerpt[:at]) + strings.Repeat("^", carets)
}

// Line returns the place of a whole line of a file. Lines count from 1.
func Line(file string, number int, text string) Place {
	trimmed := strings.TrimLeft(text, " \t")
	return Place{File: file, Line: number, Excerpt: text, Column: len(text) - len(trimmed) + 1, Length: max(len(trimmed), 1)}
}

// Printable keeps a file's control characters off the operator's terminal.
func Printable(s string) string {
	return strings.Map(func(r rune) rune {
		if r == '\t' || r >= ' ' && r != 0x7f {
			return r
		}
		return '?'
	}, s)
}

// padding returns white space as wide as s. It keeps tabs.
func padding(s string) string {
	return strings.Map(func(r rune) rune {
		if r == '\t' {
			return r
		}
		return ' '
	}, s)
}
