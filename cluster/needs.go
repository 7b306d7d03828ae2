package cluster

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// A group can need that something works on its node which belongs to the machine and
// not to the group: a proxy that runs on every node, of which one has the address. Each
// node checks it and reports; placement goes by that.

// CheckReport is what a node says of one of its checks.
type CheckReport struct {
	Check  string `json:"n"`
	OK     bool   `json:"o"`
	Reason string `json:"t,omitempty"`
	Since  int64  `json:"w"` // of OK, in Unix milliseconds
}

// checked takes what a check of this node has found.
func (h *host) checked(ev Checked) {
	i := slices.IndexFunc(h.checks, func(r CheckReport) bool { return r.Check == ev.Check })
	switch {
	case i < 0:
		h.checks = append(h.checks, CheckReport{Check: ev.Check, OK: ev.OK, Reason: ev.Reason, Since: h.now.Wall})
		if !ev.OK {
			h.note("warn", "check", "", "", "check %s fails: %s", ev.Check, ev.Reason)
		}
	case h.checks[i].OK == ev.OK && h.checks[i].Reason == ev.Reason:
		return
	default:
		r := &h.checks[i]
		if r.OK != ev.OK {
			r.OK, r.Since = ev.OK, h.now.Wall
			if ev.OK {
				h.note("info", "check", "", "", "check %s is passed again", ev.Check)
			} else {
				h.note("warn", "check", "", "", "check %s fails: %s", ev.Check, ev.Reason)
			}
		}
		r.Reason = ev.Reason
	}
	h.touch()
}

// checkReports are the checks that this node still has to make.
func (h *host) checkReports() []CheckReport {
	cfg := h.replica.conf()
	return slices.DeleteFunc(slices.Clone(h.checks), func(r CheckReport) bool {
		_, configured := cfg.ServiceCheck(r.Check)
		return !configured
	})
}

// firstVerdict is within what time a check is decided that does not hang.
const firstVerdict = time.Second

// fitness is what a group's needs say of a node.
type fitness struct {
	fails    string // the check that keeps the group away while another node could have it, and why; empty: none
	unproved string // a check that has not been decided yet
	soon     bool   // it can be decided at any moment: the checks begin with a probe
	weight   int    // of the checks that fail and only make the node rank lower
	lower    string // one of them, and why
}

// fitness goes by the node's newest report. Nobody waits for a verdict for longer than
// it can take: a node that never gives one counts as failing.
func (c *coordinator) fitness(g *groupState, node string) (f fitness) {
	if g.Unchecked && g.Moved == node {
		return f // an operator wants it there all the same
	}
	for _, need := range g.Group.Needs {
		check, _ := c.replica.conf().ServiceCheck(need.Check)
		key := node + " " + need.Check
		var r CheckReport
		reported := false
		if p := c.peers[node]; p != nil {
			r, reported = p.checks[need.Check]
		}
		if reported {
			delete(c.timers.noResult, key)
			if r.OK {
				continue
			}
		} else {
			since := c.timers.noResult.start(key, c.now)
			if !c.surelyElapsed(since, check.Interval+check.Timeout+time.Second) {
				f.unproved, f.soon = need.Check, !c.surelyElapsed(since, firstVerdict)
				continue
			}
			r.Reason = "it has not been decided"
		}
		why := fmt.Sprintf("check %s fails on %s: %s", need.Check, node, r.Reason)
		if need.Weight > 0 {
			f.weight += need.Weight
			f.lower = why
		} else if f.fails == "" {
			f.fails = why
		}
	}
	return f
}

// recoveredAt is when the newest of a group's needs was passed again on a node after it had
// failed in this coordinator's time; zero: none was.
func (c *coordinator) recoveredAt(g *groupState, node string) (since Instant) {
	for _, need := range g.Group.Needs {
		if at := c.timers.recovered[node+" "+need.Check]; at.Boot > since.Boot {
			since = at
		}
	}
	return since
}

// takeChecks replaces what is known of a node's checks.
func (c *coordinator) takeChecks(node string, p *peer, reports []CheckReport) {
	old := p.checks
	p.checks = map[string]CheckReport{}
	for _, r := range reports {
		p.checks[r.Check] = r
		if was, known := old[r.Check]; known && !was.OK && r.OK {
			c.timers.recovered.set(node+" "+r.Check, c.now)
		}
	}
	if !maps.Equal(old, p.checks) {
		c.changes.toAll()
	}
}
