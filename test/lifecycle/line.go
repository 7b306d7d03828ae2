package main

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// spare is an address that comes and goes in the group's line.
func (g group) spare() netip.Addr { return netip.AddrFrom4([4]byte{10, 77, 1, byte(150 + g)}) }

// line returns the line of a group.
func (f *file) line(g group) string {
	words := []string{f.groups[g], g.address().Addr().String() + "/24", g.name() + "-service"}
	if at := f.spare[g]; at > 0 {
		words = slices.Insert(words, at, g.spare().String()+"/24")
	}
	return strings.Join(words, " ")
}

// changeLine adds an address at any place in the line of a running group, or removes it. Only the
// removal of one that comes before the service may restart that.
func (t *turn) changeLine() error {
	const places = 3
	g := 1 + group(t.dice.IntN(int(lastFixed)))
	before, was := t.processes(g), 0
	err := t.applyOn(t.on, func(f *file) {
		was = f.spare[g]
		f.spare[g] = 0
		if was == 0 {
			f.spare[g] = 1 + t.dice.IntN(places)
		}
	})
	if err != nil || len(before) == 0 {
		return err
	}
	began := time.Now()
	err = t.await(func() time.Duration { return time.Since(began) }, startTime, func() error {
		if has := slices.ContainsFunc(t.machines, func(m *machine) bool { return m.HasAddress(g.spare()) }); has != (was == 0) {
			return fmt.Errorf("%s has not followed its new line", g.spare())
		}
		return nil
	})
	if err == nil && (was == 0 || was == places) && !slices.Equal(before, t.processes(g)) {
		return fmt.Errorf("the service of %s was restarted for %s", g.name(), g.spare())
	}
	return err
}

// processes lists the processes of the group's service on all machines.
func (l *life) processes(g group) (all []string) {
	for _, m := range l.machines {
		all = append(all, m.processesOf(g)...)
	}
	return all
}
