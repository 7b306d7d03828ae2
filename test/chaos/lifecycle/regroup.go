package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"haven/control"
)

// This file has the steps that rename, merge, split and reorder running groups, and their audit. Each has several
// commands to choose from, because those of crmsh and pcs make the new file by themselves.

// rename gives a group its other name.
func (t *stepRun) rename() error {
	g := pick(t.random, t.groups)
	return t.keepingValid(func(before *file) error {
		name := before.nameOf(g)
		if t.random.IntN(2) == 0 {
			return t.target.exec(t.ctx, "haven configure rename "+name+" "+otherName(name))
		}
		return t.applyOn(t.target, func(f *file) { f.rename(g) })
	})
}

// regroup merges the first two groups, or splits them again. They may run on the same node or not.
func (t *stepRun) regroup() error {
	first := 1 + group(t.random.IntN(2))
	second := 3 - first
	byCommand := t.random.IntN(2) == 0
	return t.keepingValid(func(before *file) error {
		switch {
		case !byCommand, !before.isMerged() && second.hasHooks(): // a colocation refuses to drop those
			return t.applyOn(t.target, func(f *file) {
				f.mergeOrSplit(first, pick(t.random, []group{first, second}))
				f.groups[second] = pick(t.random, f.eligibleNodes()) // the next reboot may separate the two
			})
		case before.isMerged():
			leaving := 3 - groupNamed(before.nameOf(first))
			members := strings.ReplaceAll(strings.Join(before.words(leaving), " "), "/24", "")
			return t.target.exec(t.ctx, "haven resource group add --yes "+leaving.name()+" "+members)
		}
		return t.target.exec(t.ctx, "haven constraint colocation add --yes "+before.nameOf(second)+" with "+before.nameOf(first))
	})
}

// reorder lets the unit of a group change places with its service.
func (t *stepRun) reorder() error {
	g := pick(t.random, t.groups)
	return t.keepingValid(func(*file) error {
		return t.applyOn(t.target, func(f *file) { f.unitFirst[g] = !f.unitFirst[g] })
	})
}

// instance is a running service or unit.
type instance struct {
	node string
	id   string // it changes with each start
}

// runningInstances returns the services and units that run, by the names of their resources.
func (l *harness) runningInstances() map[string]instance {
	running := map[string]instance{}
	for g := group(1); g <= lastGroup; g++ {
		for _, m := range l.machines {
			if paths := m.processesOf(g); len(paths) > 0 {
				running[g.service()] = instance{m.Name(), strings.Join(paths, " ")}
			}
			if id := m.unitInstance(g); id != "" {
				running[g.unit()] = instance{m.Name(), id}
			}
		}
	}
	return running
}

// keepingValid makes an edit, and checks that the processes which it leaves valid keep their PIDs. Like any error of a
// step, a restart counts only if nothing else has happened in the round.
func (t *stepRun) keepingValid(edit func(before *file) error) error {
	before, err := t.activeFile()
	if err != nil {
		return err
	}
	ran := t.runningInstances()
	if err := edit(before); err != nil {
		return err
	}
	after, err := t.activeFile()
	if err != nil {
		return err
	}

	began := time.Now()
	serving := func() error { return t.checkServing(slices.Sorted(maps.Keys(after.groups))) }
	if err := t.await(func() time.Duration { return time.Since(began) }, detectionTimeout, serving); err != nil {
		return err
	}
	t.pause(time.Second) // a needless restart may follow the probes
	running := t.runningInstances()
	nodeOf := func(word string) string { return ran[ownerOfWord(word).service()].node }
	for _, word := range validWords(before.lines(), after.lines(), nodeOf) {
		if was, ok := ran[word]; ok && running[word] != was {
			return fmt.Errorf("the edit leaves %s valid, but it ran as %v and runs as %v", word, was, running[word])
		}
	}
	t.count("audit: an edit keeps the valid processes")
	return nil
}

func (t *stepRun) activeFile() (*file, error) {
	var shown control.Configuration
	err := t.target.query(t.ctx, "configure show", &shown)
	return fileOf(&shown.Active), err
}

// validWords returns the resources that must keep running when the lines change. A new line stays on the node of the old
// one of the same name, or else on that of its first resource. A resource on that node is valid if all before it are,
// in its old line and in its new one.
func validWords(before, after map[string][]string, nodeOf func(word string) string) (valid []string) {
	needs := map[string][]string{}
	for _, line := range before {
		for i, word := range line {
			needs[word] = slices.Clone(line[:i])
		}
	}
	var candidates []string
	for name, line := range after {
		decisive := max(slices.IndexFunc(line, func(word string) bool { return slices.Contains(before[name], word) }), 0)
		for i, word := range line {
			if earlier, ran := needs[word]; ran && nodeOf(word) == nodeOf(line[decisive]) {
				needs[word] = append(earlier, line[:i]...)
				candidates = append(candidates, word)
			}
		}
	}

	isMissing := func(word string) bool { return !slices.Contains(valid, word) }
	for range candidates { // resources that change places need each other, and never become valid
		for _, word := range candidates {
			if isMissing(word) && !slices.ContainsFunc(needs[word], isMissing) {
				valid = append(valid, word)
			}
		}
	}
	return valid
}
