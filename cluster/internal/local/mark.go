package local

import "time"

// markInterval is the time between two marks; see state.MarkRecord. A snapshot that is younger may escape notice.
const markInterval = time.Minute

// raiseMark stores the next mark when it is due. The first is due as soon as this daemon has joined.
func (ln *Node) raiseMark() {
	if !ln.hasJoined() {
		return
	}
	s := ln.consensus.Log.State
	own, logged := ln.consensus.NewestMark(), s.Node(ln.Self).Mark
	switch {
	case own > logged:
		return // the log has yet to record the previous mark
	case own < logged:
		// The join has dealt with the lost marks. Without a higher one, the next join would find another restore.
	case !s.NeedsMarks(ln.Self):
		return
	case !ln.markedAt.IsZero() && !ln.MaybeElapsed(ln.markedAt, markInterval):
		return
	}
	ln.markedAt = ln.Now
	ln.consensus.StoreMark(logged + 1)
}
