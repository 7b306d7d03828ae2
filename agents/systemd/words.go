package systemd

import (
	"regexp"
	"slices"
	"strings"
)

var (
	variableName      = regexp.MustCompile(`^[A-Za-z_]\w*`)
	variableReference = regexp.MustCompile(`^\$(?:(\w+)|\{(\w+)\})`)
)

func cutAssignment(word string) (name, value string, ok bool) {
	name, value, ok = strings.Cut(word, "=")
	return name, value, ok && name != "" && variableName.FindString(name) == name
}

// SplitWords splits text at white space, and removes quotes and backslashes as a shell does. It expands nothing.
func SplitWords(text string) []string { return slices.Concat(splitScript(text, nil)...) }

// splitScript returns the simple commands of a shell script, none of them empty. It expands variables from env, and
// records assignments in env; a command substitution expands to nothing. If env is nil, only quoting is interpreted. A
// complete shell parser would be too large for the daemon, which locks its code in memory.
func splitScript(text string, env map[string]string) [][]string {
	s := &scanner{rest: text, env: env}
	for s.rest != "" {
		s.step()
	}
	s.endCommand()
	return s.commands
}

type scanner struct {
	rest     string
	env      map[string]string
	quote    byte // the open quote, or 0
	word     []byte
	inWord   bool // word may be empty after ""
	words    []string
	commands [][]string
}

func (s *scanner) step() {
	if s.env != nil && s.quote != '\'' && s.expand() {
		return
	}
	c := s.rest[0]
	s.rest = s.rest[1:]
	switch {
	case c == '\\' && s.quote != '\'' && s.rest != "":
		s.add(s.rest[:1])
		s.rest = s.rest[1:]
	case s.quote != 0 && c == s.quote:
		s.quote = 0
	case s.quote != 0:
		s.add(string([]byte{c}))
	case c == '"' || c == '\'':
		s.quote = c
		s.inWord = true
	case s.env != nil && strings.IndexByte(";&|\n", c) >= 0:
		s.endCommand()
	case strings.IndexByte(" \t\r\n", c) >= 0:
		s.endWord()
	default:
		s.add(string([]byte{c}))
	}
}

// expand consumes a variable or a command substitution, and reports whether there was one.
func (s *scanner) expand() bool {
	if rest, ok := strings.CutPrefix(s.rest, "`"); ok {
		_, s.rest, _ = strings.Cut(rest, "`")
		return true
	}
	if rest, ok := strings.CutPrefix(s.rest, "$("); ok {
		_, s.rest, _ = strings.Cut(rest, ")")
		return true
	}
	m := variableReference.FindStringSubmatch(s.rest)
	if m == nil {
		return false
	}
	s.rest = s.rest[len(m[0]):]
	value := s.env[m[1]+m[2]]
	if s.quote != 0 {
		s.add(value)
		return true
	}
	for i, field := range strings.Fields(value) {
		if i > 0 {
			s.endWord()
		}
		s.add(field)
	}
	return true
}

func (s *scanner) add(text string) {
	s.word = append(s.word, text...)
	s.inWord = true
}

func (s *scanner) endWord() {
	if s.inWord {
		s.words = append(s.words, string(s.word))
	}
	s.word = nil
	s.inWord = false
}

func (s *scanner) endCommand() {
	s.endWord()
	if len(s.words) == 0 {
		return
	}
	name, value, assigns := cutAssignment(s.words[len(s.words)-1])
	if assigns && s.env != nil && (len(s.words) == 1 || s.words[0] == "export") {
		s.env[name] = value
	}
	s.commands = append(s.commands, s.words)
	s.words = nil
}
