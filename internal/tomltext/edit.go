package tomltext

import (
	"regexp"
	"slices"
	"strconv"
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

// Value returns the value at path as it is written, or "" if there is none or path names a table with a header.
func Value(text string, path ...string) string {
	e, _ := Find(text, path...)
	return text[e.Value.Begin:e.Value.End]
}

// Member returns the path of a list's i-th member.
func Member(list []string, i int) []string {
	return append(slices.Clone(list), "["+strconv.Itoa(i)+"]")
}

// Set gives the key at path a value, which is TOML, and leaves the rest of a valid text unchanged. A new key comes
// last in its table, and a new table last in the text. Whatever exists above the key must be a table, and must not be
// written with dotted keys.
func Set(text, value string, path ...string) string {
	if e, ok := Find(text, path...); ok && !e.Header {
		value = strings.ReplaceAll(value, "\r\n", "\n")
		return splice(text, e.Value, strings.ReplaceAll(value, "\n", lineEnding(text)))
	}
	text = Delete(text, path...)
	tablePath := path[:len(path)-1]
	pair := QuoteKey(path[len(path)-1]) + " = " + value
	table, exists := Find(text, tablePath...)
	last, hasKeys := lastKey(text, tablePath)
	isInline := func(e Entry) bool { return !e.Header && Entry{Path: path}.isBelow(e.Path) }
	switch {
	case exists && !table.Header:
		return Append(text, pair, tablePath...)
	case hasKeys:
		return insertLineAfter(text, last, pair)
	case exists:
		return insertLineAfter(text, table, pair)
	case len(tablePath) == 0:
		return pair + lineEnding(text) + strings.TrimPrefix(text, "\ufeff")
	case slices.ContainsFunc(Scan(text), isInline):
		return Set(text, "{ "+pair+" }", tablePath...)
	}
	return appendTable(text, tablePath, pair)
}

// Append adds a member to the list at path, or a "key = value" to the inline table. The new member gets a line of its
// own if the last member has its own line.
func Append(text, member string, path ...string) string {
	container, _ := Find(text, path...)
	last, ok := lastKey(text, path)
	switch {
	case !ok && text[container.Value.Begin] == '{':
		return insert(text, container.Value.Begin+1, " "+member+" ")
	case !ok:
		return insert(text, container.Value.Begin+1, member)
	case hasOwnLines(text, last):
		return insertLineAfter(text, last, member+",")
	}
	return insert(text, last.end(), ", "+member)
}

// AddTrailingComma puts a comma after the last member of the list at path, if that member has lines of its own.
func AddTrailingComma(text string, path ...string) string {
	last, ok := lastKey(text, path)
	s := scanner{text: text, pos: last.end()}
	s.skip(true)
	withComma := insert(text, last.end(), ",")
	if ok && s.take("]") && hasOwnLines(withComma, last) {
		return withComma
	}
	return text
}

// MoveUp swaps the i-th member of the list at path with the one before it. If both have lines of their own, the
// comments beside and directly above them move too.
func MoveUp(text string, i int, path ...string) string {
	upper, _ := Find(text, Member(path, i-1)...)
	lower, _ := Find(text, Member(path, i)...)
	a, b := upper.Value, lower.Value
	if hasOwnLines(text, upper) && hasOwnLines(text, lower) {
		a, b = commentedLinesOf(text, upper), commentedLinesOf(text, lower)
	}
	between := text[a.End:b.Begin]
	return splice(text, Span{a.Begin, b.End}, text[b.Begin:b.End]+between+text[a.Begin:a.End])
}

// commentedLinesOf returns the lines of a list's member, with the comments directly above it.
func commentedLinesOf(text string, e Entry) Span {
	lines := linesOf(text, e)
	for {
		begin := strings.LastIndexByte(text[:lines.Begin-1], '\n') + 1
		above := strings.TrimSpace(text[begin:lines.Begin])
		mayEndString := strings.Contains(above, `"""`) || strings.Contains(above, "'''")
		if !strings.HasPrefix(above, "#") || mayEndString {
			return lines
		}
		lines.Begin = begin
	}
}

var commaEndsLine = regexp.MustCompile(`^[ \t]*,[ \t]*(#.*)?\r?\n`)

// hasOwnLines reports whether a member shares its lines only with the comma after it, and perhaps a comment.
func hasOwnLines(text string, e Entry) bool {
	return strings.HasSuffix(text[:skipBlanksBack(text, e.Key.Begin)], "\n") && commaEndsLine.MatchString(text[e.end():])
}

// Delete removes a key, or a table with all its keys and sub-tables, from a valid text. A comment at the end of a
// removed line is removed too. Comments on lines of their own stay: they may be about something else.
func Delete(text string, path ...string) string {
	// Going backwards keeps the positions valid, and no key slips into another table when its header goes.
	entries := Scan(text)
	for i, e := range slices.Backward(entries) {
		if !e.isBelow(path) {
			continue
		}
		container, inline := containerOf(entries[:i], e)
		switch {
		case inline && container.isBelow(path):
			// The entry is removed together with its container.
		case inline && !hasOwnLines(text, e):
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
func lastKey(text string, table []string) (Entry, bool) {
	for _, e := range slices.Backward(Scan(text)) {
		if !e.Header && slices.Equal(e.Path[:len(e.Path)-e.Parts], table) {
			return e, true
		}
	}
	return Entry{}, false
}

// containerOf returns the innermost inline table or list that holds e, among the entries before e.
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
	return text + Header(path...) + eol + pair + eol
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

// deleteInline removes a member of a list or inline table, and one comma.
func deleteInline(text string, e, table Entry) string {
	begin := skipBlanksBack(text, e.Key.Begin)
	s := scanner{text: text, pos: e.end()}
	s.skip(true)
	if s.take(",") {
		if text[e.Key.Begin-1] == '[' {
			s.take(" ")
		}
		return splice(text, Span{begin, s.pos}, "")
	}
	// A comma on an earlier line stays. TOML allows a trailing comma wherever a line break is allowed.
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
