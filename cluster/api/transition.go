package api

import (
	"strings"
	"time"

	"haven/config"
	"haven/problem"
)

// Transition is a predicted change of a group or node.
type Transition struct {
	// Group is the group that the prediction concerns.
	Group string `json:"group"`
	// What says what would happen to the group: "stay", "move", "restart", "stop" or "wait". A dry run can also have
	// "start", "nowhere" and, for a node, "fence".
	//
	// TransitionKind has the further kinds, for a new configuration.
	What TransitionKind `json:"what"`
	// From is the node that runs the group now.
	From string `json:"from,omitempty"`
	// To is the node that would run the group.
	To string `json:"to,omitempty"`
	// Text describes the prediction in a sentence.
	Text string `json:"text"`
	// Loses describes the data that a forced move discards. Text names it too.
	Loses string `json:"loses,omitempty"`
	// Deferred means that the change does not happen now, but waits for the end of a maintenance, for a dependent that
	// cannot be stopped or, if After is set, for failback_delay.
	Deferred bool `json:"deferred,omitempty"`
	// KeptDown means that the group would stop for a move or a restart, and could not start again until an operator acts.
	KeptDown bool `json:"kept_down,omitempty"`
	// After is the wait between the loss of From and the start on To.
	After *config.Wait `json:"after,omitempty"`
	// Within is the longest time that the timeouts allow until the group runs again, in nanoseconds. It includes the
	// start of the group.
	//
	// For a failover it is the sum of After, the fencing and the start. If a new configuration moves or restarts the
	// group, it is the sum of the stop and the start.
	Within time.Duration `json:"within,omitempty"`
	// Risks may keep the predicted start from working, or from coming in time. Text names them too. They only warn:
	// no decision depends on them. Each headline is a clause that can follow "but". A risk whose cause is a problem of
	// its own has the key of that problem.
	Risks []problem.Problem `json:"risks,omitempty"`
	// The resources that a new configuration stops on From, starts on To, and leaves unchanged. Stops and
	// starts are in the order in which they happen. A group that takes over resources on From may first have to stop its
	// old resources on its previous owner; Text then names that node.
	Stops  []string `json:"stops,omitempty"`
	Starts []string `json:"starts,omitempty"`
	Keeps  []string `json:"keeps,omitempty"`
}

// TransitionKind is what happens in a Transition.
type TransitionKind string

// The kinds of transitions. Join, leave and fence are about a node, timing is about the cluster, the others about a group.
const (
	TransitionStart   TransitionKind = "start"
	TransitionStop    TransitionKind = "stop"
	TransitionRestart TransitionKind = "restart"
	TransitionChange  TransitionKind = "change" // the group stays on its node, and some of its resources keep running
	TransitionMove    TransitionKind = "move"
	TransitionWait    TransitionKind = "wait"
	TransitionStay    TransitionKind = "stay"
	TransitionNowhere TransitionKind = "nowhere"
	TransitionRemove  TransitionKind = "remove"
	TransitionJoin    TransitionKind = "join"
	TransitionTiming  TransitionKind = "timing"
	TransitionLeave   TransitionKind = "leave"
	TransitionFence   TransitionKind = "fence" // a start, or the end of a maintenance, exposes the silent node From to fencing

	// TransitionProtection is a change of a group's requires or, without a group, of the watchdog.
	TransitionProtection TransitionKind = "protection"
)

// Steps returns a human-readable line for each of Stops, Starts and Keeps that is not empty.
func (t *Transition) Steps() (lines []string) {
	add := func(verb string, names []string) {
		if len(names) > 0 {
			lines = append(lines, verb+": "+strings.Join(names, ", "))
		}
	}
	add("stops", t.Stops)
	add("starts", t.Starts)
	add("leaves unchanged", t.Keeps)
	return lines
}

// StopsAndStarts reports whether the whole group is stopped and started again, on any node.
func (t Transition) StopsAndStarts() bool {
	return t.What == TransitionMove || t.What == TransitionRestart
}

// CausesOutage reports whether a running group would now stop, or wait for an operator.
func (t Transition) CausesOutage() bool {
	return t.From != "" && !t.Deferred && (t.What == TransitionStop || t.What == TransitionWait)
}

// NamesOf returns the names of the resources, as a Transition lists them.
func NamesOf(resources []config.Resource) (names []string) {
	for _, r := range resources {
		names = append(names, r.Name)
	}
	return names
}
