package coordinator

import (
	"fmt"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/config"
)

// stalledStartMargin is added to twice the duration of the previous owner's last start.
const stalledStartMargin = 2 * time.Second

// decideStalledFailover gives a group back to a previous owner that was lost and has returned, if the start on the new
// owner takes much longer than the previous owner's last start. The result reports whether a release was proposed.
//
// The standby may be broken in a way that shows only at the start timeout. A fault of a few seconds would then cause an
// outage of a minute or more, which a single server would not have had. A group with data is left alone: after a
// failover, its start may rightly take much longer than usual.
//
// A node forgets the duration of the last start when the next start begins, so the group cannot go back and forth.
func (c *Coordinator) decideStalledFailover(name string, g *state.Group, p placement.Decision) bool {
	report := c.ownersReport(g)
	isFirstStart := report.State == api.GroupStarting && report.Since == 0
	if !isFirstStart || len(g.MayRunOnNodes) < 2 || g.Moved != "" || g.HasData() {
		delete(c.placer.starting, name)
		return false
	}
	since := c.placer.starting.Start(name, c.Now)
	for _, node := range g.MayRunOnNodes {
		previous := c.peers.report(node, name)
		isReady := p.On(node).Code == placement.ReasonReady && previous.State == api.GroupStopped && !previous.Soft
		took := time.Duration(previous.StartTook) * time.Millisecond
		if !isReady || took == 0 || !c.SurelyElapsed(since, 2*took+stalledStartMargin) {
			continue
		}
		c.proposeOnce(&state.ReleaseRecord{
			Group: name, Prev: g.Index, Destination: node,
			Reason: fmt.Sprintf("moving %s back from %s to %s: it is still starting, and its last start on %[3]s took only %[4]s",
				name, g.Owner, node, config.FormatDuration(took)),
		})
		return true
	}
	return false
}
