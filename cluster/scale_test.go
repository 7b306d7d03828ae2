package cluster_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"haven/cluster/api"
	"haven/cluster/protocol"
)

// manyGroups is enough for a view that waits, and is worked out in slices.
const manyGroups = 300

func (r *rig) allRunOn(t *testing.T, owner string) {
	t.Helper()
	for node, core := range r.cores {
		s := core.Status()
		other := func(g api.GroupStatus) bool { return g.State != api.GroupRunning || g.Owner != owner }
		if len(s.Groups) != r.groups || slices.ContainsFunc(s.Groups, other) {
			t.Fatalf("%s does not show all %d groups running on %s", node, r.groups, owner)
		}
	}
}

func TestTakeoverIsOneEntry(t *testing.T) {
	r := newRig(t, manyGroups)
	r.pass(5 * time.Second)
	r.allRunOn(t, "n1")
	delete(r.cores, "n1")
	r.pass(10 * time.Second)
	r.allRunOn(t, "n2")
	s := r.cores["w1"].Status()
	if slices.ContainsFunc(s.Groups, func(g api.GroupStatus) bool { return g.Grant != s.Groups[0].Grant }) {
		t.Error("the groups were granted by several entries")
	}
	var told []string
	for _, n := range r.cores["w1"].History() {
		if n.Index == s.Groups[0].Grant {
			told = append(told, n.Text)
			if got := len(slices.Collect(n.Groups())); got != manyGroups {
				t.Errorf("%q names %d groups", n.Text, got)
			}
		}
	}
	if len(told) != 1 {
		t.Errorf("the history has %q", told)
	}
}

// The coordinator too has applied an entry before its view shows the effect. A command that took the old groups for
// the new ones would report a group that it has just added as removed.
func TestCoordinatorSaysWhenItsViewLags(t *testing.T) {
	r := newRig(t, manyGroups)
	r.pass(10 * time.Second)
	before := r.cores["n1"].Status()
	coordinator := r.cores[before.Coordinator]
	r.give("n2", protocol.Requested{Request: api.Request{ID: "stop", Verb: api.RequestStop, Group: "g290"}})
	for range 1000 {
		r.pass(time.Millisecond)
		s := coordinator.Status()
		if g, _ := s.FindGroup("g290"); s.Index-s.ViewLag > before.Index && g.Wanted {
			t.Fatalf("the view of entry %d does not show the stop", s.Index-s.ViewLag)
		}
	}
	r.pass(10 * time.Second)
	if s := coordinator.Status(); s.Index == before.Index || s.ViewLag != 0 {
		t.Errorf("at rest, the entry is %d and the lag is %d", s.Index, s.ViewLag)
	}
}

// Nothing about groups is sent at rest. After a request only its group is, also if views get lost.
func TestOnlyChangesAreSent(t *testing.T) {
	r := newRig(t, manyGroups)
	r.pass(10 * time.Second)
	sent, lose := map[string]bool{}, true
	r.sent = func(_ string, m *protocol.Message) bool {
		if m.Answer != nil {
			for _, g := range m.Answer.Groups {
				sent[g.Group] = true
			}
		}
		if m.View != nil {
			for _, g := range m.View.Groups {
				sent[g.Name] = true
			}
		}
		return m.View == nil || !lose
	}
	r.pass(10 * time.Second)
	for _, group := range []string{"g7", "g290"} {
		r.give("n2", protocol.Requested{Request: api.Request{ID: group, Verb: api.RequestBan, Group: group, Node: "n2"}})
		r.pass(time.Second)
	}
	index := r.cores["n1"].Status().Index
	if r.cores["n2"].Shows(index) {
		t.Error("n2 has no view of the order, and claims to show it")
	}
	lose = false
	r.pass(time.Second)
	if diff := cmp.Diff(map[string]bool{"g7": true, "g290": true}, sent); diff != "" {
		t.Errorf("groups in messages (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff(r.cores["n1"].Status().Groups, r.cores["n2"].Status().Groups); diff != "" || !r.cores["n2"].Shows(index) {
		t.Errorf("n2 does not show what the coordinator shows (-n1 +n2):\n%s", diff)
	}
}

// The log is ahead of a view that waits. A status must not add the new owner to the old state: haven resource move
// would take that for the end of the move.
func TestGrantIsNotShownAsRunning(t *testing.T) {
	r := newRig(t, manyGroups)
	r.pass(5 * time.Second)
	r.give("n1", protocol.Requested{Request: api.Request{ID: "move", Verb: api.RequestMove, Group: "g7", Node: "n2"}})
	r.sent = func(_ string, m *protocol.Message) bool { return m.View == nil }
	r.until(t, func() bool {
		for node, core := range r.cores {
			for _, g := range core.Status().Groups {
				if !r.runs["g7 n2"] && g.State == api.GroupRunning && g.Owner != "n1" {
					t.Fatalf("%s shows %s running on %q before it has started there", node, g.Name, g.Owner)
				}
			}
		}
		return r.runs["g7 n2"]
	})
}

func TestSummarize(t *testing.T) {
	notices := []api.Notice{{Kind: api.NoticeSilent, Text: "n1 is silent"}}
	var groups []string
	for _, c := range "abcdefghijklmnopqrst" {
		group := "g" + string(c)
		groups = append(groups, group)
		notices = append(notices, api.Notice{Kind: api.NoticeStarted, Group: group, Resource: "r" + group, Text: group + "/r" + group + " started"})
	}
	late := api.Notice{Kind: api.NoticeStarted, Group: "x", Resource: "r", Text: "x/r started late"}
	got := api.Summarize(append(notices, late))
	if len(got) != 3 || got[0] != notices[0] || got[2] != late {
		t.Fatalf("got %+v", got)
	}
	if !slices.Equal(slices.Collect(got[1].Groups()), groups) || !strings.HasPrefix(got[1].Text, "ga/rga started (and 19 more: gb/rgb, ") {
		t.Errorf("the summary is %+v", got[1])
	}
	if few := notices[:17]; !slices.Equal(api.Summarize(few), few) {
		t.Error("16 notices are summarized")
	}
}
