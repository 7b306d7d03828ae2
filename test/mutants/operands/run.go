package main

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"haven/test/mutants/operands/probe"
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
	name   string
	build  func() (program, error)
	folder string // the working directory, if it is not the module's root
	args   []string
	script string // the file, if the test is a script
	baseline

	hasPassed atomic.Bool // without a mutant, since this program has started
}

// baseline is what is known about a test, and is kept for the next run.
type baseline struct {
	Digest   string           // of the program and the script
	Cost     time.Duration    // processor time; zero until the test has passed
	Watched  string           // probe.Exactly or probe.Roughly; empty while Decisive is unknown
	Decisive map[int]bool     // by the number of the operand
	Trials   map[int]survival // the operands that earlier searches have removed in vain
}

type result struct {
	outcome outcome
	output  string
	cost    time.Duration
}

// limitScript ends a process that loops or allocates without end. It counts processor time, because .ci/run gives
// the mutants only idle processors, and there may be none for minutes.
const limitScript = `ulimit -t %d; ulimit -d 4000000; exec "$@"`

// timeLimit returns how much processor time a run of the test may use.
func (t *test) timeLimit() time.Duration {
	if t.Cost == 0 {
		return 10 * time.Minute
	}
	return time.Second + 5*t.Cost
}

// run runs the test with a further environment variable, and a limit on its processor time.
func (t *test) run(variable, value string, limit time.Duration) (result, error) {
	program, err := t.build()
	if err != nil {
		return result{}, err
	}
	command := exec.Command("sh", append([]string{"-c", fmt.Sprintf(limitScript, limit/time.Second), "sh", program.path}, t.args...)...)
	command.Dir = t.folder
	command.Env = append(os.Environ(), "GOMAXPROCS=1", "GOGC=400", variable+"="+value)
	out, err := command.CombinedOutput()
	state := command.ProcessState
	if state == nil {
		return result{}, fmt.Errorf("run %s: %w", t.name, err)
	}
	r := result{outcome: crashed, output: string(out), cost: time.Millisecond + state.UserTime() + state.SystemTime()}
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

// try runs the test with all the given mutants switched on.
func (t *test) try(mutants ...*mutant) (result, error) {
	var ids []string
	for _, m := range mutants {
		ids = append(ids, strconv.Itoa(m.id))
	}
	return t.run(probe.RemoveVariable, strings.Join(ids, " "), t.timeLimit())
}

// confirm reports whether a mutant is the cause of a failure of the test. It returns a brokenError if the test also fails
// without the mutant. The saved baseline does not rule that out, because its digest omits the files that a unit test reads.
func (t *test) confirm(m *mutant, failure outcome) (bool, error) {
	// The verdict of a simulation does not depend on the machine. A crash or the failure of a unit test may do so.
	deterministic := t.script != "" && failure != crashed
	if deterministic && t.hasPassed.Load() {
		return true, nil
	}
	cost, err := t.runUnmutated()
	if err != nil {
		return false, err
	}
	again, err := t.run(probe.RemoveVariable, strconv.Itoa(m.id), 3*time.Second+15*cost)
	if err != nil {
		return false, err
	}
	return again.outcome != passed, nil
}

// brokenError reports a test that fails without a mutant, and would thus seem to catch all of them.
type brokenError struct{ test string }

func (e brokenError) Error() string { return e.test + " fails without a mutant" }

// runUnmutated returns the processor time of the test without a mutant, or a brokenError.
func (t *test) runUnmutated() (time.Duration, error) {
	r, err := t.try()
	if err != nil {
		return 0, err
	}
	if r.outcome != passed {
		return 0, brokenError{t.name}
	}
	t.hasPassed.Store(true)
	return r.cost, nil
}

// measure finds the cost of the test, unless the cost is known. It returns a brokenError if the test fails.
func (t *test) measure() error {
	if err := t.loadBaseline(); err != nil || t.Cost > 0 {
		return err
	}
	cost, err := t.runUnmutated()
	if err != nil {
		return err
	}
	t.Cost = cost
	return t.saveBaseline()
}

// watch is like measure, and also finds the operands that are decisive in the test.
func (t *test) watch() error {
	if err := t.loadBaseline(); err != nil || t.Watched != "" {
		return err
	}
	for _, mode := range []string{probe.Exactly, probe.Roughly} {
		r, err := t.run(probe.WatchVariable, mode, t.timeLimit())
		if err != nil {
			return err
		}
		if r.outcome == passed {
			t.baseline = baseline{Digest: t.Digest, Cost: r.cost, Watched: mode, Decisive: decisiveIn(r.output)}
			return t.saveBaseline()
		}
	}
	return brokenError{t.name}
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

func (t *test) baselineFile() string { return path.Join(workFolder, "baselines", t.name+".json") }

// loadBaseline takes the baseline of an earlier run, if the program and the script are still the same.
func (t *test) loadBaseline() error {
	if t.Digest != "" {
		return nil
	}
	program, err := t.build()
	if err != nil {
		return err
	}
	var script []byte
	if t.script != "" {
		if script, err = os.ReadFile(t.script); err != nil {
			return err
		}
	}
	t.Digest = fmt.Sprintf("%x-%x", program.digest, sha256.Sum256(script))
	var saved baseline
	if text, err := os.ReadFile(t.baselineFile()); err == nil && json.Unmarshal(text, &saved) == nil && saved.Digest == t.Digest {
		t.baseline = saved
	}
	return nil
}

func (t *test) saveBaseline() error {
	text, err := json.Marshal(t.baseline)
	if err != nil {
		return err
	}
	return os.WriteFile(t.baselineFile(), text, 0o644)
}
