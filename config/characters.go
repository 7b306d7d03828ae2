package config

import (
	"fmt"
	"slices"
	"strings"

	"haven/internal/usertext"
	"haven/problem"
)

// OddLines collects the lines that have typographic quotes or dashes, invisible characters, or bytes of another
// encoding. Such a line looks right to its author, so a reader must name the character. The zero value is ready to use.
type OddLines struct{ lines []oddLine }

type oddLine struct {
	place      problem.Place // without an excerpt, which may hold a password
	characters string
	fix        string
}

const fixOddLine = "unless that is intended, type the line again with plain characters, and save the file as UTF-8"

// Check records the line at p if its words have an odd character. words must not include the line's comment.
func (o *OddLines) Check(p problem.Place, words string) {
	if characters := usertext.OddCharacters(words); characters != "" {
		o.add(oddLine{problem.Place{File: p.File, Line: p.Line}, characters, fixOddLine})
	}
}

// add records a line once, although a file may be read for several nodes.
func (o *OddLines) add(line oddLine) {
	if len(o.lines) <= MaxProblems && !slices.Contains(o.lines, line) {
		o.lines = append(o.lines, line)
	}
}

// CheckLineEndings records the first line of a file in which text follows a line ending other than a line feed. An editor
// shows two lines there, but a reader sees one, so that a comment may hide the rest of the file. Call it before Check.
func (o *OddLines) CheckLineEndings(file, text string) {
	number := 0
	for line := range strings.Lines(text) {
		number++
		if ending := usertext.OddLineEnding(line); ending != "" {
			o.add(oddLine{
				place:      problem.Place{File: file, Line: number},
				characters: ending + ", which does not end a line",
				fix:        "save the file with Unix line endings",
			})
			return
		}
	}
}

// Warnings returns a warning for each recorded line.
func (o *OddLines) Warnings() (warnings problem.List) {
	for _, line := range o.lines {
		warnings = append(warnings, problem.Problem{Place: line.place, Headline: "the line has " + line.characters, Fix: line.fix})
	}
	return warnings
}

// Annotate adds the likely cause to each error about a recorded line, or about the whole of its file. It modifies errs.
func (o *OddLines) Annotate(errs problem.List) {
	for i, p := range errs {
		at := slices.IndexFunc(o.lines, func(line oddLine) bool {
			return line.place.File == p.File && (p.Line == 0 || p.Line == line.place.Line)
		})
		if at >= 0 {
			errs[i].Headline += fmt.Sprintf("; line %d has %s", o.lines[at].place.Line, o.lines[at].characters)
		}
	}
}
