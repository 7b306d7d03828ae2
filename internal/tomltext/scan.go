// Package tomltext works on TOML as text: it finds the positions of keys and values, which the decoder does not
// report, edits them in place, and quotes keys and strings.
package tomltext

import (
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Entry is one key or table header as written.
type Entry struct {
	Path   []string // of tables, keys, and "[0]" for the members of a list
	Parts  int      // how many parts the key was written with: a.b = 1 has two
	Header bool     // [a.b]
	List   bool     // [[a.b]]
	Key    Span
	Value  Span // zero for a header
}

// Span is a piece of the text, by byte offsets.
type Span struct{ Begin, End int }

// Scan returns the keys and table headers of a TOML text, in order. It stops at the first syntax error, and where the
// text exceeds a limit; see CheckLimits.
func Scan(text string) []Entry {
	var entries []Entry
	s := scanner{text: text, found: func(e Entry) { entries = append(entries, e) }}
	s.run()
	return entries
}

// scanner finds keys and values. Every method either advances or fails.
type scanner struct {
	text     string
	pos      int
	table    []string
	found    func(Entry)
	entries  int         // how many have been admitted
	exceeded *LimitError // why the scan has stopped, if not for the syntax
}

func (s *scanner) run() {
	s.take("\ufeff") // a byte order mark, which an edit keeps
	for {
		s.skip(true)
		if s.pos >= len(s.text) {
			return
		}
		if s.text[s.pos] == '[' {
			if !s.header() {
				return
			}
		} else if !s.pair(s.table, s.found) {
			return
		}
		s.skip(false)
		if s.pos < len(s.text) && s.text[s.pos] != '\n' {
			return
		}
	}
}

// skip skips spaces and comments, and newlines if lines is set.
func (s *scanner) skip(lines bool) {
	for s.pos < len(s.text) {
		switch c := s.text[s.pos]; {
		case c == ' ', c == '\t', c == '\r', c == '\n' && lines:
			s.pos++
		case c == '#':
			if i := strings.IndexByte(s.text[s.pos:], '\n'); i >= 0 {
				s.pos += i
			} else {
				s.pos = len(s.text)
			}
		default:
			return
		}
	}
}

// take advances past prefix if the text continues with it, and reports whether it did.
func (s *scanner) take(prefix string) bool {
	if !strings.HasPrefix(s.text[s.pos:], prefix) {
		return false
	}
	s.pos += len(prefix)
	return true
}

func (s *scanner) header() bool {
	begin := s.pos
	opening, closing := "[", "]"
	list := strings.HasPrefix(s.text[s.pos:], "[[")
	if list {
		opening, closing = "[[", "]]"
	}
	if !s.take(opening) {
		return false
	}
	path, _, ok := s.key()
	if !ok || !s.admit(path) || !s.take(closing) {
		return false
	}
	s.table = path
	s.found(Entry{Path: path, Parts: len(path), Header: true, List: list, Key: Span{begin, s.pos}})
	return true
}

// pair reads key = value.
func (s *scanner) pair(table []string, found func(Entry)) bool {
	parts, key, ok := s.key()
	path := slices.Concat(table, parts)
	if !ok || !s.admit(path) || !s.take("=") {
		return false
	}
	e := Entry{Path: path, Parts: len(parts), Key: key}
	var inside []Entry
	s.skip(false)
	e.Value, ok = s.value(path, func(e Entry) { inside = append(inside, e) })
	if !ok {
		return false
	}
	found(e)
	for _, e := range inside {
		found(e)
	}
	return true
}

// key reads a bare, quoted or dotted key and the spaces after it.
func (s *scanner) key() (parts []string, where Span, ok bool) {
	s.skip(false)
	where.Begin = s.pos
	for {
		begin := s.pos
		var part string
		switch {
		case s.pos < len(s.text) && (s.text[s.pos] == '"' || s.text[s.pos] == '\''):
			part, ok = s.quoted()
			if !ok {
				return nil, Span{}, false
			}
		default:
			for s.pos < len(s.text) && isBare(s.text[s.pos]) {
				s.pos++
			}
			part = s.text[begin:s.pos]
			if part == "" {
				return nil, Span{}, false
			}
		}
		parts = append(parts, part)
		where.End = s.pos
		s.skip(false)
		if len(parts) > maxLevels || !s.take(".") { // admit refuses the former, whatever follows
			return parts, where, true
		}
		s.skip(false)
	}
}

// isBare accepts all non-ASCII bytes; the decoder decides whether they are valid.
func isBare(c byte) bool {
	switch {
	case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9':
		return true
	}
	return c == '-' || c == '_' || c >= utf8.RuneSelf
}

// quoted reads a string on one line and returns its value.
func (s *scanner) quoted() (string, bool) {
	quote := s.text[s.pos]
	begin := s.pos
	for s.pos++; s.pos < len(s.text); s.pos++ {
		switch c := s.text[s.pos]; {
		case c == '\n':
			return "", false
		case c == '\\' && quote == '"':
			s.pos++
		case c == quote:
			s.pos++
			raw := s.text[begin+1 : s.pos-1]
			if quote == '"' && strings.Contains(raw, `\`) {
				return unescape(raw), true
			}
			return raw, true
		}
	}
	return "", false
}

// unescape undoes the escapes of a TOML basic string. A bad escape is left for the decoder to reject.
func unescape(raw string) string {
	var b strings.Builder
	for i := 0; i < len(raw); i++ {
		if raw[i] != '\\' || i+1 == len(raw) {
			b.WriteByte(raw[i])
			continue
		}
		i++
		digits := 0
		switch raw[i] {
		case 'b':
			b.WriteByte('\b')
		case 't':
			b.WriteByte('\t')
		case 'n':
			b.WriteByte('\n')
		case 'f':
			b.WriteByte('\f')
		case 'r':
			b.WriteByte('\r')
		case 'e':
			b.WriteByte(0x1b)
		case 'x':
			digits = 2
		case 'u':
			digits = 4
		case 'U':
			digits = 8
		default:
			b.WriteByte(raw[i])
		}
		if digits > 0 && i+digits < len(raw) {
			if r, err := strconv.ParseUint(raw[i+1:i+1+digits], 16, 32); err == nil {
				b.WriteRune(rune(r))
				i += digits
			}
		}
	}
	return b.String()
}

// value reads one value and reports what is inside lists and inline tables.
func (s *scanner) value(path []string, found func(Entry)) (Span, bool) {
	if s.pos >= len(s.text) {
		return Span{}, false
	}
	begin := s.pos
	var ok bool
	switch {
	case strings.HasPrefix(s.text[begin:], `"""`), strings.HasPrefix(s.text[begin:], `'''`):
		ok = s.longString()
	case s.text[begin] == '"' || s.text[begin] == '\'':
		_, ok = s.quoted()
	case s.text[begin] == '[':
		ok = s.list(path, found)
	case s.text[begin] == '{':
		ok = s.inlineTable(path, found)
	default:
		for s.pos < len(s.text) && strings.IndexByte(",]}#\r\n", s.text[s.pos]) < 0 {
			s.pos++
		}
		s.pos = begin + len(strings.TrimRight(s.text[begin:s.pos], " \t"))
		ok = s.pos > begin
	}
	return Span{begin, s.pos}, ok
}

func (s *scanner) longString() bool {
	quotes := s.text[s.pos : s.pos+3]
	for s.pos += 3; s.pos < len(s.text); s.pos++ {
		if s.text[s.pos] == '\\' && quotes == `"""` {
			s.pos++
			continue
		}
		if s.take(quotes) {
			// Up to two more quotes belong to the string itself.
			for n := 0; n < 2 && s.pos < len(s.text) && s.text[s.pos] == quotes[0]; n++ {
				s.pos++
			}
			return true
		}
	}
	return false
}

func (s *scanner) list(path []string, found func(Entry)) bool {
	s.pos++
	for i := 0; ; i++ {
		s.skip(true)
		if s.take("]") {
			return true
		}
		member := Member(path, i)
		if !s.admit(member) {
			return false
		}
		var inside []Entry
		where, ok := s.value(member, func(e Entry) { inside = append(inside, e) })
		if !ok {
			return false
		}
		found(Entry{Path: member, Parts: 1, Key: where, Value: where})
		for _, e := range inside {
			found(e)
		}
		s.skip(true)
		if !s.take(",") {
			return s.take("]")
		}
	}
}

func (s *scanner) inlineTable(path []string, found func(Entry)) bool {
	s.pos++
	for {
		s.skip(true)
		if s.take("}") {
			return true
		}
		if !s.pair(path, found) {
			return false
		}
		s.skip(true)
		if !s.take(",") {
			return s.take("}")
		}
	}
}
