package cluster

import (
	"fmt"
	"time"
)

// step is what the parts of a Core share: the time of the present Step and its
// effects, and what is true of this daemon as a whole. Only Core.Step sets now.
type step struct {
	opts    Options
	node    string // this node's name
	now     Instant
	started Instant
	awake   time.Duration // CLOCK_BOOTTIME without what this daemon was not scheduled

	effects []Effect
	wake    time.Duration // the next Step is due then at the latest
	changed bool          // Status would show something else
	stale   bool          // something happened that decisions may follow from
	changes changes
	open    int    // rises with each question that is left to time or to others
	opSeq   uint64 // of operations and shots
	leaving bool
	dead    bool
}

// touch notes that something has changed which decisions and people look at.
func (s *step) touch() {
	s.changed, s.stale = true, true
	s.changes.toAll()
}

// touchGroup is the same where it concerns no other group.
func (s *step) touchGroup(name string) {
	s.changed = true
	s.revisitGroup(name)
}

// revisitGroup notes that something has happened to a group that people do not see.
func (s *step) revisitGroup(name string) {
	s.stale = true
	s.changes.to(name)
}

func (s *step) emit(e Effect) { s.effects = append(s.effects, e) }

func (s *step) note(level, kind, group, resource, format string, a ...any) {
	s.emit(Note{Notice{Wall: s.now.Wall, Level: level, Kind: kind, Node: s.node, Group: group, Resource: resource, Text: fmt.Sprintf(format, a...)}})
}

func (s *step) fatal(text string) {
	s.note("error", "fatal", "", "", "%s", text)
	s.emit(Exit{Reason: text, Failed: true})
	s.dead = true
}

// surelyElapsed reports whether at least d has surely passed since then. For a node that wants to take
// something over. If it has not, the core is woken when it has, and the question counts as
// open: what is concluded now about a group is looked at again then.
func (s *step) surelyElapsed(since Instant, d time.Duration) bool {
	left := d - s.now.Shortest(since)
	if left <= 0 {
		return true
	}
	s.open++
	s.wakeIn(left + left/50 + time.Microsecond)
	return false
}

// maybeElapsed reports whether d may have passed since then. For a node that has to let go. If it
// has not, the same follows as from due.
func (s *step) maybeElapsed(since Instant, d time.Duration) bool {
	left := d - s.now.Longest(since)
	if left <= 0 {
		return true
	}
	s.open++
	s.wakeIn(left)
	return false
}

func (s *step) wakeIn(d time.Duration) { s.wake = min(s.wake, d) }
