package alerts

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/director"
)

// log returns a notice from the cluster's log; local returns one from this node.
func log(kind api.NoticeKind, group, node, text string) api.Notice {
	return api.Notice{Level: "info", Kind: kind, Index: 7, Group: group, Node: node, Text: text, Timestamp: 1000}
}

func local(level api.NoticeLevel, kind api.NoticeKind, group, text string) api.Notice {
	return api.Notice{Level: level, Kind: kind, Group: group, Node: "n2", Text: text, Timestamp: 1000}
}

// ofPeer returns what this node has observed of another.
func ofPeer(level api.NoticeLevel, kind api.NoticeKind, peer string) api.Notice {
	n := local(level, kind, "", "any words")
	n.Peer = peer
	return n
}

// fence returns a notice from the log about the fencing of n1.
func fence(stage api.FenceStage) api.Notice {
	n := log(api.NoticeFencing, "", "n1", "any words")
	n.Fence = stage
	return n
}

func status(coordinator string, lost ...string) *api.Status {
	s := &api.Status{Node: "n2", Coordinator: coordinator, Quorum: coordinator != ""}
	for _, n := range []string{"n1", "n2", "n3"} {
		state := "online"
		if slices.Contains(lost, n) {
			state = "offline"
		}
		s.Nodes = append(s.Nodes, api.NodeStatus{Name: n, State: api.NodeState(state), Boot: "b-" + n, Voter: true})
	}
	return s
}

// short formats each event as "kind/what/level node". A recovery has "resolved" before its level.
func short(events []Event) string {
	var words []string
	for _, e := range events {
		level := string(e.Level)
		if e.Resolved {
			level = "resolved " + level
		}
		words = append(words, string(e.Kind)+"/"+e.What+"/"+level+" "+e.Node)
	}
	return strings.Join(words, ", ")
}

func TestNotices(t *testing.T) {
	error := func(n api.Notice) api.Notice { n.Level = "error"; return n }
	warn := func(n api.Notice) api.Notice { n.Level = "warn"; return n }
	for _, x := range []struct {
		name   string
		before []api.Notice
		notice api.Notice
		want   string // empty: no event
	}{
		{"a group starts for the first time", nil, log("grant", "web", "n1", "web starts on n1"), "group/starts/info n1"},
		{"a group starts again where it was", []api.Notice{log("grant", "web", "n1", "")},
			log("grant", "web", "n1", "web starts on n1"), "group/starts/info n1"},
		{"a group moves", []api.Notice{log("grant", "web", "n1", ""), log("release", "web", "n1", "")},
			log("grant", "web", "n2", "web starts on n2"), "group/moved/warn n2"},
		{"a resource fails", nil, error(log("failure", "web", "n1", "web/site: monitor failed")), "group/failed/error n1"},
		{"the local notice of a failure is ignored", nil, local("error", "failed", "web", "web/site: dead"), ""},
		{"a stop fails", nil, error(log("blocked", "web", "n1", "web/site cannot be stopped")), "group/blocked/error n1"},
		{"a soft complaint", nil, local("warn", "soft", "web", "web/db: slow"), "group/soft/warn n2"},
		{"a node is lost", nil, ofPeer("error", "silent", "n1"), "node/lost/error n1"},
		{"a lost node answers", []api.Notice{ofPeer("error", "silent", "n1")}, ofPeer("info", "returned", "n1"), "node/back/resolved error n1"},
		{"a lost node reboots", []api.Notice{ofPeer("error", "silent", "n1")}, log("in", "", "n1", "n1 has joined"), "node/back/resolved error n1"},
		{"a return is reported once", []api.Notice{ofPeer("error", "silent", "n1"), ofPeer("info", "returned", "n1")},
			log("in", "", "n1", "n1 has joined"), "node/joined/info n1"},
		{"a node says goodbye", nil, log("out", "", "n1", "n1 said goodbye"), "node/left/info n1"},
		{"a late beat", nil, ofPeer("warn", "late", "n3"), "node/late/info n3"},
		{"this node is alone", nil, local("error", "lapse", "", "no contact"), "quorum/lost/error n2"},
		{"contact is regained", []api.Notice{local("error", "lapse", "", "no contact")},
			local("info", "contact", "", "in contact"), "quorum/regained/resolved error n2"},
		{"a daemon finds its cluster", nil, local("info", "contact", "", "in contact"), "quorum/contact/info n2"},
		{"fencing is decided", nil, warn(fence(api.FenceDecided)), "fencing/decided/info n1"},
		{"fencing starts", nil, local("warn", "fencing", "", "fencing n1: silent"), "fencing/fencing/warn n2"},
		{"fencing succeeds", nil, warn(fence(api.FenceSucceeded)), "fencing/fenced/warn n1"},
		{"fencing fails", nil, error(fence(api.FenceFailed)), "fencing/failed/error n1"},
		{"a device does not work", nil, local("error", "fencing", "", "fence device pdu does not work from here"), "fencing/failed/error n2"},
		{"an order", nil, log("order", "web", "n2", "move web to n2"), "order/order/info n2"},
		{"a configuration", nil, log("activate", "", "", "configuration abc is in force"), "configuration/activate/info "},
		{"a director sends its own events", nil, local("error", "server-down", "web", "10.0.0.21:80 is down"), ""},
		{"check events come from the status", nil, local("warn", "check", "", "check haproxy fails"), ""},
		{"a fence device works again", nil, local("info", "fencing", "", "x"), "fencing/fencing/resolved error n2"},
		{"fencing succeeds at last", []api.Notice{error(fence(api.FenceFailed))}, warn(fence(api.FenceSucceeded)), "fencing/fenced/resolved error n1"},
		{"a group runs", nil, local("info", "up", "web", "x"), "group/up/info n2"},
		{"a long downtime ends", nil, local("warn", "up", "web", "x"), "group/outage/resolved warn n2"},
		{"a failed group runs again", []api.Notice{log("grant", "web", "n2", ""), error(log("failure", "web", "n2", ""))},
			local("info", "up", "web", "x"), "group/up/resolved error n2"},
		{"a stop succeeds at last", nil, warn(log("unblocked", "web", "n1", "x")), "group/unblocked/resolved error n1"},
		{"a replica is in sync again", nil, local("warn", "in-sync", "db", "x"), "group/in-sync/resolved warn n2"},
		{"a disk fails", nil, local("error", "disk", "", "x"), "node/disk/error n2"},
		{"a disk is almost full", nil, local("warn", "disk-low", "", "x"), "node/disk-low/warn n2"},
		{"a disk works again", nil, local("warn", "disk", "", "x"), "node/disk/resolved error n2"},
		{"an executable is back", nil, local("info", "lacks", "web", "x"), "group/lacks/resolved warn n2"},
		{"an unknown kind of notice", nil, local("warn", "tomorrow", "", "something"), "node/tomorrow/warn n2"},
	} {
		t.Run(x.name, func(t *testing.T) {
			s := NewNotices("n2", func(string, string, string) {})
			s.FromStatus(status("n2"))
			var away []string
			for _, n := range x.before {
				s.FromNotice(n)
				switch n.Kind {
				case "silent":
					away = []string{"n1"}
				case "returned":
					away = nil
				}
			}
			s.FromStatus(status("n2", away...))
			events := append(s.FromNotice(x.notice), s.FromStatus(status("n2", away...))...)
			if got := short(events); got != x.want {
				t.Errorf("got %q, want %q", got, x.want)
			}
			for _, e := range events {
				if e.Text != x.notice.Text || e.At.UnixMilli() != 1000 || !slices.Contains(config.AlertKinds, e.Kind) {
					t.Errorf("%+v", e)
				}
			}
		})
	}
}

// Every node gets the log's notices, but only the coordinator reports them. If there is no
// coordinator, the next one does.
func TestOnlyTheCoordinatorReports(t *testing.T) {
	moved := 0
	s := NewNotices("n2", func(_, _, to string) {
		if to != "" {
			moved++
		}
	})
	grant := func(node string) api.Notice { return log("grant", "web", node, "web goes to "+node) }
	told := func(status *api.Status) string { return short(s.FromStatus(status)) }
	s.FromNotice(grant("n1"))
	if got := told(status("n1")); got != "" {
		t.Errorf("reported by a node that is not the coordinator: %v", got)
	}
	s.FromNotice(grant("n2"))
	if got := told(status("")); got != "" {
		t.Errorf("reported without a coordinator: %v", got)
	}
	if got := told(status("n2")); got != "group/moved/warn n2" {
		t.Errorf("the next coordinator reported %q", got)
	}
	if got := told(status("n2")); got != "" {
		t.Errorf("reported twice: %v", got)
	}
	s.FromNotice(grant("n1"))
	if got := told(status("")); got != "group/moved/warn n1" {
		t.Errorf("the outgoing coordinator reported %q", got)
	}
	s.FromNotice(grant("n3"))
	if got := told(status("")) + told(status("n3")) + told(status("n2")); got != "" {
		t.Errorf("repeated another coordinator's report: %v", got)
	}
	if moved != 3 {
		t.Errorf("%d moves counted", moved)
	}
}

func TestReplayedNoticesAreNotReported(t *testing.T) {
	s := NewNotices("n2", func(string, string, string) { t.Error("counted as a move") })
	for _, n := range []string{"n1", "n3"} {
		g := log("grant", "web", n, "web goes to "+n)
		g.Replayed = true
		s.FromNotice(g)
		if got := s.FromStatus(status("n2")); len(got) > 0 {
			t.Errorf("a replayed notice was reported: %v", short(got))
		}
	}
	s.FromNotice(log("grant", "web", "n3", "web starts on n3"))
	if got := short(s.FromStatus(status("n2"))); got != "group/starts/info n3" {
		t.Errorf("got %q", got)
	}
}

// A new coordinator learns owners and lost nodes from the status if it missed the notices.
func TestNewCoordinatorUsesTheStatus(t *testing.T) {
	s := NewNotices("n2", func(string, string, string) {})
	st := status("n1", "n3")
	st.Groups = []api.GroupStatus{{Name: "web", Owner: "n1"}}
	s.FromStatus(st)
	s.FromNotice(log("in", "", "n3", "n3 has joined"))
	if got := short(s.FromStatus(status("n2"))); got != "node/back/resolved error n3" {
		t.Errorf("got %q", got)
	}
	s.FromNotice(log("grant", "web", "n2", "web goes to n2"))
	if got := short(s.FromStatus(status("n2"))); got != "group/moved/warn n2" {
		t.Errorf("got %q", got)
	}
	// A node that has never joined does not count as lost.
	s = NewNotices("n2", func(string, string, string) {})
	st = status("n1", "n3")
	st.Nodes[2].Boot = ""
	s.FromStatus(st)
	s.FromNotice(log("in", "", "n3", "n3 has joined"))
	if got := short(s.FromStatus(status("n2"))); got != "node/joined/info n3" {
		t.Errorf("got %q", got)
	}
}

func TestDirectors(t *testing.T) {
	www := config.Virtual{Protocol: "tcp", Address: netip.MustParseAddrPort("10.0.0.100:80")}
	event := func(kind director.EventKind, level config.AlertLevel) director.Event {
		return director.Event{
			Kind: kind, Level: level, Active: true, Group: "web", Resource: "ipvs::www", Director: "www", Virtual: www,
			Server: netip.MustParseAddrPort("10.0.0.21:80"), Text: string(kind),
		}
	}
	down, up := FromDirector(event(director.EventServerDown, "error"), "n1"), FromDirector(event(director.EventServerUp, "info"), "n1")
	if got := short([]Event{down, up}); got != "server/down/error n1, server/up/resolved warn n1" {
		t.Errorf("got %q", got)
	}
	if down.Condition != up.Condition || down.Resolved || !up.Resolved || !strings.HasPrefix(down.Condition, DirectorPrefix("web")) {
		t.Errorf("%q %v, %q %v", down.Condition, down.Resolved, up.Condition, up.Resolved)
	}
	if down.Fields["server"] != "10.0.0.21:80" || down.Fields["virtual"] != "tcp 10.0.0.100:80" || down.Fields["director"] != "www" {
		t.Errorf("%v", down.Fields)
	}
	pairs := [][2]director.EventKind{
		{director.EventQuorumDown, director.EventQuorumUp}, {director.EventFallbackIn, director.EventFallbackOut},
		{director.EventTrouble, director.EventRecovered},
	}
	names := map[string]bool{down.Condition: true}
	for _, p := range pairs {
		a, b := FromDirector(event(p[0], "warn"), "n1"), FromDirector(event(p[1], "info"), "n1")
		if a.Kind != config.AlertDirector || a.Condition != b.Condition || a.Resolved || !b.Resolved || names[a.Condition] || b.Level != config.AlertWarn {
			t.Errorf("%+v, %+v", a, b)
		}
		names[a.Condition] = true
	}
	if e := FromDirector(event(director.EventDrifted, "warn"), "n1"); e.Condition != "" || e.Kind != config.AlertDirector {
		t.Errorf("%+v", e)
	}
}

// A node that releases a group stops repeating the alerts about the group's real servers.
func TestAGroupGoesAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newRecordingAlerter(t, config.Alert{Name: "ops", Level: config.AlertWarn, Repeat: time.Minute})
		s := NewNotices("n2", func(group, from, to string) {
			if from == "n2" {
				x.Forget(DirectorPrefix(group))
			}
		})
		s.FromNotice(log("grant", "web", "n2", ""))
		x.Send(Event{Kind: config.AlertServer, What: "down", Level: config.AlertError, Text: "down", Condition: DirectorPrefix("web") + "s"})
		s.FromNotice(log("release", "web", "n2", ""))
		time.Sleep(10 * time.Minute)
		if got := x.texts("ops"); !slices.Equal(got, []string{"down"}) {
			t.Errorf("reported %q", got)
		}
		x.Close(t.Context())
	})
}

// If two copies were both written, data may be lost, so the operator gets an alert. The
// routine notice of the same kind stays below the level warn.
func TestBothCopiesWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newRecordingAlerter(t, config.Alert{Name: "ops", Level: config.AlertWarn, Events: []config.AlertKind{config.AlertGroup}})
		defer x.Close(t.Context())
		s := NewNotices("n2", func(string, string, string) {})
		both := log("newest", "db", "n1", "n2 and n1 have both written db/data")
		both.Level = "warn"
		s.FromNotice(log("newest", "db", "n1", "n1 alone has the newest data"))
		s.FromNotice(both)
		events := s.FromStatus(status("n2"))
		if got := short(events); got != "group/newest/info n1, group/newest/warn n1" {
			t.Errorf("got %q", got)
		}
		for _, e := range events {
			x.Send(e)
		}
		synctest.Wait()
		if got := x.texts("ops"); !slices.Equal(got, []string{both.Text}) {
			t.Errorf("reported %q", got)
		}
	})
}

// The coordinator reports a problem that all nodes see. Any other problem is reported by the node that has it.
func TestOneNodeReportsAProblem(t *testing.T) {
	s := NewNotices("n2", func(string, string, string) {})
	sent := func(coordinator string, kind api.NoticeKind, peer string) bool {
		s.FromStatus(&api.Status{Coordinator: coordinator})
		return len(s.FromNotice(api.Notice{Kind: kind, Level: api.LevelWarn, Node: "n2", Peer: peer})) == 1
	}
	if sent("n1", api.NoticeProblem, "w1") || sent("n1", api.NoticeResolved, "w1") {
		t.Error("a follower reports what the coordinator sees too")
	}
	if !sent("n1", api.NoticeProblem, "") {
		t.Error("a follower does not report a problem of its own")
	}
	if !sent("n2", api.NoticeProblem, "w1") || !sent("n1", api.NoticeResolved, "w1") {
		t.Error("the coordinator does not report a problem and, after an election, its end")
	}
}

// A pager hears of the end of a critical problem, even if the node that reported it is gone.
func TestNewCoordinatorResolvesAtTheProblemsLevel(t *testing.T) {
	s := NewNotices("n2", nil)
	s.FromStatus(status("n1"))
	s.FromNotice(local("error", api.NoticeProblem, "web", ""))
	s.FromNotice(local("warn", api.NoticeProblem, "web", ""))
	s.FromStatus(status("n2"))
	if got := short(s.FromNotice(local("warn", api.NoticeResolved, "web", ""))); got != "group/resolved/resolved error n2" {
		t.Errorf("got %q", got)
	}
}

// The problem of many groups is one alert, which ends with the last of them.
func TestProblemOfManyGroups(t *testing.T) {
	s := NewNotices("n1", nil)
	begun := s.FromNotice(api.Notice{Kind: api.NoticeProblem, Group: "a", Others: "b c", Text: "a is down"})
	if len(begun) != 1 || begun[0].Fields["count"] != "3" {
		t.Fatalf("got %+v", begun)
	}
	for _, group := range []string{"a", "c", "b"} {
		got := s.FromNotice(api.Notice{Kind: api.NoticeResolved, Group: group})
		if last := group == "b"; last != (len(got) == 1) || last && (!got[0].Resolved || got[0].Condition != begun[0].Condition) {
			t.Errorf("after %s: %+v", group, got)
		}
	}
}

// Every node sees what happens to a database, and the coordinator reports it.
func TestDatabaseEventsAreSentOnce(t *testing.T) {
	for node, want := range map[string]int{"n1": 1, "n2": 0} {
		s := NewNotices(node, nil)
		s.FromStatus(&api.Status{Coordinator: "n1", Quorum: true})
		got := s.FromNotice(api.Notice{Kind: api.NoticePrimaryAlone, Level: api.LevelWarn, Group: "db", Node: "n2"})
		if len(got) != want || want == 1 && (got[0].Kind != config.AlertGroup || got[0].What != "primary-alone") {
			t.Errorf("%s sends %+v", node, got)
		}
	}
}
