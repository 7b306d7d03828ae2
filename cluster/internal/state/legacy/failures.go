package legacy

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"haven/cluster/api"
	"haven/config"
)

// FailureRecord counts a reported failure once, and applies the resource's on_failure. A failed stop
// blocks the group.
type FailureRecord struct {
	Group   string            `json:"g,omitempty"`
	Node    string            `json:"n,omitempty"`
	Boot    string            `json:"b,omitempty"`
	Start   string            `json:"s,omitempty"`
	Failure api.FailureReport `json:"f,omitzero"`
	Reset   bool              `json:"r,omitempty"` // the watchdog of Node resets it for a failed stop
}

func (r *FailureRecord) apply(s *State, at entryInfo) (api.Notice, bool) {
	g := s.Groups[r.Group]
	key := r.Node + " " + r.Start
	if g == nil || g.Reported[key] >= r.Failure.Number {
		return api.Notice{}, false
	}
	if g.Reported == nil {
		g.Reported = map[string]int64{}
	}
	// Only the node's current daemon can still report.
	maps.DeleteFunc(g.Reported, func(k string, _ int64) bool { return strings.HasPrefix(k, r.Node+" ") })
	g.Reported[key] = r.Failure.Number

	f := r.Failure
	if r.Node == g.Owner { // it may run again before a coordinator gets to decide
		s.interruptDependents(g, fmt.Sprintf("%s/%s has failed on %s", r.Group, f.Resource, r.Node))
	}

	n := api.Notice{Level: api.LevelError, Kind: api.NoticeFailure, Group: r.Group, Node: r.Node}
	n.Resource = f.Resource
	n.Cause = f.Reason
	n.Output = f.Output
	if r.Reset {
		return s.applyReset(n, g, r), true
	}
	if f.Block {
		return s.applyBlock(n, g, r), true
	}

	res, _ := g.Resource(f.Resource)
	if res.Replication != "" && g.Database.Primary.Is(r.Node) {
		g.Database.Failed = true
	}
	count := g.countFailure(at, r, res)
	n.Text = fmt.Sprintf("%s/%s: %s failed on %s (failure %d): %s",
		r.Group, f.Resource, f.Action, r.Node, count, f.Reason)
	if !f.Fatal {
		n.Text += g.applyOnFailure(r, res)
	}
	return n, true
}

// countFailure adds a failure to Failures, and returns the new count of the resource on that node.
func (g *Group) countFailure(at entryInfo, r *FailureRecord, res config.Resource) int {
	f := r.Failure
	i := slices.IndexFunc(g.Failures, func(x api.Failure) bool { return x.Resource == f.Resource && x.Node == r.Node })
	if i < 0 {
		g.Failures = append(g.Failures, api.Failure{Resource: f.Resource, Node: r.Node})
		i = len(g.Failures) - 1
	}

	total := &g.Failures[i]
	total.Count++
	total.Limit = res.FailureLimit
	if res.OnFailure == config.FailMove {
		total.Limit = 1
	}
	total.Fatal = total.Fatal || f.Fatal
	total.Action = f.Action
	total.Reason = f.Reason
	total.Output = f.Output
	total.Timestamp = at.timestamp
	total.Index = at.index

	if f.Action == api.Start {
		g.forgetFailedStarts(f.Resource, r.Node)
		g.FailedStarts = append(g.FailedStarts, *total)
	}

	count := total.Count // sorting moves x
	slices.SortFunc(g.Failures, func(a, b api.Failure) int {
		return cmp.Or(cmp.Compare(a.Resource, b.Resource), cmp.Compare(a.Node, b.Node))
	})
	return count
}

// applyOnFailure applies the resource's on_failure policy, and returns a text for the history, or "".
func (g *Group) applyOnFailure(r *FailureRecord, res config.Resource) string {
	f := r.Failure
	block := api.BlockingFailure{Node: r.Node, Resource: f.Resource, Reason: f.Reason, Output: f.Output}
	switch res.OnFailure {
	case config.FailStop:
		g.Halted = fmt.Sprintf("%s failed on %s (%s) and on_failure is \"stop\"", f.Resource, r.Node, f.Reason)
		return fmt.Sprintf("; on_failure = \"stop\": it stays stopped until `haven resource start %s`", r.Group)
	case config.FailBlock:
		g.Blocks = append(g.Blocks, block)
		return fmt.Sprintf("; on_failure = \"block\": the group is blocked until `haven resource cleanup %s`", r.Group)
	case config.FailFence:
		block.Fence = true
		g.Blocks = append(g.Blocks, block)
		return fmt.Sprintf("; on_failure = \"fence\" requires fencing %s", r.Node)
	}
	return ""
}

// applyBlock blocks a group for a failed stop.
func (s *State) applyBlock(n api.Notice, g *Group, r *FailureRecord) api.Notice {
	f := r.Failure
	fence := g.EffectiveRequires() == config.RequiresFencing && len(s.DevicesOf(r.Node)) > 0
	g.Blocks = slices.DeleteFunc(g.Blocks, failedStopOf(r.Node, f.Resource))
	g.Blocks = append(g.Blocks, api.BlockingFailure{
		Node:     r.Node,
		Resource: f.Resource,
		Reason:   f.Reason,
		Output:   f.Output,
		Fence:    fence,
		NeverRan: f.NeverRan,
		Boot:     r.Boot,
	})
	n.Kind = api.NoticeBlocked
	if fence && s.WhyNotFenced(g, r.Node) == "" {
		n.Text = fmt.Sprintf("%s/%s failed to stop on %s: %s; this requires fencing %s",
			r.Group, f.Resource, r.Node, f.Reason, r.Node)
		return n
	}
	n.Text = fmt.Sprintf("%s/%s failed to stop on %s: %s; the group is blocked, and the stop will be retried",
		r.Group, f.Resource, r.Node, f.Reason)
	return n
}

// failedStopOf returns a predicate that matches the block for a failed stop of a resource on a node.
func failedStopOf(node, resource string) func(api.BlockingFailure) bool {
	return func(b api.BlockingFailure) bool { return b.IsFailedStop() && b.Node == node && b.Resource == resource }
}

// HasFailedStop reports whether a failed stop of the resource on the node blocks the group.
func (g *Group) HasFailedStop(node, resource string) bool {
	return slices.ContainsFunc(g.Blocks, failedStopOf(node, resource))
}

// UnblockRecord ends the block for a failed stop of Resource on Node. It permits no start by itself: a grant, or a
// start by another owner, still needs proof that the whole group has stopped there.
type UnblockRecord struct {
	Group    string `json:"g,omitempty"`
	Resource string `json:"m,omitempty"`
	Node     string `json:"n,omitempty"`
	Reason   string `json:"y,omitempty"`
}

func (r *UnblockRecord) apply(s *State, _ entryInfo) (api.Notice, bool) {
	g := s.Groups[r.Group]
	if g == nil || !g.HasFailedStop(r.Node, r.Resource) {
		return api.Notice{}, false
	}
	g.Blocks = slices.DeleteFunc(g.Blocks, failedStopOf(r.Node, r.Resource))
	if r.Node != g.Owner {
		g.Unproven = true
	}
	n := api.Notice{Level: api.LevelWarn, Kind: api.NoticeUnblocked, Group: r.Group, Node: r.Node, Resource: r.Resource}
	n.Text = fmt.Sprintf("%s/%s on %s no longer blocks the group: %s", r.Group, r.Resource, r.Node, r.Reason)
	return n, true
}

// ExpireFailuresRecord clears the failures of a resource on Node.
type ExpireFailuresRecord struct {
	Group    string `json:"g,omitempty"`
	Resource string `json:"m,omitempty"` // empty: all of them, and Group.FencedNode too
	Node     string `json:"n,omitempty"`
	Reason   string `json:"y,omitempty"`
	// Start means that it clears the entry of Group.FailedStarts instead.
	Start bool `json:"s,omitempty"`
}

func (r *ExpireFailuresRecord) apply(s *State, _ entryInfo) (api.Notice, bool) {
	g := s.Groups[r.Group]
	if g == nil {
		return api.Notice{}, false
	}
	if r.Start {
		g.forgetFailedStarts(r.Resource, r.Node)
		return api.Notice{}, true
	}
	n := api.Notice{Level: api.LevelInfo, Kind: api.NoticeExpire, Group: r.Group, Node: r.Node, Text: r.Reason}
	cleared := g.ClearFailures(r.Resource, r.Node)
	if r.Resource == "" && g.FencedNode == r.Node {
		g.FencedNode = ""
		return n, true
	}
	return n, cleared
}

// ClearFailures clears the failures of a resource on a node, and reports whether there were any. An
// empty name matches all. Outside Apply, call it only on a copy of the group that has its own Failures.
func (g *Group) ClearFailures(resource, node string) bool {
	before := len(g.Failures)
	g.Failures = slices.DeleteFunc(g.Failures, func(f api.Failure) bool {
		return matches(resource, f.Resource) && matches(node, f.Node)
	})
	return len(g.Failures) != before
}

// forgetFailedStarts is ClearFailures for FailedStarts.
func (g *Group) forgetFailedStarts(resource, node string) {
	g.FailedStarts = slices.DeleteFunc(g.FailedStarts, func(f api.Failure) bool {
		return matches(resource, f.Resource) && matches(node, f.Node)
	})
}

// failedStartsOfRemoved returns the failed starts that a new group takes over with its resources: a group that is
// renamed starts no better for it.
func (s *State) failedStartsOfRemoved(def *config.Group) (inherited []api.Failure) {
	for _, name := range slices.Sorted(maps.Keys(s.Groups)) {
		old := s.Groups[name]
		for _, f := range old.FailedStarts {
			isResource := func(r config.Resource) bool { return r.Name == f.Resource }
			if old.Removed && slices.ContainsFunc(def.Resources, isResource) {
				inherited = append(inherited, f)
			}
		}
	}
	return inherited
}

// matches reports whether name passes a filter. An empty filter matches every name.
func matches(filter, name string) bool { return filter == "" || filter == name }
