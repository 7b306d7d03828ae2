package cluster

// leadership is what elections and sending need to know of this node's own lead.
type leadership struct {
	term    uint64
	led     Instant          // time of the election; not shifted by pauses
	active  bool             // the first own entry is committed and applied
	deaf    bool             // no majority was heard at the newest beat
	saidBye bool             // it is leaving: it has stopped echoing for good
	met     map[string]int64 // other lineages: how long this node had led at the first meeting
}

// active reports whether this node leads and the first entry of its own is applied.
// Only then does it decide, echo and count answers.
func (r *replica) active() bool { return r.lead != nil && r.lead.active }

// deposed ends this node's lead.
func (r *replica) deposed() {
	if r.lead.active {
		r.note("warn", "coordinator", "", "", "no longer the coordinator")
	}
	// A winner that is unseated before its first commit retries at once: the rival may lack
	// that entry, and then cannot win.
	if r.lead.active || r.log.term() == r.lead.term {
		r.elect.restart()
	}
	r.endLead()
	r.view = nil
	r.unfollow()
	r.touch()
}

func (r *replica) endLead() {
	r.lead = nil
	r.up.lost()
}

// sayBye tells the voters that this node echoes no more: they need not wait
// for its silence.
func (r *replica) sayBye() {
	term := uint64(0)
	if r.lead != nil {
		term = r.lead.term
		r.lead.saidBye, r.lead.deaf = true, false
	}
	for _, n := range r.roster.others() {
		r.send(n, Message{Bye: &Bye{Term: term}})
	}
}
