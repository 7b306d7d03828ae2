package renewal

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/control/controltest"
)

// office returns the status on n1 of a cluster whose group runs on n2.
func office() api.Status {
	return api.Status{
		Node: "n1", Quorum: true, FailureTolerance: 1,
		Nodes: []api.NodeStatus{
			{Name: "n1", State: api.NodeOnline, Voter: true},
			{Name: "n2", State: api.NodeOnline, Voter: true},
			{Name: "w1", State: api.NodeOnline, Voter: true, Witness: true},
		},
		Groups: []api.GroupStatus{{Name: "web", Wanted: true, State: api.GroupRunning, Owner: "n2"}},
	}
}

func TestDisturbedNodes(t *testing.T) {
	lose := func(s *api.Status, node int) {
		s.Nodes[node].State = api.NodeOffline
		s.FailureTolerance = 0
	}
	for _, c := range []struct {
		name   string
		change func(*api.Status)
		want   string
	}{
		{"all is well", func(*api.Status) {}, "n1"},
		{"the operator's maintenance of the node", func(s *api.Status) { s.Nodes[0].Maintenance = true }, ""},
		{"the operator's maintenance of the cluster", func(s *api.Status) { s.Maintenance = true }, ""},
		{"no quorum", func(s *api.Status) { s.Quorum = false }, ""},
		{"the witness is absent", func(s *api.Status) { lose(s, 2) }, "n1 n2"},
		{"the owner is absent, and must fail over", func(s *api.Status) { lose(s, 1) }, "n1"},
		{"a voter is absent that the quorum can spare", func(s *api.Status) { s.Nodes[2].State = api.NodeOffline }, "n1"},
		{"two nodes", func(s *api.Status) {
			s.Nodes = s.Nodes[:2]
			s.FailureTolerance = 0
		}, "n1"},
	} {
		s := office()
		c.change(&s)
		if got := strings.Join(disturbedNodes(s), " "); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestShutdownStopsGroups(t *testing.T) {
	s := office()
	if ShutdownStopsGroups(&s) {
		t.Error("the group of another node would stop")
	}
	s.Node = "n2"
	if !ShutdownStopsGroups(&s) {
		t.Error("the owner's group would not stop")
	}
	s.Nodes[1].Maintenance = true
	if ShutdownStopsGroups(&s) {
		t.Error("a group would stop in maintenance")
	}
}

// A new daemon refuses requests until it has found the coordinator.
func TestEndOutlastsRefusals(t *testing.T) {
	daemon := controltest.New(office())
	codes := []api.Code{api.CodeNoQuorum, api.CodeAgain, api.CodeOK, api.CodeOK}
	requests := make(chan string, len(codes))
	daemon.RequestFunc = func(_ context.Context, req api.Request) (api.RequestResult, error) {
		code := codes[len(requests)]
		requests <- string(req.Verb) + " " + req.Node
		return api.RequestResult{Code: code}, nil
	}
	m := newMaintenance(controltest.Serve(t, daemon, nil), slog.New(slog.DiscardHandler))
	defer m.client.Close()
	m.nodes = []string{"n1", "n2"}

	retries := 0
	if err := m.end(t.Context(), func() { retries++ }); err != nil || retries != 2 {
		t.Fatalf("got %v after %d retries", err, retries)
	}
	got := []string{<-requests, <-requests, <-requests, <-requests}
	if want := []string{"ready n1", "ready n1", "ready n1", "ready n2"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
