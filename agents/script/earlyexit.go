package script

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"haven/internal/safefile"
)

// Many init scripts have a line like this before they examine their action:
//
//	[ -x "$DAEMON" ] || exit 0
//
// If the program is missing, such a script exits with 0 for every action, and for "status" that means "running". So
// Haven analyses a script before trusting it. The analysis considers only tests with a certain result: tests of files
// and of variables with known values, outside functions, branches and loops.

// findEarlyExit explains why a script exits on this node regardless of its action. reason is empty if no such exit is
// found. missing is the absent file that causes the exit, if any.
func findEarlyExit(path string) (missing, reason string) {
	b, err := safefile.Read(path, maxScriptSize)
	if err != nil || !shebangPattern.Match(b) {
		return "", ""
	}
	r := analyzer{values: map[string]string{}}
	lines := strings.Split(string(b), "\n")
	for i, line := range lines {
		text := strings.TrimSpace(line)
		switch {
		case text == "" || text[0] == '#':
			continue
		case r.inFunction:
			r.inFunction = line[0] != '}'
			r.forget(text)
			continue
		case functionPattern.MatchString(text):
			r.inFunction = !strings.HasSuffix(text, "}")
			continue
		case len(r.blocks) == 0 && strings.HasPrefix(text, "case ") && strings.Contains(text, "$1"):
			return "", ""
		}

		if missing, ends := r.exitsAt(text, lines[i+1:]); ends && len(r.blocks) == 0 {
			remedy := "check where its variables are set"
			if missing != "" {
				remedy = missing + " is missing: install the package that provides it"
			}
			return missing, fmt.Sprintf("%s does nothing on this node, for any action, because it exits in line %d, %s: %s", path, i+1, text, remedy)
		}
		r.scanLine(text)
	}
	return "", ""
}

// maxScriptSize is the size in bytes of the largest script that is analysed.
const maxScriptSize = 1 << 20

var (
	shebangPattern      = regexp.MustCompile(`^#!\s*\S*sh\b`)
	functionPattern     = regexp.MustCompile(`^(?:function\s+[\w-]+|[\w-]+\s*\(\s*\))`)
	blockStartPattern   = regexp.MustCompile(`(?:^|[;&|]|\b(?:then|else|do))\s*(?:if|case|while|until|for)\b`)
	blockEndPattern     = regexp.MustCompile(`(?:^|;\s*)(?:fi|esac|done)\b`)
	sourcePattern       = regexp.MustCompile(`(?:^|[\s;&|{])(?:\.|source)\s+([^\s;&|]+)`)
	assignmentPattern   = regexp.MustCompile(`^(?:export\s+|readonly\s+)?([A-Za-z_]\w*)=(.*)$`)
	modificationPattern = regexp.MustCompile(`\b([A-Za-z_]\w*)(?::?=|\+=)|\b(?:for|read|unset)\s+([A-Za-z_]\w*)`)
	variablePattern     = regexp.MustCompile(`^\$(?:\{([A-Za-z_]\w*)\}|([A-Za-z_]\w*))`)
	testPattern         = regexp.MustCompile(`^(!\s+)?(?:test\s+(.*)|\[\[?\s+(.*?)\s+\]\]?)$`)
	messagePattern      = regexp.MustCompile(`^(?:echo|printf|log\w*)\s`)
)

// analyzer tracks a script's variables line by line.
type analyzer struct {
	values     map[string]string
	inFunction bool     // inside a function
	blocks     []string // first lines of the enclosing branches and loops
}

// scanLine processes one line.
func (r *analyzer) scanLine(text string) {
	opened := len(blockStartPattern.FindAllString(text, -1))
	closed := len(blockEndPattern.FindAllString(text, -1))
	for _, m := range sourcePattern.FindAllStringSubmatch(text, -1) {
		r.include(m[1], append(slices.Clone(r.blocks), text))
	}
	for range opened {
		r.blocks = append(r.blocks, text)
	}
	r.blocks = r.blocks[:max(0, len(r.blocks)-closed)]
	if len(r.blocks) == 0 && opened == 0 {
		r.set(text)
	} else {
		r.forget(text)
	}
}

// set records a variable's value if the line is a plain assignment.
func (r *analyzer) set(text string) {
	r.forget(text)
	if m := assignmentPattern.FindStringSubmatch(text); m != nil {
		if words, ok := r.splitWords(m[2]); ok && len(words) <= 1 {
			r.values[m[1]] = strings.Join(words, "")
		}
	}
}

// forget drops the variables that a line may have changed.
func (r *analyzer) forget(text string) {
	for name := range r.values {
		if !strings.Contains(text, name) {
			continue // skip the slow regexp for most lines
		}
		for _, m := range modificationPattern.FindAllStringSubmatch(text, -1) {
			delete(r.values, m[1]+m[2])
		}
		return
	}
}

// include processes a sourced file. Its values count if the script sources the file unconditionally, or whenever the
// file exists. within holds the enclosing conditions.
func (r *analyzer) include(word string, within []string) {
	words, ok := r.splitWords(word)
	if !ok || len(words) != 1 {
		clear(r.values) // an unknown file may set anything
		return
	}
	b, err := safefile.Read(words[0], maxScriptSize)
	if err != nil {
		return
	}
	certain := !slices.ContainsFunc(within, func(text string) bool {
		conditional := blockStartPattern.MatchString(text) || strings.ContainsAny(text, "&|")
		return conditional && !regexp.MustCompile(`-[efrs]\s+`+regexp.QuoteMeta(word)+`(\s|;|$)`).MatchString(text)
	})
	for line := range strings.Lines(string(b)) {
		if certain && line[0] != ' ' && line[0] != '\t' {
			r.set(strings.TrimSpace(line))
		} else {
			r.forget(line)
		}
	}
}

// exitsAt reports whether a line ends the script: TEST || exit, TEST && exit, if TEST; then exit.
func (r *analyzer) exitsAt(text string, next []string) (missing string, ends bool) {
	wanted := true // the result of the test that leads to the exit
	var test, then string
	if branch, ok := strings.CutPrefix(text, "if "); ok {
		test, then, _ = strings.Cut(branch, ";")
		then = strings.TrimPrefix(strings.TrimSpace(then), "then")
	} else if before, after, ok := strings.Cut(text, "||"); ok {
		wanted = false
		test = before
		then = after
	} else if strings.Contains(text, "&&") {
		test, then, _ = strings.CutLast(text, "&&")
	}
	if test == "" || !isExitCommand(then, next) {
		return "", false
	}
	missing, holds, known := r.evaluateTests(test)
	return missing, known && holds == wanted
}

// isExitCommand reports whether the command after a test is exit, possibly after a message.
func isExitCommand(then string, next []string) bool {
	for _, line := range append([]string{then}, next[:min(5, len(next))]...) {
		for text := range strings.SplitSeq(line, ";") {
			text = strings.TrimSpace(strings.TrimPrefix(strings.TrimSpace(text), "{"))
			if text == "" || text == "then" || text[0] == '#' || messagePattern.MatchString(text) {
				continue
			}
			return text == "exit" || strings.HasPrefix(text, "exit ")
		}
	}
	return false
}

// evaluateTests evaluates tests joined by &&. missing is a file that was not found.
func (r *analyzer) evaluateTests(text string) (missing string, holds, known bool) {
	known = true
	for part := range strings.SplitSeq(text, "&&") {
		m := testPattern.FindStringSubmatch(strings.TrimSpace(part))
		if m == nil {
			return "", false, false
		}
		words, ok := r.splitWords(m[2] + m[3])
		negated := m[1] != ""
		if len(words) > 1 && words[0] == "!" {
			words = words[1:]
			negated = !negated
		}
		if !ok {
			known = false
			continue
		}
		file, result, ok := evaluate(words)
		missing = cmp.Or(file, missing)
		if ok && result == negated {
			return missing, false, true // one false test decides
		}
		known = known && ok
	}
	return missing, true, known
}

// evaluate evaluates the arguments of test(1). ok is false if the result is unknown.
// missing is the tested file, if it was not found.
func evaluate(words []string) (missing string, result, ok bool) {
	switch {
	case len(words) == 2 && isFileTest(words[0]) && strings.HasPrefix(words[1], "/"):
		if _, err := os.Stat(words[1]); err != nil {
			return words[1], false, os.IsNotExist(err)
		}
		return "", true, true
	case len(words) == 3 && (words[1] == "=" || words[1] == "=="):
		return "", words[0] == words[2], true
	case len(words) == 3 && words[1] == "!=":
		return "", words[0] != words[2], true
	}
	return "", false, false
}

// isFileTest reports whether an operator of test(1) is false for a missing file.
func isFileTest(operator string) bool {
	return slices.Contains([]string{"-d", "-e", "-f", "-r", "-s", "-x"}, operator)
}

// splitWords splits and expands a shell command. ok is false if the result is unknown.
//
//nolint:gocyclo // one case for each kind of character
func (r *analyzer) splitWords(text string) (words []string, ok bool) {
	word := ""
	inWord := false
	quote := byte(0)
	for i := 0; i < len(text); i++ {
		c := text[i]
		switch {
		case c == quote:
			quote = 0
		case quote == '\'':
			word += string(c)
		case quote == 0 && (c == '\'' || c == '"'):
			quote = c
			inWord = true
		case c == '$':
			m := variablePattern.FindStringSubmatch(text[i:])
			if m == nil {
				return nil, false
			}
			value, known := r.values[m[1]+m[2]]
			if !known || quote == 0 && strings.ContainsAny(value, " \t*?[") {
				return nil, false
			}
			word += value
			inWord = inWord || value != ""
			i += len(m[0]) - 1
		case c == '`' || c == '\\':
			return nil, false
		case quote == 0 && strings.IndexByte("*?[~;&|<>()", c) >= 0:
			return nil, false
		case quote == 0 && c == '#' && !inWord:
			return words, true
		case quote == 0 && (c == ' ' || c == '\t'):
			if inWord {
				words = append(words, word)
			}
			word = ""
			inWord = false
		default:
			word += string(c)
			inWord = true
		}
	}
	if inWord {
		words = append(words, word)
	}
	return words, quote == 0
}
