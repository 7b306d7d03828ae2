package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/test/core/simulation"
)

// options are those of all worlds. Without noise each run of a script takes the same steps at the same times.
var options = simulation.Options{Codec: 64}

// testCase is a cluster, and what happens to it.
type testCase struct {
	name     string
	commands []string // of the simulator; they end before the final repair
	// essential cases are always part of the short form.
	essential bool
}

// script returns the case as a script, which ends with the repair of all faults and the check that the cluster settles.
func (t testCase) script() []string { return slices.Concat(t.commands, []string{"settle", "stray"}) }

const (
	// longWait outlasts every timer after which a cluster treats a missing member differently.
	longWait = "run 70s"
	// shortWait ends after deadtime and before the leases do: the cluster is still reacting.
	shortWait = "run 3s"
)

// endure lets the faults last beyond the leases and the watchdog, and checks that the group runs if it must.
var endure = []string{"run 20s", "await web"}

// transition is a change of the group's place, into which faults are injected.
type transition struct {
	name     string
	commands []string
}

const atRest = "at rest"

var transitions = []transition{
	{atRest, []string{longWait}},
	{"start", []string{"crash all", "boot all"}},
	{"move", []string{"order n1 move web n2"}},
	{"failover", []string{"crash n1"}},
}

// singleFaults returns a case for each fault of each member, at each step that the member takes in each transition.
func (c cluster) singleFaults() []testCase {
	var cases []testCase
	for _, t := range transitions {
		before := slices.Concat(c.past(), t.commands)
		steps := c.steps(t)
		for _, in := range c.injections() {
			delays := append([]time.Duration{0}, steps[in.member]...)
			if in.once {
				delays = delays[:1]
			}
			for i, delay := range slices.Compact(delays) {
				cases = append(cases, testCase{
					name:      fmt.Sprintf("%s: %s, step %d: %s", c, t.name, i, in.name),
					commands:  slices.Concat(before, []string{"run " + delay.String()}, in.begin, endure),
					essential: c.isDefault() && t.name == atRest,
				})
			}
		}
	}
	return cases
}

// steps plays a transition without faults. It returns for each member how long after the commands it writes to its
// disk, starts or stops a resource, or fences.
func (c cluster) steps(t transition) map[string][]time.Duration {
	var w *simulation.World
	var began time.Duration
	steps := map[string][]time.Duration{}
	opts := options
	opts.Effect = func(member string, e protocol.Effect) {
		if began > 0 && isStep(e) {
			steps[member] = append(steps[member], w.Now()-began)
		}
	}
	w = play(opts, slices.Concat(c.past(), t.commands))
	began = w.Now()
	w.Run(30 * time.Second)
	return steps
}

func isStep(e protocol.Effect) bool {
	switch e := e.(type) {
	case protocol.Store, protocol.Fence:
		return true
	case protocol.Operate:
		return e.Operation.Action != api.Monitor
	}
	return false
}

// faultPairs returns the cases in which two members fail, one after the other. After a short wait they return
// together. After a long one, either returns alone first.
func (c cluster) faultPairs() []testCase {
	lasting := c.lastingInjections()
	var cases []testCase
	for _, first := range lasting {
		for _, second := range lasting {
			if first.member == second.member {
				continue
			}
			both := func(wait string) []string {
				return slices.Concat(c.past(), first.begin, []string{wait}, second.begin, endure)
			}
			cases = append(cases, testCase{
				name:     fmt.Sprintf("%s: %s, soon %s", c, first.name, second.name),
				commands: both(shortWait),
			})
			for _, repaired := range []injection{first, second} {
				cases = append(cases, testCase{
					name:      fmt.Sprintf("%s: %s, later %s, %s returns", c, first.name, second.name, repaired.member),
					commands:  slices.Concat(both(longWait), repaired.end, endure),
					essential: c.isDefault() && strings.HasPrefix(first.name, "shutdown"),
				})
			}
		}
	}
	return cases
}

// faultPairsInTransitions returns the cases in which a member fails halfway through its steps in a transition, and
// another one while the cluster is still reacting.
func (c cluster) faultPairsInTransitions() []testCase {
	lasting := c.lastingInjections()
	var cases []testCase
	for _, t := range transitions {
		if t.name == atRest {
			continue
		}
		steps := c.steps(t)
		for _, first := range lasting {
			delays := steps[first.member]
			if len(delays) == 0 {
				continue // it is the owner that has failed
			}
			halfway := []string{"run " + delays[len(delays)/2].String()}
			for _, second := range lasting {
				if first.member == second.member {
					continue
				}
				cases = append(cases, testCase{
					name:     fmt.Sprintf("%s: %s, halfway: %s, soon %s", c, t.name, first.name, second.name),
					commands: slices.Concat(c.past(), t.commands, halfway, first.begin, []string{shortWait}, second.begin, endure),
				})
			}
		}
	}
	return cases
}

// lastingInjections returns the faults that last until they are repaired.
func (c cluster) lastingInjections() []injection {
	return slices.DeleteFunc(c.injections(), func(in injection) bool { return len(in.end) == 0 })
}
