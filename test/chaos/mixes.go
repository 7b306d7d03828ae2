package main

import (
	"math/rand/v2"
	"regexp"
	"slices"
	"time"

	"haven/test/chaos/campaign"
	"haven/test/chaos/draft"
)

// mix is a kind of run: which clusters it has, what happens to them, and how they may recover.
type mix struct {
	name     string
	programs []string // that its actions need, beyond the shell's usual tools

	shapes          []shape                             // consecutive seeds take them in turn
	configure       func(*rand.Rand, shape) *draft.File // draws the rest of a cluster
	stepsPerCluster int                                 // 0: the run has only one cluster, and is a soak
	released        string                              // the directory with the programs that some members run; empty: none does

	actions    weights
	companions []int         // one of these is the number of further actions in a step
	orders     weights       // two of five steps also have one or two of these
	interval   time.Duration // the least time between the beginnings of two steps

	timeout  time.Duration // within which the cluster must converge after a step
	stable   time.Duration // for which it must stay converged
	needsOK  bool          // it has converged only if all nodes say OK
	operator operator      // the help that it gets meanwhile

	drill func(drill) error // ends each step; nil: there is none
}

// weights are the relative frequencies of actions, by name.
type weights map[string]int

var mixes = []mix{faultsMix, handsMix, lifeMix, soakMix}

var faultsMix = mix{
	name:            "faults",
	shapes:          protectedShapes,
	configure:       configureForFaults,
	stepsPerCluster: 6,
	actions: weights{
		"cut-off": 6, "unplugged": 4, "one-link-unplugged": 2, "split": 3, "one-way-cut": 3, "two-way-cut": 3,
		"deaf": 2, "mute": 2, "link-down": 2, "flapping": 2, "network-restarted": 3,
		"interface-renamed": 2, "interface-removed": 3, "events-lost": 3,
		"daemon-paused": 4, "node-paused": 3, "daemon-killed": 5, "all-daemons-killed": 1,
		"power-cut": 6, "power-cut-of-all": 1, "daemon-stopped": 4, "all-daemons-stopped": 1, "disks-full": 3,
		"service-killed": 2, "stop-hangs": 2, "address-removed": 1,
		"fence-device-fails": 1, "fence-device-hangs": 1, "fence-device-slow": 1,
		"order-maintenance": 3, "order-fence": 3, "force-reload": 2, "force-apply": 2,
	},
	companions: []int{0, 0, 0, 0, 0, 0, 1, 1, 1, 2},
	orders: weights{
		"order-move": 2, "order-ban": 1, "order-clear": 2, "order-standby": 1, "order-online": 2,
		"order-stop": 1, "order-start": 2, "order-restart": 1,
	},
	timeout:  time.Minute, // it covers boots, initdead, timeouts of requests and failed starts
	stable:   time.Second,
	operator: operator{12 * time.Second, (*cluster).cleanUpOnce},
}

// handsMix draws only what is within the assumptions of the promises, so it pauses no machine.
var handsMix = mix{
	name:            "hands",
	programs:        []string{"mount"},
	shapes:          storageShapes,
	configure:       configureForHands,
	stepsPerCluster: faultsMix.stepsPerCluster,
	actions: weights{
		"work-in-maintenance": 6, "move-outside-maintenance": 1, "start-beside-a-mount": 1, "bystander-fails": 2,
	},
	companions: []int{0}, // a fault at a random moment could hide from Haven what is started by hand
	timeout:    90 * time.Second,
	stable:     time.Second,
	needsOK:    true,
	operator:   operator{4 * time.Second, (*cluster).followAdvice},
	drill:      drill.pullOwnersPlug,
}

// In lifeMix a machine keeps its damage for as long as the status says OK.
var lifeMix = mix{
	name:            "life",
	programs:        []string{"ip", "nft", "strace", "prlimit"},
	shapes:          growingShapes,
	configure:       configureForLife,
	stepsPerCluster: 30,
	actions:         evenly(slices.Concat(editActions, memberActions, damageActions)),
	companions:      []int{0, 0, 0, 1, 1},
	timeout:         90 * time.Second,
	stable:          time.Second,
	needsOK:         true,
	operator:        operator{2500 * time.Millisecond, (*cluster).followAdvice},
	drill:           drill.playAny,
}

// In soakMix an hour has 5,100 moves and 1,000 applies, which leaves a margin for a busy machine. Most moves are of
// groups without a service, because the command watches a service for two seconds after its start.
var soakMix = mix{
	name:       "soak",
	shapes:     []shape{{name: "two nodes and a witness", nodes: 2, witness: true}},
	configure:  configureForSoak,
	actions:    weights{"move-address": 8, "move-service": 2, "routine-apply": 2, "clear": 1, "history": 1},
	companions: []int{0},
	interval:   500 * time.Millisecond,
	timeout:    30 * time.Second,
	needsOK:    true,
}

func evenly(list []action) weights {
	w := weights{}
	for _, a := range list {
		w[a.name] = 1
	}
	return w
}

// isSoak reports whether the same daemons run throughout, so that what they use can show a trend.
func (m mix) isSoak() bool { return m.stepsPerCluster == 0 }

// has reports whether any action of the mix has a trait.
func (m mix) has(t trait) bool {
	return slices.ContainsFunc(actions, func(a action) bool { return m.actions[a.name] > 0 && a.is(t) })
}

// cards returns each action that is possible in a cluster of that shape, as often as its weight says.
func (w weights) cards(s shape) (cards []action) {
	for _, a := range actions {
		if s.fencing || !a.is(needsFencing) {
			cards = append(cards, slices.Repeat([]action{a}, w[a.name])...)
		}
	}
	return cards
}

// deck returns a deck of those cards whose names match.
func (w weights) deck(s shape, only *regexp.Regexp) (campaign.Deck[action], error) {
	return campaign.NewDeck(w.cards(s), func(a action) string { return a.name }, only)
}
