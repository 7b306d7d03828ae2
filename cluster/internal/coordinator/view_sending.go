package coordinator

import (
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/consensus"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// Any node answers for the whole cluster, from the view that the coordinator sends it. A view is
// worked out only after a change, only for the groups that have changed, and only those are sent.
// With many groups that waits a moment and is done in slices, so that it never holds up a takeover.

const (
	ViewSlice = 128                  // groups worked out in one Step; a cluster with no more never waits
	ViewPause = 5 * time.Millisecond // between two slices

	viewDelayPerGroup = 250 * time.Microsecond
	viewDelayMax      = time.Second
)

// ViewDelay is how long the view of that many groups waits after a change.
func ViewDelay(groups int) time.Duration {
	if groups <= ViewSlice {
		return 0
	}
	return min(time.Duration(groups)*viewDelayPerGroup, viewDelayMax)
}

// draft is the coordinator's next view.
type draft struct {
	Outdated clock.Instant // time of the oldest change that no pass has begun with; zero: none
	Urgent   bool          // an operator waits for the effect of an order

	// A pass brings all groups up to date.
	Passing     bool
	Next        int           // position of the next group
	Paused      clock.Instant // end of the last slice
	Index       uint64        // newest entry when it began
	ConfigIndex uint64
	Differs     bool // groups is no longer that of the last view

	Groups []api.GroupStatus
	Marks  []groupMark // for each of groups
}

// groupMark says how current the status of a group is.
type groupMark struct {
	ValidAt uint64 // the change for which it is valid; 0: time alone may alter it
	Version uint64 // of the view in which it changed last
}

// Begin begins a pass over that many groups.
func (d *draft) Begin(groups int, l *consensus.Log) {
	if d.Groups == nil || groups != len(d.Groups) {
		d.Groups = make([]api.GroupStatus, groups)
		d.Marks = make([]groupMark, groups)
		d.Differs = true
	}
	d.Outdated = clock.Instant{}
	d.Urgent = false
	d.Passing = true
	d.Next = 0
	d.Index = l.Applied
	d.ConfigIndex = l.State.ConfigIndex
}

// BroadcastView sends the newest view to every node that has answered in this term.
func (c *Coordinator) BroadcastView() {
	for _, n := range c.consensus.OtherNodes() {
		if p := c.Peers[n]; p != nil && !p.Contact.IsZero() {
			c.SendView(n, p)
		}
	}
}

// SendView sends a node the newest view, with the groups that differ from the view that it has confirmed.
func (c *Coordinator) SendView(node string, p *peer) {
	v := c.consensus.View
	if v == nil || v.Term != c.Term || c.Draft.Differs { // the next view is about to come
		return
	}
	out := &protocol.View{Status: *v, Base: p.view, Total: len(v.Groups)}
	if p.view > 0 {
		out.Groups = nil
		for i, mark := range c.Draft.Marks {
			if mark.Version > p.view {
				out.Groups = append(out.Groups, v.Groups[i])
				out.At = append(out.At, i)
			}
		}
	}
	if c.consensus.IsWitness(node) {
		out = out.Public()
	}
	p.viewSent = c.Now
	c.consensus.Send(node, protocol.Message{View: out})
}

// viewConfirmed takes the number of a node's view from its answer, and repeats a view that seems lost.
func (c *Coordinator) viewConfirmed(node string, p *peer, a *protocol.Answer) {
	p.view = a.View
	if a.View < c.consensus.ViewSeq && c.Now.Shortest(p.viewSent) >= ViewDelay(len(c.Log.State.Groups)) {
		c.SendView(node, p)
	}
}
