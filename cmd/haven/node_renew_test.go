package main

import (
	"context"
	"errors"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cmd/haven/internal/clitest"
)

// renew announces the restart, unless the node is in maintenance. Before the cluster version has that request, it restarts
// the daemon in a maintenance of its own.
func TestRenew(t *testing.T) {
	for _, c := range []struct {
		name    string
		before  func(s *api.Status)
		refuses api.Verb
		fails   error
		next    error
		done    string // requests and the restart, in their order
		code    int
		says    string
	}{
		{name: "all is well", done: "renew restart"},
		{name: "a member has the previous version", before: func(s *api.Status) { s.ClusterVersion = api.PreviousVersion },
			done: "maintenance restart ready"},
		{name: "the new daemon does not join", before: func(s *api.Status) { s.Nodes[0].LeaseWaived = true }, done: "renew restart",
			code: 124, says: "has not joined the cluster"},
		{name: "in maintenance already", before: func(s *api.Status) { s.Nodes[0].Maintenance = true }, done: "restart",
			says: "havend has been restarted on n1"},
		{name: "a voter is away", before: func(s *api.Status) { s.Nodes[2].State = "offline" }, code: 75, says: "w1 is offline"},
		{name: "a voter is away, and the cluster is in maintenance", done: "restart", before: func(s *api.Status) {
			s.Nodes[2].State = "offline"
			s.Maintenance = true
		}},
		{name: "the next daemon would not start", next: errors.New("newer format"), code: 1, says: "newer format"},
		{name: "no quorum", refuses: api.RequestRenew, done: "renew", code: 106, says: "refused"},
		{name: "the new version does not start", fails: errors.New("exit status 1"), done: "renew restart", code: 1, says: "services keep running"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := clitest.Office()
			s.ClusterVersion = api.NewestVersion
			if c.before != nil {
				c.before(&s)
			}
			x := clitest.NewFixture(t, s)
			x.Next = c.next
			var done []string
			x.Daemon.RequestFunc = func(_ context.Context, req api.Request) (api.RequestResult, error) {
				done = append(done, string(req.Verb))
				if req.Node != "n1" || req.Group != "" {
					t.Errorf("order %+v is not about this node", req)
				}
				if req.Verb == c.refuses {
					return api.RequestResult{Code: 106, Text: "refused"}, nil
				}
				return api.RequestResult{Text: "done", Unchanged: true}, nil
			}
			x.Restart = func(context.Context) error {
				done = append(done, "restart")
				return c.fails
			}
			text, code := x.Haven(t, "node", "renew", "--timeout", "500ms")
			if code != c.code || strings.Join(done, " ") != c.done || !strings.Contains(text, c.says) {
				t.Errorf("did %q, exit code %d:\n%s", done, code, text)
			}
		})
	}
}
