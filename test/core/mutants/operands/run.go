package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"haven/test/core/mutants/operands/probe"
)

// outcome says how a test has ended.
type outcome string

const (
	passed   outcome = "not caught"
	violated outcome = "caught by an invariant or expectation"
	crashed  outcome = "caught by a crash or an endless loop"
	changed  outcome = "caught only by a changed transcript"
)

// test is a script, a unit test or a seed. Each run has a process of its own, so that a mutant can do no harm.
type test struct {
	name     string
	build    func() (program string, err error)
	folder   string // the working directory, if it is not the module's root
	args     []string
	isScript bool
	decisive map[int]bool // by the number of the operand; nil until the test is watched
}

// errBroken is the error for a test that would seem to catch all mutants.
var errBroken = errors.New("the test fails without a mutant")

type result struct {
	outcome outcome
	output  string
	cost    time.Duration // processor time
}

// limitScript ends a process that loops or allocates without end. It counts processor time, because .ci/run gives
// the mutants only idle processors, and there may be none for minutes.
const limitScript = `ulimit -t %d; ulimit -d 4000000; exec "$@"`

// defaultLimit is the processor time for a test whose cost is unknown.
const defaultLimit = 10 * time.Minute

// run runs the test with a further environment variable, and a limit on its processor time.
func (t *test) run(variable, value string, limit time.Duration) (result, error) {
	program, err := t.build()
	if err != nil {
		return result{}, err
	}
	command := exec.Command("sh", append([]string{"-c", fmt.Sprintf(limitScript, limit/time.Second), "sh", program}, t.args...)...)
	command.Dir = t.folder
	command.Env = append(os.Environ(), "GOMAXPROCS=1", "GOGC=400", variable+"="+value)
	out, err := command.CombinedOutput()
	state := command.ProcessState
	if state == nil {
		return result{}, fmt.Errorf("run %s: %w", t.name, err)
	}
	r := result{outcome: crashed, output: string(out), cost: state.UserTime() + state.SystemTime()}
	switch state.ExitCode() {
	case -1:
		// The limit is rounded down to seconds, and the kernel only samples the time.
		if r.cost < limit/4 {
			return result{}, fmt.Errorf("%s was ended from outside, perhaps for lack of memory: %w", t.name, err)
		}
	case 0:
		r.outcome = passed
	case 1:
		r.outcome = violated
	case 3:
		r.outcome = changed
	}
	return r, nil
}

// try runs the test under a mutant.
func (t *test) try(m *mutant, limit time.Duration) (result, error) {
	return t.run(probe.RemoveVariable, strconv.Itoa(m.id), limit)
}

// failures checks that the test passes without a mutant, and then returns the mutants under which the test fails. Their
// time limit follows from the cost of the first run, and is multiplied by patience.
func (t *test) failures(mutants []*mutant, patience int) (map[*mutant]outcome, error) {
	if len(mutants) == 0 {
		return nil, nil
	}
	unmutated, err := t.run(probe.RemoveVariable, "", defaultLimit)
	if err != nil {
		return nil, err
	}
	if unmutated.outcome != passed {
		return nil, errBroken
	}
	limit := time.Duration(patience) * (time.Second + 5*unmutated.cost)
	failures := map[*mutant]outcome{}
	for _, m := range mutants {
		r, err := t.try(m, limit)
		if err != nil {
			return nil, err
		}
		if r.outcome != passed {
			failures[m] = r.outcome
		}
	}
	return failures, nil
}

// watch finds the operands that are decisive in the test.
func (t *test) watch() error {
	for _, mode := range []string{probe.Exactly, probe.Roughly} {
		r, err := t.run(probe.WatchVariable, mode, defaultLimit)
		if err != nil {
			return err
		}
		if r.outcome == passed {
			t.decisive = decisiveIn(r.output)
			return nil
		}
	}
	return errBroken
}

func decisiveIn(output string) map[int]bool {
	decisive := map[int]bool{}
	for line := range strings.SplitSeq(output, "\n") {
		_, number, _ := strings.Cut(line, probe.Prefix)
		if id, err := strconv.Atoi(number); err == nil {
			decisive[id] = true
		}
	}
	return decisive
}
