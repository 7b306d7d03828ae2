// Command mutants removes the rules of the core one at a time, and checks that a script or
// the simulator fails. A mutant is a text replacement in package cluster that only the
// compiler sees (go build -overlay), so the core needs no test hooks.
//
// Run it at the root of the module. It fails if a mutant is not detected, no longer matches
// the source, or exceeds its time limit.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

// mutant is one deliberate fault.
type mutant struct {
	rule string // which rule is taken away
	file string // in cluster/
	old  string // must occur exactly once in file
	new  string
	core bool // run by -core: it guards against two owners, and a script detects it
	// also lists further edits, for rules that are enforced in several places.
	also []edit
}

// edit is one more replacement.
type edit struct{ file, old, new string }

func main() {
	seeds := flag.Uint64("seeds", 400, "how many seeds the simulator has to find a mutant")
	only := flag.String("only", "", "only mutants whose rule matches this expression")
	core := flag.Bool("core", false, "only ten of the rules that keep two owners apart, about two minutes")
	limit := flag.Duration("limit", 5*time.Minute, "how long one mutant may take")
	first := flag.Uint64("from", 1, "the first seed")
	all := flag.Bool("all", false, "name every script that notices, and run the simulator too")
	flag.Parse()
	if err := run(*first, *seeds, *only, *core, *limit, *all); err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(1)
	}
}

func run(first, seeds uint64, only string, core bool, limit time.Duration, all bool) error {
	pattern, err := regexp.Compile(only)
	if err != nil {
		return fmt.Errorf("-only: %w", err)
	}
	dir, err := os.MkdirTemp("", "haven-mutants-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	// The unchanged core must pass.
	sound := mutant{rule: "none (the core as it is)"}
	if got, err := sound.try(dir, first, 40, limit, true); err != nil || got.found() || got.late {
		if err != nil {
			return fmt.Errorf("the core as it is: %w", err)
		}
		return fmt.Errorf("the core as it is does not pass: scripts %s, simulator %s", got.names(), got.sim)
	}
	fmt.Printf("%-62s %-44s %s\n", "rule taken away", "scripts that notice", "simulator")
	var missed, late []string
	for _, m := range mutants {
		if !pattern.MatchString(m.rule) || core && !m.core {
			continue
		}
		got, err := m.try(dir, first, seeds, limit, all)
		switch {
		case err != nil:
			fmt.Printf("%-62s %v\n", m.rule, err)
			missed = append(missed, m.rule)
			continue
		case got.found():
		case got.late:
			late = append(late, m.rule)
		default:
			missed = append(missed, m.rule)
		}
		fmt.Printf("%-62s %-44s %s\n", m.rule, got.names(), got.sim)
	}
	var failures []error
	if len(missed) > 0 {
		failures = append(failures, fmt.Errorf("%d not noticed: %s", len(missed), strings.Join(missed, "; ")))
	}
	if len(late) > 0 {
		failures = append(failures, fmt.Errorf("%d not decided within %s (-limit): %s", len(late), limit, strings.Join(late, "; ")))
	}
	return errors.Join(failures...)
}

// finding records which tests detected a mutant.
type finding struct {
	scripts []string
	sim     string
	caught  bool // by the simulator
	late    bool // the time limit came first
}

func (f finding) found() bool { return f.caught || len(f.scripts) > 0 }

func (f finding) String() string { return f.names() + " " + f.sim }

// names is the first script and how many more there are.
func (f finding) names() string {
	switch len(f.scripts) {
	case 0:
		return "-"
	case 1:
		return f.scripts[0]
	}
	return fmt.Sprintf("%s +%d", f.scripts[0], len(f.scripts)-1)
}

var failing = regexp.MustCompile(`(?m)^seed (\d+): rule (\S+) broken`)

// try builds the simulator with the fault in it and runs it.
func (m *mutant) try(dir string, first, seeds uint64, limit time.Duration, all bool) (f finding, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	overlay, err := m.overlay(dir)
	if err != nil {
		return f, err
	}
	binary := filepath.Join(dir, "sim")
	build := exec.CommandContext(ctx, "go", "build", "-overlay", overlay, "-o", binary, "./scripts/sim")
	if out, err := build.CombinedOutput(); ctx.Err() != nil {
		f.sim, f.late = "timed out with the build", true
		return f, nil
	} else if err != nil {
		return f, fmt.Errorf("build: %w\n%s", err, out)
	}
	most := "1"
	if all {
		most = "0"
	}
	out, err := exec.CommandContext(ctx, binary, "-scripts", "cluster/testdata", "-stop", most).Output()
	f.sim = "not run"
	switch code := new(exec.ExitError); {
	case ctx.Err() != nil:
		f.sim, f.late = "timed out with the scripts", true
		return f, nil
	case err == nil, errors.As(err, &code) && code.ExitCode() == 1:
		f.scripts = strings.Fields(string(out))
	default:
		f.scripts = []string{"(the scripts end the program)"}
	}
	if len(f.scripts) > 0 && !all {
		return f, nil
	}
	begun := time.Now()
	out, err = exec.CommandContext(ctx, binary, "-from", fmt.Sprint(first), "-seeds", fmt.Sprint(seeds), "-stop", "1", "-shrink", "0").CombinedOutput()
	took := time.Since(begun).Round(100 * time.Millisecond)
	switch hit := failing.FindSubmatch(out); {
	case hit != nil:
		f.caught = true
		f.sim = fmt.Sprintf("%s at seed %s, %s", hit[2], hit[1], took)
	case err == nil:
		f.sim = fmt.Sprintf("nothing in %d seeds, %s", seeds, took)
	case ctx.Err() != nil:
		f.sim, f.late = fmt.Sprintf("timed out: nothing in %s", took), true
	default:
		f.caught = true
		f.sim = "the simulator fails: " + err.Error()
	}
	return f, nil
}

// overlay writes the changed source and the file that names it to the compiler.
func (m *mutant) overlay(dir string) (string, error) {
	replace := map[string]string{}
	edits := m.also
	if m.file != "" {
		edits = append([]edit{{m.file, m.old, m.new}}, edits...)
	}
	for _, e := range edits {
		path, err := filepath.Abs(filepath.Join("cluster", e.file))
		if err != nil {
			return "", err
		}
		from := path
		if replace[path] != "" {
			from = replace[path]
		}
		source, err := os.ReadFile(from)
		if err != nil {
			return "", err
		}
		if n := strings.Count(string(source), e.old); n != 1 {
			return "", fmt.Errorf("no longer fits: %q stands %d times in cluster/%s", e.old, n, e.file)
		}
		changed := filepath.Join(dir, e.file)
		if err := os.WriteFile(changed, []byte(strings.Replace(string(source), e.old, e.new, 1)), 0o644); err != nil {
			return "", err
		}
		replace[path] = changed
	}
	text, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(dir, "overlay.json")
	return overlay, os.WriteFile(overlay, text, 0o644)
}
