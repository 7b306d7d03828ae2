package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"haven/test/chaos/campaign"
)

// mutant is Haven with a bug fix reverted. The audit has to find the bug again.
type mutant struct {
	name         string // the scenario that reproduces the bug, if there is one
	replacements []replacement
	mix          *mix   // nil: life
	only         string // matches the actions of the mix that lead to the fault soon
	seed         uint64
	wantError    string // a regular expression
}

// replacement changes a piece of source for the compiler alone. old must occur once in file.
type replacement struct{ file, old, new string }

var mutants = []mutant{
	{
		name: "broken-file-then-crash", only: "file-broken|crash", seed: 1, wantError: "two owners|its daemon does not answer",
		replacements: []replacement{{"cmd/havend/daemon/node.go", "if !store.Exists(s.StateDir) {", "if true {"}},
	},
	{
		name: "host-name-lost", only: "host-name|crash", seed: 1, wantError: "two owners|all were rebooted",
		replacements: []replacement{{"cmd/havend/internal/startup/identity.go", " && previous == nil && !hasAddressOf(state.Node, state.Members)", ""}},
	},
	{
		name: "reload-undoes", only: "file-stale", seed: 1, wantError: "was acknowledged and is lost",
		replacements: []replacement{{"cluster/internal/state/configuration.go", "case req.Force, s.Pending != nil", "case true, s.Pending != nil"}},
	},
	{
		name: "apply-address-not-there", only: "apply-typo", seed: 1, wantError: "all nodes said OK|10.77.1.21",
		replacements: []replacement{
			{"cmd/havend/internal/startup/identity.go", "(addresses), mayHaveAddress)", "(addresses), func(string) bool { return true })"},
		},
	},
	{
		name: "removed-node-boots-alone", only: "remove", seed: 1, wantError: "two owners|is without quorum",
		replacements: []replacement{{"cluster/internal/state/removal.go", "s.recordRemoval(*ns.Retired, at.index)", ""}},
	},
	{
		name: "blocked-log", only: "log-blocked", seed: 1, wantError: "two owners|all nodes said OK",
		replacements: []replacement{{"cmd/havend/main.go", "NewHandler(stderr, ", "NewHandler(os.Stderr, "}},
	},
	{
		name: "deleted-group-is-left-alone", only: "shorten|delete|rename", seed: 4, wantError: "released resource|has disturbed a service",
		replacements: []replacement{
			{"cluster/observer.go", "\tc.step.Stale = true\n", "\tc.step.Stale = true\n\tif !c.stepped {\n\t\tc.local.Reconcile()\n\t}\n"},
			{"cluster/internal/local/sync.go", " && ln.catchUp.trusts(g.Spec) {\n\t\t\t\tln.addGroup(g.Spec)\n",
				" {\n\t\t\t\tif lg := ln.addGroup(g.Spec); ln.Now == ln.Started {\nlg.on(groupInherited)\n}\n"},
		},
	},
	{
		name: "a service hangs, and nothing checks it", only: "service-hangs", seed: 1, wantError: "does not answer the client",
		replacements: []replacement{{"resources/check.go", "case op.Resource.Check == nil:", "case true:"}},
	},
	{
		name: "ready-one-node-at-a-time", mix: &handsMix, only: "work-in-maintenance", seed: 1, wantError: string(campaign.NoSecondStart),
		replacements: []replacement{{"cluster/internal/coordinator/gate.go", " && len(c.awaitedByStart(g)) == 0", ""}},
	},
}

// The timing of a seed does not repeat exactly, so a mutant gets several attempts, with seeds of one shape.
const (
	mutantAttempts = 3
	mutantSteps    = 12
)

// tryMutants builds each mutant whose name matches, and runs it until an audit fails.
// The working directory must be the root of the module.
func tryMutants(ctx context.Context, pattern string) error {
	chosen, err := regexp.Compile(pattern)
	if err != nil {
		return err
	}
	var missed []error
	table := "\n"
	for _, m := range mutants {
		if !chosen.MatchString(m.name) {
			continue
		}
		fmt.Printf("\n=== %s\n", m.name)
		result, err := m.try(ctx)
		if err != nil {
			missed = append(missed, fmt.Errorf("%s: %w", m.name, err))
			result = "NOT FOUND"
		}
		table += fmt.Sprintf("%-40s %s\n", m.name, result)
	}
	fmt.Print(table)
	return errors.Join(missed...)
}

func (m mutant) playedMix() mix { return *cmp.Or(m.mix, &lifeMix) }

// try returns how the audit has found the mutant.
func (m mutant) try(ctx context.Context) (string, error) {
	dir, err := os.MkdirTemp("", "haven-mutant-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)
	only, err := campaign.Matching(m.only)
	if err != nil {
		return "", err
	}
	if err := m.build(ctx, dir); err != nil {
		return "", err
	}

	begin := time.Now()
	for i := 0; i < mutantAttempts && ctx.Err() == nil; i++ {
		seed := m.seed + uint64(i*len(m.playedMix().shapes))
		err := play(ctx, []mix{m.playedMix()}, campaign.Options{Bin: dir, Seed: seed, Steps: mutantSteps, Only: only, Verbose: true})
		if err != nil && regexp.MustCompile(m.wantError).MatchString(err.Error()) {
			first, _, _ := strings.Cut(err.Error(), "\n")
			return fmt.Sprintf("seed %d, %s: %s", seed, time.Since(begin).Round(time.Second), first), nil
		}
	}
	return "", fmt.Errorf("no complaint matches %q", m.wantError)
}

// build puts havend and haven into dir.
func (m mutant) build(ctx context.Context, dir string) error {
	sources, err := m.sources()
	if err != nil {
		return err
	}
	replace := map[string]string{}
	for file, source := range sources {
		replace[file] = filepath.Join(dir, strings.ReplaceAll(file, "/", "-"))
		if err := os.WriteFile(replace[file], []byte(source), 0o644); err != nil {
			return err
		}
	}
	overlay := filepath.Join(dir, "overlay.json")
	text, _ := json.Marshal(map[string]any{"Replace": replace}) // strings never fail
	if err := os.WriteFile(overlay, text, 0o644); err != nil {
		return err
	}

	build := exec.CommandContext(ctx, "go", "build", "-trimpath", "-buildvcs=false", "-overlay", overlay, "-o", dir, "./cmd/havend", "./cmd/haven")
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("build it: %w\n%s", err, out)
	}
	return nil
}

// sources returns the changed files, by their paths.
func (m mutant) sources() (map[string]string, error) {
	sources := map[string]string{}
	for _, r := range m.replacements {
		if sources[r.file] == "" {
			source, err := os.ReadFile(r.file)
			if err != nil {
				return nil, err
			}
			sources[r.file] = string(source)
		}
		if n := strings.Count(sources[r.file], r.old); n != 1 {
			return nil, fmt.Errorf("%q occurs %d times in %s; it must occur once", r.old, n, r.file)
		}
		sources[r.file] = strings.Replace(sources[r.file], r.old, r.new, 1)
	}
	return sources, nil
}
