package main

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// spare returns the second virtual IP that changeLine adds to the group and removes again.
func (g group) spare() netip.Addr { return netip.AddrFrom4([4]byte{10, 77, 1, byte(150 + g)}) }

// words returns the resources of a group, as they are written in a line.
func (f *file) words(g group) []string {
	words := []string{g.address().Addr().String() + "/24", g.service()}
	if at := f.spare[g]; at > 0 {
		words = slices.Insert(words, at-1, g.spare().String()+"/24")
	}
	switch {
	case !f.hasUnit(g):
		return words
	case f.unitFirst[g]:
		return slices.Insert(words, slices.Index(words, g.service()), g.unit())
	}
	return append(words, g.unit())
}

// lines returns the resources of each line, by its name.
func (f *file) lines() map[string][]string {
	lines := map[string][]string{}
	for g := range f.groups {
		if name := f.nameOf(g); g == f.leader {
			lines[name] = append(f.words(g), lines[name]...)
		} else {
			lines[name] = append(lines[name], f.words(g)...)
		}
	}
	return lines
}

// ownerOfWord returns the group to which a resource belongs, in whichever line it is.
func ownerOfWord(word string) group {
	address, err := netip.ParseAddr(strings.TrimSuffix(word, "/24"))
	if err != nil {
		return groupNamed(word)
	}
	return group(address.As4()[3] % 50) // see address and spare
}

// changeLine adds an address at any position in the line of a running group, or removes it. The service
// may be restarted only if an address before it is removed.
func (t *stepRun) changeLine() error {
	const lastPosition = 3
	g := 1 + group(t.random.IntN(int(lastFixed)))
	before := t.processes(g)
	oldPosition := 0
	err := t.applyOn(t.target, func(f *file) {
		oldPosition = f.spare[g]
		f.spare[g] = 0
		if oldPosition == 0 {
			f.spare[g] = 1 + t.random.IntN(lastPosition)
		}
	})
	if err != nil || len(before) == 0 {
		return err
	}

	added := oldPosition == 0
	began := time.Now()
	err = t.await(func() time.Duration { return time.Since(began) }, startTimeout, func() error {
		present := slices.ContainsFunc(t.machines, func(m *machine) bool { return m.HasAddress(g.spare()) })
		if present != added {
			return fmt.Errorf("%s has not followed its new line", g.spare())
		}
		return nil
	})
	if err != nil {
		return err
	}

	mustKeepRunning := added || oldPosition == lastPosition
	if mustKeepRunning && !slices.Equal(before, t.processes(g)) {
		return fmt.Errorf("the service of %s was restarted for %s", g.name(), g.spare())
	}
	return nil
}

// processes lists the processes of the group's service on all machines.
func (l *harness) processes(g group) (all []string) {
	for _, m := range l.machines {
		all = append(all, m.processesOf(g)...)
	}
	return all
}
