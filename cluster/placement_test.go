package cluster

import (
	"strings"
	"testing"

	"haven/config"
)

// Each line is one situation: what the log says, who is there, and where the
// group ought to be and why.
func TestPlace(t *testing.T) {
	type situation struct {
		name     string
		owner    string
		last     string
		moved    string
		failback bool
		stopped  bool
		halted   string
		standby  string // nodes, by blanks
		banned   string
		failed   string
		silent   string
		awaited  string
		absent   string
		soft     string
		bound    string
		newest   string // the node that alone has the newest data
		insisted bool
		unfit    string
		worse    string
		unready  string // preferred, but not long enough back
		ill      string // a check fails that the group needs
		unproved string // it has not been decided yet
		soon     string // it will be in a moment
		lower    string // one fails that only counts as a weight
		full     string // the disk takes nothing
		want     string // node, or "wait NODE", or "nowhere"
		code     string // of the reason given for it, or of one of the reasons
	}
	for _, s := range []situation{
		{name: "first start: the preferred node", want: "n1", code: "first"},
		{name: "the preferred node is silent", silent: "n1", want: "n2", code: "first"},
		{name: "it said goodbye", absent: "n1", want: "n2", code: "not-in"},
		{name: "it may still turn up", awaited: "n1", want: "wait n1", code: "awaited"},
		{name: "one further down may still turn up", awaited: "n3", want: "n1", code: "first"},
		{name: "what runs is left alone", owner: "n2", want: "n2", code: "owner"},
		{name: "auto_failback", owner: "n2", failback: true, want: "n1", code: "failback"},
		{name: "auto_failback waits for failback_delay", owner: "n2", failback: true, unready: "n1", want: "n2", code: "owner"},
		{name: "no failback to a node in standby", owner: "n2", failback: true, standby: "n1", want: "n2", code: "standby"},
		{name: "only preferred nodes call a group back", owner: "n3", failback: true, silent: "n1", want: "n3", code: "owner"},
		{name: "the owner is silent", owner: "n1", silent: "n1", want: "n2", code: "silent"},
		{name: "the owner has not answered the new coordinator yet", owner: "n2", awaited: "n2", want: "wait n2"},
		{name: "the owner in standby", owner: "n1", standby: "n1", want: "n2", code: "standby"},
		{name: "the owner banned", owner: "n1", banned: "n1", want: "n2", code: "banned"},
		{name: "the owner failed too often", owner: "n1", failed: "n1", want: "n2", code: "failed"},
		{name: "failed everywhere", failed: "n1 n2 n3", want: "nowhere", code: "failed"},
		{name: "moved by hand", owner: "n1", moved: "n3", want: "n3", code: "moved"},
		{name: "a move comes before failback", owner: "n3", moved: "n3", failback: true, want: "n3", code: "moved"},
		{name: "a move to a node that is gone", owner: "n1", moved: "n3", silent: "n3", want: "n1", code: "owner"},
		{name: "a restart stays where it was", last: "n2", want: "n2", code: "owner"},
		{name: "stopped by order", owner: "n1", stopped: true, want: "nowhere", code: "stopped"},
		{name: "stopped by a failure", owner: "n1", halted: "db failed", want: "nowhere", code: "halted"},
		{name: "the owner's link is down, another's is not", owner: "n1", soft: "n1", want: "n2", code: "link"},
		{name: "everybody's link is down: nothing is won by moving", owner: "n1", soft: "n1 n2 n3", want: "n1", code: "owner"},
		{name: "no failback to a node whose link is down", owner: "n2", failback: true, soft: "n1", want: "n2", code: "owner"},
		{name: "bound to its owner: no failback", owner: "n2", failback: true, bound: "n2", want: "n2", code: "bound"},
		{name: "bound to its owner: its link does not count", owner: "n1", soft: "n1", bound: "n1", want: "n1", code: "bound"},
		{name: "bound, and moved by an order that insists", owner: "n1", moved: "n2", bound: "n1", want: "n2", code: "moved"},
		{name: "bound, and in standby by an order that insists", owner: "n1", standby: "n1", bound: "n1", want: "n2", code: "standby"},
		{name: "a first start where the data is newest", worse: "n1", want: "n2", code: "best"},
		{name: "the newest data may still turn up", worse: "n2", awaited: "n1", want: "wait n1"},
		{name: "outdated on the preferred node", unfit: "n1", want: "n2", code: "unfit"},
		{name: "no failback to outdated data", owner: "n2", failback: true, unfit: "n1", want: "n2", code: "unfit"},
		{name: "outdated everywhere", unfit: "n1 n2 n3", want: "nowhere", code: "unfit"},
		{name: "what runs is judged by its monitor", owner: "n1", unfit: "n1", want: "n1", code: "owner"},
		{name: "an old copy", owner: "n1", silent: "n1", newest: "n1", want: "nowhere", code: "older"},
		{name: "an old copy, and an order that insists", owner: "n1", silent: "n1", newest: "n1", moved: "n2", insisted: true, want: "n2", code: "moved"},
		{name: "an old copy, and an order that insisted on another node", owner: "n1", silent: "n1", newest: "n1", moved: "n3", insisted: true, standby: "n3", want: "nowhere", code: "older"},
		{name: "the newest copy is back", last: "n1", newest: "n1", want: "n1", code: "older"},
		{name: "a check fails on the owner", owner: "n1", ill: "n1", want: "n2", code: "well"},
		{name: "a check fails on the next one too", owner: "n1", ill: "n1 n2", want: "n3", code: "well"},
		{name: "a check fails everywhere: nothing is won by moving", owner: "n2", ill: "n1 n2 n3", want: "n2", code: "owner"},
		{name: "a check fails wherever it could go", owner: "n2", ill: "n2 n3", silent: "n1", want: "n2", code: "owner"},
		{name: "a check fails everywhere, and the owner is gone", owner: "n1", silent: "n1", ill: "n2 n3", want: "n2", code: "first"},
		{name: "released because a check failed", last: "n1", ill: "n1", want: "n2", code: "needs"},
		{name: "a takeover to a node that is well", owner: "n1", silent: "n1", ill: "n2", want: "n3", code: "needs"},
		{name: "no failback to a node where a check fails", owner: "n2", failback: true, ill: "n1", want: "n2", code: "needs"},
		{name: "an owner whose checks are not decided keeps it", owner: "n1", unproved: "n1", want: "n1", code: "owner"},
		{name: "a first start waits for a verdict", unproved: "n1 n2 n3", want: "wait n1", code: "unproved"},
		{name: "a first start where it is decided", unproved: "n1", want: "n2", code: "unproved"},
		{name: "a first start where a better node is about to be decided", unproved: "n1", soon: "n1", want: "wait n1", code: "unproved"},
		{name: "a first start before a worse node is decided", unproved: "n2", soon: "n2", want: "n1", code: "first"},
		{name: "a takeover waits for no verdict", owner: "n3", silent: "n3", unproved: "n1", soon: "n1", want: "n2", code: "unproved"},
		{name: "a restart waits for no other node", last: "n2", unproved: "n1", soon: "n1", want: "n2", code: "owner"},
		{name: "a first verdict is still to come elsewhere", owner: "n1", ill: "n1", unproved: "n2 n3", want: "n1", code: "owner"},
		{name: "a weight moves nothing by itself", owner: "n1", lower: "n1", want: "n1", code: "owner"},
		{name: "a weight with auto_failback", owner: "n1", lower: "n1", failback: true, want: "n2", code: "failback"},
		{name: "a weight at a takeover", owner: "n1", silent: "n1", lower: "n2", want: "n3", code: "first"},
		{name: "a weight everywhere", owner: "n1", lower: "n1 n2 n3", failback: true, want: "n1", code: "owner"},
		{name: "moved by hand, and a check fails there", owner: "n2", moved: "n3", ill: "n3", want: "n2", code: "needs"},
		{name: "bound, and a check fails there", owner: "n1", bound: "n1", ill: "n1", want: "n1", code: "bound"},
		{name: "a full disk moves nothing", owner: "n1", full: "n1", want: "n1", code: "owner"},
		{name: "a takeover by a node that can write", owner: "n1", silent: "n1", full: "n2", want: "n3", code: "disk"},
		{name: "a takeover where nobody can write", owner: "n1", silent: "n1", full: "n2 n3", want: "n2", code: "first"},
		{name: "no failback to a full disk", owner: "n2", failback: true, full: "n1", want: "n2", code: "disk"},
		{name: "moved by hand to a full disk", owner: "n1", moved: "n2", full: "n2", want: "n2", code: "moved"},
		{name: "bound to a node that is silent", owner: "n1", silent: "n1", bound: "n1", want: "n2", code: "silent"},
	} {
		t.Run(s.name, func(t *testing.T) {
			among := func(list string) func(string) bool {
				return func(n string) bool {
					for _, x := range strings.Fields(list) {
						if x == n {
							return true
						}
					}
					return false
				}
			}
			g := &groupState{Owner: s.owner, Last: s.last, Moved: s.moved, Wanted: !s.stopped, Halted: s.halted,
				Group: config.Group{Name: "web", Nodes: []string{"n1", "n2", "n3"}, Preferred: 1, AutoFailback: s.failback}}
			st := &state{Nodes: map[string]*nodeState{"n1": {}, "n2": {}, "n3": {}}}
			if g.Insisted = s.insisted; s.newest != "" {
				g.setNewest(7, "db", s.newest)
			}
			for n := range st.Nodes {
				st.Nodes[n].Standby = among(s.standby)(n)
				if among(s.banned)(n) {
					g.Bans = append(g.Bans, Ban{Node: n})
				}
				if among(s.failed)(n) {
					g.Failures = append(g.Failures, Failure{Resource: "db", Node: n, Count: 3, Limit: 3})
				}
			}
			see := func(n string) presence {
				switch {
				case among(s.silent)(n):
					return silent
				case among(s.absent)(n):
					return absent
				case among(s.awaited)(n):
					return awaited
				}
				return present
			}
			p := place(st, g, see, nodeFacts{
				failbackReady: func(n string) bool { return !among(s.unready)(n) }, soft: among(s.soft),
				standing: func(n string) (w Standing) {
					if among(s.bound)(n) {
						w.Sole = "the peer has not all"
					}
					if among(s.unfit)(n) {
						w.Unfit = "outdated"
					}
					if among(s.worse)(n) {
						w.Rank = 1
					}
					return w
				},
				unfit: func(string) (ReasonCode, string) { return "", "" },
				fault: func(n string) string {
					if among(s.full)(n) {
						return "no space left on device"
					}
					return ""
				},
				fitness: func(n string) (f fitness) {
					if among(s.ill)(n) {
						f.fails = "haproxy fails on " + n
					}
					if among(s.unproved)(n) {
						f.unproved, f.soon = "haproxy", among(s.soon)(n)
					}
					if among(s.lower)(n) {
						f.weight, f.lower = 5, "replica fails on "+n
					}
					return f
				},
			})
			got := p.Node
			switch {
			case p.Wait != "":
				got = "wait " + p.Wait
			case got == "":
				got = "nowhere"
			}
			if got != s.want {
				t.Errorf("placed: %s, want %s; reasons: %v", got, s.want, p.Reasons)
			}
			found := s.code == ""
			for _, r := range p.Reasons {
				found = found || r.Code == ReasonCode(s.code)
				if got == "nowhere" && r.Node != "" && !r.Excludes() {
					t.Errorf("no node can have it, and %q does not say so of %s", r.Code, r.Node)
				}
			}
			if !found {
				t.Errorf("no reason %q among %v", s.code, p.Reasons)
			}
		})
	}
}

// TestPrefers: of two nodes that both have a group when they meet again one keeps it.
func TestPrefers(t *testing.T) {
	g := &groupState{Group: config.Group{Name: "mail", Nodes: []string{"n1", "n2"}, Preferred: 1}}
	for _, c := range []struct {
		name   string
		n1, n2 GroupReport
		moved  string
		want   string
	}{
		{"the preferred one", GroupReport{State: GroupRunning, Since: 2}, GroupReport{State: GroupRunning, Since: 1}, "", "n1"},
		{"where it was ordered to", GroupReport{State: GroupRunning}, GroupReport{State: GroupRunning}, "n2", "n2"},
		{"what cannot be stopped", GroupReport{State: GroupRunning}, GroupReport{State: GroupBlocked}, "", "n2"},
		{"what runs whole", GroupReport{State: GroupStarting}, GroupReport{State: GroupRunning}, "", "n2"},
		{"what is not just stopping", GroupReport{State: GroupStopping}, GroupReport{State: GroupStarting}, "", "n2"},
	} {
		g.Moved = c.moved
		got := "n2"
		if prefers(g, "n1", c.n1, "n2", c.n2) {
			got = "n1"
		}
		if got != c.want {
			t.Errorf("%s: %s keeps it, want %s", c.name, got, c.want)
		}
	}
}
