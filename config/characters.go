package config

import (
	"fmt"
	"slices"

	"haven/internal/usertext"
	"haven/problem"
)

// OddLines collects the lines that have typographic quotes or dashes, invisible characters, or bytes of another
// encoding. Such a line looks right to its author, so a reader must name the character. The zero value is ready to use.
type OddLines struct{ lines []oddLine }

type oddLine struct {
	place      problem.Place // without an excerpt, which may hold a password
	characters string
}

const fixOddLine = "unless that is intended, type the line again with plain characters, and save the file as UTF-8"

// Check records the line at p if its words have an odd character. words must not include the line's comment.
func (o *OddLines) Check(p problem.Place, words string) {
	characters := usertext.OddCharacters(words)
	if characters == "" || len(o.lines) > MaxProblems {
		return
	}
	if line := (oddLine{problem.Place{File: p.File, Line: p.Line}, characters}); !slices.Contains(o.lines, line) {
		o.lines = append(o.lines, line)
	}
}

// Warnings returns a warning for each recorded line.
func (o *OddLines) Warnings() (warnings problem.List) {
	for _, line := range o.lines {
		warnings = append(warnings, problem.Problem{Place: line.place, Headline: "the line has " + line.characters, Fix: fixOddLine})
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
