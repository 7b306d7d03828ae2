package local

// leaseRenewed is called when an echo has set the end of the node lease. That confirms the timing in
// use: a longer lease has begun, or nothing is left of an earlier one that a shorter would not cover.
func (ln *Node) leaseRenewed() {
	if t := ln.consensus.Timing(); t != ln.leaseTiming {
		ln.leaseTiming = t
		if ln.confirmedTiming() > 0 {
			ln.Invalidate()
			if ln.consensus.Lead == nil {
				ln.Answer()
			}
		}
	}
}

// confirmedTiming returns the step of a change that this node confirms, or 0.
func (ln *Node) confirmedTiming() uint64 {
	if l := ln.consensus.Log; l.HasState() && l.State.TimingIsChanging() && l.State.Timing == ln.leaseTiming {
		return ln.leaseTiming.Index
	}
	return 0
}

// leaseTooLong reports whether this node has a lease that no coordinator would wait for. No change
// waits for a node that is out, so it may have one from before. It is not taken in until that is over.
func (ln *Node) leaseTooLong() bool {
	return !ln.nodeLease.IsZero() && !ln.SurelyElapsed(ln.nodeLease.Add(-ln.consensus.LongestGrace()), 0)
}
