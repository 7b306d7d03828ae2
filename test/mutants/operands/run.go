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
}

// baseline is what is known about a test, and is kept for the next run.
type baseline struct {
	Digest   string        // of the program and the script
	Cost     time.Duration // processor time; zero until the test has passed
	Watched  string        // probe.Exactly or probe.Roughly; empty while Decisive is unknown
	Decisive map[int]bool  // by the number of the operand
	Survived []int         // the operands that earlier searches have removed in vain
}

type result struct {
	outcome outcome
	output  string
	cost    time.Duration
}

// limitScript ends a process that loops or allocates without end. It counts processor time, because .ci/run gives
// the mutants only idle processors, and there may be none for minutes.
const limitScript = `ulimit -t %d; ulimit -d 4000000; exec "$@"`

// run runs the test with a further environment variable.
func (t *test) run(variable, value string) (result, error) {
	program, err := t.build()
	if err != nil {
		return result{}, err
	}
	limit := 10 * time.Minute
	if t.Cost > 0 {
		limit = time.Second + 5*t.Cost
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
	return t.run(probe.RemoveVariable, strings.Join(ids, " "))
}

// brokenError reports a test that fails without a mutant, and would thus seem to catch all of them.
type brokenError struct{ test string }

func (e brokenError) Error() string { return e.test + " fails without a mutant" }

// checkPasses returns a brokenError if the test fails without a mutant.
func (t *test) checkPasses() error {
	if err := t.loadBaseline(); err != nil || t.Cost > 0 {
		return err
	}
	r, err := t.try()
	if err != nil {
		return err
	}
	if r.outcome != passed {
		return brokenError{t.name}
	}
	t.Cost = r.cost
	return t.saveBaseline()
}

// watch is like checkPasses, and also finds the operands that are decisive in the test.
func (t *test) watch() error {
	if err := t.loadBaseline(); err != nil || t.Watched != "" {
		return err
	}
	for _, mode := range []string{probe.Exactly, probe.Roughly} {
		r, err := t.run(probe.WatchVariable, mode)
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
