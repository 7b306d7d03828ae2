// Package step holds what the core's state machines share during one call of Core.Step: the time, the
// effects, the next wake-up, and which groups have changed. Nothing in it is safe for concurrent use.
package step

import (
	"fmt"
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
	Changes changes
	// PendingTimers counts unexpired timers and proposals. A conclusion that has raised it is not cached.
	PendingTimers int

	OpSeq   uint64 // numbers operations and Fence effects
	Leaving bool   // the daemon is shutting down
	Exited  bool   // an Exit has been emitted, and later events are ignored
}

// Invalidate records a change that may affect the status and any decision.
func (s *Context) Invalidate() {
	s.Changed = true
	s.Stale = true
	s.Changes.ToAll()
}

// InvalidateGroup records a change that affects only one group, and those related to it.
func (s *Context) InvalidateGroup(name string) {
	s.Changed = true
	s.RevisitGroup(name)
}

// RevisitGroup is InvalidateGroup for a change that the status does not show.
func (s *Context) RevisitGroup(name string) {
	s.Stale = true
	s.Changes.markGroup(name)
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

// SurelyElapsed reports whether at least d has passed on both clocks. Use it before taking
// something over. A false result has side effects: it schedules a wake-up for the deadline,
// and raises PendingTimers so that the caller's conclusion is not cached.
func (s *Context) SurelyElapsed(since clock.Instant, d time.Duration) bool {
	left := d - s.Now.Shortest(since)
	if left <= 0 {
		return true
	}
	s.PendingTimers++
	s.WakeSurelyAfter(left)
	return false
}

// MaybeElapsed reports whether d has passed on either clock. Use it for giving something up.
// It has the same side effects as SurelyElapsed.
func (s *Context) MaybeElapsed(since clock.Instant, d time.Duration) bool {
	left := d - s.Now.Longest(since)
	if left <= 0 {
		return true
	}
	s.PendingTimers++
	s.WakeIn(left)
	return false
}

// WakeSurelyAfter asks for a Step when d has passed on both clocks, allowing for their drift.
func (s *Context) WakeSurelyAfter(d time.Duration) { s.WakeIn(d + d/50 + time.Microsecond) }

// WakeIn asks for the next Step after d at the latest.
func (s *Context) WakeIn(d time.Duration) { s.Wake = min(s.Wake, d) }
