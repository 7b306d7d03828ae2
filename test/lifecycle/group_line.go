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

// line returns the line of a group.
func (f *file) line(g group) string {
	words := []string{f.groups[g], g.address().Addr().String() + "/24", g.name() + "-service"}
	if at := f.spare[g]; at > 0 {
		words = slices.Insert(words, at, g.spare().String()+"/24")
	}
	if f.hasUnit(g) {
		words = append(words, g.unit())
	}
	return strings.Join(words, " ")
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
