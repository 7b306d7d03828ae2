package doctor

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"haven/agents"
	"haven/config"
	"haven/internal/process"
	"haven/problem"
)

// Many scripts stop keepalived or Heartbeat to force a failover. Under Haven that does nothing, and the script
// succeeds. This file finds such lines by their words. It does not parse, so it works for any language, and the
// operator can overrule it with ignoreMark.

const ignoreMark = "haven: ignore"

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
				continue // verify reports it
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

// checkScripts finds scripts that cannot run, or that depend on the old cluster manager.
func checkScripts(_ context.Context, m *Machine) (found []problem.Problem) {
	for _, c := range m.commands() {
		for _, f := range slices.Concat(m.unrunnableScripts(c), m.oldManagerLines(c)) {
			if !slices.Contains(found, f) {
				found = append(found, f)
			}
		}
	}
	return found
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
		found = append(found, problem.Problem{Subject: problem.Subject{Part: c.owner},
			Headline: c.owner + " cannot run", Cause: reason, Fix: "correct that on this node"})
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

// maxScripts limits the search through scripts that call each other.
const maxScripts = 100

var (
	pathWord   = regexp.MustCompile(`[\w.+-]*(?:/[\w.+-]+)+|[\w.+-]+\.(?:sh|py|pl)\b`)
	scriptName = regexp.MustCompile(`\.(?:sh|py|pl)$`)
	// ownScript matches the names of the old managers' own scripts, which do stop them.
	ownScript = regexp.MustCompile(`^(?:keepalived|heartbeat|pacemaker|hb_\w+|ResourceManager)$`)
)

// scriptsOf returns the scripts that a command names, and those that they name in turn.
func (m *Machine) scriptsOf(argv []string) []script {
	line := script{path: "/", text: m.ownPart(strings.Join(argv, " "))}
	if filepath.Base(argv[0]) == "env" && len(argv) > 1 {
		line.text += " " + process.Find(argv[1])
	}
	all := []script{line}
	seen := map[string]bool{}
	for i := 0; i < len(all) && len(all) <= maxScripts; i++ {
		for _, path := range m.pathsIn(all[i]) {
			if seen[path] {
				continue
			}
			seen[path] = true
			if text, ok := m.readScript(path); ok {
				all = append(all, script{path, text})
			}
		}
	}
	return all[1:]
}

// pathsIn returns the files that a script may refer to. A path may continue a variable, as in $DIR/stop.sh,
// so it is also looked for beside the script, and in each directory that the script names.
func (m *Machine) pathsIn(s script) (paths []string) {
	words := pathWord.FindAllString(comment.ReplaceAllString(s.text, ""), -1)
	dirs := []string{"/", filepath.Dir(s.path)}
	for _, word := range words {
		info, err := os.Stat(m.Root + word)
		if err == nil && info.IsDir() && filepath.IsAbs(word) && !slices.Contains(dirs, word) {
			dirs = append(dirs, word)
		}
	}
	for _, word := range words {
		_, afterVariable, _ := strings.Cut(word, "/")
		for _, dir := range dirs {
			paths = append(paths, filepath.Join(dir, word), filepath.Join(dir, afterVariable))
		}
	}
	return paths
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

// oldManagers returns the cluster managers whose names are searched for.
func (m *Machine) oldManagers() []string {
	if m.Replaces != "" {
		return []string{m.Replaces}
	}
	return slices.DeleteFunc([]string{"keepalived", "heartbeat"}, m.managesUnit)
}

// oldManagerLines returns the lines of a command and of its scripts that stop or query the old cluster manager.
func (m *Machine) oldManagerLines(c command) (found []problem.Problem) {
	quoted := make([]string, len(c.argv))
	for i, word := range c.argv {
		quoted[i] = strconv.Quote(word)
	}
	array := "[" + strings.Join(quoted, ", ") + "]" // as in the file
	scripts := m.scriptsOf(c.argv)

	for _, manager := range m.oldManagers() {
		found = append(found, newSearch(manager, array).findings(c.owner+" in haven.toml", array)...)
		for _, s := range scripts {
			search := newSearch(manager, s.text)
			for i, line := range strings.Split(s.text, "\n") {
				found = append(found, search.findings(fmt.Sprintf("%s:%d", s.path, i+1), line)...)
			}
		}
	}
	return found
}

// commandStart is what precedes a command's name, also in the string of another language.
const commandStart = "(?:^|[\\s;&|({\"'`])"

var (
	comment = regexp.MustCompile(`(?m)(?:^|\s)#.*$`)
	// inert matches words that only mention a program: a message, or what grep leaves out.
	inert = regexp.MustCompile(commandStart + `(?:echo|printf|logger|log\w*|mailx?)\s(?:"[^"]*"|'[^']*'|[^;&|"'])*|^\s*print\b.*|grep +-v\w* +\S+`)
	// pipedToShell matches a line whose message is a command.
	pipedToShell = regexp.MustCompile(`\| *(?:at|sh|bash)\b`)
	separator    = regexp.MustCompile(`;|&&|\|\|`)

	stopCommand = regexp.MustCompile(commandStart + `((?:[\w./${}-]*/)?(?:` + strings.Join([]string{
		`hb_standby\b`,
		`(?:kill|killall|pkill|killproc)["'\s]`,
		`xargs\b.*\bkill\b`,
		`(?:systemctl|[\w-]*service|invoke-rc\.d|initctl|monit|supervisorctl|docker|podman|snap|sv)["'\s].*\b(?:stop|kill|restart)\b`,
		`sv +down\b`,
		`systemctl\b.*(?:(?:disable|mask) +--now|--now +(?:disable|mask))`,
		`start-stop-daemon\b.* (?:-K|--stop)\b`,
		`(?:\$\{?\w+\}?|(?:[\w.${}]*/|rc)(?:keepalived|heartbeat))["',]* +["']?(?:stop|restart|-k)\b`,
	}, "|") + `))`)
	harmlessSignal = regexp.MustCompile(`["'\s]-(?:s +)?(?:SIG)?(?:0|1|10|12|HUP|USR[12]|CONT)\b`)
	queryCommand   = regexp.MustCompile(commandStart + `((?:[\w./]*/)?(?:` + strings.Join([]string{
		`(?:pidof|pgrep|ps|kill|killall|pkill|systemctl|cl_status|hb_takeover)\b`,
		`(?:service +|init\.d/)\S+ +(?:status|start|reload)\b`,
	}, "|") + `))|[\w./-]*\.pid\b`)

	assignment     = regexp.MustCompile(`\b(\w+)=(\$\(.*\)|` + "`.*`" + `|"[^"\n]*"|\S*)|\bfor (\w+) in ([^;\n]*)`)
	alreadyChanged = regexp.MustCompile(`\bstandby\W+--or\b`)
	listElement    = regexp.MustCompile(`^[^\s"']+(["']),`) // as in ["systemctl", "stop", "keepalived"]
	restartCommand = regexp.MustCompile(`^[^;&|]*\brestart\b`)
	severalUnits   = regexp.MustCompile(`\b(?:systemctl .*stop|killall)(?: +-\S+)* +[a-z][\w.@-]* +[a-z]`)
)

// search finds one cluster manager in the lines of one script.
type search struct {
	manager string
	mention *regexp.Regexp // its name, its PID file, its tools, or a variable that holds any of them
}

func newSearch(manager, text string) search {
	pattern := fmt.Sprintf(`(?:^|[^\w.-])(?:rc)?\[?%s\]?%s(?:\.service)?(?:[^\w./-]|$)|%s[\w/-]*\.pid\b`, manager[:1], manager[1:], manager)
	if manager == "heartbeat" {
		pattern += `|\b(?:hb_standby|hb_takeover|cl_status)\b`
	}
	mention := regexp.MustCompile(pattern)
	for _, match := range assignment.FindAllStringSubmatch(comment.ReplaceAllString(text, ""), -1) {
		if mention.MatchString(blank(inert, match[2]+match[4])) {
			pattern += `|\$\{?` + match[1] + match[3] + `\b`
		}
	}
	return search{manager, regexp.MustCompile(pattern)}
}

// blank replaces each match with spaces, so that the positions in the line stay valid.
func blank(pattern *regexp.Regexp, line string) string {
	return pattern.ReplaceAllStringFunc(line, func(match string) string { return strings.Repeat(" ", len(match)) })
}

// findings returns what must change in a line.
func (s search) findings(place, line string) (found []problem.Problem) {
	if !s.mention.MatchString(line) || strings.Contains(line, ignoreMark) {
		return nil
	}
	line = strings.TrimSpace(line)
	stops, queries := s.examine(line)
	if len(stops) > 0 {
		fix := fmt.Sprintf("replace it with this line, which works under both %s and Haven:\n%s", s.manager, withStandby(line, stops))
		if severalUnits.MatchString(line) {
			fix += "\nstop the other services with a separate command: under Haven, the command after --or is not run"
		}
		if restartCommand.MatchString(line[stops[0]:]) {
			fix += "\nunlike a restart, this keeps the node out until haven node online or a reboot; " +
				"if it must return by itself, remove the line and let a check fail instead"
		}
		if strings.Contains(line, "sudo") {
			fix += "\nallow the new command in sudoers"
		}
		found = append(found, problem.Problem{Subject: problem.Subject{Part: place},
			Headline: place + " stops " + s.manager, Cause: line, Fix: fix,
			Impact: "under Haven this line causes no failover, so the service stays down"})
	}
	if queries {
		found = append(found, problem.Problem{Subject: problem.Subject{Part: place},
			Headline: place + " depends on " + s.manager, Cause: line,
			Impact: "the script behaves differently once " + s.manager + " no longer runs",
			Fix:    "remove the use of " + s.manager + " from the line; if it is harmless, append the comment # " + ignoreMark})
	}
	return found
}

// examine returns the positions of the commands in a line that stop the manager, and whether any other uses it.
func (s search) examine(line string) (stops []int, queries bool) {
	code := line
	if !pipedToShell.MatchString(line) {
		code = blank(inert, code)
	}
	code = blank(comment, code)

	begin := 0
	for _, end := range append(separator.FindAllStringIndex(code, -1), []int{len(code), len(code)}) {
		part := code[begin:end[0]]
		at := s.stopIn(part)
		switch {
		case alreadyChanged.MatchString(part):
		case at >= 0:
			stops = append(stops, begin+at)
		case s.isQuery(part):
			queries = true
		}
		begin = end[1]
	}
	return stops, queries
}

// stopIn returns the position of the command in a pipeline that stops the manager, or -1.
func (s search) stopIn(pipeline string) int {
	match := stopCommand.FindStringSubmatchIndex(pipeline)
	if match == nil || harmlessSignal.MatchString(pipeline[match[2]:]) {
		return -1
	}
	operands := pipeline[match[2]:]
	if strings.Contains(pipeline[match[2]:match[3]], "xargs") {
		operands = pipeline
	}
	if !s.mention.MatchString(operands) {
		return -1
	}
	return match[2]
}

func (s search) isQuery(pipeline string) bool {
	at := queryCommand.FindStringIndex(pipeline)
	return at != nil && s.mention.MatchString(pipeline[at[0]:])
}

// withStandby puts haven node standby --or before the commands at these positions. It uses the absolute path
// because scripts often set PATH.
func withStandby(line string, positions []int) string {
	words := []string{cmp.Or(process.Find("haven"), "haven"), "node", "standby", "--or", ""}
	for _, at := range slices.Backward(positions) {
		between := " "
		if match := listElement.FindStringSubmatch(line[at:]); match != nil {
			between = match[1] + ", " + match[1]
		}
		line = line[:at] + strings.Join(words, between) + line[at:]
	}
	return line
}
