package gossip

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// view makes a View of live members from lines like "n1 n2 w1": n1 reports paths to the others.
func view(lines ...string) (v View) {
	for _, line := range lines {
		names := strings.Fields(line)
		m := protocol.Member{Name: names[0], Witness: names[0][0] == 'w', Alive: true, Version: "1"}
		for _, peer := range names[1:] {
			m.Paths = append(m.Paths, api.Path{Peer: peer, RTT: 1})
		}
		v.Members = append(v.Members, m)
	}
	return v
}

func TestLostNodeIsNoRelay(t *testing.T) {
	v := view("n1 n2 w1", "n2 n1", "w1 n1")
	if !v.Connected("n2", "w1", "") || v.Connected("n2", "w1", "n1") {
		t.Error("n2 and w1 are connected through n1, and only through n1")
	}
	if (View{}).Connected("n1", "n2", "") {
		t.Error("connected without evidence")
	}
}

func TestHeavyLossIsNoConnection(t *testing.T) {
	for loss, want := range map[int]bool{36: true, 90: false} {
		v := view("n1 n2 w1", "n2 n1 w1", "w1 n1 n2")
		v.Members[1].Paths[1].Loss = loss
		if got := v.Connected("n2", "w1", "n1"); got != want {
			t.Errorf("at %d %% packet loss: connected = %v", loss, got)
		}
	}
}

func TestSameTopology(t *testing.T) {
	whole := func() View { return view("n1 n2", "n2 n1") }
	slower, lossy, failed := whole(), whole(), whole()
	slower.Members[0].Paths[0].RTT = 80
	lossy.Members[0].Paths[0].Loss = 80
	failed.Members[1].Alive = false
	if !whole().SameTopology(slower) {
		t.Error("a round-trip time changes the topology")
	}
	for _, other := range []View{lossy, failed, view("n1", "n2 n1"), {}} {
		if whole().SameTopology(other) {
			t.Errorf("%+v counts as unchanged", other)
		}
	}
}

func TestWitnessIsNotBelieved(t *testing.T) {
	if view("n1 n2 w1", "n2 n1", "w1 n1 n2").Connected("n2", "w1", "n1") {
		t.Error("the witness has invented a path")
	}
	honest := view("n1 n2 w1", "n2 n1 w1", "w1 n1 n2")
	lying := view("n1 n2 w1", "n2 n1 w1", "w1 n1")
	lying.Members[2].Paths[0].Loss = 90
	for _, name := range []string{"n1", "n2", "w1"} {
		if diff := cmp.Diff(honest.Describe("n1", name), lying.Describe("n1", name)); diff != "" {
			t.Errorf("the witness has changed the status of %s:\n%s", name, diff)
		}
	}
	lying.Members[2].Version = "\x1b[2J"
	if got := lying.Describe("n1", "w1").Version; got != "__2J" {
		t.Errorf("version %q", got)
	}
}

func TestSuspicion(t *testing.T) {
	withLoss := func(percent int) View {
		v := view("n1 n2", "n2 n1")
		v.Members[0].Paths[0].Loss = percent
		return v
	}
	failed := view("n1 n2", "n2 n1")
	failed.Members[1].Alive = false
	for name, c := range map[string]struct {
		view      View
		suspected bool
	}{
		"no evidence":                 {View{}, false},
		"the only node":               {view("n2", "w1"), false},
		"failed":                      {failed, true},
		"20 % loss in each direction": {withLoss(45), false},
		"heavy loss":                  {withLoss(75), true},
		"dropped by the witness":      {view("n1 n2 w1", "n2 n1", "w1 n1"), false},
		"only the witness reaches it": {view("n1 w1", "n2 w1", "w1 n1 n2"), true},
		"one other node reaches it":   {view("n1 n3", "n2 n3", "n3 n1 n2"), false},
	} {
		if got := c.view.Suspicion("n1", "n2"); (got != "") != c.suspected {
			t.Errorf("%s: suspicion %q", name, got)
		}
	}
}

// At the start of a cluster, the coordinator may place groups before it has its peer's paths.
func TestOnlyOwnProbesVouchForANode(t *testing.T) {
	v := view("n1 n2", "n2")
	if got := v.Suspicion("n1", "n1"); got != "" {
		t.Errorf("n1 suspects itself, although n2 answers its probes: %s", got)
	}
	if v.Suspicion("n2", "n1") == "" {
		t.Error("n2 believes the last report of n1 rather than its own probes")
	}
}

func TestHistoryReportsWhatLasts(t *testing.T) {
	whole := func() View { return view("n1 n2 w1", "n2 n1 w1", "w1 n1 n2") }
	failed, upgraded := whole(), whole()
	failed.Members[1].Alive = false
	upgraded.Members[1].Version = "2"

	var h History
	var now clock.Instant
	var got []api.NoticeKind
	left := false
	show := func(v View, seconds int) {
		for range seconds {
			now = now.Add(time.Second)
			ended := h.Update(v, now)
			for _, n := range append(ended, h.Due(now, func(string) bool { return left })...) {
				got = append(got, n.Kind)
			}
		}
	}
	show(whole(), 5)
	show(failed, 1) // a rumour
	show(whole(), 5)
	show(failed, 5)
	show(view("n1 n2 w1", "n2 n1", "w1 n1"), 5)
	show(whole(), 5)
	left = true
	show(failed, 5)
	show(upgraded, 5)
	want := []api.NoticeKind{
		api.NoticeMemberFailed, api.NoticeMemberAlive, api.NoticePathDown, api.NoticePathUp, api.NoticeVersion,
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
