package legacy

import (
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/config"
)

// WatchdogArmedRecord says that Node has armed its watchdog in Boot.
type WatchdogArmedRecord struct {
	Node     string        `json:"n,omitempty"`
	Boot     string        `json:"b,omitempty"`
	Watchdog time.Duration `json:"t,omitempty"` // its timeout
	Reason   string        `json:"y,omitempty"`
}

func (r *WatchdogArmedRecord) apply(s *State, _ entryInfo) (api.Notice, bool) {
	ns := s.Nodes[r.Node]
	if ns == nil || !ns.Joined || ns.Boot != r.Boot {
		return api.Notice{}, false
	}
	ns.Watchdog = r.Watchdog
	return api.Notice{Level: api.LevelInfo, Kind: api.NoticeArmed, Node: r.Node, Text: r.Reason}, true
}

// OldStopTime is a watchdog stop time that a new configuration has shortened. It applies to a node until the node
// has confirmed the entry (ThawedRecord).
type OldStopTime struct {
	Length time.Duration `json:"length"`
	Index  uint64        `json:"index"` // the newest entry that has shortened it
}

// WatchdogFenced reports whether a node is fenced by its own watchdog.
func WatchdogFenced(cfg *config.Cluster, node string) bool {
	return slices.ContainsFunc(cfg.Fencing, func(d config.FenceDevice) bool {
		return d.Agent == config.FenceWatchdog && slices.Contains(d.Targets, node)
	})
}

// applyReset records that a node resets itself. The group needs no block: it is not granted while
// that node reports it, nor before the node's silence proves the reset. An owner that
// has it already must wait for the same proof, before it starts a resource again.
func (s *State) applyReset(n api.Notice, g *Group, r *FailureRecord) api.Notice {
	s.ensureNode(r.Node).ResetBoot = r.Boot
	if g.Owner == "" {
		g.FencedNode = r.Node
	} else {
		g.Unproven = true
	}
	n.Kind = api.NoticeFencing
	n.Fence = api.FenceDecided
	n.Text = fmt.Sprintf("%s/%s failed to stop on %s: %s; %s no longer owns the group, so its watchdog will reset it",
		r.Group, r.Failure.Resource, r.Node, r.Failure.Reason, r.Node)
	return n
}
