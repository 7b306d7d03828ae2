package scenario

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/config"
	"haven/problem"
)

var labs = []string{"systemd", "kernel", "namespaces"}

// Limits of a scenario. A lab has to fit on one machine.
const (
	maxHosts    = 20
	maxLinks    = 3
	maxDuration = time.Hour
	maxRepeats  = 100 // of a repetition
	maxDisk     = 8 << 40
	// defaultTimeout limits a command that has no `within`.
	defaultTimeout = 2 * time.Minute
)

var (
	hostName = regexp.MustCompile(`^[a-z][a-z0-9_-]{0,14}$`)
	jobName  = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_-]{0,30}$`)
	debName  = regexp.MustCompile(`^[a-z0-9][a-z0-9.+-]+$`)
)

// Load reads a scenario from a file. Syntax errors are [problem.List].
func Load(path string) (*Scenario, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return Parse(path, string(text))
}

// Parse reads a scenario from text; file names it in messages. It returns all
// errors at once, as [problem.List].
func Parse(file, text string) (*Scenario, error) {
	p := &parser{scenario: &Scenario{File: file}, jobs: map[string]bool{}, disks: map[string]problem.Place{}}
	p.scenario.Topology.Links = 1
	p.parseLines(strings.Split(strings.ReplaceAll(text, "\r\n", "\n"), "\n"), 1)
	p.finish()
	if err := p.problems.Err(); err != nil {
		return nil, err
	}
	return p.scenario, nil
}

// parseLines parses lines; first is the number of the first one.
func (p *parser) parseLines(lines []string, first int) {
	for i := 0; i < len(lines); {
		at := i
		line := strings.TrimRight(lines[i], " \t")
		i++
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		place := problem.Place{File: p.scenario.File, Line: first + at, Excerpt: line, Column: 1, Length: len(line)}
		if isBlank(line[0]) {
			p.addProblem(place, "this line is indented, but there is no block above it", "begin it at the left margin")
			continue
		}
		if name, ok := strings.CutPrefix(line, "include "); ok {
			p.parseInclude(place, name)
			continue
		}
		var body []string
		for i < len(lines) && continuesBlock(lines[i]) {
			body = append(body, lines[i])
			i++
		}
		if words := strings.Fields(line); len(words) > 0 && words[0] == "repeat" {
			p.parseRepeat(place, words[1:], body)
			continue
		}
		p.parseLine(place, line, dedent(body))
	}
}

// parseInclude parses another file, whose path is relative to the scenario's. Its steps get the number of this line.
func (p *parser) parseInclude(place problem.Place, name string) {
	if p.including {
		p.addProblem(place, "include cannot be nested", "")
		return
	}
	text, err := config.ReadLimited(filepath.Join(filepath.Dir(p.scenario.File), name))
	if err != nil {
		p.addProblem(place, err.Error(), "")
		return
	}

	first := len(p.scenario.Steps)
	p.including = true
	p.parseLines(strings.Split(string(text), "\n"), 1)
	p.including = false
	for i := first; i < len(p.scenario.Steps); i++ {
		p.scenario.Steps[i].Line = place.Line
	}
}

// continuesBlock reports whether a line is empty, indented or a comment.
func continuesBlock(line string) bool {
	return strings.TrimSpace(line) == "" || isBlank(line[0]) || line[0] == '#'
}

// parseRepeat reads the lines below it several times over.
func (p *parser) parseRepeat(place problem.Place, words, body []string) {
	times := 0
	if len(words) == 1 {
		times, _ = strconv.Atoi(words[0])
	}
	if times < 1 || times > maxRepeats || p.repeating {
		p.addProblem(place, "repeat takes a number from 1 to "+strconv.Itoa(maxRepeats)+", and cannot be nested", "such as: repeat 5")
		return
	}

	indentation := ""
	for i, line := range body {
		if rest := strings.TrimLeft(line, " \t"); rest != "" && rest[0] != '#' && indentation == "" {
			indentation = line[:len(line)-len(rest)]
		}
		body[i] = strings.TrimPrefix(line, indentation)
	}
	if indentation == "" {
		p.addProblem(place, "there is nothing to repeat", "indented lines below this one")
		return
	}

	p.repeating = true
	problemsBefore := len(p.problems)
	for range times {
		p.parseLines(body, place.Line+1)
		if len(p.problems) > problemsBefore {
			break // report each problem only once
		}
	}
	p.repeating = false
}

func isBlank(c byte) bool { return c == ' ' || c == '\t' }

// dedent is the indented lines without the first one's indentation, and without
// the empty lines around them.
func dedent(lines []string) string {
	var b strings.Builder
	indentation := ""
	empty := 0
	for _, line := range lines {
		line = strings.TrimRight(line, " \t")
		if strings.HasPrefix(line, "#") {
			continue
		}
		if line == "" {
			empty++
			continue
		}
		rest := strings.TrimLeft(line, " \t")
		if b.Len() == 0 {
			indentation = line[:len(line)-len(rest)]
		} else {
			b.WriteString(strings.Repeat("\n", empty))
		}
		empty = 0
		if strings.HasPrefix(line, indentation) {
			rest = line[len(indentation):]
		}
		b.WriteString(rest + "\n")
	}
	return b.String()
}

type parser struct {
	scenario *Scenario
	jobs     map[string]bool // name → it is a watch
	disks    map[string]problem.Place
	problems problem.List

	repeating bool
	including bool
}

func (p *parser) addProblem(place problem.Place, what, fix string) {
	p.problems = append(p.problems, problem.Problem{Place: place, Headline: what, Fix: fix})
}

// parseLine reads one line and the block below it.
func (p *parser) parseLine(place problem.Place, line, body string) {
	words := strings.Fields(line)
	if len(words) == 0 {
		return // only unusual white space
	}
	r := &reader{parser: p, place: place, line: line, words: words[1:], body: body}
	if topology := topologyParsers[words[0]]; topology != nil {
		if len(p.scenario.Steps) > 0 {
			r.fail(words[0], "the topology must come before the first step", "")
			return
		}
		topology(r)
		r.finishLine()
		return
	}

	step := stepParsers[words[0]]
	if step == nil {
		r.fail(words[0], "unknown word "+words[0], "one of "+keywords())
		return
	}
	action := step(r)
	if action == nil {
		return
	}
	r.finishLine()
	if !r.failed {
		p.scenario.Steps = append(p.scenario.Steps, Step{Line: place.Line, Text: line, action: action})
	}
}

// finish runs the checks that need the whole file.
func (p *parser) finish() {
	whole := problem.Place{File: p.scenario.File}
	t := p.scenario.Topology
	if len(p.scenario.Labs) == 0 {
		p.addProblem(whole, "no lab is named that can play this", "a line such as: lab "+strings.Join(labs, " "))
	}
	if len(t.Nodes) == 0 && len(t.Clients) == 0 {
		p.addProblem(whole, "there are no nodes", "a line such as: nodes n1 n2")
	}
	for name, place := range p.disks {
		if !slices.Contains(t.Hosts(), name) {
			p.addProblem(place.On(name), "there is no host "+name, "")
		}
	}
}

func keywords() string {
	var list []string
	for name := range topologyParsers {
		list = append(list, name)
	}
	for name := range stepParsers {
		list = append(list, name)
	}
	list = append(list, "repeat", "include")
	slices.Sort(list)
	return strings.Join(list, ", ")
}

// reader parses the words of one line. It reports only the line's first error.
type reader struct {
	*parser
	place    problem.Place
	line     string
	words    []string // not read yet
	body     string
	bodyUsed bool // the block has been read
	failed   bool
}

func (r *reader) fail(word, what, fix string) {
	if !r.failed {
		r.addProblem(r.place.On(word), what, fix)
	}
	r.failed = true
}

// finishLine rejects leftover words or an unused block.
func (r *reader) finishLine() {
	if len(r.words) > 0 {
		r.fail(r.words[0], "unexpected word", "")
	}
	if r.body != "" && !r.bodyUsed {
		r.fail("", "nothing may be indented below this line", "")
	}
}

// word returns the next word. If there is none, it reports what as missing.
func (r *reader) word(what string) string {
	if len(r.words) == 0 {
		r.fail("", what+" is missing at the end of the line", "")
		return ""
	}
	word := r.words[0]
	r.words = r.words[1:]
	return word
}

// accept consumes the next word if it equals word.
func (r *reader) accept(word string) bool {
	if len(r.words) > 0 && r.words[0] == word {
		r.words = r.words[1:]
		return true
	}
	return false
}

// rest is all remaining words, at least one.
func (r *reader) rest(what string) []string {
	first := r.word(what)
	words := append([]string{first}, r.words...)
	r.words = nil
	return words
}

func (r *reader) block(what string) string {
	r.bodyUsed = true
	if r.body == "" {
		r.fail("", what+" is missing: indented lines below this one", "")
	}
	return r.body
}

func (r *reader) duration() time.Duration {
	word := r.word("a time such as 15s")
	d, err := time.ParseDuration(word)
	if err != nil || d <= 0 || d > maxDuration {
		r.fail(word, word+" is not a time between 0 and 1h", "such as 300ms, 15s, 2m")
	}
	return d
}

func (r *reader) host(word string) string {
	if !slices.Contains(r.scenario.Topology.Hosts(), word) {
		r.fail(word, "there is no host "+word, "one of "+strings.Join(r.scenario.Topology.Hosts(), ", "))
	}
	return word
}

func (r *reader) hosts(word string) []string {
	switch word {
	case "all":
		return r.scenario.Topology.Members()
	case "nodes":
		return r.scenario.Topology.Nodes
	}
	list := strings.Split(word, ",")
	for _, name := range list {
		r.host(name)
	}
	return list
}

// members are hosts that have a daemon.
func (r *reader) members(word string) []string {
	list := r.hosts(word)
	for _, name := range list {
		if slices.Contains(r.scenario.Topology.Clients, name) {
			r.fail(word, name+" is a client: it has no daemon", "")
		}
	}
	return list
}
