package coordinator

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/internal/step"
	"haven/config"
)

const aboutTiming = "timing"

// decideTiming proposes the next step of a change once all nodes have confirmed the last.
func (c *Coordinator) decideTiming() {
	if s := c.log.State; s.TimingIsChanging() && len(c.timingWaitsFor()) == 0 && !c.pending(aboutTiming) {
		c.proposeOnce(&state.TimingRecord{Prev: s.Timing.Index})
	}
}

// timingWaitsFor returns the joined nodes that have not confirmed the newest step. That includes silent
// ones: such a node may be running groups, or deciding alone, by the timing that it knows.
func (c *Coordinator) timingWaitsFor() []string {
	s := c.log.State
	return slices.DeleteFunc(step.SortedKeys(s.Nodes), func(node string) bool {
		ns, p := s.Nodes[node], c.peers[node]
		confirmed := p != nil && ns.HasJoined(p.boot, p.start) && p.Timing == s.Timing.Index
		return !ns.Joined || confirmed
	})
}

// timingChange returns the change that is under way, or nil.
func (c *Coordinator) timingChange() *api.TimingChange {
	s := c.log.State
	if !s.TimingIsChanging() {
		return nil
	}
	return &api.TimingChange{Keepalive: s.Config.Keepalive.Milliseconds(), Deadtime: s.Config.Deadtime.Milliseconds(),
		DeadtimeInUse: c.consensus.LongestDeadtime().Milliseconds(), WaitsFor: c.timingWaitsFor()}
}

// previewTiming says when the timing of the next configuration would count, if it is another one.
func (c *Coordinator) previewTiming(next *config.Cluster) []api.Transition {
	s, goal := c.log.State, next.Timing()
	if s.Config.Timing() == goal {
		return nil
	}
	text := fmt.Sprintf("%s replace %s, and no group is touched; they count as soon as every node has confirmed them", goal, s.Config.Timing())
	if left := c.consensus.LongestGrace() - goal.Grace(c.consensus.Slack()); left >= time.Second {
		text += fmt.Sprintf(", in about %s: the present leases must run out first", config.FormatDuration(left.Round(time.Second)))
	}
	away := slices.DeleteFunc(step.SortedKeys(s.Nodes), func(node string) bool { return !s.Nodes[node].Joined || !c.isSilent(node) })
	if len(away) > 0 {
		text += fmt.Sprintf("; but not before %s is back, or confirmed to be off", strings.Join(away, " and "))
	}
	return []api.Transition{{What: api.TransitionTiming, Text: text}}
}
