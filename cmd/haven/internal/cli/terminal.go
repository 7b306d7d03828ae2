package cli

import (
	"regexp"
	"strings"
	"unicode/utf8"

	"haven/problem"
)

// levelColors are the terminal's escape sequences for green, yellow and bold red.
var levelColors = map[problem.Level]string{problem.OK: "\x1b[32m", problem.Warn: "\x1b[33m", problem.Crit: "\x1b[1;31m"}

const bold = "\x1b[1m"

// Paint returns text in the color of a level, or unchanged if the output has no colors.
func (env *Env) Paint(level problem.Level, text string) string {
	return env.style(levelColors[level], text)
}

func (env *Env) style(sequence, text string) string {
	if !env.Color || text == "" {
		return text
	}
	return sequence + text + "\x1b[0m"
}

var colorPattern = regexp.MustCompile("\x1b\\[[0-9;]*m")

// Width returns the number of characters that a terminal shows of text.
func Width(text string) int { return utf8.RuneCountInString(colorPattern.ReplaceAllString(text, "")) }

// minColumns is the width below which wrapped text would be harder to read than the terminal's own line breaks.
const minColumns = 40

// columns returns the width to wrap at, or 0. Piped output is not wrapped, so that grep finds whole messages.
func (env *Env) columns() int {
	if !env.Terminal || env.TerminalSize == nil {
		return 0
	}
	if _, columns := env.TerminalSize(); columns >= minColumns {
		return columns
	}
	return 0
}

// wordPattern matches text that must stay on one line, with its leading spaces: a word, or a command within a sentence.
var wordPattern = regexp.MustCompile(" *(?:\\(?`[^`]*`\\S*|\\(?(?:haven|systemctl|journalctl|drbdadm) [^,;()]*[^,;() ][,;)]*|[^ ]+)")

// Wrap breaks a line at the terminal's width, and indents the continuation lines by that many spaces.
func (env *Env) Wrap(line string, indent int) string {
	if columns := env.columns(); columns == 0 || Width(line) <= columns {
		return line
	}
	return env.fill(wordPattern.FindAllString(line, -1), indent)
}

// fill joins words, and begins a new line before each one that does not fit. It never breaks a word.
func (env *Env) fill(words []string, indent int) string {
	columns := env.columns()
	var b strings.Builder
	used := 0
	for _, word := range words {
		if columns > 0 && used > indent && used+Width(word) > columns {
			b.WriteString("\n")
			word = strings.Repeat(" ", indent) + strings.TrimLeft(word, " ")
			used = 0
		}
		b.WriteString(word)
		used += Width(word)
	}
	return b.String()
}
