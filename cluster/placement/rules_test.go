package placement

import (
	"slices"
	"strings"
	"testing"
)

// Each case gives the cluster state, the condition of the nodes, and the expected placement
// and reason.
func TestPlace(t *testing.T) {
	type situation struct {
		name     string
		owner    string
		last     string
		moved    string
		failback bool
		strict   bool // the check of ill and pending is
		stopped  bool
		halted   string
		standby  string // space-separated nodes
		banned   string
		failed   string
		silent   string
		awaited  string
		absent   string
		soft     string
		pinned   string
		newest   string // the only node that has the newest data
		unfit    string
		worse    string
		unready  string // preferred, but failback_delay has not passed
		ill      string // a required check fails
		pending  string // a check has no result yet
		soon     string // that result is expected shortly
		lower    string // a weighted check fails
		full     string // the disk is full
		want     string // node, or "wait NODE", or "nowhere"
		code     string // one of the reasons must have this code
	}
	for _, s := range []situation{
		{name: "first start: the preferred node", want: "n1", code: "first"},
		{name: "the preferred node is silent", silent: "n1", want: "n2", code: "first"},
		{name: "the preferred node has left", absent: "n1", want: "n2", code: "not-in"},
		{name: "the preferred node is awaited", awaited: "n1", want: "wait n1", code: "awaited"},
		{name: "a lower-ranked node is awaited", awaited: "n3", want: "n1", code: "first"},
		{name: "a running group stays on its owner", owner: "n2", want: "n2", code: "owner"},
		{name: "auto_failback", owner: "n2", failback: true, want: "n1", code: "failback"},
		{name: "auto_failback waits for failback_delay", owner: "n2", failback: true, unready: "n1", want: "n2", code: "owner"},
		{name: "no failback to a node in standby", owner: "n2", failback: true, standby: "n1", want: "n2", code: "standby"},
		{name: "failback only to preferred nodes", owner: "n3", failback: true, silent: "n1", want: "n3", code: "owner"},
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
		{name: "all links are down: no move", owner: "n1", soft: "n1 n2 n3", want: "n1", code: "owner"},
		{name: "no failback to a node whose link is down", owner: "n2", failback: true, soft: "n1", want: "n2", code: "owner"},
		{name: "pinned to its owner: no failback", owner: "n2", failback: true, pinned: "n2", want: "n2", code: "pinned"},
		{name: "pinned to its owner: its link does not count", owner: "n1", soft: "n1", pinned: "n1", want: "n1", code: "pinned"},
		{name: "pinned, and moved by a forced order", owner: "n1", moved: "n2", pinned: "n1", want: "n2", code: "moved"},
		{name: "pinned, and in standby by a forced order", owner: "n1", standby: "n1", pinned: "n1", want: "n2", code: "standby"},
		{name: "a first start where the data is newest", worse: "n1", want: "n2", code: "best"},
		{name: "a better copy outranks the previous owner", last: "n1", worse: "n1 n2", want: "n3", code: "best"},
		{name: "but not if its link is down", last: "n1", worse: "n1 n2", soft: "n3", want: "n1", code: "owner"},
		{name: "a better copy moves no running group", owner: "n1", worse: "n1", want: "n1", code: "owner"},
		{name: "no failback to a worse copy", owner: "n2", failback: true, worse: "n1", want: "n2", code: "owner"},
		{name: "a better copy outranks the preferred node after a release", last: "n2", failback: true, worse: "n1 n2", want: "n3", code: "best"},
		{name: "the node with the newest data is awaited", worse: "n2", awaited: "n1", want: "wait n1"},
		{name: "outdated on the preferred node", unfit: "n1", want: "n2", code: "unfit"},
		{name: "no failback to outdated data", owner: "n2", failback: true, unfit: "n1", want: "n2", code: "unfit"},
		{name: "outdated everywhere", unfit: "n1 n2 n3", want: "nowhere", code: "unfit"},
		{name: "an owner that has lost its disk hands over", owner: "n1", unfit: "n1", want: "n2", code: "unfit"},
		{name: "an owner that has lost its disk hands over in spite of a move", owner: "n1", unfit: "n1", moved: "n1", want: "n2", code: "unfit"},
		{name: "no handover to a node in standby", owner: "n1", unfit: "n1", standby: "n2 n3", want: "n1", code: "owner"},
		{name: "no handover to a node without a link", owner: "n1", unfit: "n1", soft: "n2 n3", want: "n1", code: "owner"},
		{name: "no handover to a copy that may be stale", owner: "n1", unfit: "n1", worse: "n2 n3", want: "n1", code: "owner"},
		{name: "no handover to a node whose check fails", owner: "n1", unfit: "n1", ill: "n2 n3", want: "n1", code: "owner"},
		{name: "unusable data everywhere does not stop a running group", owner: "n1", unfit: "n1 n2 n3", want: "n1", code: "owner"},
		{name: "an old copy", owner: "n1", silent: "n1", newest: "n1", want: "nowhere", code: "older"},
		{name: "an old copy, and a move", owner: "n1", silent: "n1", newest: "n1", moved: "n2", want: "nowhere", code: "older"},
		{name: "the newest copy is back", last: "n1", newest: "n1", want: "n1", code: "older"},
		{name: "a check fails on the owner", owner: "n1", ill: "n1", want: "n2", code: "checks-pass"},
		{name: "a check fails on the next one too", owner: "n1", ill: "n1 n2", want: "n3", code: "checks-pass"},
		{name: "a check fails everywhere: no move", owner: "n2", ill: "n1 n2 n3", want: "n2", code: "owner"},
		{name: "a check fails wherever it could go", owner: "n2", ill: "n2 n3", silent: "n1", want: "n2", code: "owner"},
		{name: "a check fails everywhere, and the owner is gone", owner: "n1", silent: "n1", ill: "n2 n3", want: "n2", code: "first"},
		{name: "released because a check failed", last: "n1", ill: "n1", want: "n2", code: "needs"},
		{name: "a takeover to a healthy node", owner: "n1", silent: "n1", ill: "n2", want: "n3", code: "needs"},
		{name: "no failback to a node where a check fails", owner: "n2", failback: true, ill: "n1", want: "n2", code: "needs"},
		{name: "an owner without check results keeps the group", owner: "n1", pending: "n1", want: "n1", code: "owner"},
		{name: "a first start waits for a check result", pending: "n1 n2 n3", want: "wait n1", code: "check-pending"},
		{name: "a first start on a node with check results", pending: "n1", want: "n2", code: "check-pending"},
		{name: "a first start waits for a better node's imminent result", pending: "n1", soon: "n1", want: "wait n1", code: "check-pending"},
		{name: "a first start does not wait for a worse node's result", pending: "n2", soon: "n2", want: "n1", code: "first"},
		{name: "a takeover waits for no check result", owner: "n3", silent: "n3", pending: "n1", soon: "n1", want: "n2", code: "check-pending"},
		{name: "a restart waits for no other node", last: "n2", pending: "n1", soon: "n1", want: "n2", code: "owner"},
		{name: "a first check result is still to come elsewhere", owner: "n1", ill: "n1", pending: "n2 n3", want: "n1", code: "owner"},
		{name: "a weight moves nothing by itself", owner: "n1", lower: "n1", want: "n1", code: "owner"},
		{name: "a weight with auto_failback", owner: "n1", lower: "n1", failback: true, want: "n2", code: "failback"},
		{name: "a weight at a takeover", owner: "n1", silent: "n1", lower: "n2", want: "n3", code: "first"},
		{name: "a weight everywhere", owner: "n1", lower: "n1 n2 n3", failback: true, want: "n1", code: "owner"},
		{name: "moved by hand, and a check fails there", owner: "n2", moved: "n3", ill: "n3", want: "n2", code: "needs"},
		{name: "pinned, and a check fails there", owner: "n1", pinned: "n1", ill: "n1", want: "n1", code: "pinned"},
		{name: "a strict check fails everywhere", owner: "n1", strict: true, ill: "n1 n2 n3", want: "nowhere", code: "strict"},
		{name: "a strict check fails on the only complete copy", owner: "n1", strict: true, pinned: "n1", ill: "n1", unfit: "n2 n3", want: "nowhere"},
		{name: "a strict check without a result on the owner", owner: "n1", strict: true, pending: "n1", want: "n1", code: "owner"},
		{name: "a strict check fails on the target of a move", owner: "n1", strict: true, moved: "n2", ill: "n2", want: "n1", code: "strict"},
		{name: "a full disk moves nothing", owner: "n1", full: "n1", want: "n1", code: "owner"},
		{name: "a takeover by a node that can write", owner: "n1", silent: "n1", full: "n2", want: "n3", code: "disk"},
		{name: "a takeover when all disks are full", owner: "n1", silent: "n1", full: "n2 n3", want: "n2", code: "first"},
		{name: "no failback to a full disk", owner: "n2", failback: true, full: "n1", want: "n2", code: "disk"},
		{name: "moved by hand to a full disk", owner: "n1", moved: "n2", full: "n2", want: "n2", code: "moved"},
		{name: "pinned to a node that is silent", owner: "n1", silent: "n1", pinned: "n1", want: "n2", code: "silent"},
	} {
		t.Run(s.name, func(t *testing.T) {
			g := Group{Name: "web", Owner: s.owner, Last: s.last, Moved: s.moved, Preferred: 1, AutoFailback: s.failback}
			g.HolderAwaited = slices.Contains(strings.Fields(s.awaited), g.Holder())
			if s.stopped {
				g.Down = Reason{Code: ReasonStopped}
			} else if s.halted != "" {
				g.Down = Reason{Code: ReasonHalted}
			}
			for _, n := range []string{"n1", "n2", "n3"} {
				among := func(list string) bool { return slices.Contains(strings.Fields(list), n) }
				text := func(list, text string) string { return map[bool]string{true: text}[among(list)] }
				c := Candidate{Node: n, FailbackReady: !among(s.unready), LinkDown: among(s.soft), Disk: text(s.full, "no space left on device"),
					Copy: CopyState{Sole: text(s.pinned, "the peer has not all"), Unfit: text(s.unfit, "outdated")},
					Checks: Fitness{Awaited: text(s.pending, "haproxy"), Soon: among(s.soon),
						WeightReason: text(s.lower, "replica fails")}}
				for code, list := range map[ReasonCode]string{ReasonSilent: s.silent, ReasonNotIn: s.absent, ReasonAwaited: s.awaited,
					ReasonStandby: s.standby, ReasonBanned: s.banned, ReasonFailed: s.failed} {
					if among(list) {
						c.Excluded = Reason{Node: n, Code: code}
					}
				}
				if s.newest != "" && s.newest != n {
					c.OldData = s.newest + " alone has the newest data"
				}
				if among(s.worse) {
					c.Copy.Rank = 1
				}
				if among(s.ill) {
					c.Checks.Fails = Reason{Node: n, Code: ReasonNeeds, Text: "haproxy fails on " + n}
				}
				if s.strict && among(s.ill) {
					c.Checks.Strict, c.Checks.Fails = Reason{Node: n, Code: ReasonStrict}, Reason{}
				} else if s.strict && among(s.pending) {
					c.Checks.Strict = ReasonPending(n, "haproxy")
				}
				if among(s.lower) {
					c.Checks.Weight = 5
				}
				g.Candidates = append(g.Candidates, c)
			}
			p := new(Planner).Place(&g)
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
					t.Errorf("the group is placed nowhere, but reason %q does not exclude %s", r.Code, r.Node)
				}
			}
			if !found {
				t.Errorf("no reason %q among %v", s.code, p.Reasons)
			}
		})
	}
}

// A failing check with a weight is named where it keeps a group away, and where it does not.
func TestWeightsAreExplained(t *testing.T) {
	for owner, want := range map[string]string{
		"n1": "it is assigned here, although nginx fails; a weight moves it only with auto_failback or move_by_weight",
		"n2": "n1 could run it, but ranks lower: nginx fails",
	} {
		g := Group{Name: "web", Owner: owner, Preferred: 1,
			Candidates: []Candidate{{Node: "n1", Checks: Fitness{Weight: 20, WeightReason: "nginx fails", Failing: true}}, {Node: "n2"}}}
		if got := new(Planner).Place(&g).On("n1").Text; got != want {
			t.Errorf("on %s: %s", owner, got)
		}
	}
}
