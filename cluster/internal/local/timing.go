package local

// confirmTiming is called when an echo has extended the lease. That confirms the timing in use: either a longer lease
// has begun, or the shorter one now outlasts every earlier lease.
func (ln *Node) confirmTiming() {
	timing := ln.consensus.Timing()
	if timing == ln.leaseTiming {
		return
	}
	ln.leaseTiming = timing
	if ln.confirmedTiming() == 0 {
		return
	}

	ln.Invalidate()
	if ln.consensus.Lead == nil {
		ln.Answer()
	}
}

// confirmedTiming returns the log index of the step of a timing change that this node confirms, or 0.
func (ln *Node) confirmedTiming() uint64 {
	if l := ln.consensus.Log; l.HasState() && l.State.TimingIsChanging() && l.State.Timing == ln.leaseTiming {
		return ln.leaseTiming.Index
	}
	return 0
}

// leaseTooLong reports whether this node's lease lasts longer than a coordinator would wait. A timing change does not
// wait for an offline node, which may thus have a lease from before. It is not admitted until that has run down.
func (ln *Node) leaseTooLong() bool {
	return !ln.nodeLease.IsZero() && !ln.SurelyElapsed(ln.nodeLease.Add(-ln.consensus.LongestGrace()), 0)
}
