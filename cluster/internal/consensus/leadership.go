package consensus

import (
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// Leadership is the replica's state while this node leads. The coordinator shares it.
type Leadership struct {
	Term      uint64
	ElectedAt clock.Instant    // time of the election; not shifted by pauses
	Active    bool             // the first entry of its term is applied
	Deaf      bool             // no majority was heard at the newest beat
	SaidBye   bool             // it leaves or hands over, and echoes no more
	met       map[string]int64 // other lineages: how long this node had led at the first meeting
	// Unstored has, for each node whose disk has failed, the newest entry that it has applied
	// in memory. raft does not know that: the node acknowledges nothing.
	Unstored map[string]uint64
}

// Active reports whether this node leads and has applied the first entry of its term. Only
// then does it decide, echo and count answers.
func (r *Member) Active() bool { return r.Lead != nil && r.Lead.Active }

// TryActivate makes this leader Active if the first entry of its term has been applied, and reports whether it did.
func (r *Member) TryActivate() bool {
	if r.Lead == nil || r.Lead.Active || !r.Log.FirstOwnApplied(r.Lead.Term) {
		return false
	}
	r.Lead.Active = true
	r.Heal.SetRivalSeen(false)
	return true
}

// SetDeaf records whether this leader fails to hear a majority. While it does, raft's messages are dropped, so
// that the nodes that still hear it can elect another.
func (r *Member) SetDeaf(deaf bool) { r.Lead.Deaf = deaf }

// NoteFollowerDisk tells this leader the state of a follower's disk, and the newest entry that the follower has
// applied in memory.
func (r *Member) NoteFollowerDisk(node string, disk protocol.DiskState, applied uint64) {
	if disk.Fault == "" {
		delete(r.Lead.Unstored, node)
		return
	}
	r.Lead.Unstored[node] = applied
}

// Deposed ends this node's lead.
func (r *Member) Deposed() {
	if r.Lead.Active {
		r.Note(api.LevelWarn, api.NoticeCoordinator, "", "", "no longer the coordinator")
	}
	// A winner that is unseated before its first commit retries at once: the rival may lack
	// that entry, and then cannot win.
	if r.Lead.Active || r.Log.Term() == r.Lead.Term {
		r.Elect.restart()
	}
	r.endLead()
	r.View = nil
	r.unfollow()
	r.Invalidate()
}

func (r *Member) endLead() {
	r.Lead = nil
	r.Observer.Lost()
}

// SayBye tells the other nodes that this one has stopped echoing, so they can elect a
// successor without waiting for deadtime.
func (r *Member) SayBye() {
	term := uint64(0)
	if r.Lead != nil {
		term = r.Lead.Term
		r.Lead.SaidBye = true
		r.Lead.Deaf = false
	}
	for _, n := range r.OtherNodes() {
		r.Send(n, protocol.Message{Leave: &protocol.LeaveMessage{Term: term}})
	}
}
