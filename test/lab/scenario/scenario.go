package scenario

import (
	"io/fs"
	"slices"
	"time"

	"haven/test/support/machine"
)

// Scenario is a parsed scenario file.
type Scenario struct {
	File     string
	Labs     []string          // that can play it
	Requires []machine.Feature // what it needs of the machine beyond its lab
	From     string            // the released version with which the members begin; empty: the one under test
	Topology Topology
	Programs []Program // built and put on every host
	Steps    []Step
}

// Step is one action or expectation.
type Step struct {
	Line   int    // from 1
	Text   string // as written, without its block
	action action
}

// Supports reports whether a lab can play the scenario.
func (s *Scenario) Supports(lab string) bool {
	return slices.Contains(s.Labs, lab)
}

// action is what a step does: one of the types below.
type action any

type (
	// daemonStep is start, stop or kill havend.
	daemonStep struct {
		verb  string
		hosts []string
	}
	// hostStep is power-cut, power-on, pause, resume, upgrade, downgrade; cut and join,
	// where link 0 stands for all.
	hostStep struct {
		verb  string
		hosts []string
		link  int
	}
	fileStep struct {
		hosts   []string
		path    string
		mode    fs.FileMode
		content string
	}
	copyStep struct {
		hosts []string
		path  string
		from  string // in the module's directory, or on a host
		host  string // source host; empty: the module
	}
	runStep struct {
		hosts   []string
		command command
		timeout time.Duration
	}
	orderStep struct{ words []string }
	// jobStep begins a background job, or a watch.
	jobStep struct {
		host, name, script string
		repeated           bool
	}
	endStep   struct{ name string }
	waitStep  struct{ time time.Duration }
	stallStep struct {
		name  string
		below time.Duration // 0: only printed
	}
	expectStep struct {
		measure  string        // empty: not measured
		within   time.Duration // the claim must become true within this time
		duration time.Duration // the claim must stay true for this time
		claim    claim
	}
)

// Wildcards for an expected exit code.
const (
	anyFailure = -1 // any but 0
	anyCode    = -2
)

// command is a script and its expected exit code.
type command struct {
	script string
	code   int
}

// claim is an expected condition: one of the types below.
type claim any

type (
	// groupClaim: the group runs on one of the owners, or is in state; without both
	// it runs nowhere.
	groupClaim struct {
		group  string
		owners []string
		state  string
	}
	onlineClaim struct{ hosts []string }
	offClaim    struct{ host string }
	// commandClaim: the command exits as expected and prints the text.
	commandClaim struct {
		host    string
		command command
		text    string
	}
	// jobClaim: how is ends, fails, prints or "goes on".
	jobClaim struct{ name, verb, text string }
)
