package main

import (
	"context"
	"errors"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cmd/haven/internal/clitest"
)

// renew restarts the daemon in maintenance. It then ends the maintenance, unless the node
// was in maintenance before.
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
		{name: "all is well", done: "maintenance restart ready"},
		{name: "in maintenance already", before: func(s *api.Status) { s.Nodes[0].Maintenance = true }, done: "restart",
			says: "havend has been restarted on n1"},
		{name: "a voter is away", before: func(s *api.Status) { s.Nodes[2].State = "offline" }, code: 75, says: "w1 is offline"},
		{name: "a voter is away, and the cluster is in maintenance", done: "restart", before: func(s *api.Status) {
			s.Nodes[2].State = "offline"
			s.Maintenance = true
		}},
		{name: "the next daemon would not start", next: errors.New("newer format"), code: 1, says: "newer format"},
		{name: "no quorum", refuses: api.RequestMaintenance, done: "maintenance", code: 106, says: "refused"},
		{name: "the new version does not start", fails: errors.New("exit status 1"), done: "maintenance restart", code: 1, says: "services keep running"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := clitest.Office()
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
			text, code := x.Haven(t, "node", "renew")
			if code != c.code || strings.Join(done, " ") != c.done || !strings.Contains(text, c.says) {
				t.Errorf("did %q, exit code %d:\n%s", done, code, text)
			}
		})
	}
}
