package keepalived

import (
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// shell is a parsed shell script, with what is certain about its variables.
type shell struct {
	text   string
	tree   *syntax.File
	values map[string]string // arguments, and variables that are assigned exactly once
}

// parseShell returns nil if text is not a shell script. args begins with $0.
func parseShell(text string, args []string) *shell {
	tree, err := syntax.NewParser().Parse(strings.NewReader(text), "")
	if err != nil {
		return nil
	}
	s := &shell{text: text, tree: tree, values: map[string]string{}}
	set := map[string]int{}
	shifts := false
	for n := range syntax.Preorder(tree) {
		switch n := n.(type) {
		case *syntax.Assign:
			if n.Name != nil {
				set[n.Name.Value]++
			}
		case *syntax.CallExpr:
			if len(n.Args) > 0 && n.Args[0].Lit() == "shift" {
				shifts = true
			}
		}
	}

	for i, arg := range args {
		if !shifts || i == 0 {
			s.values[strconv.Itoa(i)] = arg
		}
	}
	for _, stmt := range tree.Stmts {
		for _, a := range assignments(stmt) {
			if value, known := s.word(a.Value); known && a.Name != nil && set[a.Name.Value] == 1 {
				s.values[a.Name.Value] = value
			}
		}
	}
	return s
}

func assignments(stmt *syntax.Stmt) []*syntax.Assign {
	switch c := stmt.Cmd.(type) {
	case *syntax.CallExpr:
		return c.Assigns
	case *syntax.DeclClause:
		return c.Args
	}
	return nil
}

// source returns the text from the beginning of one node to the end of another.
func (s *shell) source(first, last syntax.Node) string {
	to := min(int(last.End().Offset()), len(s.text))
	return s.text[min(int(first.Pos().Offset()), to):to]
}

var escaped = regexp.MustCompile(`\\(.)`)

// word returns the value of a word. If that is not known, the unknown parts stay as they are written.
func (s *shell) word(w *syntax.Word) (value string, known bool) {
	if w == nil {
		return "", false
	}
	return s.parts(w.Parts, false)
}

func (s *shell) parts(parts []syntax.WordPart, quoted bool) (value string, known bool) {
	known = true
	for _, part := range parts {
		text, ok := s.source(part, part), false
		switch p := part.(type) {
		case *syntax.Lit:
			text, ok = p.Value, true
			if !quoted {
				text = escaped.ReplaceAllString(text, "$1")
			}
		case *syntax.SglQuoted:
			text, ok = p.Value, true
		case *syntax.DblQuoted:
			text, ok = s.parts(p.Parts, true)
		case *syntax.ParamExp:
			if v, set := s.values[strings.Trim(text, "${}")]; set {
				text, ok = v, true
			}
		}
		value += text
		known = known && ok
	}
	return value, known
}

// words returns the command and the arguments of a statement, or nil if it is not a simple command.
func (s *shell) words(stmt *syntax.Stmt) (words []string, known bool) {
	call, ok := stmt.Cmd.(*syntax.CallExpr)
	if !ok {
		return nil, false
	}
	known = len(call.Assigns) == 0
	for _, w := range call.Args {
		text, ok := s.word(w)
		if _, variable := w.Parts[0].(*syntax.ParamExp); ok && variable {
			words = append(words, strings.Fields(text)...)
		} else {
			words = append(words, text)
		}
		known = known && ok
	}
	return words, known
}

// pipelineStages returns the commands of a pipeline, or the statement itself.
func pipelineStages(stmt *syntax.Stmt) []*syntax.Stmt {
	if b, ok := stmt.Cmd.(*syntax.BinaryCmd); ok && (b.Op == syntax.Pipe || b.Op == syntax.PipeAll) {
		return append(pipelineStages(b.X), pipelineStages(b.Y)...)
	}
	return []*syntax.Stmt{stmt}
}

// possibleCommands returns the commands that these statements may run. sure is true if they run all of
// them, whatever happens.
func (s *shell) possibleCommands(stmts []*syntax.Stmt) (commands [][]string, sure bool) {
	sure = true
	for _, stmt := range stmts {
		if branch, known := s.branch(stmt.Cmd); known {
			more, ok := s.possibleCommands(branch)
			commands = append(commands, more...)
			sure = sure && ok
			continue
		}
		_, simple := stmt.Cmd.(*syntax.CallExpr)
		sure = sure && simple
		for n := range syntax.Preorder(stmt) {
			if inner, ok := n.(*syntax.Stmt); ok {
				if words, _ := s.words(inner); len(words) > 0 {
					commands = append(commands, words)
				}
			}
		}
	}
	return commands, sure
}

// branch returns the statements that an if or a case chooses, if that depends only on known values.
func (s *shell) branch(c syntax.Command) ([]*syntax.Stmt, bool) {
	switch c := c.(type) {
	case *syntax.IfClause:
		holds, known := s.evalCondition(c.Cond)
		switch {
		case !known || holds:
			return c.Then, known
		case c.Else != nil:
			return s.branch(c.Else)
		}
		return nil, true
	case *syntax.CaseClause:
		value, known := s.word(c.Word)
		for _, item := range c.Items {
			for _, w := range item.Patterns {
				pattern, ok := s.word(w)
				known = known && ok
				if matches, _ := filepath.Match(pattern, value); matches {
					return item.Stmts, known
				}
			}
		}
		return nil, known
	}
	return nil, false
}

// evalCondition evaluates a condition that is empty, as that of an else, or that compares two known words.
func (s *shell) evalCondition(condition []*syntax.Stmt) (holds, known bool) {
	if len(condition) != 1 || condition[0].Negated {
		return true, len(condition) == 0
	}
	words, known := s.words(condition[0])
	if test, ok := condition[0].Cmd.(*syntax.TestClause); ok {
		if inner := parseShell("[ "+s.source(test.X, test.X)+" ]", nil); inner != nil && len(inner.tree.Stmts) == 1 {
			inner.values = s.values
			words, known = inner.words(inner.tree.Stmts[0])
		}
	}
	if !known || len(words) != 5 || words[0] != "[" {
		return false, false
	}
	if strings.ContainsAny(words[3], "*?[") {
		return false, false // it may be a pattern
	}
	switch words[2] {
	case "=", "==":
		return words[1] == words[3], true
	case "!=":
		return words[1] != words[3], true
	}
	return false, false
}

// wrappers are programs that only run another command.
var wrappers = []string{"sudo", "env", "exec", "command", "nohup", "setsid", "timeout"}

// stripWrappers removes wrappers such as sudo, and their arguments, from the start of a command.
func stripWrappers(words []string) []string {
	isWrapperArgument := func(word string) bool {
		return strings.IndexAny(word, "-0123456789") == 0 || strings.Contains(word, "=")
	}
	for len(words) > 0 && slices.Contains(wrappers, filepath.Base(words[0])) {
		words = words[1:]
		for len(words) > 0 && isWrapperArgument(words[0]) {
			words = words[1:]
		}
	}
	return words
}

// programName returns the name of the program that a command runs.
func programName(words []string) string {
	words = stripWrappers(words)
	if len(words) == 0 {
		return ""
	}
	return filepath.Base(words[0])
}

// operands returns the arguments that are not options.
func operands(words []string) []string {
	words = stripWrappers(words)
	return slices.DeleteFunc(slices.Clone(words[min(1, len(words)):]), func(w string) bool {
		return strings.HasPrefix(w, "-")
	})
}

// unitCommand recognises a command that starts, stops or asks for services.
func unitCommand(words []string) (verb string, units []string) {
	args := operands(words)
	switch name := programName(words); {
	case len(args) > 1 && slices.Contains([]string{"systemctl", "supervisorctl", "docker", "podman", "monit"}, name):
		verb, units = args[0], args[1:]
	case len(args) > 1 && slices.Contains([]string{"service", "rc-service", "invoke-rc.d"}, name):
		verb, units = args[1], args[:1]
	case len(args) > 0 && strings.Contains(stripWrappers(words)[0], "/init.d/"):
		verb, units = args[0], []string{name}
	}
	if slices.Contains(words, "--now") {
		switch verb {
		case "enable":
			verb = "start"
		case "disable", "mask":
			verb = "stop"
		}
	}
	for i := range units {
		units[i] = strings.TrimSuffix(units[i], ".service")
	}
	return verb, units
}

var plainWord = regexp.MustCompile(`^[\w@%+:,./-]+$`)

// inShell returns the command that runs a text in the shell.
func inShell(text string) []string { return []string{"/bin/sh", "-c", text} }
