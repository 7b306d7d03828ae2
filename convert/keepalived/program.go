package keepalived

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"

	"haven/problem"
)

// program is a command of the file: a check or a notify script.
type program struct {
	place problem.Place
	argv  []string // begins with an absolute path
	shell bool     // the last word is the whole command line, for a shell
	user  string
}

// readProgram reads a statement's command. own is the statement with its user, if that has a line of its
// own; otherwise the user follows the command. It returns nil if there is no command.
func (r *reader) readProgram(s, own *statement) *program {
	if s.word(1) == "" {
		return nil
	}
	text, rest := s.word(1), s.words[2:]
	for strings.HasPrefix(text, "'") && !strings.HasSuffix(text[1:], "'") && len(rest) > 0 {
		text += " " + rest[0]
		rest = rest[1:]
	}
	if keyword := s.words[0]; len(rest) > 0 && (keyword == "script" || keyword == "misc_path") {
		r.warn(s.place, fmt.Sprintf("%s is not quoted: keepalived runs only %s, but Haven runs the whole line",
			keyword, text), "")
		text = strings.Join(append([]string{text}, rest...), " ")
		rest = nil
	}
	text = strings.TrimSpace(unquote(text))
	if text == "" {
		return nil
	}
	if own != nil {
		rest = own.words[1:]
	}

	p := &program{place: s.place, user: r.chooseUser(s, rest), shell: needsShell(text)}
	if !p.shell {
		p.argv = splitCommand(text)
		return p
	}
	r.warn(s.place, fmt.Sprintf("%q needs a shell, so Haven runs it in one. "+
		"keepalived did the same before version 2.0, but later versions pass | and && as arguments",
		printable(text)), "")
	p.argv = inShell(text)
	if bashOnly.MatchString(text) {
		p.argv[0] = "/bin/bash"
	}
	return p
}

var (
	// quoted matches a quoted text or an escaped character.
	quoted      = regexp.MustCompile(`'[^']*'|"[^"]*"|\\.`)
	commandWord = regexp.MustCompile(`(?:` + quoted.String() + `|\S)+`)
	// shellSyntax matches an operator, an expansion, a path with a wildcard, or a built-in command.
	shellSyntax = regexp.MustCompile("[|;<>`]" + `|&(?:&|\s|$)|\$[\w({?]|\s(?:~|/[\w./-]*\*)|^[({!]|^\w+=|^(?:exit|cd|command|type|\[\[|[:.])(?:\s|$)`)
	bashOnly    = regexp.MustCompile(`/dev/tcp/|&>|\[\[`)
)

func needsShell(text string) bool {
	return shellSyntax.MatchString(quoted.ReplaceAllString(text, "x"))
}

// splitCommand splits a command line that needs no shell.
func splitCommand(text string) []string {
	var argv []string
	for _, word := range commandWord.FindAllString(text, -1) {
		argv = append(argv, quoted.ReplaceAllStringFunc(word, func(part string) string {
			if part[0] == '\\' {
				return part[1:]
			}
			return part[1 : len(part)-1]
		}))
	}
	if len(argv) > 0 && filepath.IsAbs(argv[0]) {
		return argv
	}
	return append([]string{"/usr/bin/env"}, argv...) // unlike a shell, env is never seen by ps or pgrep -f
}

// unquote takes off the single quotes around a whole text.
func unquote(text string) string {
	if inner := strings.Trim(text, "'"); len(inner) == len(text)-2 && !strings.Contains(inner, "'") {
		return inner
	}
	return text
}

// inShell returns the command that runs a text in the shell.
func inShell(text string) []string { return []string{"/bin/sh", "-c", text} }
