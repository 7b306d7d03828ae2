package alerts

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"haven/cluster/api"
	"haven/config"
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

// What an operator has requested, and the steps of an incident, are info. Conditions are left to the tracker.
func TestNotices(t *testing.T) {
	outage := log(api.NoticeOutage, "", "", "any words")
	outage.Level = api.LevelError
	failure := log(api.NoticeFailure, "web", "n1", "any words")
	failure.Level = api.LevelError
	for _, c := range []struct {
		notice api.Notice
		want   string
	}{
		{log(api.NoticeGrant, "web", "n1", "any words"), "group/starts/info n1"},
		{log(api.NoticeRequest, "", "n1", "any words"), "order/order/info n1"},
		{log(api.NoticeAcknowledged, "", "", "any words"), "order/acknowledged/info "},
		{log(api.NoticeIn, "", "n1", "any words"), "node/joined/info n1"},
		{failure, "group/failed/info n1"},
		{outage, "group/outage/error "},
		{fence(api.FenceSucceeded), "fencing/fenced/info n1"},
		{fence(api.FenceFailed), ""},
		{ofPeer(api.LevelWarn, api.NoticeLate, "n1"), "node/late/info n1"},
		{ofPeer(api.LevelError, api.NoticeSilent, "n1"), ""},
		{local(api.LevelError, api.NoticeDisk, "", "any words"), ""},
		{local(api.LevelWarn, api.NoticeUp, "web", "any words"), "group/up/info n2"},
		{local(api.LevelWarn, api.NoticeKeptAside, "db", "any words"), "group/kept-aside/warn n2"},
		{local(api.LevelError, api.NoticeFatal, "", "any words"), "node/fatal/error n2"},
	} {
		s := NewNotices("n2")
		s.FromStatus(status("n2"))
		if got := short(append(s.FromNotice(c.notice), s.FromStatus(status("n2"))...)); got != c.want {
			t.Errorf("%s: got %q, want %q", c.notice.Kind, got, c.want)
		}
	}
}

// Every node gets the log's notices, but only the coordinator reports them. If there is no
// coordinator, the next one does.
func TestOnlyTheCoordinatorReports(t *testing.T) {
	s := NewNotices("n2")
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
	if got := told(status("n2")); got != "group/moved/info n2" {
		t.Errorf("the next coordinator reported %q", got)
	}
	if got := told(status("n2")); got != "" {
		t.Errorf("reported twice: %v", got)
	}
	s.FromNotice(grant("n1"))
	if got := told(status("")); got != "group/moved/info n1" {
		t.Errorf("the outgoing coordinator reported %q", got)
	}
	s.FromNotice(grant("n3"))
	if got := told(status("")) + told(status("n3")) + told(status("n2")); got != "" {
		t.Errorf("repeated another coordinator's report: %v", got)
	}
}

func TestReplayedNoticesAreNotReported(t *testing.T) {
	s := NewNotices("n2")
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

// A new coordinator learns the owners from the status if it missed the notices.
func TestNewCoordinatorUsesTheStatus(t *testing.T) {
	s := NewNotices("n2")
	st := status("n1", "n3")
	st.Groups = []api.GroupStatus{{Name: "web", Owner: "n1"}}
	s.FromStatus(st)
	s.FromNotice(log("grant", "web", "n2", "web goes to n2"))
	if got := short(s.FromStatus(status("n2"))); got != "group/moved/info n2" {
		t.Errorf("got %q", got)
	}
}

// If two copies were both written, data may be lost, so the operator gets an alert. The
// routine notice of the same kind stays below the level warn.
func TestBothCopiesWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newRecordingAlerter(t, config.Alert{Name: "ops", Level: config.AlertWarn, Events: []config.AlertKind{config.AlertGroup}})
		defer x.Close(t.Context())
		s := NewNotices("n2")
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

// Every node sees what happens to a database, and the coordinator reports it.
func TestDatabaseEventsAreSentOnce(t *testing.T) {
	for node, want := range map[string]int{"n1": 1, "n2": 0} {
		s := NewNotices(node)
		s.FromStatus(&api.Status{Coordinator: "n1", Quorum: true})
		got := s.FromNotice(api.Notice{Kind: api.NoticeKeptAside, Level: api.LevelWarn, Group: "db", Node: "n2"})
		if len(got) != want || want == 1 && (got[0].Kind != config.AlertGroup || got[0].What != "kept-aside") {
			t.Errorf("%s sends %+v", node, got)
		}
	}
}
