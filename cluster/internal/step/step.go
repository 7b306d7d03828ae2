package step

import (
	"fmt"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// Context is what the machines of a Core share: the time and effects of the current Step, and the
// state of the daemon itself. Only Core.Step sets now.
type Context struct {
	Options protocol.Options
	Self    string // this node's name
	Now     clock.Instant
	Started clock.Instant
	Awake   time.Duration // CLOCK_BOOTTIME minus this daemon's pauses

	Effects       []protocol.Effect
	Wake          time.Duration // the next Step is due then at the latest
	Changed       bool          // Status would show something else
	Stale         bool          // reconcile has to run
	Changes       changes
	PendingTimers int    // counts unexpired timers and proposals; a conclusion that raised it is not cached
	OpSeq         uint64 // numbers operations and Fence effects
	Leaving       bool
	Exited        bool
}

// Invalidate records a change that may affect the status and any decision.
func (s *Context) Invalidate() {
	s.Changed, s.Stale = true, true
	s.Changes.ToAll()
}

// InvalidateGroup is touch for one group.
func (s *Context) InvalidateGroup(name string) {
	s.Changed = true
	s.RevisitGroup(name)
}

// RevisitGroup is InvalidateGroup for a change that the status does not show.
func (s *Context) RevisitGroup(name string) {
	s.Stale = true
	s.Changes.to(name)
}

func (s *Context) Emit(e protocol.Effect) { s.Effects = append(s.Effects, e) }

func (s *Context) Note(level api.NoticeLevel, kind api.NoticeKind, group, resource, format string, a ...any) {
	s.Publish(api.Notice{Level: level, Kind: kind, Group: group, Resource: resource}, format, a...)
}

// NotePeer is note for an observation of another node.
func (s *Context) NotePeer(level api.NoticeLevel, kind api.NoticeKind, peer, format string, a ...any) {
	s.Publish(api.Notice{Level: level, Kind: kind, Peer: peer}, format, a...)
}

// NoteFailure is note for a failure of a resource. The format gets group, resource and cause.
func (s *Context) NoteFailure(kind api.NoticeKind, group, resource, format, cause string) {
	n := api.Notice{Level: api.LevelError, Kind: kind, Group: group, Resource: resource, Cause: cause}
	s.Publish(n, format, group, resource, cause)
}

func (s *Context) Publish(n api.Notice, format string, a ...any) {
	n.Timestamp, n.Node, n.Text = s.Now.Wall, s.Self, fmt.Sprintf(format, a...)
	s.Emit(protocol.Note{n})
}

func (s *Context) Fatal(text string) {
	s.Note(api.LevelError, api.NoticeFatal, "", "", "%s", text)
	s.Emit(protocol.Exit{Reason: text, Failed: true})
	s.Exited = true
}

// SurelyElapsed reports whether at least d has passed on both clocks. Use it before taking
// something over. A false result has side effects: it schedules a wake-up for the deadline,
// and raises open so that the caller's conclusion is not cached.
func (s *Context) SurelyElapsed(since clock.Instant, d time.Duration) bool {
	left := d - s.Now.Shortest(since)
	if left <= 0 {
		return true
	}
	s.PendingTimers++
	s.WakeIn(left + left/50 + time.Microsecond)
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

func (s *Context) WakeIn(d time.Duration) { s.Wake = min(s.Wake, d) }
