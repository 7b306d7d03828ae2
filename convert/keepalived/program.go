package keepalived

import (
	"bytes"
	"cmp"
	"fmt"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"haven/config"
	"haven/internal/process"
)

// program is a command of the file: a check or a notify script.
type program struct {
	place config.Place
	argv  []string // begins with an absolute path
	user  string
}

// readProgram reads a statement's command, and the user that follows it. It returns nil if there is no command.
func (r *reader) readProgram(s *statement) *program {
	if s.word(1) == "" {
		return nil
	}
	text, rest := s.word(1), s.words[2:]
	for strings.HasPrefix(text, "'") && !strings.HasSuffix(text[1:], "'") && len(rest) > 0 {
		text += " " + rest[0]
		rest = rest[1:]
	}
	if keyword := s.words[0]; len(rest) > 0 && (keyword == "script" || keyword == "misc_path") { // their user has a line of its own
		r.warn(s.place, fmt.Sprintf("%s is not quoted: keepalived runs only %s, but Haven runs the whole line",
			keyword, text), "")
		text = strings.Join(append([]string{text}, rest...), " ")
		rest = nil
	}
	text = unquote(text)
	if strings.TrimSpace(text) == "" {
		return nil
	}
	p := &program{place: s.place, argv: r.splitCommand(s.place, text)}
	r.setUser(p, rest)
	return p
}

// setUser sets the user of a program from the words USER [GROUP], or else as keepalived chooses it.
func (r *reader) setUser(p *program, words []string) {
	if len(words) == 0 {
		words = r.scriptUser
	}
	if len(words) == 0 {
		p.user = r.defaultUser
		return
	}
	p.user = words[0]
	if len(words) > 1 && words[1] != p.user {
		r.warn(p.place, fmt.Sprintf("scripts of the user %s run with that user's own groups, not with %s", p.user, words[1]),
			"if they need that group, run "+process.Quote("usermod", "-aG", words[1], p.user))
	}
}

// defaultUser returns the user that keepalived runs scripts as on this machine.
func defaultUser() string {
	if _, err := user.Lookup("keepalived_script"); err == nil {
		return "keepalived_script"
	}
	return "root"
}

var (
	bashOnly = regexp.MustCompile(`/dev/tcp/|&>|\[\[`)
	// expands matches a path that only a shell completes.
	expands = regexp.MustCompile(`\s(?:~|/[\w./-]*\*)`)
)

// splitCommand splits a command line, or gives it to a shell if it needs one.
func (r *reader) splitCommand(place config.Place, text string) []string {
	if s := parseShell(text, nil); s != nil && len(s.tree.Stmts) == 1 {
		stmt := s.tree.Stmts[0]
		words, known := s.words(stmt)
		usesShellSyntax := len(stmt.Redirs) > 0 || stmt.Negated || stmt.Background
		switch {
		case !known || len(words) == 0, usesShellSyntax, expands.MatchString(text):
			// It needs a shell.
		case filepath.IsAbs(words[0]):
			return words
		case !slices.Contains([]string{"exit", ":", "cd", "command", "type", "."}, words[0]):
			return append([]string{"/usr/bin/env"}, words...) // unlike a shell, it is never seen by ps or pgrep -f
		}
	}
	r.warn(place, fmt.Sprintf("%q needs a shell, and Haven uses one. So did keepalived before 2.0; later versions pass | and && as arguments",
		printable(text)), "")
	if bashOnly.MatchString(text) {
		return []string{"/bin/bash", "-c", text}
	}
	return inShell(text)
}

// unquote takes off the single quotes around a whole text.
func unquote(text string) string {
	if inner := strings.Trim(text, "'"); len(inner) == len(text)-2 && !strings.Contains(inner, "'") {
		return inner
	}
	return text
}

// script is what a command runs: a file, or the text after sh -c.
type script struct {
	path        string // empty: the text is in the command
	text        string
	unreadable  bool     // the file cannot be read here
	interpreter []string // of a file
	words       int      // how many words of the command name it; the rest are its arguments
	shell       *shell   // nil: another language
}

var (
	shells       = regexp.MustCompile(`^(ba|da|k|a|z)?sh$`)
	interpreters = regexp.MustCompile(`^(python[\d.]*|perl|ruby|php)$`)
	// systemProgram is a path at which users do not put their scripts.
	systemProgram = regexp.MustCompile(`^(/usr)?/s?bin/[^./]+$|/init\.d/`)
)

// scriptOf returns the script that a command runs, or nil. from is the file that has the command.
func scriptOf(argv []string, from string) *script {
	words := stripWrappers(argv)
	name := programName(argv)
	at := 0
	if shells.MatchString(name) || interpreters.MatchString(name) {
		at = slices.IndexFunc(words[1:], func(w string) bool { return !strings.HasPrefix(w, "-") }) + 1
	}
	if len(words) == 0 {
		return nil
	}
	s := &script{words: len(argv) - len(words) + at + 1, interpreter: words[:at:at]}
	if at > 1 && shells.MatchString(name) && strings.HasSuffix(words[at-1], "c") {
		s.text = words[at]
		s.shell = parseShell(s.text, words[at+1:])
		return s
	}
	s.path = words[at]
	if !filepath.IsAbs(s.path) {
		return nil
	}
	return s.read(from, words[at:])
}

// read reads the file, or a copy beside the configuration. It returns nil for a compiled program.
func (s *script) read(from string, args []string) *script {
	dir := filepath.Dir(from)
	paths := []string{s.path, filepath.Join(dir, strings.TrimPrefix(s.path, "/etc/keepalived/")),
		filepath.Join(dir, filepath.Base(s.path))}
	for _, path := range paths {
		text, err := config.ReadLimited(path)
		switch {
		case err != nil:
			continue
		case bytes.IndexByte(text, 0) >= 0 || strings.Contains(s.path, "/init.d/") || filepath.Base(s.path) == "service":
			return nil
		}
		s.text = string(text)
		if line, _, _ := strings.Cut(s.text, "\n"); len(s.interpreter) == 0 && strings.HasPrefix(line, "#!") {
			s.interpreter = strings.Fields(line[2:])
		}
		if len(s.interpreter) == 0 {
			s.interpreter = []string{"/bin/sh"}
		}
		if shells.MatchString(programName(s.interpreter)) {
			s.shell = parseShell(s.text, args)
		}
		return s
	}
	s.unreadable = true
	if systemProgram.MatchString(s.path) && !strings.ContainsAny(filepath.Base(s.path), "_") {
		return nil
	}
	return s
}

// commands returns what a program may run. sure is true if it always runs exactly that.
func (p *program) commands() (all [][]string, sure bool) {
	switch s := scriptOf(p.argv, p.place.File); {
	case s == nil:
		return [][]string{p.argv}, true
	case s.shell != nil:
		return s.shell.possibleCommands(s.shell.tree.Stmts)
	}
	return nil, false
}

// totalSleep adds up the program's sleep commands, each once.
func (p *program) totalSleep() (sum time.Duration) {
	all, _ := p.commands()
	for _, words := range all {
		if args := operands(words); programName(words) == "sleep" && len(args) == 1 {
			d, _ := time.ParseDuration(args[0])
			seconds, _ := time.ParseDuration(args[0] + "s")
			sum += min(max(cmp.Or(d, seconds), 0), time.Hour)
		}
	}
	return sum
}
