package ldirectord

import (
	"fmt"
	"regexp"
	"strings"
)

const maxPattern = 4096

// translatePattern translates receive, an unanchored Perl regular expression, to RE2. It returns a plain
// string as expect. The error names the feature that RE2 lacks.
//
// If lines is set, each line of the reply is matched separately.
func translatePattern(perl string, lines bool) (expect, match string, err error) {
	if len(perl) > maxPattern {
		return "", "", fmt.Errorf("it is longer than %d bytes", maxPattern)
	}
	if regexp.QuoteMeta(perl) == perl {
		return perl, "", nil
	}
	end := `(?:\n?\z)` // Perl's $ also matches before a final newline
	if lines || multiline.MatchString(perl) {
		end = "$"
	}
	var b strings.Builder
	if lines {
		b.WriteString("(?m)")
	}
	class := false
	for rest := perl; rest != ""; {
		n, text := 1, rest[:1]
		switch {
		case rest[0] == '\\':
			n, text, err = translateEscape(rest, class)
			if err != nil {
				return "", "", err
			}
		case class:
			if i := strings.Index(rest, ":]"); i > 0 && strings.HasPrefix(rest, "[:") { // a named class within
				n, text = i+2, rest[:i+2]
			} else {
				class = rest[0] != ']'
			}
		case rest[0] == '[':
			class = true
			n, text = openClass(rest)
		case rest[0] == '$':
			text = end
		case strings.HasPrefix(rest, "(?") || strings.HasPrefix(rest, "(*"):
			n, text, err = translateGroup(rest)
			if err != nil {
				return "", "", err
			}
		case possessive.MatchString(rest):
			return "", "", fmt.Errorf("the possessive %s has no equivalent", rest[:2])
		}
		b.WriteString(text)
		rest = rest[n:]
	}
	match = b.String()
	if _, err := regexp.Compile(match); err != nil {
		return "", "", fmt.Errorf("%s", strings.TrimPrefix(err.Error(), "error parsing regexp: "))
	}
	return "", match, nil
}

var multiline = regexp.MustCompile(`\(\?[a-z]*m`)

var possessive = regexp.MustCompile(`^[*+?}]\+`)

// openClass translates the start of a character class. A leading ] is a literal.
func openClass(rest string) (n int, text string) {
	for _, begin := range []string{"[^]", "[]", "[^"} {
		if strings.HasPrefix(rest, begin) {
			return len(begin), strings.Replace(begin, "]", `\]`, 1)
		}
	}
	return 1, "["
}

// translateEscape translates a backslash sequence.
func translateEscape(rest string, class bool) (n int, text string, err error) {
	if len(rest) < 2 {
		return 0, "", fmt.Errorf(`it ends in a lone \`)
	}
	two := rest[:2]
	switch c := rest[1]; {
	case c >= '1' && c <= '9' && !class:
		return 0, "", fmt.Errorf("the backreference %s has no equivalent", two)
	case strings.IndexByte("gkGKXCUNLEulFc", c) >= 0:
		return 0, "", fmt.Errorf("%s has no equivalent", two)
	case c == 'R' && !class:
		return 2, `(?:\r\n|[\n\v\f\r])`, nil
	case c == 'h' && class:
		return 2, ` \t`, nil
	case c == 'h':
		return 2, `[ \t]`, nil
	case c == 'H':
		return 2, `[^ \t]`, nil
	case c == 'e':
		return 2, `\x1b`, nil
	case c == 'Z':
		return 2, `(?:\n?\z)`, nil
	case c == 'Q':
		quoted, _, ended := strings.Cut(rest[2:], `\E`)
		n = 2 + len(quoted)
		if ended {
			n += 2
		}
		return n, regexp.QuoteMeta(quoted), nil
	}
	return 2, two, nil
}

// translateGroup translates a construct that begins with (? or (*.
func translateGroup(rest string) (n int, text string, err error) {
	for begin, what := range map[string]string{
		"(?=":  "the lookahead",
		"(?!":  "the lookahead",
		"(?<=": "the lookbehind",
		"(?<!": "the lookbehind",
		"(?>":  "the atomic group",
		"(?|":  "the branch reset",
		"(?(":  "the condition",
		"(?&":  "the recursion",
		"(?R":  "the recursion",
		"(?+":  "the recursion",
		"(?{":  "the embedded code",
		"(??":  "the embedded code",
		"(*":   "the verb",
		"(?P=": "the backreference",
		"(?P>": "the recursion",
	} {
		if strings.HasPrefix(rest, begin) {
			return 0, "", fmt.Errorf("%s %s…) has no equivalent", what, begin)
		}
	}
	if strings.HasPrefix(rest, "(?#") {
		i := strings.IndexByte(rest, ')')
		if i < 0 {
			return 0, "", fmt.Errorf("a comment (?# is not closed")
		}
		return i + 1, "", nil
	}
	if strings.HasPrefix(rest, "(?'") {
		if name, _, ok := strings.Cut(rest[3:], "'"); ok {
			return len(name) + 4, "(?P<" + name + ">", nil
		}
	}
	return 2, "(?", nil
}
