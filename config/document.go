package config

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// document records the position of every key in a TOML text. The decoder returns only values, but
// error messages need line numbers.
type document struct {
	file    string
	text    string
	lines   []string // for excerpts: secrets are masked
	starts  []int    // offset of each line
	entries []entry
	index   map[string]int // joined path → first entry
}

// entry is one key or table header as written.
type entry struct {
	path   []string // of tables, keys, and "[0]" for the members of a list
	parts  int      // how many parts the key was written with: a.b = 1 has two
	header bool     // [a.b]
	list   bool     // [[a.b]]
	key    span
	value  span // zero for a header
}

// span is a piece of the text, by byte offsets.
type span struct{ begin, end int }

const pathSeparator = "\x00"

func joinPath(path []string) string { return strings.Join(path, pathSeparator) }

// newDocument walks a TOML text. At invalid TOML it stops and keeps what it has found so far: the decoder
// reports the syntax error.
func newDocument(file, text string) *document {
	d := &document{file: file, text: text, lines: strings.Split(text, "\n"), index: map[string]int{}}
	offset := 0
	inAlerts := false
	for i, line := range d.lines {
		d.starts = append(d.starts, offset)
		offset += len(line) + 1
		if header, ok := strings.CutPrefix(strings.TrimSpace(line), "["); ok {
			inAlerts = strings.Contains(header, "alert")
		}
		d.lines[i] = MaskLine(line)
		if inAlerts { // a webhook's URL, also under a misspelt key or without quotes
			d.lines[i] = MaskURLs(d.lines[i])
		}
	}

	d.entries = Scan(text)
	for i, e := range d.entries {
		if _, ok := d.index[joinPath(e.path)]; !ok {
			d.index[joinPath(e.path)] = i
		}
	}
	return d
}

// Scan returns the keys and table headers of a TOML text, in order. It stops at the first syntax error.
func Scan(text string) []entry {
	var entries []entry
	s := scanner{text: text, found: func(e entry) { entries = append(entries, e) }}
	s.run()
	return entries
}

// at returns the place of the longest known prefix of path: its value, or its table header. An
// unknown top-level key has no line.
func (d *document) at(path ...string) Place {
	for n := len(path); n > 0; n-- {
		if i, ok := d.index[joinPath(path[:n])]; ok {
			e := d.entries[i]
			if e.header || e.value == (span{}) {
				return d.place(e.key)
			}
			return d.place(e.value)
		}
	}
	return Place{File: d.file}
}

// keyAt returns the place of a key itself.
func (d *document) keyAt(path ...string) Place {
	if i, ok := d.index[joinPath(path)]; ok {
		return d.place(d.entries[i].key)
	}
	// If the file has only [a.b], use that header for a.
	i := slices.IndexFunc(d.entries, func(e entry) bool {
		return e.header && len(e.path) > len(path) && slices.Equal(e.path[:len(path)], path)
	})
	if i >= 0 {
		return d.place(d.entries[i].key)
	}
	return d.at(path...)
}

func (d *document) place(s span) Place {
	line, _ := slices.BinarySearch(d.starts, s.begin+1)
	line--
	start := d.starts[line]
	excerpt := strings.TrimSuffix(d.lines[line], "\r")
	column := s.begin - start
	return Place{
		File: d.file, Line: line + 1, Column: column + 1,
		Length:  max(min(s.end-s.begin, len(excerpt)-column), 1),
		Excerpt: excerpt,
	}
}

// secretAssignment matches keys whose values must not appear in excerpts, which go to the journal.
var secretAssignment = regexp.MustCompile(`(?i)(` + secretKey + `)["']?\s*=\s*(?:"([^"]*)"|'([^']*)')`)

var afterScheme = regexp.MustCompile(`://[^\s"']+`)

// MaskURLs overwrites each URL after its scheme with asterisks, and keeps the line's length.
func MaskURLs(line string) string {
	return afterScheme.ReplaceAllStringFunc(line, func(s string) string {
		return "://" + strings.Repeat("*", len(s)-len("://"))
	})
}

// MaskLine hides secrets and keeps the line's length. Paths of password files and scripts stay
// visible.
func MaskLine(line string) string {
	b := []byte(line)
	for _, m := range secretAssignment.FindAllStringSubmatchIndex(line, -1) {
		if key := strings.ToLower(line[m[2]:m[3]]); isPathKey(key) {
			continue
		}
		// Groups 2 and 3 are the value in double and in single quotes. One of them is unset.
		for i := 4; i < len(m); i += 2 {
			for j := m[i]; j >= 0 && j < m[i+1]; j++ {
				b[j] = '*'
			}
		}
	}
	return string(b)
}

// scanner finds keys and values. Every method either advances or fails.
type scanner struct {
	text  string
	pos   int
	table []string
	depth int
	found func(entry)
}

func (s *scanner) run() {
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
	if !ok || !s.take(closing) {
		return false
	}
	s.table = path
	s.found(entry{path: path, parts: len(path), header: true, list: list, key: span{begin, s.pos}})
	return true
}

// pair reads key = value.
func (s *scanner) pair(table []string, found func(entry)) bool {
	parts, key, ok := s.key()
	if !ok || !s.take("=") {
		return false
	}
	path := slices.Concat(table, parts)
	e := entry{path: path, parts: len(parts), key: key}
	var inside []entry
	s.skip(false)
	e.value, ok = s.value(path, func(e entry) { inside = append(inside, e) })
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
func (s *scanner) key() (parts []string, where span, ok bool) {
	s.skip(false)
	where.begin = s.pos
	for {
		begin := s.pos
		var part string
		switch {
		case s.pos < len(s.text) && (s.text[s.pos] == '"' || s.text[s.pos] == '\''):
			part, ok = s.quoted()
			if !ok {
				return nil, span{}, false
			}
		default:
			for s.pos < len(s.text) && isBare(s.text[s.pos]) {
				s.pos++
			}
			part = s.text[begin:s.pos]
			if part == "" {
				return nil, span{}, false
			}
		}
		parts = append(parts, part)
		where.end = s.pos
		s.skip(false)
		if !s.take(".") {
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

// unescape undoes the escapes of a TOML basic string. A bad one is left as it
// is: the decoder rejects it.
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

// maxNesting is far beyond what a configuration needs.
const maxNesting = 100

// value reads one value and reports what is inside lists and inline tables.
func (s *scanner) value(path []string, found func(entry)) (span, bool) {
	if s.pos >= len(s.text) || s.depth > maxNesting {
		return span{}, false
	}
	s.depth++
	defer func() { s.depth-- }()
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
	return span{begin, s.pos}, ok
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

func (s *scanner) list(path []string, found func(entry)) bool {
	s.pos++
	for i := 0; ; i++ {
		s.skip(true)
		if s.take("]") {
			return true
		}
		member := append(slices.Clone(path), "["+strconv.Itoa(i)+"]")
		var inside []entry
		where, ok := s.value(member, func(e entry) { inside = append(inside, e) })
		if !ok {
			return false
		}
		found(entry{path: member, parts: 1, key: where, value: where})
		for _, e := range inside {
			found(e)
		}
		s.skip(true)
		if !s.take(",") {
			return s.take("]")
		}
	}
}

func (s *scanner) inlineTable(path []string, found func(entry)) bool {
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
