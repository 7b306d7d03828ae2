package health

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
)

// pair is a healthy cluster in which web runs on n1, after the changes.
func pair(changes ...func(*api.Status)) api.Status {
	s := api.Status{Node: "n1", Coordinator: "n1", Quorum: true, Index: 9, FailureTolerance: 1,
		Nodes:  []api.NodeStatus{{Name: "n1", State: api.NodeOnline, Voter: true}, {Name: "n2", State: api.NodeOnline, Voter: true}},
		Groups: []api.GroupStatus{{Name: "web", Wanted: true}}}
	for _, change := range append([]func(*api.Status){webIs("running", "n1")}, changes...) {
		change(&s)
	}
	return s
}

func webIs(state, node string) func(*api.Status) {
	return func(s *api.Status) {
		g := &s.Groups[0]
		g.State, g.Owner = api.GroupState(state), node
		g.Resources = []api.ResourceStatus{{Name: "nginx", Node: node, State: api.ResourceState(state)}}
	}
}

func nodeIs(i int, state api.NodeState) func(*api.Status) {
	return func(s *api.Status) { s.Nodes[i].State = state }
}

func withoutQuorum(s *api.Status) { s.Quorum, s.Coordinator = false, "" }

// phase is a status that lasts for some seconds.
type phase struct {
	seconds int
	status  api.Status
}

var dawn = time.Unix(1_700_000_000, 0)

// play gives each second's status to observe, and returns the notices as "SECOND LEVEL KIND SUBJECT".
func play(phases []phase, observe func(api.Status, time.Time) []api.Notice) (got []string) {
	now := dawn
	for _, p := range phases {
		for range p.seconds {
			for _, n := range observe(p.status, now) {
				got = append(got, strings.TrimSpace(fmt.Sprintf("%d %s %s %s", n.Timestamp/1000-dawn.Unix(), n.Level, n.Kind, n.Group+n.Peer)))
			}
			now = now.Add(time.Second)
		}
	}
	return got
}

func TestOutages(t *testing.T) {
	unknown, down := webIs("unknown", "n1"), webIs("stopped", "")
	silent := func(s *api.Status) {
		s.Node, s.Nodes[0].State, s.Nodes[0].SilentSince = "n2", api.NodeOffline, dawn.UnixMilli()+3000
	}
	unwanted := func(s *api.Status) { s.Groups[0].Wanted = false }
	grant := func(index uint64) func(*api.Status) {
		return func(s *api.Status) { s.Groups[0].Grant = index }
	}
	for name, c := range map[string]struct {
		phases []phase
		want   []string
	}{
		"a move":         {[]phase{{1, pair(down)}, {1, pair(webIs("running", "n2"))}}, []string{"5 info down web", "6 info up web"}},
		"a slow restart": {[]phase{{9, pair(webIs("starting", "n1"))}, {1, pair()}}, []string{"5 info down web", "14 warn up web"}},
		"a stop by order": {[]phase{{9, pair(down, unwanted)}, {9, pair(webIs("starting", "n1"))}, {1, pair()}},
			[]string{"5 info down web", "23 info up web"}},
		"a restarted daemon": {[]phase{{9, pair(unknown, silent)}, {1, pair()}}, nil},
		"a power cut":        {[]phase{{9, pair(unknown, silent)}, {1, pair(webIs("running", "n2"))}}, []string{"3 info down web", "14 warn up web"}},
		"a power cut, and no status in between": {[]phase{{2, pair(silent)}, {1, pair(webIs("running", "n2"), silent)}},
			[]string{"3 info down web", "7 warn up web"}},
		"this node was cut off, and cannot tell": {[]phase{{9, pair(down, withoutQuorum)}, {1, pair(webIs("running", "n2"))}},
			[]string{"5 info down web", "14 info up web"}},
		"it was cut off, and the group may have run elsewhere": {
			[]phase{{9, pair(down, withoutQuorum, grant(4))}, {1, pair(down, grant(4))}, {1, pair(webIs("running", "n2"), grant(9))}},
			[]string{"5 info down web", "15 info up web"}},
		"it was cut off, and nobody took the group": {[]phase{{9, pair(down, withoutQuorum, grant(4))}, {1, pair(down, grant(4))}, {1, pair(grant(4))}},
			[]string{"5 info down web", "15 warn up web"}},
		"it is back, and hears that it was silent": {
			[]phase{{1, pair(down, silent, func(s *api.Status) { s.Node = "n1" })}, {1, pair()}}, []string{"3 info down web", "6 info up web"}},
		"the majority was lost, and nobody knows since when": {[]phase{{9, pair(unknown, withoutQuorum)}, {9, pair(down)}, {1, pair(webIs("running", "n2"))}},
			[]string{"14 info down web", "23 info up web"}},
		"the last node shuts down": {[]phase{{2, pair(nodeIs(0, api.NodeLeaving), nodeIs(1, api.NodeLeft))}}, []string{"5 error deserted"}},
	} {
		var o Outages
		got := play(append([]phase{{5, pair()}}, c.phases...), func(s api.Status, now time.Time) []api.Notice {
			return o.Observe(&s, now, 2*time.Second)
		})
		if want := append([]string{"0 info up web"}, c.want...); !slices.Equal(got, want) {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
}
