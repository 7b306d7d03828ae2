package tomltext

import (
	"slices"
	"strings"
)

// Find returns the key or table header with exactly that path.
func Find(text string, path ...string) (Entry, bool) {
	for _, e := range Scan(text) {
		if slices.Equal(e.Path, path) {
			return e, true
		}
	}
	return Entry{}, false
}

// Set gives the key at path a value, which is TOML, and leaves the rest of a valid text unchanged. A new key comes
// last in its table, and a new table last in the text. The path has a table and a key at least. The key must not
// have a header, and a table that gets a new key must not be written with dotted keys.
func Set(text, value string, path ...string) string {
	if e, ok := Find(text, path...); ok {
		return splice(text, e.Value, value)
	}
	tablePath := path[:len(path)-1]
	pair := QuoteKey(path[len(path)-1]) + " = " + value
	table, ok := Find(text, tablePath...)
	if !ok {
		return appendTable(text, tablePath, pair)
	}

	last, hasKeys := lastKey(text, table)
	switch {
	case table.Header && hasKeys:
		return insertLineAfter(text, last, pair)
	case table.Header:
		return insertLineAfter(text, table, pair)
	case hasKeys:
		return insert(text, last.end(), ", "+pair)
	}
	return insert(text, table.Value.Begin+len("{"), " "+pair+" ")
}

// Delete removes a key, or a table with all its keys and sub-tables, from a valid text. A comment at the end of
// a removed line goes with it. Comments on lines of their own stay: they may be about something else.
func Delete(text string, path ...string) string {
	// Going backwards keeps the positions valid, and no key slips into another table when its header goes.
	entries := Scan(text)
	for i, e := range slices.Backward(entries) {
		container, inline := containerOf(entries[:i], e)
		switch {
		case !e.isBelow(path), inline && container.isBelow(path):
			// It stays, or goes with its container.
		case inline:
			text = deleteInline(text, e, container)
		default:
			text = deleteLines(text, e)
		}
	}
	return text
}

// end returns the offset after the entry.
func (e Entry) end() int { return max(e.Key.End, e.Value.End) }

// isBelow reports whether the entry's path begins with path.
func (e Entry) isBelow(path []string) bool {
	return len(e.Path) >= len(path) && slices.Equal(e.Path[:len(path)], path)
}

// lastKey returns the last key that is written directly in a table.
func lastKey(text string, table Entry) (Entry, bool) {
	for _, e := range slices.Backward(Scan(text)) {
		if !e.Header && slices.Equal(e.Path[:len(e.Path)-e.Parts], table.Path) {
			return e, true
		}
	}
	return Entry{}, false
}

// containerOf returns the innermost inline table or list that holds e, among the entries before it.
func containerOf(before []Entry, e Entry) (Entry, bool) {
	for _, outer := range slices.Backward(before) {
		if outer.Value.End > e.Key.Begin {
			return outer, true
		}
	}
	return Entry{}, false
}

func appendTable(text string, path []string, pair string) string {
	eol := lineEnding(text)
	if !strings.HasSuffix(text, "\n") {
		text += eol
	}
	if !strings.HasSuffix(text, eol+eol) {
		text += eol
	}
	var parts []string
	for _, part := range path {
		parts = append(parts, QuoteKey(part))
	}
	return text + "[" + strings.Join(parts, ".") + "]" + eol + pair + eol
}

// insertLineAfter adds a line below an entry and its comment, with the same indentation.
func insertLineAfter(text string, e Entry, line string) string {
	lines := linesOf(text, e)
	line = text[lines.Begin:e.Key.Begin] + line
	if !strings.HasSuffix(text[:lines.End], "\n") {
		return text + lineEnding(text) + line
	}
	return insert(text, lines.End, line+lineEnding(text))
}

// deleteLines removes an entry's lines. A header also takes the blank line that set its table apart.
func deleteLines(text string, e Entry) string {
	lines := linesOf(text, e)
	before, after := text[:lines.Begin], text[lines.End:]
	eol := lineEnding(text)
	blankFollows := after == "" || strings.HasPrefix(after, eol)
	if e.Header && blankFollows && strings.HasSuffix(before, eol+eol) {
		before = strings.TrimSuffix(before, eol)
	}
	return before + after
}

// deleteInline removes a key of an inline table, and one comma.
func deleteInline(text string, e, table Entry) string {
	begin := skipBlanksBack(text, e.Key.Begin)
	s := scanner{text: text, pos: e.end()}
	s.skip(true)
	if s.take(",") {
		return splice(text, Span{begin, s.pos}, "")
	}
	// A comma on an earlier line stays. TOML allows it wherever it allows the line break.
	if strings.HasSuffix(text[table.Value.Begin:begin], ",") {
		begin--
	}
	return splice(text, Span{begin, e.end()}, "")
}

// linesOf returns the whole lines of an entry that is not inline, with their last line ending.
func linesOf(text string, e Entry) Span {
	lines := Span{skipBlanksBack(text, e.Key.Begin), len(text)}
	if i := strings.IndexByte(text[e.end():], '\n'); i >= 0 {
		lines.End = e.end() + i + 1
	}
	return lines
}

func skipBlanksBack(text string, offset int) int { return len(strings.TrimRight(text[:offset], " \t")) }

func lineEnding(text string) string {
	if strings.Contains(text, "\r\n") {
		return "\r\n"
	}
	return "\n"
}

func insert(text string, offset int, piece string) string {
	return splice(text, Span{offset, offset}, piece)
}

func splice(text string, old Span, piece string) string {
	return text[:old.Begin] + piece + text[old.End:]
}
