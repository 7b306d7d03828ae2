package scenario

import (
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// stepParsers maps each step keyword to its parser, which may return nil on an error.
var stepParsers = map[string]func(*reader) action{
	"config":     readConfig,
	"file":       readFile,
	"copy":       readCopy,
	"start":      readDaemon("start"),
	"stop":       readDaemon("stop"),
	"kill":       readKill,
	"upgrade":    func(r *reader) action { return hostStep{verb: "upgrade", hosts: r.members(r.word("a host"))} },
	"downgrade":  readDowngrade,
	"run":        readRun,
	"follow":     readFollow,
	"order":      readOrder,
	"power-cut":  readPower("power-cut"),
	"power-on":   readPower("power-on"),
	"pause":      readPower("pause"),
	"resume":     readPower("resume"),
	"freeze":     readFreeze,
	"cut":        readCable("cut"),
	"join":       readCable("join"),
	"background": func(r *reader) action { return r.job(false) },
	"watch":      func(r *reader) action { return r.job(true) },
	"end":        readEnd,
	"wait":       func(r *reader) action { return waitStep{r.duration()} },
	"stall":      readStall,
	"expect":     func(r *reader) action { return r.expect("") },
	"measure":    func(r *reader) action { return r.expect(r.word("a name for what is measured")) },

	"hang-disks":     readDiskStep(DiskFaults.HangDisks),
	"throttle-disks": readThrottle,
	"restore-disks":  readDiskStep(DiskFaults.RestoreDisks),
}

func readDaemon(verb string) func(*reader) action {
	return func(r *reader) action { return daemonStep{verb, r.members(r.word("a host"))} }
}

func readPower(verb string) func(*reader) action {
	return func(r *reader) action { return hostStep{verb: verb, hosts: r.hosts(r.word("a host"))} }
}

func readCable(verb string) func(*reader) action {
	return func(r *reader) action {
		step := hostStep{verb: verb, hosts: r.hosts(r.word("a host"))}
		if len(r.words) > 0 {
			word := r.word("")
			link, err := strconv.Atoi(word)
			if err != nil || link < 1 || link > r.scenario.Topology.Links {
				r.fail(word, "there is no link "+word, "a number from 1 to "+strconv.Itoa(r.scenario.Topology.Links)+"; none means all")
			}
			step.link = link
		}
		return step
	}
}

func readConfig(r *reader) action {
	hosts := r.scenario.Topology.Members()
	if len(r.words) > 0 {
		hosts = r.members(r.word(""))
	}
	return fileStep{hosts, configFile, 0o644, r.block("the configuration")}
}

func readKill(r *reader) action {
	if word := r.word("havend"); word != "havend" {
		r.fail(word, "only havend is killed with this word", "kill havend n1; others with: run n1: kill …")
	}
	return daemonStep{"kill", r.members(r.word("a host"))}
}

func readEnd(r *reader) action {
	name := r.word("the name of a background command")
	if _, ok := r.jobs[name]; !ok {
		r.fail(name, "nothing with the name "+name+" was started above", "")
	}
	return endStep{name}
}

// target reads the path of a file on a host.
func (r *reader) target() string {
	path := r.word("a path")
	isAbsoluteFile := strings.HasPrefix(path, "/") && !strings.HasSuffix(path, "/")
	if !isAbsoluteFile {
		r.fail(path, path+" is not an absolute path of a file", "")
	}
	return path
}

func readCopy(r *reader) action {
	step := copyStep{hosts: r.hosts(r.word("a host")), path: r.target(), from: r.word("a file of this repository")}
	if host, path, ok := strings.Cut(step.from, ":"); ok {
		step.host = r.host(host)
		step.from = path
		return step
	}
	if !r.failed && !filepath.IsLocal(step.from) {
		r.fail(step.from, step.from+" is not a file of this repository", "such as etc/haven.toml")
	}
	return step
}

func readFile(r *reader) action {
	step := fileStep{hosts: r.hosts(r.word("a host")), path: r.target(), mode: 0o644}
	if len(r.words) > 0 {
		word := r.word("")
		mode, err := strconv.ParseUint(word, 8, 12)
		if err != nil {
			r.fail(word, word+" is not a mode", "such as 600 or 755")
		}
		step.mode = fs.FileMode(mode)
	} else if strings.HasPrefix(r.body, "#!") {
		step.mode = 0o755
	}
	step.content = r.block("the content of the file")
	return step
}

// splitAtColon splits the rest of the line at its first colon, provided that one to
// five words precede it: the hosts and the expected result.
func (r *reader) splitAtColon() (head []string, script string, ok bool) {
	if len(r.words) == 0 {
		return nil, "", false
	}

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
	if !found || len(head) == 0 || len(head) > 5 {
		return nil, "", false
	}
	return head, strings.TrimSpace(after), true
}

func readRun(r *reader) action {
	head, script, ok := r.splitAtColon()
	if !ok {
		r.fail("", "expected: run HOSTS: COMMAND", "run n1: systemctl is-active web")
		return nil
	}
	step := runStep{hosts: r.hosts(head[0]), timeout: defaultTimeout}
	r.words = head[1:]
	step.command.code = r.exitCode()
	if r.accept("within") {
		step.timeout = r.duration()
	}
	if script == "" {
		script = "set -e\n" + r.block("the command")
	}
	step.command.script = script
	return step
}

// exitCode reads an optional "fails" or "exits N" and returns the expected exit
// code.
func (r *reader) exitCode() int {
	switch {
	case r.accept("fails"):
		return anyFailure
	case r.accept("exits"):
		word := r.word("an exit code")
		code, err := strconv.Atoi(word)
		if err != nil || code < 0 || code > 255 {
			r.fail(word, word+" is not an exit code", "a number from 0 to 255")
		}
		return code
	}
	return 0
}

func readOrder(r *reader) action {
	words := r.rest("an order")
	if !r.failed && nounOf(words[0]) == "" {
		r.fail(words[0], "there is no order "+words[0], "one of "+strings.Join(orders(), ", "))
	}
	return orderStep{words}
}

func (r *reader) job(repeated bool) action {
	head, script, ok := r.splitAtColon()
	if !ok || len(head) != 2 {
		r.fail("", "expected: HOST NAME: COMMAND", "background c1 download: curl -O http://10.77.1.100/large")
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
	case !jobName.MatchString(name) || slices.Contains(r.scenario.Topology.Hosts(), name):
		r.fail(name, name+" is not a valid command name", "letters, digits, - and _; not the name of a host")
	case taken:
		r.fail(name, name+" was started above", "another name")
	case !r.failed:
		r.jobs[name] = repeated
	}
	return jobStep{host: head[0], name: name, script: script, repeated: repeated}
}

func readStall(r *reader) action {
	step := stallStep{name: r.word("the name of a watch")}
	if isWatch := r.jobs[step.name]; !isWatch {
		r.fail(step.name, "no watch with the name "+step.name+" was started above", "")
	}
	if r.accept("below") {
		step.below = r.duration()
	}
	return step
}
