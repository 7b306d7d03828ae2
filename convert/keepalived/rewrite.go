package keepalived

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"haven/config"
	"haven/convert/changeover"
	"haven/internal/phrase"
	"haven/internal/process"
)

// Many scripts stop keepalived to force a failover. After the changeover that does nothing, and the
// script succeeds. So such a script runs from its file as before, but through a sed that replaces just the
// commands which concern keepalived. Its text stays out of the command line, where it would show its passwords,
// and where its own ps | grep would find it.

// replacements has the shell commands that take the place of those which stop, start and restart keepalived.
type replacements struct {
	stop, start, restart string
	prelude              string // defines what they need
}

var (
	// The kill ends the script also from within a subshell or a pipeline. top is set by a script that calls another.
	checkReplacements = replacements{stop: "stop_keepalived", start: "true", restart: "stop_keepalived",
		prelude: `stop_keepalived() { echo would stop keepalived >&2; kill -9 ${top:-$$}; exit 1; }; `}
	hookReplacements = replacements{stop: "haven node standby", start: "haven node online", restart: "true"}
)

// rewriter finds and replaces the commands by which a program controls keepalived.
type rewriter struct {
	replacements
	from       string // the file that has the program
	stops      bool
	unreadable []string // scripts that cannot be read here
	unhandled  []string // commands that concern keepalived and stay as they are
	opened     int      // scripts so far
}

// maxScripts limits the search through scripts that call each other.
const maxScripts = 20

// rewriteProgram returns the command that runs a program without keepalived, and whether it stops keepalived.
// It warns about what it cannot tell.
func (r *reader) rewriteProgram(p *program, in replacements) (argv []string, stops bool) {
	w := &rewriter{replacements: in, from: p.place.File}
	argv = p.argv
	if head, words := w.rewriteScript(argv); head != nil {
		argv = slices.Concat(head, argv[words:])
	} else if instead := w.rewriteCommand(argv); instead != "" {
		argv = inShell(w.prelude + instead)
	}
	if !strings.HasPrefix(argv[0], "/") {
		argv = append([]string{"/usr/bin/env"}, argv...)
	}
	for _, path := range w.unreadable {
		r.unreadableScripts[path] = true
	}
	for _, text := range w.unhandled {
		r.warn(p.place, fmt.Sprintf("%s is unchanged, but keepalived no longer runs", printable(text)),
			"change the script: to release the virtual IPs, exit 1 in a check, or run haven node standby in a hook")
	}
	return argv, w.stops
}

// scriptInspectionSteps returns the step that searches the scripts which could not be read here, if there are any.
func (r *reader) scriptInspectionSteps(nodes []string) []changeover.Step {
	if len(r.unreadableScripts) == 0 {
		return nil
	}
	r.warn(config.Place{}, phrase.And(slices.Sorted(maps.Keys(r.unreadableScripts)))+" cannot be read here, so Haven runs it unchanged. "+
		"The migration plan checks on the nodes that it does not stop keepalived",
		"if it does, convert on a node, or with a copy of the script beside keepalived.conf")
	const stop = `^[^#]*((stop|kill|pidof|grep).*[ /]keepalived([^/]|$)|keepalived +stop|keepalived\.pid)`
	return []changeover.Step{{
		Description: "Make sure that these scripts do not stop keepalived, which would no longer trigger a failover. If one does, " +
			"convert again with a copy of it.",
		Nodes: nodes,
		Commands: []string{"! " + process.Quote(append([]string{"grep", "-sHIE", stop},
			slices.Sorted(maps.Keys(r.unreadableScripts))...)...) + " | grep ."},
	}}
}

var mayStop = regexp.MustCompile(`(?m)^[^#\n]*(?:(?:stop|kill)\b.*\bkeepalived\b|\bkeepalived\b.*\b(?:stop|kill)|keepalived\.pid).*$`)

// rewriteScript returns the words that replace the first ones of a command, or nil if it runs no script
// that needs a change.
func (w *rewriter) rewriteScript(argv []string) (head []string, words int) {
	s := scriptOf(argv, w.from)
	if s == nil || w.opened == maxScripts {
		return nil, 0
	}
	w.opened++
	if s.shell == nil {
		if s.unreadable {
			w.unreadable = append(w.unreadable, s.path)
		} else if line := mayStop.FindString(s.text); line != "" {
			w.unhandled = append(w.unhandled, strings.TrimSpace(line)+" in "+cmp.Or(s.path, "the command"))
		}
		return nil, 0
	}

	e := &editor{rewriter: w, shell: s.shell, name: cmp.Or(s.path, "the command"), edits: map[string]string{}}
	syntax.Walk(s.shell.tree, e.visit)
	pairs := e.finish()
	if len(pairs) == 0 {
		return nil, 0
	}

	text := w.prelude
	if len(e.calls) > 0 && text != "" {
		text += "export top=${top:-$$}; "
	}
	if s.path == "" {
		return append(slices.Clone(argv[:s.words-1]), text+strings.NewReplacer(pairs...).Replace(s.text)), s.words
	}
	if strings.Contains(s.text, "BASH_SOURCE") { // eval does not set it
		pairs = append(pairs, "${BASH_SOURCE[0]}", "$0", "${BASH_SOURCE}", "$0", "$BASH_SOURCE", "$0")
	}
	text += fmt.Sprintf(`script=$(sed %s "$0") && eval "$script"`, process.Quote(sedScript(pairs)))
	return slices.Concat(argv[:len(argv)-len(stripWrappers(argv))], s.interpreter, []string{"-c", text, s.path}), s.words
}

// The characters that must be escaped on each side of sed's s command.
var (
	sedPattern     = regexp.MustCompile(`[\\.*[^$#]`)
	sedReplacement = regexp.MustCompile(`[\\&#]`)
)

// sedScript replaces the first text of each pair with the second.
func sedScript(pairs []string) string {
	var all []string
	for pair := range slices.Chunk(pairs, 2) {
		all = append(all, "s#"+sedPattern.ReplaceAllString(pair[0], `\$0`)+"#"+sedReplacement.ReplaceAllString(pair[1], `\$0`)+"#g")
	}
	return strings.Join(all, "; ")
}

var (
	keepalivedWord = regexp.MustCompile(`^\^?(?:/.*bin/)?keepalived?\$?$|keepalived\S*\.pid$|/keepalived/\w+\.pid$`)
	nonFatalSignal = regexp.MustCompile(`^-?(?:SIG)?(?:0|1|10|12|HUP|USR[12]|CONT)$`)
)

func isKeepalived(word string) bool {
	return keepalivedWord.MatchString(strings.NewReplacer("[", "", "]", "").Replace(word))
}

// rewriteCommand returns what replaces a command that acts on keepalived by its name, or "".
func (w *rewriter) rewriteCommand(words []string) string {
	verb, units := unitCommand(words)
	if name := programName(words); name == "killall" || name == "pkill" {
		verb, units = "kill", operands(words)
		if slices.ContainsFunc(stripWrappers(words), nonFatalSignal.MatchString) {
			verb = "reload"
		}
	}
	if !slices.ContainsFunc(units, isKeepalived) {
		return ""
	}
	replacement := map[string]string{
		"stop":      w.stop,
		"kill":      w.stop,
		"start":     w.start,
		"restart":   w.restart,
		"reload":    "true",
		"is-active": "echo active",
		"status":    "echo running",
	}[verb]
	w.stops = w.stops || replacement == w.stop
	others := slices.DeleteFunc(units, func(u string) bool {
		return isKeepalived(u) || strings.Trim(u, "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ") == ""
	})
	if replacement != "" && len(others) > 0 {
		rest := slices.DeleteFunc(slices.Clone(words), func(word string) bool {
			return isKeepalived(strings.TrimSuffix(word, ".service"))
		})
		return "{ " + process.Quote(rest...) + "; " + replacement + "; }"
	}
	return replacement
}

// editor collects the changes of one script.
type editor struct {
	*rewriter
	*shell
	name   string
	edits  map[string]string // by the text that they replace
	calls  []string          // pairs for calls of other scripts, which have changes of their own
	lookup string            // a command that finds keepalived's process id, for use elsewhere
	kills  [][]string        // the kill commands that might use it
}

func (e *editor) visit(n syntax.Node) bool {
	stmt, ok := n.(*syntax.Stmt)
	if !ok {
		return true
	}
	all := pipelineStages(stmt)
	if found := e.pidLookupStages(all); found > 0 {
		if words, _ := e.words(all[len(all)-1]); isKill(words) {
			e.replace(stmt, e.source(all[0], all[len(all)-1].Cmd), e.rewriteKill(words))
		} else { // the script itself takes the place of keepalived
			e.lookup = strings.TrimRight(e.source(all[0], all[found-1]), ";& ")
			e.edits[e.lookup] = "echo $$"
		}
		return false
	}

	words, _ := e.words(stmt)
	if len(words) == 0 {
		return true
	}
	if instead := e.rewriteCommand(words); instead != "" {
		e.replace(stmt, e.source(stmt.Cmd, stmt.Cmd), instead)
		return false
	}
	if isKill(words) {
		for inner := range syntax.Preorder(stmt.Cmd) {
			if sub, ok := inner.(*syntax.CmdSubst); ok && len(sub.Stmts) == 1 && e.pidLookupStages(pipelineStages(sub.Stmts[0])) > 0 {
				e.replace(stmt, e.source(stmt.Cmd, stmt.Cmd), e.rewriteKill(words))
				return false
			}
		}
		e.kills = append(e.kills, words)
	}
	e.visitOtherCommand(stmt, words)
	return true
}

// visitOtherCommand deals with a command that neither acts on keepalived nor finds it. It may run a script that does.
func (e *editor) visitOtherCommand(stmt *syntax.Stmt, words []string) {
	args := stmt.Cmd.(*syntax.CallExpr).Args
	name := programName(words)
	included := name == "." || name == "source"
	if included {
		words = words[1:]
	}
	unseen := e.unreadable
	head, n := e.rewriteScript(words)
	// The programs that a script calls are rarely available here, so only shell scripts are worth a warning.
	scripts := slices.DeleteFunc(e.unreadable[len(unseen):], func(path string) bool {
		return !strings.HasSuffix(path, ".sh")
	})
	e.unreadable = append(unseen, scripts...)

	if head != nil && !included && len(args) == len(words) {
		call := e.source(args[0], args[n-1])
		replaceable := n == len(words) || strings.HasPrefix(words[n-1], "/")
		if replaceable && strings.Count(e.text, call) == 1 {
			e.calls = append(e.calls, call, process.Quote(head...))
			return
		}
	}

	isFileTest := len(words) == 4 && name == "[" && slices.Contains([]string{"-e", "-f", "-s", "-r"}, words[1])
	switch {
	case isFileTest && isKeepalived(words[2]):
		e.edits[e.source(stmt.Cmd, stmt.Cmd)] = "true"
	case head != nil, namesKeepalived(words) && !slices.Contains(outputCommands, name):
		e.unhandled = append(e.unhandled, e.source(stmt.Cmd, stmt.Cmd)+" in "+e.name)
	}
}

// namesKeepalived reports whether a command names the program, and not a user of that name.
func namesKeepalived(words []string) bool {
	for i, word := range words {
		if isKeepalived(word) && (i == 0 || !slices.Contains([]string{"-u", "-U", "--user"}, words[i-1])) {
			return true
		}
	}
	return false
}

// outputCommands only print, log or send a message.
var outputCommands = []string{"echo", "printf", "logger", "mail", "mailx", "date", "hostname", "grep", "tee"}

// pidLookupStages returns how many of a pipeline's first stages find keepalived's process, or 0.
func (e *editor) pidLookupStages(all []*syntax.Stmt) int {
	first, _ := e.words(all[0])
	name := programName(first)
	if all[0].Cmd == nil && len(all[0].Redirs) == 1 { // $(<FILE)
		file, _ := e.word(all[0].Redirs[0].Word)
		name, first = "cat", []string{file}
	}
	if !slices.Contains([]string{"pidof", "pgrep", "ps", "cat", "head"}, name) {
		return 0
	}
	n := 1
	found := slices.ContainsFunc(first, isKeepalived)
	for ; n < len(all); n++ {
		words, _ := e.words(all[n])
		if !slices.Contains([]string{"grep", "egrep", "awk", "cut", "head", "tail", "sort", "tr", "sed"}, programName(words)) {
			break
		}
		names := func(w string) bool {
			return isKeepalived(w) || strings.Contains(w, "eepalived/") && !strings.Contains(w, "!/")
		}
		if name == "ps" && slices.ContainsFunc(words, names) && !slices.Contains(words, "-v") {
			found = true
		}
	}
	if !found {
		return 0
	}
	return n
}

func isKill(words []string) bool {
	name := programName(words)
	return name == "kill" || name == "xargs" && slices.ContainsFunc(words, func(w string) bool {
		return w == "kill" || strings.HasSuffix(w, "/kill")
	})
}

// rewriteKill returns what replaces a kill command for keepalived.
func (e *editor) rewriteKill(kill []string) string {
	if slices.ContainsFunc(kill, nonFatalSignal.MatchString) {
		return "true"
	}
	e.stops = true
	return e.stop
}

func (e *editor) replace(stmt *syntax.Stmt, text, instead string) {
	if stmt.Background { // the script would end before its failure
		text = e.source(stmt, stmt)
		instead += ";"
	}
	e.edits[text] = instead
}

// finish returns the edits as pairs of old and new text. Longer texts come first, because they may
// contain shorter ones.
func (e *editor) finish() (pairs []string) {
	for _, kill := range e.kills {
		if e.lookup == "" || slices.Contains(kill, "-0") {
			continue
		}
		replacement := e.rewriteKill(kill)
		if replacement != e.stop || e.prelude == "" {
			e.unhandled = append(e.unhandled, strings.Join(kill, " ")+" in "+e.name)
			delete(e.edits, e.lookup)
		}
	}

	longestFirst := func(a, b string) int { return cmp.Or(len(b)-len(a), cmp.Compare(a, b)) }
	for _, text := range slices.SortedFunc(maps.Keys(e.edits), longestFirst) {
		if strings.Contains(text, "\n") {
			e.unhandled = append(e.unhandled, text+" in "+e.name)
		} else if text != "" {
			pairs = append(pairs, text, e.edits[text])
		}
	}
	return append(pairs, e.calls...)
}
