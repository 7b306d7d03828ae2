package doctor

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"haven/agents"
	"haven/config"
	"haven/internal/process"
	"haven/problem"
)

// command is a command line that Haven runs on this node.
type command struct {
	owner string // for messages: "check web"
	argv  []string
}

// LookUpAgents adds the resource scripts and the directors of this node's groups.
func (m *Machine) LookUpAgents(registry *agents.Registry) {
	m.registry = registry
	m.Directors = map[string][]config.Director{}
	for _, g := range m.groups() {
		for _, r := range g.Resources {
			found, err := registry.Find(r.Agent)
			if err != nil {
				continue // verify reports the error
			}
			if found.Kind == agents.Heartbeat || found.Kind == agents.LSB {
				m.Scripts = append(m.Scripts, found.Path)
			}
			m.Directors[g.Name] = append(m.Directors[g.Name], m.directorsOf(r, found.Agent)...)
		}
	}
}

// directorsOf returns the directors that a resource activates. verify reports a file that cannot be read.
func (m *Machine) directorsOf(r config.Resource, agent agents.Agent) []config.Director {
	name, _ := r.DirectorName()
	if d, ok := m.Cluster.Director(name); ok {
		return []config.Director{d}
	}
	if reader, ok := agent.(agents.DirectorReader); ok {
		return reader.ReadDirectors(r)
	}
	return nil
}

// commands returns the checks, hooks and resource scripts of this node.
func (m *Machine) commands() []command {
	var all []command
	add := func(owner string, argv []string) {
		if len(argv) > 0 {
			all = append(all, command{owner, argv})
		}
	}
	if m.Cluster == nil {
		return nil
	}
	for _, c := range m.Cluster.ChecksOn(m.Node) {
		add("check "+c.Name, c.Command)
	}
	for _, g := range m.groups() {
		for _, hook := range config.AllHooks {
			add(fmt.Sprintf("hook %s of %s", hook, g.Name), g.Hooks.Command(hook))
		}
		for _, r := range g.Resources {
			if r.Check != nil {
				add("the check of "+r.Name, r.Check.Command)
			}
		}
		for _, d := range m.Directors[g.Name] {
			for _, s := range d.Servers {
				add("the check of director "+d.Name, d.CheckOf(s).Command)
			}
			for _, argv := range [][]string{d.Hooks.ServerUp, d.Hooks.ServerDown, d.Hooks.QuorumUp, d.Hooks.QuorumDown, d.Hooks.Fallback} {
				add("a hook of director "+d.Name, argv)
			}
		}
	}
	for _, path := range m.Scripts {
		add(path, []string{path})
	}
	return all
}

// checkScripts finds scripts that cannot run and, before a migration, those that may depend on the old cluster manager.
func checkScripts(_ context.Context, m *Machine) (found []problem.Problem) {
	for _, c := range m.commands() {
		for _, f := range slices.Concat(m.unrunnableScripts(c), m.oldManagerLines(c)) {
			if !slices.Contains(found, f) {
				found = append(found, f)
			}
		}
	}
	return append(found, m.scriptsToReview()...)
}

var (
	interpreter = regexp.MustCompile(`/(?:(?:ba|da|k|z)?sh|python[\d.]*|perl)$`)
	// launched matches a path at the beginning of a command in a shell's text, or after a wrapper's options.
	launched = regexp.MustCompile(`(?:^|-- |[;)&|] *)(/[\w./+-]+)`)
	// nodeBranch matches a branch of the `case $HAVEN_NODE in` with which a hook differs between nodes.
	nodeBranch = regexp.MustCompile(`([\w.-]+)\) .*?;;`)
)

// ownPart returns a word of a command without the branches of other nodes.
func (m *Machine) ownPart(word string) string {
	return nodeBranch.ReplaceAllStringFunc(word, func(branch string) string {
		node, _, _ := strings.Cut(branch, ")")
		if _, known := m.Cluster.Node(node); known && node != m.Node {
			return ""
		}
		return branch
	})
}

// unrunnableScripts checks what a command runs through a shell, an interpreter or env. verify checks only its first word.
func (m *Machine) unrunnableScripts(c command) (found []problem.Problem) {
	report := func(reason string) {
		found = append(found, problem.Problem{Part: c.owner,
			Headline: c.owner + " cannot run", Cause: reason, Fix: "correct the cause on this node"})
	}
	if len(c.argv) < 2 {
		return nil
	}
	first := c.argv[1]
	viaEnv := filepath.Base(c.argv[0]) == "env"
	text := ""
	switch {
	case viaEnv && !strings.ContainsAny(first, "/=") && !strings.HasPrefix(first, "-") && process.Find(first) == "":
		report(first + " was not found in " + process.Path)
	case viaEnv:
		text = strings.Join(c.argv[1:], " ")
	case !interpreter.MatchString(c.argv[0]):
		return nil
	case first == "-c" && len(c.argv) > 2:
		text = m.ownPart(c.argv[2])
	case filepath.IsAbs(first) && !m.exists(first):
		report(first + " was not found on this node")
	}
	for _, match := range launched.FindAllStringSubmatch(text, -1) {
		if _, reason := process.WhyNotRunnable(m.Root + match[1]); reason != "" {
			report(reason)
		}
	}
	return found
}

// script is a file that a command runs.
type script struct{ path, text string }

var (
	absolutePath = regexp.MustCompile(`(?:/[\w.+-]+)+`)
	scriptName   = regexp.MustCompile(`\.(?:sh|py|pl)$`)
	// ownScript matches the names of the old managers' own scripts, which do stop those managers.
	ownScript = regexp.MustCompile(`^(?:keepalived|heartbeat|pacemaker|hb_\w+|ResourceManager)$`)
)

// scriptsOf returns the scripts that a command names. It does not follow what the scripts call in turn.
func (m *Machine) scriptsOf(argv []string) (all []script) {
	paths := absolutePath.FindAllString(m.ownPart(strings.Join(argv, " ")), -1)
	if filepath.Base(argv[0]) == "env" && len(argv) > 1 {
		paths = append(paths, process.Find(argv[1]))
	}
	for _, path := range paths {
		if text, ok := m.readScript(path); ok {
			all = append(all, script{path, text})
		}
	}
	return all
}

// readScript returns the content of a file, unless it is a compiled program, or data such as a log.
func (m *Machine) readScript(path string) (text string, ok bool) {
	info, err := os.Stat(m.Root + path)
	if err != nil || info.Size() == 0 || ownScript.MatchString(filepath.Base(path)) { // files in /proc have the size 0
		return "", false
	}
	content, err := config.ReadLimited(m.Root + path)
	if err != nil || slices.Contains(content, 0) {
		return "", false
	}
	text = string(content)
	return text, info.Mode()&0o111 != 0 || strings.HasPrefix(text, "#!") || scriptName.MatchString(path)
}

// Many scripts stop keepalived or Heartbeat to force a failover. Under Haven that does nothing, and the script
// succeeds. No search can prove that a script never stops the old manager, so the operator reviews the scripts. Only
// the obvious lines are found.

const ignoreMark = "haven: ignore"

var (
	// managerUse matches, for each old manager, its name and those of its tools.
	managerUse = map[string]*regexp.Regexp{
		"keepalived": anyWord(`keepalived`),
		"heartbeat":  anyWord(`heartbeat|hb_standby|cl_status`),
		"pacemaker":  anyWord(`pacemaker`),
	}
	processControl = regexp.MustCompile(`\b(?:stop|restart|p?kill\w*|systemctl|pgrep|pidof|hb_standby|cl_status)\b`)
	// inert matches a comment, or a line that only prints a message.
	inert = regexp.MustCompile(`(?:^|\s)#.*|^\s*(?:echo|printf|logger)\s[^;&|]*$`)
	// standbyOr matches a command that has been changed to work under Haven, as a line or as a quoted list.
	standbyOr = regexp.MustCompile(`\bstandby\W+--or\b`)
)

// anyWord matches one of the names, also as a unit or a PID file, but not as part of another name or of a directory.
func anyWord(names string) *regexp.Regexp {
	return regexp.MustCompile(`(?:^|[^\w.-])(?:` + names + `)(?:\.service|\.pid)?(?:[^\w./-]|$)`)
}

// scriptLine is a line of a script, or a command in haven.toml.
type scriptLine struct{ place, text string }

// linesOnManager returns the lines of a command and of its scripts that appear to stop or query a cluster manager.
func (m *Machine) linesOnManager(c command, manager string) []scriptLine {
	use, known := managerUse[manager]
	if !known {
		return nil
	}
	lines := []scriptLine{{c.owner + " in haven.toml", strings.Join(c.argv, " ")}}
	for _, s := range m.scriptsOf(c.argv) {
		for i, text := range strings.Split(s.text, "\n") {
			lines = append(lines, scriptLine{fmt.Sprintf("%s:%d", s.path, i+1), strings.TrimSpace(text)})
		}
	}
	return slices.DeleteFunc(lines, func(l scriptLine) bool {
		code := inert.ReplaceAllString(l.text, "")
		suspect := use.MatchString(code) && processControl.MatchString(code) && !strings.Contains(l.text, ignoreMark)
		return !suspect && !standbyOr.MatchString(code)
	})
}

// oldManagerLines reports the lines that must change before a migration.
func (m *Machine) oldManagerLines(c command) (found []problem.Problem) {
	for _, l := range m.linesOnManager(c, m.Replaces) {
		if standbyOr.MatchString(l.text) {
			continue
		}
		found = append(found, problem.Problem{Part: l.place,
			Headline: l.place + " stops or queries " + m.Replaces, Cause: l.text,
			Impact: "under Haven this line causes no failover, and does not find " + m.Replaces + " running",
			Fix:    m.standbyAdvice() + "\nif the line only queries the old manager, remove it; if the line is harmless, append the comment # " + ignoreMark})
	}
	return found
}

// standbyAdvice says how to change a command that stops the old manager. It has the absolute path because scripts
// often set PATH.
func (m *Machine) standbyAdvice() string {
	return fmt.Sprintf(`write "%s node standby --or" in front of a command that stops %s`, cmp.Or(process.Find("haven"), "haven"), m.Replaces)
}

// scriptsToReview lists the scripts before a migration.
func (m *Machine) scriptsToReview() []problem.Problem {
	if m.Replaces == "" {
		return nil
	}
	var paths []string
	for _, c := range m.commands() {
		for _, s := range m.scriptsOf(c.argv) {
			paths = append(paths, s.path)
		}
	}
	if len(paths) == 0 {
		return nil
	}
	slices.Sort(paths)
	return []problem.Problem{{Level: problem.Warn,
		Headline: "review the scripts, and the programs that they call, for uses of " + m.Replaces,
		Cause:    strings.Join(slices.Compact(paths), "\n"),
		Impact:   "under Haven, a script that stops " + m.Replaces + " causes no failover",
		Fix:      m.standbyAdvice()}}
}
