package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// The limits of one search. Reaching any of them is an error.
const (
	maxMegabytes = 2800
	maxDepth     = 1_000_000
	maxDuration  = time.Hour
)

// verifier is the program that spin generates for a model, in a temporary directory.
type verifier struct {
	dir     string
	numbers map[string]string // of the rules, by name
}

// options say how a verifier is built.
type options struct {
	// replay is for one search whose counterexample is printed. It is without that rule, if any.
	replay  bool
	without string
}

// result is the outcome of a search that is complete, or has found a counterexample.
type result struct {
	violated string // the property, or ""
	states   int
	taken    map[int]bool // the lines of the model that the search has executed
}

func (r result) String() string {
	if r.violated == "" {
		return "all properties hold"
	}
	return r.violated + " is violated"
}

// spin returns a command line of spin. -o3 keeps the statements apart, which -DPEG needs to count them.
func (o options) spin(arguments ...string) []string {
	command := []string{"spin", "-o3"}
	if o.replay {
		command = append(command, "-DWITHOUT="+cmp.Or(o.without, "0"))
	}
	return append(command, arguments...)
}

// mtypeName matches the code in which the verifier prints the name for a number.
var mtypeName = regexp.MustCompile(`case (\d+): Printf\("(\w+)"\); return;`)

// build generates and compiles the verifier in dir, which must be empty.
func build(m model, dir string, o options) (*verifier, error) {
	// spin writes a trail beside the model.
	err := os.CopyFS(dir, os.DirFS(filepath.Dir(m.path)))
	if err != nil {
		return nil, err
	}
	_, err = execute(dir, o.spin("-a", filepath.Base(m.path)))
	if err != nil {
		return nil, err
	}
	compile := []string{"gcc", "-w", "-O1", "-o", "pan", "pan.c", "-DSAFETY", "-DNOREDUCE", "-DPEG", fmt.Sprint("-DMEMLIM=", maxMegabytes)}
	_, err = execute(dir, compile)
	if err != nil {
		return nil, err
	}

	source, err := os.ReadFile(filepath.Join(dir, "pan.c"))
	if err != nil {
		return nil, err
	}
	v := &verifier{dir: dir, numbers: map[string]string{"": "0"}}
	for _, match := range mtypeName.FindAllStringSubmatch(string(source), -1) {
		v.numbers[match[2]] = match[1]
	}
	return v, nil
}

// search runs the verifier without a rule, or with all if without is "".
func (v *verifier) search(without string, depth int) (result, error) {
	number, known := v.numbers[without]
	if !known {
		return result{}, fmt.Errorf("the verifier has no number for %s: has spin's pan.c changed?", without)
	}
	output, err := execute(v.dir, []string{"env", "WITHOUT=" + number, "./pan", "-n", "-w21", fmt.Sprint("-m", depth)})
	if err != nil {
		return result{}, err
	}
	return parseResult(output)
}

// searchShallowFirst finds a short counterexample by limiting the depth. A search breadth first would take minutes.
func (v *verifier) searchShallowFirst(without string) (result, error) {
	for depth := 30; depth < 1000; depth *= 2 {
		r, err := v.search(without, depth)
		if err == nil { // otherwise it has only reached that depth
			return r, nil
		}
	}
	return v.search(without, maxDepth)
}

// execute runs a command in a directory, and returns its output.
func execute(dir string, command []string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), maxDuration)
	defer cancel()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Dir = dir
	output, err := cmd.CombinedOutput()
	if errors.Is(err, exec.ErrNotFound) {
		return "", fmt.Errorf("%s is not installed: install the packages spin and gcc, or run `make -C test deps`", command[0])
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", strings.Join(command, " "), err, output)
	}
	return string(output), nil
}

// The verifier's exit status is 0 whatever it finds, and it reports "errors: 0" also if it has run out of depth or
// memory. Only its text tells.
var (
	violation  = regexp.MustCompile(`(?m)^pan:1: assertion violated (\w+) \(at depth`)
	noErrors   = regexp.MustCompile(`(?m)^State-vector .*, errors: 0$`)
	exhaustive = regexp.MustCompile(`(?m)^Full statespace search for:$`)
	cutShort   = regexp.MustCompile(`depth too small|not completed|out of memory|MEMLIM|VECTORSZ`)
	stored     = regexp.MustCompile(`(?m)^ *(\S+) states, stored`)
	executed   = regexp.MustCompile(`(?m)^ *\d+\ttrans +\d+ \S+\.pml:(\d+)`)
)

// parseResult reads the verifier's output. It fails unless that shows a counterexample or a complete search.
func parseResult(output string) (result, error) {
	r := result{taken: map[int]bool{}}
	if count := stored.FindStringSubmatch(output); count != nil {
		states, _ := strconv.ParseFloat(count[1], 64) // it is only printed
		r.states = int(states)
	}
	if found := violation.FindStringSubmatch(output); found != nil {
		r.violated = found[1]
		return r, nil
	}

	isComplete := noErrors.MatchString(output) && exhaustive.MatchString(output) && !cutShort.MatchString(output)
	if !isComplete {
		summary, _, _ := strings.Cut(output, "Peg Counts")
		return result{}, fmt.Errorf("the search is incomplete, or the model has an error:\n%s", summary)
	}
	for _, transition := range executed.FindAllStringSubmatch(output, -1) {
		line, _ := strconv.Atoi(transition[1]) // only digits match
		r.taken[line] = true
	}
	return r, nil
}
