package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"haven/cluster/placement"
	"haven/config"
)

// BlockingFailure is a failure that blocks a group, usually a failed stop. The group starts nowhere
// until `cleanup`, or until the node is fenced.
type BlockingFailure struct {
	Node     string `json:"node"`
	Resource string `json:"resource"`
	Reason   string `json:"reason"`
	Fence    bool   `json:"fence,omitempty"`     // the node is to be fenced for it
	NeverRan bool   `json:"never_ran,omitempty"` // see FailureReport
	Boot     string `json:"boot,omitempty"`      // in which the stop failed; the log may learn of that boot only later
	// Replaced means that no resource has failed: another machine has taken the node's name, and Boot may still be up.
	Replaced bool `json:"replaced,omitempty"`
}

// describeBlock returns what failed, where and how.
func (g *groupState) describeBlock(b BlockingFailure) string {
	return g.blockReason(b, placement.ReasonBlocked, "").Text
}

// blockReason is describe as a Reason, with more text at its end.
func (g *groupState) blockReason(b BlockingFailure, code placement.ReasonCode, more string) Reason {
	if b.Replaced {
		return Reason{Node: b.Node, Code: code, Text: b.Node + " is another machine now, and the previous one may still run the group" + more}
	}
	counted := func(f Failure) bool { return f.Resource == b.Resource && f.Node == b.Node && f.Reason == b.Reason }
	if slices.ContainsFunc(g.Failures, counted) { // a failed stop is not in Failures
		res, _ := g.resource(b.Resource)
		text := fmt.Sprintf("%s failed on %s, and on_failure = %q: %s", b.Resource, b.Node, res.OnFailure, b.Reason)
		return Reason{Node: b.Node, Code: code, Text: text + more}
	}
	return placement.ReasonOn(b.Node, code, b.Resource+" could not be stopped", b.Reason+more)
}

// applyFailure counts a reported failure once, and applies the resource's on_failure. A failed
// stop blocks the group.
func (s *state) applyFailure(n Notice, r *record) (Notice, bool) {
	g := s.Groups[r.Group]
	key := r.Node + " " + r.Start
	if g == nil || r.Failure == nil || g.Reported[key] >= r.Number {
		return n, false
	}
	if g.Reported == nil {
		g.Reported = map[string]int64{}
	}
	// Only the node's current daemon can still report.
	maps.DeleteFunc(g.Reported, func(k string, _ int64) bool { return strings.HasPrefix(k, r.Node+" ") })
	g.Reported[key] = r.Number
	f := r.Failure
	if g.TimedMove != nil && g.TimedMove.Stopped == f.Resource {
		g.noticed()
	}
	if r.Node == g.Owner { // it may run again before a coordinator gets to decide
		s.interruptDependents(g, fmt.Sprintf("%s/%s has failed on %s", r.Group, f.Resource, r.Node))
	}
	n.Resource, n.Level, n.Cause = f.Resource, LevelError, f.Reason
	if r.Reset {
		return s.applyReset(n, g, r), true
	}
	if f.Block {
		return s.applyBlock(n, g, r), true
	}
	res, _ := g.resource(f.Resource)
	g.Database.Failed = g.Database.Failed || res.Replication != "" && r.Node == g.Database.Primary
	i := slices.IndexFunc(g.Failures, func(x Failure) bool { return x.Resource == f.Resource && x.Node == r.Node })
	if i < 0 {
		g.Failures = append(g.Failures, Failure{Resource: f.Resource, Node: r.Node})
		i = len(g.Failures) - 1
	}
	x := &g.Failures[i]
	x.Count++
	x.Limit = res.FailureLimit
	if res.OnFailure == config.FailMove {
		x.Limit = 1
	}
	x.Fatal = x.Fatal || f.Fatal
	x.Action, x.Reason, x.Timestamp, x.Index = f.Action, f.Reason, r.Timestamp, n.Index
	n.Text = fmt.Sprintf("%s/%s: %s failed on %s (failure %d): %s", r.Group, f.Resource, f.Action, r.Node, x.Count, f.Reason)
	if !f.Fatal {
		switch res.OnFailure {
		case config.FailStop:
			g.Halted = fmt.Sprintf("%s failed on %s (%s) and on_failure is \"stop\"", f.Resource, r.Node, f.Reason)
			n.Text += fmt.Sprintf("; on_failure = \"stop\": it stays stopped until `haven resource start %s`", r.Group)
		case config.FailBlock:
			g.Blocks = append(g.Blocks, BlockingFailure{Node: r.Node, Resource: f.Resource, Reason: f.Reason})
			n.Text += fmt.Sprintf("; on_failure = \"block\": nothing is touched until `haven resource cleanup %s`", r.Group)
		case config.FailFence:
			g.Blocks = append(g.Blocks, BlockingFailure{Node: r.Node, Resource: f.Resource, Reason: f.Reason, Fence: true})
			n.Text += fmt.Sprintf("; on_failure = \"fence\" calls for fencing %s", r.Node)
		}
	}
	slices.SortFunc(g.Failures, func(a, b Failure) int {
		return cmp.Or(cmp.Compare(a.Resource, b.Resource), cmp.Compare(a.Node, b.Node))
	})
	return n, true
}

// applyBlock blocks a group for a failed stop.
func (s *state) applyBlock(n Notice, g *groupState, r *record) Notice {
	f := r.Failure
	fence := g.requires() == config.RequiresFencing && len(s.devicesOf(r.Node)) > 0
	g.Blocks = append(g.Blocks, BlockingFailure{Node: r.Node, Resource: f.Resource, Reason: f.Reason, Fence: fence, NeverRan: f.NeverRan, Boot: r.Boot})
	n.Kind = NoticeBlocked
	if fence && s.whyNotFenced(g, r.Node) == "" {
		n.Text = fmt.Sprintf("%s/%s cannot be stopped on %s: %s; this calls for fencing %s", r.Group, f.Resource, r.Node, f.Reason, r.Node)
		return n
	}
	n.Text = fmt.Sprintf("%s/%s cannot be stopped on %s: %s; the group starts nowhere until `haven resource cleanup %s`",
		r.Group, f.Resource, r.Node, f.Reason, r.Group)
	return n
}

// failedOn returns the failure that keeps the group off the node, or nil.
func (g *groupState) failedOn(node string) *Failure {
	for i := range g.Failures {
		if f := &g.Failures[i]; f.Node == node && f.Excludes() {
			return f
		}
	}
	return nil
}

// clearFailures clears the failures of a resource on a node, and reports whether there were any. An
// empty name matches all.
func (g *groupState) clearFailures(resource, node string) bool {
	before := len(g.Failures)
	g.Failures = slices.DeleteFunc(g.Failures, func(f Failure) bool {
		return (resource == "" || f.Resource == resource) && (node == "" || f.Node == node)
	})
	return len(g.Failures) != before
}

func aboutFailure(r *record) string {
	if r.Kind == recordExpire {
		return "expire " + r.Group + " " + r.Failure.Resource + " " + r.Node
	}
	return fmt.Sprintf("failure %s %s %s %d", r.Group, r.Node, r.Start, r.Number)
}

// decideFailures puts reported failures into the log, and forgets old ones
// after failure_timeout.
func (c *coordinator) decideFailures(name string, g *groupState) {
	for _, n := range c.replica.roster.nodes() {
		p := c.peers[n.Name]
		if p == nil {
			continue
		}
		for i := range p.report[name].Failures {
			f := &p.report[name].Failures[i]
			if g.Reported[n.Name+" "+p.start] >= f.Number {
				continue
			}
			r := record{Kind: recordFailure, Group: name, Node: n.Name, Boot: p.boot, Start: p.start, Failure: f, Number: f.Number, Why: f.Reason}
			r.Reset = c.resetsForStop(g, n.Name, p, f)
			c.proposeOnce(aboutFailure(&r), r)
		}
	}
	for _, f := range g.Failures {
		res, ok := g.resource(f.Resource)
		since, known := c.log.failures[f.Index]
		if !known { // it came with a snapshot
			since = c.now
			c.log.failures[f.Index] = since
			c.touchGroup(name)
		}
		if !ok || res.FailureTimeout > 0 && c.surelyElapsed(since, res.FailureTimeout) {
			why := fmt.Sprintf("after %v", res.FailureTimeout)
			if !ok {
				why = "with the resource"
			}
			r := record{Kind: recordExpire, Group: name, Node: f.Node, Failure: &FailureReport{Resource: f.Resource},
				Why: fmt.Sprintf("%s/%s: failures on %s are forgotten %s", name, f.Resource, f.Node, why)}
			c.proposeOnce(aboutFailure(&r), r)
		}
	}
}

// failed records the time of the failure just applied, and drops the times of expired ones.
func (l *raftLog) failed(now Instant) {
	known := map[uint64]Instant{l.applied: now}
	for _, g := range l.state.Groups {
		for _, f := range g.Failures {
			if since, ok := l.failures[f.Index]; ok {
				known[f.Index] = since
			}
		}
	}
	l.failures = known
}

// failureExpiry returns when a failure expires, in Unix milliseconds; 0 if never, or not
// known yet.
func (c *coordinator) failureExpiry(g *groupState, f Failure) int64 {
	res, _ := g.resource(f.Resource)
	if since, known := c.log.failures[f.Index]; known && res.FailureTimeout > 0 {
		return since.Add(res.FailureTimeout).Wall
	}
	return 0
}
