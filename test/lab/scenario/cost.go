package scenario

import (
	"path/filepath"
	"slices"
	"time"
)

// pace is how long a lab usually takes on two idle processors.
type pace struct {
	boot time.Duration // for each host
	step time.Duration // for a step, apart from its waits
}

var paces = map[string]pace{
	"namespaces": {boot: 200 * time.Millisecond, step: 200 * time.Millisecond},
	"systemd":    {boot: 3 * time.Second, step: 500 * time.Millisecond},
	"kernel":     {boot: 15 * time.Second, step: 1500 * time.Millisecond},
}

// limitsPerWait is how many times longer than the usual wait the limit of an expectation is.
const limitsPerWait = 20

// Estimate returns roughly how long the scenario takes in a lab, if it passes. It depends on the text alone.
func (s *Scenario) Estimate(lab string) time.Duration {
	p := paces[lab]
	total := time.Duration(len(s.Topology.Hosts())) * p.boot
	for _, step := range s.Steps {
		total += p.step
		switch action := step.action.(type) {
		case waitStep:
			total += action.time
		case freezeStep:
			total += action.time
		case expectStep:
			total += action.duration + action.within/limitsPerWait
		case hostStep:
			if action.verb == "power-on" {
				total += time.Duration(len(action.hosts)) * p.boot
			}
		}
	}
	return total
}

// playedAlone are the scenarios that time large changes of the kernel's tables, for which all namespaces share one lock,
// or whose daemons take all processors from the clients of other scenarios.
var playedAlone = []string{"addresses-300.txt", "full-routing-table.txt", "udp-thousand-groups.txt"}

// IsPlayedAlone reports whether no other scenario may run while this one is played in a lab. The emulated machines of
// the kernel lab always need all processors.
func (s *Scenario) IsPlayedAlone(lab string) bool {
	return lab == "kernel" || slices.Contains(playedAlone, filepath.Base(s.File))
}
