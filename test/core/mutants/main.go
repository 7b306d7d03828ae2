// Command mutants removes the rules in ARCHITECTURE.md's table of invariants one at a time, and checks that a script
// fails for each. A mutant is a text replacement in package cluster that only the compiler sees, so the core needs no
// test hooks. The command in the folder operands generates the mutants for other rules.
//
// Run it at the root of the module. It fails if a mutant no longer matches the source, or if
// the script that it names does not notice it. It then looks for other scripts that do. Some mutants
// must also be caught by the enumeration.
package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
)

// mutant is one deliberate fault.
type mutant struct {
	rule   string // which rule is taken away; no two are equal
	script string // in cluster/testdata, without .txt: it goes differently without the rule
	file   string // relative to cluster/
	old    string // must occur exactly once in file, in the body of a function
	new    string
	// breaks, if set, names the invariant that the script must then break. Otherwise another transcript is enough, and
	// that transcript should show the harm.
	breaks string
	// enumerated, if set, says that the short form of test/core/enumerate must catch the mutant too. It is an expression for
	// the names of the cases to try, to save time.
	enumerated string
	// also lists further edits, for rules that are enforced in several places.
	also []edit
}

// edit is one replacement.
type edit struct{ file, old, new string }

// edits returns all the mutant's replacements, by file.
func (m *mutant) edits() map[string][]edit {
	edits := map[string][]edit{m.file: {{m.file, m.old, m.new}}}
	for _, e := range m.also {
		edits[e.file] = append(edits[e.file], e)
	}
	return edits
}

func main() {
	only := flag.String("only", "", "only mutants whose rule matches this expression")
	promises := flag.Bool("promises", false, "instead, check that test/core/promises notices a deliberate fault for each promise")
	flag.Parse()
	pattern, err := regexp.Compile(*only)
	if *promises {
		err = runSabotages(os.Stdout)
	} else if err == nil {
		selected := slices.DeleteFunc(mutants, func(m mutant) bool { return !pattern.MatchString(m.rule) })
		err = run(os.Stdout, selected)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(1)
	}
}

// run tries the mutants, one on each processor, and prints a line for each in their order.
func run(out io.Writer, mutants []mutant) error {
	if len(mutants) == 0 {
		return errors.New("no rule matches")
	}
	dir, err := os.MkdirTemp("", "haven-mutants-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := build(dir, mutants, "./test/core/mutants/player", "./test/core/enumerate"); err != nil {
		return err
	}
	program := filepath.Join(dir, "player")

	// Many mutants share a script, which needs to be played only once with all rules.
	baselines := map[string]func() error{}
	for _, m := range mutants {
		baselines[m.script] = sync.OnceValue(func() error { return simulator{program: program}.checkPasses(m.script) })
	}
	verdicts := make([]chan verdict, len(mutants))
	todo := make(chan int, len(mutants))
	for i := range mutants {
		verdicts[i] = make(chan verdict, 1)
		todo <- i
	}
	close(todo)
	for range runtime.GOMAXPROCS(0) {
		go func() {
			for i := range todo {
				m := mutants[i]
				verdicts[i] <- m.try(program, baselines[m.script])
			}
		}()
	}

	var missed []error
	for i, m := range mutants {
		v := <-verdicts[i]
		fmt.Fprintf(out, "%-90s %s\n", m.rule, v.summary)
		if v.err != nil {
			missed = append(missed, fmt.Errorf("%s: %w", m.rule, v.err))
		}
	}
	fmt.Fprintf(out, "%d mutants, %d not noticed\n", len(mutants), len(missed))
	return errors.Join(missed...)
}

// verdict says what has caught a mutant. It has an error if something that must catch it has not.
type verdict struct {
	summary string
	err     error
}

// try plays the mutant's script, and its enumerated cases. baseline returns an error if the script fails with all rules too.
func (m *mutant) try(program string, baseline func() error) verdict {
	sim := simulator{program, m.rule, m.breaks}
	err := baseline()
	if err != nil {
		return verdict{"NOT NOTICED", err}
	}
	v := verdict{summary: m.script}
	err = sim.checkDetected(m.script)
	if err != nil {
		v = verdict{"NOT NOTICED", err}
	}
	if m.enumerated != "" {
		caught, err := sim.enumerate(m.enumerated)
		v.summary += "; " + cmp.Or(caught, "NOT ENUMERATED")
		v.err = errors.Join(v.err, err)
	}
	return v
}

// simulator is a program that simulates clusters without one rule; with all of them if rule is empty.
type simulator struct {
	program, rule string
	breaks        string // see mutant
}

// cpuLimitScript ends a simulator that a mutant has sent into an endless loop. It counts seconds of processor time,
// because .ci/run gives the mutants only idle processors, and there may be none for minutes.
const cpuLimitScript = `ulimit -t 600; exec "$@"`

// run returns the simulator's output, and its exit code.
func (s simulator) run(args ...string) (string, int, error) {
	command := exec.Command("sh", append([]string{"-c", cpuLimitScript, "sh", s.program}, args...)...)
	command.Env = append(os.Environ(), selector+"="+s.rule)
	out, err := command.CombinedOutput()
	exit, failed := errors.AsType[*exec.ExitError](err)
	switch {
	case !failed:
		return string(out), 0, err
	case !exit.Exited():
		return "", 0, fmt.Errorf("the simulator has not ended by itself: %w", err)
	}
	return string(out), exit.ExitCode(), nil
}

// The exit codes of the player that are no failure of a script.
const (
	playerPasses  = 0
	playerCrashes = 2
)

// play returns the scripts that match a pattern and fail. A crash is no such failure, because a mutant that just crashes
// has tested no rule. It is an error, unless another script fails.
func (s simulator) play(pattern string) (failed []string, err error) {
	files, _ := filepath.Glob("cluster/testdata/" + pattern + ".txt") // the pattern is a name, or *
	if len(files) == 0 {
		return nil, fmt.Errorf("there is no script %s in cluster/testdata", pattern)
	}
	var crashed []string
	for _, file := range files {
		_, code, err := s.run("-breaks", s.breaks, file)
		name := strings.TrimSuffix(filepath.Base(file), ".txt")
		switch {
		case err != nil:
			return nil, err
		case code == playerCrashes:
			crashed = append(crashed, name)
		case code != playerPasses:
			failed = append(failed, name)
		}
	}
	if len(failed) == 0 && len(crashed) > 0 {
		return nil, fmt.Errorf("the core panics or spins in %s", strings.Join(crashed, " "))
	}
	return failed, nil
}

// checkPasses returns an error if the script fails. The name may be empty, as it is for a new mutant.
func (s simulator) checkPasses(script string) error {
	if script == "" {
		return nil
	}
	failed, err := s.play(script)
	if err != nil || len(failed) > 0 {
		return fmt.Errorf("%s does not pass with the rule either: %w", script, cmp.Or(err, errors.New("see go test ./cluster")))
	}
	return nil
}

// checkDetected returns nil if the script fails without the rule. Otherwise the error names the scripts that do.
func (s simulator) checkDetected(script string) error {
	if script != "" {
		if failed, err := s.play(script); err != nil || len(failed) > 0 {
			return err
		}
	}
	others, err := s.play("*")
	switch {
	case err != nil:
		return err
	case len(others) == 0:
		return errors.New("no script notices it: write one, or remove a rule that the core does not need")
	}
	return fmt.Errorf("set its script in test/core/mutants to one of those that notice it: %s", strings.Join(others, " "))
}

var failedCasePattern = regexp.MustCompile(`(?m)^# (.*): rule (I\d+) broken$`)

// enumerate plays the cases of the short enumeration that match an expression, and says which breaks an invariant first.
func (s simulator) enumerate(only string) (string, error) {
	s.program = filepath.Join(filepath.Dir(s.program), "enumerate")
	out, _, err := s.run("-short", "-stop", "1", "-only", only)
	if err != nil {
		return "", err
	}
	hit := failedCasePattern.FindStringSubmatch(out)
	if hit == nil {
		return "", fmt.Errorf("the enumeration does not catch it: %s", strings.TrimSpace(out))
	}
	return fmt.Sprintf("%q breaks %s", hit[1], hit[2]), nil
}
