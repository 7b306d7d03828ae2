package scenario

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/config"
)

var labs = []string{"systemd", "kernel", "namespaces"}

// Limits of a scenario. A lab has to fit on one machine.
const (
	maxHosts = 20
	maxLinks = 3
	maxTime  = time.Hour
	maxTimes = 100 // of a repetition
	maxDisk  = 1 << 40
	// defaultTimeout limits a command that has no `within`.
	patience = 2 * time.Minute
)

var (
	hostName = regexp.MustCompile(`^[a-z][a-z0-9_-]{0,14}$`)
	jobName  = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_-]{0,30}$`)
	debName  = regexp.MustCompile(`^[a-z0-9][a-z0-9.+-]+$`)
)

// Load reads a scenario from a file. Syntax errors are [config.Problems].
func Load(path string) (*Scenario, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return Parse(path, string(text))
}

// Parse reads a scenario from text; file names it in messages. It returns all
// errors at once, as [config.Problems].
func Parse(file, text string) (*Scenario, error) {
	p := &parser{s: &Scenario{File: file}, jobs: map[string]bool{}, disks: map[string]config.Place{}}
	p.s.Topology.Links = 1
	p.lines(strings.Split(strings.ReplaceAll(text, "\r\n", "\n"), "\n"), 1)
	p.finish()
	if err := p.problems.Err(); err != nil {
		return nil, err
	}
	return p.s, nil
}

// lines parses lines; first is the number of the first one.
func (p *parser) lines(lines []string, first int) {
	for i := 0; i < len(lines); {
		at := i
		line := strings.TrimRight(lines[i], " \t")
		i++
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		place := config.Place{File: p.s.File, Line: first + at, Excerpt: line, Column: 1, Length: len(line)}
		if blank(line[0]) {
			p.problem(place, "this line is indented, but there is no block above it", "begin it at the left margin")
			continue
		}
		var body []string
		for i < len(lines) && (strings.TrimSpace(lines[i]) == "" || blank(lines[i][0]) || lines[i][0] == '#') {
			body = append(body, lines[i])
			i++
		}
		if words := strings.Fields(line); len(words) > 0 && words[0] == "repeat" {
			p.repeat(place, words[1:], body)
			continue
		}
		p.line(place, line, block(body))
	}
}

// repeat reads the lines below it several times over.
func (p *parser) repeat(place config.Place, words, body []string) {
	times := 0
	if len(words) == 1 {
		times, _ = strconv.Atoi(words[0])
	}
	if times < 1 || times > maxTimes || p.repeating {
		p.problem(place, "repeat takes a number from 1 to "+strconv.Itoa(maxTimes)+", and stands in no other repeat", "such as: repeat 5")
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
		p.problem(place, "there is nothing to repeat", "indented lines below this one")
		return
	}
	p.repeating = true
	for before := len(p.problems); times > 0 && len(p.problems) == before; times-- {
		p.lines(body, place.Line+1)
	}
	p.repeating = false
}

func blank(c byte) bool { return c == ' ' || c == '\t' }

// block is the indented lines without the first one's indentation, and without
// the empty lines around them.
func block(lines []string) string {
	var b strings.Builder
	indentation, empty := "", 0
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
	s        *Scenario
	jobs     map[string]bool // name → it is a watch
	disks    map[string]config.Place
	problems config.Problems

	repeating bool
}

func (p *parser) problem(place config.Place, what, fix string) {
	p.problems = append(p.problems, config.Problem{Place: place, What: what, Fix: fix})
}

// line reads one line and the block below it.
func (p *parser) line(place config.Place, line, body string) {
	words := strings.Fields(line)
	if len(words) == 0 {
		return // only unusual white space
	}
	r := &reader{parser: p, place: place, line: line, words: words[1:], body: body}
	if topology := topologies[words[0]]; topology != nil {
		if len(p.s.Steps) > 0 {
			r.fail(words[0], "what there is has to stand before the first step", "")
			return
		}
		topology(r)
		r.done()
		return
	}
	step := steps[words[0]]
	if step == nil {
		r.fail(words[0], "unknown word "+words[0], "one of "+known())
		return
	}
	if action := step(r); action != nil && r.done() {
		p.s.Steps = append(p.s.Steps, Step{Line: place.Line, Text: line, do: action})
	}
}

// finish runs the checks that need the whole file.
func (p *parser) finish() {
	whole := config.Place{File: p.s.File}
	t := p.s.Topology
	if len(p.s.Labs) == 0 {
		p.problem(whole, "no lab is named that can play this", "a line such as: lab "+strings.Join(labs, " "))
	}
	if len(t.Nodes) == 0 && len(t.Clients) == 0 {
		p.problem(whole, "there are no nodes", "a line such as: nodes n1 n2")
	}
	for name, place := range p.disks {
		if !slices.Contains(t.Hosts(), name) {
			p.problem(place.On(name), "there is no host "+name, "")
		}
	}
}

func known() string {
	var list []string
	for name := range topologies {
		list = append(list, name)
	}
	for name := range steps {
		list = append(list, name)
	}
	list = append(list, "repeat")
	slices.Sort(list)
	return strings.Join(list, ", ")
}

// reader parses the words of one line. It reports only the line's first error.
type reader struct {
	*parser
	place  config.Place
	line   string
	words  []string // not read yet
	body   string
	used   bool // the block has been read
	failed bool
}

func (r *reader) fail(word, what, fix string) {
	if !r.failed {
		r.problem(r.place.On(word), what, fix)
	}
	r.failed = true
}

// done rejects leftover words or an unused block, and reports whether the line
// is valid.
func (r *reader) done() bool {
	if len(r.words) > 0 {
		r.fail(r.words[0], "this is too much", "")
	}
	if r.body != "" && !r.used {
		r.fail("", "nothing may be indented below this line", "")
	}
	return !r.failed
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

// next consumes the next word if it equals word.
func (r *reader) next(word string) bool {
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
	r.used = true
	if r.body == "" {
		r.fail("", what+" is missing: indented lines below this one", "")
	}
	return r.body
}

func (r *reader) duration() time.Duration {
	word := r.word("a time such as 15s")
	d, err := time.ParseDuration(word)
	if err != nil || d <= 0 || d > maxTime {
		r.fail(word, word+" is no time between 0 and 1h", "such as 300ms, 15s, 2m")
	}
	return d
}

func (r *reader) host(word string) string {
	if !slices.Contains(r.s.Topology.Hosts(), word) {
		r.fail(word, "there is no host "+word, "one of "+strings.Join(r.s.Topology.Hosts(), ", "))
	}
	return word
}

func (r *reader) hosts(word string) []string {
	switch word {
	case "all":
		return r.s.Topology.Members()
	case "nodes":
		return r.s.Topology.Nodes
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
		if slices.Contains(r.s.Topology.Clients, name) {
			r.fail(word, name+" is a client: it has no daemon", "")
		}
	}
	return list
}

// topologies read what there is.
var topologies map[string]func(*reader)

// steps read what happens; nil after a mistake.
var steps map[string]func(*reader) action

func init() { // apart, since known() names their words
	hosts := func(list func(*Topology) *[]string) func(*reader) {
		return func(r *reader) {
			to := list(&r.s.Topology)
			for _, name := range r.rest("a name") {
				switch {
				case r.failed:
				case !hostName.MatchString(name) || name == "all" || name == "nodes":
					r.fail(name, name+" is no name for a host", "up to 15 of a-z, 0-9, - and _, a letter first")
				case slices.Contains(r.s.Topology.Hosts(), name):
					r.fail(name, name+" is there already", "")
				case len(r.s.Topology.Hosts()) == maxHosts:
					r.fail(name, "more than "+strconv.Itoa(maxHosts)+" hosts", "")
				default:
					*to = append(*to, name)
				}
			}
		}
	}
	topologies = map[string]func(*reader){
		"lab": func(r *reader) {
			for _, name := range r.rest("the name of a lab") {
				if !slices.Contains(labs, name) {
					r.fail(name, "there is no lab "+name, "one of "+strings.Join(labs, ", "))
				}
				r.s.Labs = append(r.s.Labs, name)
			}
		},
		"nodes":   hosts(func(t *Topology) *[]string { return &t.Nodes }),
		"witness": hosts(func(t *Topology) *[]string { return &t.Witnesses }),
		"client":  hosts(func(t *Topology) *[]string { return &t.Clients }),
		"links": func(r *reader) {
			word := r.word("a number")
			n, err := strconv.Atoi(word)
			if err != nil || n < 1 || n > maxLinks {
				r.fail(word, "the number of links is 1, 2 or 3", "")
			}
			r.s.Topology.Links = n
		},
		"packages": func(r *reader) {
			for _, name := range r.rest("a package") {
				if !debName.MatchString(name) {
					r.fail(name, name+" is no name of a Debian package", "")
				}
				r.s.Topology.Packages = append(r.s.Topology.Packages, name)
			}
		},
		"programs": func(r *reader) {
			for _, name := range r.rest("the directory of a Go program") {
				p, ok := programOf(name)
				if !ok {
					r.fail(name, name+" is no directory of this module", "such as scripts/visit, or director/ipvs.test for the tests of ipvs")
				}
				r.s.Programs = append(r.s.Programs, p)
			}
		},
		"disk": func(r *reader) {
			name, word := r.word("a host"), r.word("a size")
			size, ok := parseSize(word)
			if !ok {
				r.fail(word, word+" is no size", "such as 64M or 2G")
				return
			}
			r.disks[name] = r.place
			if r.s.Topology.Disks == nil {
				r.s.Topology.Disks = map[string][]int64{}
			}
			r.s.Topology.Disks[name] = append(r.s.Topology.Disks[name], size)
		},
	}
	daemon := func(verb string) func(*reader) action {
		return func(r *reader) action { return daemonStep{verb, r.members(r.word("a host"))} }
	}
	power := func(verb string) func(*reader) action {
		return func(r *reader) action { return hostStep{verb: verb, hosts: r.hosts(r.word("a host"))} }
	}
	cable := func(verb string) func(*reader) action {
		return func(r *reader) action {
			step := hostStep{verb: verb, hosts: r.hosts(r.word("a host"))}
			if len(r.words) > 0 {
				word := r.word("")
				link, err := strconv.Atoi(word)
				if err != nil || link < 1 || link > r.s.Topology.Links {
					r.fail(word, "there is no link "+word, "a number from 1 to "+strconv.Itoa(r.s.Topology.Links)+"; none means all")
				}
				step.link = link
			}
			return step
		}
	}
	steps = map[string]func(*reader) action{
		"config": func(r *reader) action {
			hosts := r.s.Topology.Members()
			if len(r.words) > 0 {
				hosts = r.members(r.word(""))
			}
			return fileStep{hosts, configFile, 0o644, r.block("the configuration")}
		},
		"file":  readFile,
		"copy":  readCopy,
		"start": daemon("start"),
		"stop":  daemon("stop"),
		"kill": func(r *reader) action {
			if word := r.word("havend"); word != "havend" {
				r.fail(word, "only havend is killed with this word", "kill havend n1; others with: run n1: kill …")
			}
			return daemonStep{"kill", r.members(r.word("a host"))}
		},
		"upgrade":    func(r *reader) action { return hostStep{verb: "upgrade", hosts: r.members(r.word("a host"))} },
		"run":        readRun,
		"order":      readOrder,
		"power-cut":  power("power-cut"),
		"power-on":   power("power-on"),
		"pause":      power("pause"),
		"resume":     power("resume"),
		"cut":        cable("cut"),
		"join":       cable("join"),
		"background": func(r *reader) action { return r.job(false) },
		"watch":      func(r *reader) action { return r.job(true) },
		"end": func(r *reader) action {
			name := r.word("the name of a background command")
			if _, ok := r.jobs[name]; !ok {
				r.fail(name, "nothing with the name "+name+" was begun above", "")
			}
			return endStep{name}
		},
		"wait":    func(r *reader) action { return waitStep{r.duration()} },
		"stall":   readStall,
		"expect":  func(r *reader) action { return r.expect("") },
		"measure": func(r *reader) action { return r.expect(r.word("a name for what is measured")) },
	}
}

func parseSize(word string) (int64, bool) {
	unit := map[string]int64{"K": 1 << 10, "M": 1 << 20, "G": 1 << 30}
	for suffix, factor := range unit {
		if digits, ok := strings.CutSuffix(word, suffix); ok {
			n, err := strconv.ParseInt(digits, 10, 32)
			return n * factor, err == nil && n > 0 && n*factor <= maxDisk
		}
	}
	return 0, false
}

// target reads the path of a file on a host.
func (r *reader) target() string {
	path := r.word("a path")
	if !r.failed && (!strings.HasPrefix(path, "/") || strings.HasSuffix(path, "/")) {
		r.fail(path, path+" is no absolute path of a file", "")
	}
	return path
}

func readCopy(r *reader) action {
	step := copyStep{hosts: r.hosts(r.word("a host")), path: r.target(), from: r.word("a file of this repository")}
	if host, path, ok := strings.Cut(step.from, ":"); ok {
		step.host, step.from = r.host(host), path
		return step
	}
	if !r.failed && !filepath.IsLocal(step.from) {
		r.fail(step.from, step.from+" is no file of this repository", "such as etc/haven.toml")
	}
	return step
}

func readFile(r *reader) action {
	step := fileStep{hosts: r.hosts(r.word("a host")), path: r.target(), mode: 0o644}
	if len(r.words) > 0 {
		word := r.word("")
		mode, err := strconv.ParseUint(word, 8, 12)
		if err != nil {
			r.fail(word, word+" is no mode", "such as 600 or 755")
		}
		step.mode = fs.FileMode(mode)
	} else if strings.HasPrefix(r.body, "#!") {
		step.mode = 0o755
	}
	step.content = r.block("the content of the file")
	return step
}

// colon splits the rest of the line at its first colon, provided that one to
// five words precede it: the hosts and the expected result.
func (r *reader) colon() (head []string, script string, ok bool) {
	left := strings.Join(r.words, " ")
	// Take the command verbatim: white space may matter.
	raw := r.line
	for skipped := len(strings.Fields(r.line)) - len(r.words); skipped > 0; skipped-- {
		raw = strings.TrimLeft(raw, " \t")
		if i := strings.IndexAny(raw, " \t"); i >= 0 {
			raw = raw[i:]
		} else {
			raw = ""
		}
	}
	before, after, found := strings.Cut(raw, ":")
	head = strings.Fields(before)
	if left == "" || !found || len(head) == 0 || len(head) > 5 {
		return nil, "", false
	}
	return head, strings.TrimSpace(after), true
}

func readRun(r *reader) action {
	head, script, ok := r.colon()
	if !ok {
		r.fail("", "this is not: run HOSTS: COMMAND", "run n1: systemctl is-active web")
		return nil
	}
	step := runStep{hosts: r.hosts(head[0]), within: patience}
	r.words = head[1:]
	step.command.code = r.ending()
	if r.next("within") {
		step.within = r.duration()
	}
	if script == "" {
		script = "set -e\n" + r.block("the command")
	}
	step.command.script = script
	return step
}

// ending reads an optional "fails" or "exits N" and returns the expected exit
// code.
func (r *reader) ending() int {
	switch {
	case r.next("fails"):
		return anyFailure
	case r.next("exits"):
		word := r.word("an exit code")
		code, err := strconv.Atoi(word)
		if err != nil || code < 0 || code > 255 {
			r.fail(word, word+" is no exit code", "a number from 0 to 255")
		}
		return code
	}
	return 0
}

func readOrder(r *reader) action {
	words := r.rest("an order")
	if !r.failed && verbOf(words[0]) == "" {
		r.fail(words[0], "there is no order "+words[0], "one of "+strings.Join(orders(), ", "))
	}
	return orderStep{words}
}

func (r *reader) job(repeated bool) action {
	head, script, ok := r.colon()
	if !ok || len(head) != 2 {
		r.fail("", "this is not: HOST NAME: COMMAND", "background c1 download: curl -O http://10.77.1.100/large")
		return nil
	}
	r.words = nil
	name := head[1]
	r.host(head[0])
	if script == "" {
		script = "set -e\n" + r.block("the command")
	}
	_, taken := r.jobs[name]
	switch {
	case !jobName.MatchString(name) || slices.Contains(r.s.Topology.Hosts(), name):
		r.fail(name, name+" is no name for a command", "letters, digits, - and _; not the name of a host")
	case taken:
		r.fail(name, name+" was begun above", "another name")
	case !r.failed:
		r.jobs[name] = repeated
	}
	return jobStep{host: head[0], name: name, script: script, repeated: repeated}
}

func readStall(r *reader) action {
	step := stallStep{name: r.word("the name of a watch")}
	if watch, ok := r.jobs[step.name]; !ok || !watch {
		r.fail(step.name, "no watch with the name "+step.name+" was begun above", "")
	}
	if r.next("below") {
		step.below = r.duration()
	}
	return step
}

func (r *reader) expect(measure string) action {
	step := expectStep{measure: measure}
	switch {
	case r.next("within"):
		step.within = r.duration()
	case measure == "" && r.next("for"):
		step.duration = r.duration()
	case measure != "":
		r.fail("", "a measurement needs a limit", "measure "+measure+" within 15s …")
	}
	step.claim = r.claim()
	return step
}

const claims = "group G runs on HOSTS; group G runs nowhere; group G is STATE; HOSTS online; HOST is off; HOST: COMMAND [prints TEXT]; NAME ends|fails|goes on|prints TEXT"

func (r *reader) claim() claim {
	if r.failed {
		return nil
	}
	if head, script, ok := r.colon(); ok && slices.Contains(r.s.Topology.Hosts(), head[0]) {
		r.words = head[1:]
		c := commandClaim{host: head[0], command: command{code: r.ending()}}
		if script == "" {
			script = "set -e\n" + r.block("the command")
		} else if i := strings.LastIndex(script, " prints "); i >= 0 {
			c.text = strings.TrimSpace(script[i+len(" prints "):])
			script = strings.TrimSpace(script[:i])
			if c.command.code == 0 {
				c.command.code = anyCode
			}
		}
		c.command.script = script
		return c
	}
	first := r.word("what is expected")
	_, job := r.jobs[first]
	switch {
	case first == "group":
		c := groupClaim{group: r.word("a group")}
		switch {
		case r.next("runs") && r.next("on"):
			c.owners = r.hosts(r.word("a host"))
			return c
		case slices.Equal(r.words, []string{"nowhere"}): // "runs" was read
			r.words = nil
			return c
		case r.next("is"):
			c.state = r.word("a state")
			return c
		}
	case job && r.next("ends"):
		return jobClaim{name: first, how: "ends"}
	case job && r.next("fails"):
		return jobClaim{name: first, how: "fails"}
	case job && r.next("goes") && r.next("on"):
		return jobClaim{name: first, how: "goes on"}
	case job && r.next("prints"):
		return jobClaim{name: first, how: "prints", text: strings.Join(r.rest("a text"), " ")}
	case r.next("online"):
		return onlineClaim{r.members(first)}
	case r.next("is") && r.next("off"):
		return offClaim{r.host(first)}
	}
	r.fail(first, "this cannot be expected", claims)
	return nil
}
