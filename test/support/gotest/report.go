package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"

	"haven/test/support/machine"
)

// event is a line of `go test -json`; see `go doc test2json` and `go help buildjson`.
type event struct {
	Action, Package, Test, Output, Key, Value string
}

// test is a test that has not ended yet. With an empty name it is a package.
type test struct {
	output  []string
	missing machine.Category
}

// skip is a reason for which tests were skipped.
type skip struct {
	missing machine.Category
	reason  string
}

// report collects the events of go test. Several runs may call read and failRun at the same time.
type report struct {
	out      io.Writer
	complete bool // a skip for a missing prerequisite is a failure
	verbose  bool
	rootFile string    // receives the tests that lack a privilege; empty: they are skipped like others
	only     selection // the tests that have to run; nil: all

	mu      sync.Mutex
	running map[string]map[string]*test // by package and name
	passed  int
	slow    int // cases that -short has left out
	failed  []string
	skipped map[skip][]string
	forRoot selection
	ended   map[testID]bool
}

func newReport(out io.Writer) *report {
	return &report{out: out, running: map[string]map[string]*test{}, skipped: map[skip][]string{}, ended: map[testID]bool{}}
}

// read consumes the output of `go test -json` to its end, and reports whether it has told of a failure.
func (r *report) read(events io.Reader) (hasFailures bool) {
	lines := bufio.NewReader(events)
	for {
		line, err := lines.ReadBytes('\n')
		if r.readLine(line) {
			hasFailures = true
		}
		if err != nil {
			return hasFailures
		}
	}
}

// failRun records that go test itself has failed.
func (r *report) failRun(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failed = append(r.failed, fmt.Sprintf("go test: %v", err))
}

func (r *report) readLine(line []byte) (isFailure bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	failedBefore := len(r.failed)
	var e event
	err := json.Unmarshal(line, &e)
	switch {
	case err != nil:
		fmt.Fprintf(r.out, "%s", line)
	case e.Package == "": // from the compiler
		fmt.Fprint(r.out, e.Output)
	default:
		r.add(e)
	}
	return len(r.failed) > failedBefore
}

func (r *report) add(e event) {
	if r.running[e.Package] == nil {
		r.running[e.Package] = map[string]*test{}
	}
	tests := r.running[e.Package]
	if tests[e.Test] == nil {
		tests[e.Test] = &test{}
	}
	t := tests[e.Test]
	switch e.Action {
	case "attr":
		if e.Key == machine.Attribute {
			t.missing = machine.Category(e.Value)
		}
	case "output":
		if r.verbose {
			fmt.Fprint(r.out, e.Output)
		}
		if !strings.HasPrefix(e.Output, "=== ") {
			t.output = append(t.output, e.Output)
		}
	case "pass", "fail", "skip":
		delete(tests, e.Test)
		if e.Test == "" {
			r.endPackage(e, t)
		} else {
			r.endTest(e, t)
		}
	}
}

func (r *report) endTest(e event, t *test) {
	name := testName(e.Package, e.Test)
	id := testID{e.Package, e.Test}
	r.ended[id] = true
	switch {
	case e.Action == "pass":
		r.passed++
	case e.Action == "fail":
		r.fail(name, t)
	case t.missing == machine.Time:
		r.slow++
	case t.missing == machine.Privilege && r.rootFile != "":
		r.forRoot = append(r.forRoot, id)
	case r.complete && t.missing != "":
		r.fail(name+" (it may not be skipped: "+t.reason()+")", t)
	default:
		s := skip{t.missing, t.reason()}
		r.skipped[s] = append(r.skipped[s], name)
	}
}

func (r *report) endPackage(e event, p *test) {
	defer delete(r.running, e.Package)
	if e.Action == "pass" {
		r.print(p.output[max(0, len(p.output)-1):])
	}
	if e.Action != "fail" {
		return
	}
	// After a timeout or a crash, tests are left without a result.
	left := r.running[e.Package]
	for _, name := range slices.Sorted(maps.Keys(left)) {
		r.fail(testName(e.Package, name), left[name])
	}
	r.print(p.output)
	prefix := testName(e.Package, "")
	if !slices.ContainsFunc(r.failed, func(name string) bool { return strings.HasPrefix(name, prefix) }) {
		r.failed = append(r.failed, e.Package) // it did not build, or failed outside of its tests
	}
}

func (r *report) fail(name string, t *test) {
	r.failed = append(r.failed, name+t.firstMessages())
	r.print(t.output)
}

// firstMessages returns the first line of each of the test's first messages, for the list of failures. In the test's
// own output, the logs of its daemons can put thousands of lines between the complaint and the end.
func (t *test) firstMessages() string {
	const limit = 5
	var messages []string
	for _, line := range t.output {
		if logLinePattern.MatchString(line) && len(messages) < limit {
			messages = append(messages, "\n      "+strings.TrimSpace(line))
		}
	}
	return strings.Join(messages, "")
}

func (r *report) print(lines []string) {
	if !r.verbose { // then they were printed as they came
		fmt.Fprint(r.out, strings.Join(lines, ""))
	}
}

// testName is a test's package, without the module, and its name.
func testName(pkg, name string) string {
	return strings.TrimPrefix(pkg, module) + "." + name
}

const module = "haven/"

// logLinePattern matches the first line of a message of t.Log or t.Skip.
var logLinePattern = regexp.MustCompile(`^\s+\S+\.go:\d+: (.*)`)

// reason is the message of t.Skip: the last one that the test has logged.
func (t *test) reason() string {
	for _, line := range slices.Backward(t.output) {
		if m := logLinePattern.FindStringSubmatch(line); m != nil {
			return m[1]
		}
	}
	return "no reason given"
}

// sections are the parts of the list of skipped tests, in their order.
var sections = []struct {
	missing machine.Category
	heading string
}{
	{"", "Skipped, because they do not apply here:"},
	{machine.Kernel, "Skipped, because the kernel lacks something:"},
	{machine.Confined, "Skipped, because namespaces are not allowed here. To run them, use\n" + machine.NamespacesRemedy},
	{machine.Privilege, "Skipped, because a privilege is missing. To run them, use sudo, or docker run --privileged:"},
	{machine.Program, "Skipped, because a program is missing. To install all of them, run as root: make -C test deps"},
}

// summarize prints the skipped tests, the failed ones and the counts. It reports whether all is well.
func (r *report) summarize() bool {
	skipped := 0
	for _, section := range sections {
		var lines []string
		for s, names := range r.skipped {
			if s.missing == section.missing {
				skipped += len(names)
				lines = append(lines, fmt.Sprintf("  %s\n%s", s.reason, wrap(names)))
			}
		}
		if len(lines) > 0 {
			slices.Sort(lines)
			fmt.Fprintf(r.out, "\n%s\n%s", section.heading, strings.Join(lines, ""))
		}
	}
	if r.slow > 0 {
		fmt.Fprintf(r.out, "\nSlow cases left out: %d. SLOW=1 includes them, as in: make test SLOW=1\n", r.slow)
	}
	r.handOverToRoot()
	for _, id := range r.only {
		if !r.ended[id] {
			r.failed = append(r.failed, testName(id.pkg, id.name)+" (it was left to root, but has not run)")
		}
	}
	if len(r.failed) > 0 {
		fmt.Fprintf(r.out, "\nFailed:\n  %s\n", strings.Join(r.failed, "\n  "))
	}
	fmt.Fprintf(r.out, "\n%d passed, %d failed, %d skipped\n", r.passed, len(r.failed), skipped)
	return len(r.failed) == 0 && r.passed > 0
}

// handOverToRoot writes the file of -leave-to-root.
func (r *report) handOverToRoot() {
	if r.rootFile == "" {
		return
	}
	fmt.Fprintf(r.out, "\nTests left to root: %d.\n", len(r.forRoot))
	if err := r.forRoot.write(r.rootFile); err != nil {
		r.failed = append(r.failed, err.Error())
	}
}

// wrap lists names on indented lines of about 120 columns.
func wrap(names []string) string {
	const indent = "     "
	text := ""
	line := indent
	for _, name := range slices.Sorted(slices.Values(names)) {
		if line != indent && len(line)+len(name) >= 120 {
			text += line + "\n"
			line = indent
		}
		line += " " + name
	}
	return text + line + "\n"
}
