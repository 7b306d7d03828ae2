package simulation

import (
	"slices"
	"strings"
	"time"
)

// Script is a repeatable run: setup commands and timed commands of World.Do.
type Script struct {
	Setup   []string // cluster, group
	Actions []Action
	Length  time.Duration // from the first boot to the end of the faults
	// EndsWaitsAtRest shortens the time between two actions if the cluster comes to rest earlier. A stage whose check
	// needs a whole wait adds the command run as an action, which is never shortened.
	EndsWaitsAtRest bool
}

// Action is a command at a planned time. Only the intervals between the planned times count, since a command may take
// time itself. Actions with the same Set belong
// together, such as a fault and its end; Shrink first tries to drop whole sets.
type Action struct {
	At   time.Duration
	Line string
	Set  int
}

// Run plays the script in a new world, to the end or until a rule is broken.
// Commands that make no sense by then (a dead node is killed) are skipped.
func (s *Script) Run(opts Options) *World {
	w := NewWorld(opts)
	s.Play(w)
	return w
}

// Play plays the script in an empty world.
func (s *Script) Play(w *World) {
	for _, line := range s.Setup {
		if err := w.Do(line); err != nil {
			w.violate("script", "%v", err)
			return
		}
	}
	for _, line := range s.commands() {
		if w.violation != nil {
			return
		}
		w.perform(line)
	}
}

// commands returns the actions with the waits between them, and the final checks.
func (s *Script) commands() (lines []string) {
	verb := "run "
	if s.EndsWaitsAtRest {
		verb = "wait "
	}
	at := time.Duration(0)
	waitUntil := func(next time.Duration) {
		if next > at {
			lines = append(lines, verb+(next-at).String())
			at = next
		}
	}
	for _, a := range s.Actions {
		waitUntil(a.At)
		lines = append(lines, a.Line)
	}
	waitUntil(s.Length)
	return append(lines, "settle", "stray")
}

// perform executes a command and treats a panic as a violation.
func (w *World) perform(line string) {
	defer w.recoverPanic()
	w.tracef("> %s", line)
	_ = w.Do(line)
}

// String writes the script as the scripted tests read it.
func (s *Script) String() string {
	return strings.Join(slices.Concat(s.Setup, s.commands()), "\n") + "\n"
}
