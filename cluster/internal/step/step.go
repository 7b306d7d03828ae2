// Package step holds what the core's state machines share during one call of Core.Step: the time, the
// effects, the next wake-up, and which groups have changed. Nothing in it is safe for concurrent use.
package step

import (
	"fmt"
	"math"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/gossip"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// Context is the time and the output of the current Step, and the state of the daemon itself.
type Context struct {
	Options protocol.Options
	Self    string        // this node's name
	Now     clock.Instant // of the current Step
	Started clock.Instant // when this daemon started
	Awake   time.Duration // CLOCK_BOOTTIME minus this daemon's pauses
	Gossip  gossip.View   // what memberlist knows on this node

	Effects []protocol.Effect // see Emit
	Wake    time.Duration     // the next Step is due then at the latest; see WakeIn
	Changed bool              // Status would show something else
	Stale   bool              // decisions and operations have to be reconciled
	Cache   *Cache

	OpSeq   uint64 // numbers operations and Fence effects
	Leaving bool   // the daemon is shutting down
	Exited  bool   // an Exit has been emitted, and later events are ignored
}

// Emit adds an effect to the result of the current Step.
func (s *Context) Emit(e protocol.Effect) { s.Effects = append(s.Effects, e) }

// Note emits a notice for the daemon's log. group and resource may be empty.
func (s *Context) Note(level api.NoticeLevel, kind api.NoticeKind, group, resource, format string, a ...any) {
	s.Publish(api.Notice{Level: level, Kind: kind, Group: group, Resource: resource}, format, a...)
}

// NotePeer is Note for an observation of another node.
func (s *Context) NotePeer(level api.NoticeLevel, kind api.NoticeKind, peer, format string, a ...any) {
	s.Publish(api.Notice{Level: level, Kind: kind, Peer: peer}, format, a...)
}

// NoteFailure is Note for a failure of a resource. The format gets group, resource and cause.
func (s *Context) NoteFailure(kind api.NoticeKind, group, resource, format, cause string, output api.Output) {
	n := api.Notice{Level: api.LevelError, Kind: kind, Group: group, Resource: resource, Cause: cause, Output: output}
	s.Publish(n, format, group, resource, cause)
}

// Publish emits n with the current time, this node's name and the formatted text.
func (s *Context) Publish(n api.Notice, format string, a ...any) {
	n.Timestamp = s.Now.Wall
	n.Node = s.Self
	n.Text = fmt.Sprintf(format, a...)
	s.Emit(protocol.Note{Note: n})
}

// Fatal ends the daemon with an error.
func (s *Context) Fatal(text string) {
	s.Note(api.LevelError, api.NoticeFatal, "", "", "%s", text)
	s.Emit(protocol.Exit{Reason: text, Failed: true})
	s.Exited = true
}

// SurelyElapsed reports whether at least d has passed on both clocks. Use it before taking something over.
// A deadline that lies ahead is remembered in Wake, so that the question is asked again when its answer changes.
func (s *Context) SurelyElapsed(since clock.Instant, d time.Duration) bool {
	left := d - s.Now.Shortest(since)
	if left <= 0 {
		return true
	}
	s.WakeSurelyAfter(left)
	return false
}

// MaybeElapsed reports whether d has passed on either clock. Use it for giving something up.
// The deadline is remembered as in SurelyElapsed.
func (s *Context) MaybeElapsed(since clock.Instant, d time.Duration) bool {
	left := d - s.Now.Longest(since)
	if left <= 0 {
		return true
	}
	s.WakeIn(left)
	return false
}

// IsDue reports whether CLOCK_BOOTTIME has reached t. The deadline is remembered as in SurelyElapsed.
func (s *Context) IsDue(t clock.Instant) bool {
	left := t.Boot - s.Now.Boot
	if left <= 0 {
		return true
	}
	s.WakeIn(left)
	return false
}

// Never is the result of NextDeadline for a conclusion that time alone cannot change.
const Never = time.Duration(math.MaxInt64)

// NextDeadline calls evaluate, and returns the time until the earliest deadline that evaluate has checked or asked to be
// woken for. Wake is left as it was, so the caller has to schedule that deadline.
func (s *Context) NextDeadline(evaluate func()) time.Duration {
	outer := s.Wake
	s.Wake = Never
	evaluate()
	deadline := s.Wake
	s.Wake = outer
	return deadline
}

// WakeSurelyAfter asks for a Step when d has passed on both clocks, allowing for their drift.
func (s *Context) WakeSurelyAfter(d time.Duration) { s.WakeIn(d + d/50 + time.Microsecond) }

// WakeIn asks for the next Step after d at the latest.
func (s *Context) WakeIn(d time.Duration) { s.Wake = min(s.Wake, d) }
