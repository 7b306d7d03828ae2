package problem

import (
	"cmp"
	"slices"
	"strings"
)

// List is several problems, such as all errors of a file. As an error it prints every one of them.
type List []Problem

// Error returns all problems, separated by newlines.
func (ps List) Error() string { return strings.Join(ps.Strings(), "\n") }

// Err returns nil for an empty list, and the list itself otherwise.
func (ps List) Err() error {
	if len(ps) == 0 {
		return nil
	}
	return ps
}

// Classify gives a code and a level to the problems that have no code yet, and returns ps. It is for parsers, whose
// many messages are one kind of problem.
func (ps List) Classify(code Code, level Level) List {
	for i := range ps {
		if ps[i].Code == "" {
			ps[i].Code = code
			ps[i].Level = level
		}
	}
	return ps
}

// Sort orders the problems by file and line. The given files come first, then the others as they are first named, and
// last the problems without a file.
func (ps List) Sort(files ...string) {
	files = slices.Clone(files)
	for _, p := range ps {
		if p.File != "" && !slices.Contains(files, p.File) {
			files = append(files, p.File)
		}
	}
	files = append(files, "")
	slices.SortStableFunc(ps, func(a, b Problem) int {
		return cmp.Or(slices.Index(files, a.File)-slices.Index(files, b.File), a.Line-b.Line)
	})
}

// Strings returns each problem as String does.
func (ps List) Strings() (texts []string) {
	for _, p := range ps {
		texts = append(texts, p.String())
	}
	return texts
}
