// Command model checks the Promela models in this directory with spin; see docs/internals/simulator.md.
//
// Run it at the root of the module. It searches each model completely, and then once without each of its rules. It
// fails if a property is violated, a search is incomplete, a step is never taken, or a rule can be removed without
// violating the property that it names.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

const dir = "test/core/model"

func main() {
	trace := flag.String("trace", "", "print a short counterexample to this `model`, or to the model without this rule")
	flag.Parse()

	err := run(*trace)
	if err != nil {
		fmt.Fprintln(os.Stderr, "model:", err)
		os.Exit(1)
	}
}

func run(trace string) error {
	models, err := readModels(dir)
	if err != nil {
		return err
	}
	work, err := os.MkdirTemp("", "model")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	if trace != "" {
		return printCounterexample(models, work, trace)
	}

	var t tally
	for _, m := range models {
		v, err := build(m, filepath.Join(work, m.name), options{})
		if err != nil {
			return err
		}
		t.check(m.name, v, "", m.holds)
		for _, r := range m.rules {
			t.check(m.name+" without "+r.name, v, r.name, r.isNeeded)
		}
	}
	fmt.Printf("%d passed, %d failed, 0 skipped\n", t.passed, t.failed)
	if t.failed > 0 {
		return errors.New("not every search has ended as it should")
	}
	return nil
}

// tally counts searches.
type tally struct{ passed, failed int }

// check runs one search, judges its result, and prints a line.
func (t *tally) check(title string, v *verifier, without string, judge func(result) error) {
	r, err := v.search(without, maxDepth)
	if err == nil {
		err = judge(r)
	}
	if err != nil {
		t.failed++
		fmt.Printf("FAILED  %s: %v\n", title, err)
		return
	}
	t.passed++
	fmt.Printf("ok      %-32s %-24s %9d states\n", title, r, r.states)
}

// holds judges the search of the intact model.
func (m model) holds(r result) error {
	if r.violated != "" {
		return fmt.Errorf("%s is violated; to see how: go run ./%s -trace %s", r.violated, dir, m.name)
	}
	for _, line := range m.steps {
		if !r.taken[line] {
			return fmt.Errorf("the step in %s:%d is never taken, so nothing has been shown about it", filepath.Base(m.path), line)
		}
	}
	return nil
}

// isNeeded judges the search without the rule.
func (r rule) isNeeded(res result) error {
	if res.violated == "" {
		return fmt.Errorf("all properties hold: either %s does not need this rule, or the model lacks a fault", r.function)
	}
	if res.violated != r.property {
		return fmt.Errorf("%s is violated instead of %s; to see how: go run ./%s -trace %s", res.violated, r.property, dir, r.name)
	}
	return nil
}

// printCounterexample searches the model that has this name, or the model that has this rule without it.
func printCounterexample(models []model, work, name string) error {
	for _, m := range models {
		o := options{replay: true}
		if slices.ContainsFunc(m.rules, func(r rule) bool { return r.name == name }) {
			o.without = name
		} else if m.name != name {
			continue
		}
		v, err := build(m, work, o)
		if err != nil {
			return err
		}
		r, err := v.searchShallowFirst(o.without)
		if err != nil {
			return err
		}
		if r.violated == "" {
			fmt.Println(r)
			return nil
		}
		steps, err := execute(work, o.spin("-T", "-t", filepath.Base(m.path)))
		fmt.Print(steps)
		return err
	}
	return fmt.Errorf("there is no model or rule %s in %s", name, dir)
}
