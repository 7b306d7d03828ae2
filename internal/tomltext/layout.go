package tomltext

import (
	"regexp"
	"strings"
	"unicode/utf8"
)

// Width is the length of a line that a reader can still take in.
const Width = 120

// Fits reports whether a line is at most Width characters long.
func Fits(line string) bool { return utf8.RuneCountInString(line) <= Width }

// Header returns the line that begins a table.
func Header(path ...string) string {
	keys := make([]string, len(path))
	for i, key := range path {
		keys[i] = QuoteKey(key)
	}
	return "[" + strings.Join(keys, ".") + "]"
}

// Table returns a table with the given "key = value" lines. In a line that does not fit, a list gets a line
// for each member, and an inline table becomes a table of its own below this one.
func Table(lines []string, path ...string) string {
	var text, below strings.Builder
	text.WriteString(Header(path...) + "\n")
	for _, line := range lines {
		if Fits(line) || strings.Contains(line, "\n") {
			text.WriteString(line + "\n")
			continue
		}
		entry, members := split(line)
		switch line[entry.Value.Begin] {
		case '[':
			for i, member := range members {
				members[i] = breakCommands(breakList(member))
			}
			text.WriteString(line[:entry.Value.Begin] + "[\n  " + strings.Join(members, ",\n  ") + ",\n]\n")
		case '{':
			below.WriteString("\n" + Header(append(path[:len(path):len(path)], entry.Path[0])...) + "\n" + strings.Join(members, "\n") + "\n")
		default:
			text.WriteString(line + "\n")
		}
	}
	return text.String() + below.String()
}

// breakList gives the first list in an inline table that does not fit a line of its own. TOML allows no other break in
// an inline table.
func breakList(member string) string {
	const key = "key = "
	if Fits("  "+member+",") || member[0] != '{' {
		return member
	}
	for _, e := range Scan(key + member) {
		begin := e.Value.Begin - len(key)
		end := e.Value.End - len(key)
		if member[begin] == '[' {
			return member[:begin+1] + "\n    " + member[begin+1:end-1] + "\n  " + member[end-1:]
		}
	}
	return member
}

// commandEnd matches the end of a shell command that another follows.
var commandEnd = regexp.MustCompile(`; +`)

// breakCommands gives each shell command in a quoted string that does not fit a line of its own. The value stays the same.
func breakCommands(member string) string {
	const continuation = "\\\n    " // TOML drops a backslash at the end of a line, and the spaces after it
	if Fits("  "+member+",") || member[0] != '"' || !commandEnd.MatchString(member) {
		return member
	}
	return `""` + commandEnd.ReplaceAllString(member, "${0}"+continuation) + `""`
}

// split returns the entry of a "key = value" line, and the text of each member of its list or inline table.
func split(line string) (entry Entry, members []string) {
	for _, e := range Scan(line) {
		switch len(e.Path) {
		case 1:
			entry = e
		case 2:
			members = append(members, line[e.Key.Begin:e.Value.End])
		}
	}
	return entry, members
}

// QuoteWords returns a multi-line string of the words of text, in lines that fit.
func QuoteWords(text string) string {
	const indent = " "
	quoted := `"""` + "\n"
	line := indent
	for word := range strings.FieldsSeq(text) {
		escaped := Quote(word)
		escaped = escaped[1 : len(escaped)-1]
		if line != indent && !Fits(line+" "+escaped) {
			quoted += line + "\n"
			line = indent
		}
		line += " " + escaped
	}
	return quoted + line + "\n" + `"""`
}
