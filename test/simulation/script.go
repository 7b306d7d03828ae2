package simulation

import (
	"fmt"
	"strings"
	"time"
)

// Script is a repeatable run: setup commands and timed commands of World.Do.
type Script struct {
	Setup   []string // cluster, group
	Actions []Action
	Length  time.Duration // from the first boot to the end of the faults
}

// Action is a command at a true time. Actions with the same Set belong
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
	for _, a := range s.Actions {
		if a.At > w.now {
			w.Run(a.At - w.now)
		}
		if w.violation != nil {
			return
		}
		w.perform(a.Line)
	}
	if s.Length > w.now {
		w.Run(s.Length - w.now)
	}
	if w.violation == nil {
		w.perform("settle")
	}
	if w.violation == nil {
		w.perform("stray")
	}
}

// perform executes a command and treats a panic as a violation.
func (w *World) perform(line string) {
	defer w.recoverPanic()
	w.tracef("> %s", line)
	_ = w.Do(line)
}

// String writes the script as the scripted tests read it.
func (s *Script) String() string {
	var b strings.Builder
	for _, line := range s.Setup {
		fmt.Fprintln(&b, line)
	}
	at := time.Duration(0)
	for _, a := range s.Actions {
		if a.At > at {
			fmt.Fprintf(&b, "run %s\n", a.At-at)
			at = a.At
		}
		fmt.Fprintln(&b, a.Line)
	}
	if s.Length > at {
		fmt.Fprintf(&b, "run %s\n", s.Length-at)
	}
	fmt.Fprintln(&b, "settle")
	fmt.Fprintln(&b, "stray")
	return b.String()
}
