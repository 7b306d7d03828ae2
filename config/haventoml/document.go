package haventoml

import (
	"slices"
	"strings"

	"haven/config/redact"
	"haven/internal/tomltext"
	"haven/problem"
)

// document records the position of every key in a TOML text. The decoder returns only values, but
// error messages need line numbers.
type document struct {
	file    string
	text    string
	lines   []string // for excerpts: secrets are masked
	starts  []int    // offset of each line
	entries []tomltext.Entry
	index   map[string]int // joined path → first entry
	order   map[string]int // joined path → first entry at or below it
}

const pathSeparator = "\x00"

func joinPath(path []string) string { return strings.Join(path, pathSeparator) }

// newDocument walks a TOML text. At invalid TOML it stops and keeps what it has found so far: the decoder
// reports the syntax error.
func newDocument(file, text string) *document {
	d := &document{file: file, text: text, lines: strings.Split(text, "\n"), index: map[string]int{}, order: map[string]int{}}
	offset := 0
	inAlerts := false
	for i, line := range d.lines {
		d.starts = append(d.starts, offset)
		offset += len(line) + 1
		if header, ok := strings.CutPrefix(strings.TrimSpace(line), "["); ok {
			inAlerts = strings.Contains(header, "alert")
		}
		d.lines[i] = redact.MaskLine(line)
		if inAlerts { // a webhook's URL, also under a misspelt key or without quotes
			d.lines[i] = redact.MaskURLs(d.lines[i])
		}
	}

	d.entries = tomltext.Scan(text)
	for i, e := range slices.Backward(d.entries) {
		path := joinPath(e.Path)
		d.index[path] = i
		d.order[path] = i
		for end := range len(path) {
			if path[end:end+1] == pathSeparator {
				d.order[path[:end]] = i
			}
		}
	}
	return d
}

// at returns the place of the longest known prefix of path: its value, or its table header. An
// unknown top-level key has no line.
func (d *document) at(path ...string) problem.Place {
	for n := len(path); n > 0; n-- {
		if i, ok := d.index[joinPath(path[:n])]; ok {
			e := d.entries[i]
			if e.Header || e.Value == (tomltext.Span{}) {
				return d.place(e.Key)
			}
			return d.place(e.Value)
		}
	}
	return problem.Place{File: d.file}
}

// keyAt returns the place of a key itself.
func (d *document) keyAt(path ...string) problem.Place {
	if i, ok := d.index[joinPath(path)]; ok {
		return d.place(d.entries[i].Key)
	}
	// If the file has only [a.b], use that header for a.
	i := slices.IndexFunc(d.entries, func(e tomltext.Entry) bool {
		return e.Header && len(e.Path) > len(path) && slices.Equal(e.Path[:len(path)], path)
	})
	if i >= 0 {
		return d.place(d.entries[i].Key)
	}
	return d.at(path...)
}

func (d *document) place(s tomltext.Span) problem.Place {
	line, _ := slices.BinarySearch(d.starts, s.Begin+1)
	line--
	start := d.starts[line]
	excerpt := strings.TrimSuffix(d.lines[line], "\r")
	column := s.Begin - start
	return problem.Place{
		File: d.file, Line: line + 1, Column: column + 1,
		Length:  max(min(s.End-s.Begin, len(excerpt)-column), 1),
		Excerpt: excerpt,
	}
}
