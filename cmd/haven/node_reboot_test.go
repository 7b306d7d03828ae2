package main

import (
	"context"
	"errors"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cmd/haven/internal/clitest"
	"haven/problem"
)

// moveAll puts every group of n1 on n2, in that state.
func moveAll(s *api.Status, state string) {
	for i := range s.Groups {
		if g := &s.Groups[i]; g.Owner == "n1" {
			clitest.SetGroupState(g, state, "n2")
		}
	}
}

func TestReboot(t *testing.T) {
	risk := problem.Problem{
		Code: api.ProblemStartFailed, Group: "db", Node: "n2", Level: problem.Warn,
		Headline: "the last start on n2 failed",
	}
	atRisk := func(s *api.Status) {
		g := clitest.Group(s, "db")
		g.Takeover = "n2"
		g.Risks = []problem.Problem{risk}
	}
	for _, c := range []struct {
		name     string
		args     string
		before   func(s *api.Status)
		after    func(s *api.Status) // the turn has begun
		refusals int
		stops    bool // a group has no other node
		fails    error
		done     string // requests and the machine's reboot, in their order
		code     api.Code
		says     string
	}{
		{name: "all is well", done: "reboot systemctl", says: "n1 is rebooting"},
		{name: "another node was faster", refusals: 2, done: "reboot reboot reboot systemctl", says: "waiting: n2 is rebooting"},
		{
			name: "it is needed", args: "--timeout 4s", before: func(s *api.Status) { s.Nodes[0].Needed = "n2 is resyncing" },
			code: api.CodeTimeout, says: "timed out after 4s: n2 is resyncing",
		},
		{name: "a warning", args: "--timeout 4s", before: atRisk, code: api.CodeTimeout, says: "haven problem ack start-failed db n2 --reason"},
		{
			name: "an acknowledged warning", done: "reboot systemctl",
			before: func(s *api.Status) {
				atRisk(s)
				s.Acknowledgements = []api.Acknowledgement{{Key: risk.Key(), Level: risk.Level}}
			},
		},
		{
			name: "the quorum is at stake after the moves", args: "--timeout 5s",
			after: func(s *api.Status) { s.Nodes[0].Needed = "would lose quorum" },
			done:  "reboot cancel-reboot", code: api.CodeTimeout, says: "the reboot of n1 is canceled",
		},
		{
			name: "another command cancels it", after: func(s *api.Status) { s.Nodes[0].Rebooting = false },
			done: "reboot cancel-reboot", code: api.CodeError, says: "another command",
		},
		{
			name: "the other node is lost during the moves",
			after: func(s *api.Status) {
				clitest.SetUnplaced(clitest.Group(s, "db"), api.Reason{Node: "n2", Code: "silent", Text: "no heartbeat"})
			},
			done: "reboot cancel-reboot", code: api.CodeUnsatisfied, says: "db",
		},
		{name: "systemd refuses", fails: errors.New("denied"), done: "reboot systemctl cancel-reboot", code: api.CodeError, says: "denied"},
		{name: "a group has no other node", stops: true, code: api.CodeUnsafe, says: "--yes"},
		{name: "that is accepted", args: "--yes", stops: true, done: "reboot systemctl"},
		{name: "another node", args: "n2", code: api.CodeUsage, says: "run haven node reboot on n2"},
		{
			name: "cancel", args: "--cancel n2", before: func(s *api.Status) { s.Nodes[1].Rebooting = true },
			done: "cancel-reboot", says: "the reboot of n2 is canceled",
		},
		{name: "nothing to cancel", args: "--cancel n2", says: "nothing is canceled"},
		{name: "a witness gives no order", before: func(s *api.Status) { s.Node = "w1" }, done: "systemctl"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := clitest.Office()
			if c.before != nil {
				c.before(&s)
			}
			x := clitest.NewFixture(t, s)
			x.Daemon.DryRunFunc = func([]api.Command) api.RequestResult {
				changes := []api.Transition{{Group: "db", What: api.TransitionMove, From: "n1", To: "n2"}}
				if c.stops {
					changes = append(changes, api.Transition{Group: "local", What: api.TransitionStop, From: "n1"})
				}
				return api.RequestResult{Changes: changes}
			}
			steps := make(chan string, 10)
			x.Daemon.RequestFunc = func(_ context.Context, req api.Request) (api.RequestResult, error) {
				steps <- string(req.Verb)
				if len(steps) <= c.refusals {
					return api.RequestResult{Code: api.CodeAgain, Text: api.RebootingText("n2")}, nil
				}
				next := clitest.Office()
				if req.Verb == api.RequestReboot {
					next.Nodes[0].State = api.NodeStandby
					next.Nodes[0].Rebooting = true
					moveAll(&next, "running")
					if c.after != nil {
						c.after(&next)
					}
				}
				x.Daemon.Set(next)
				return api.RequestResult{Text: "done", Index: next.Index}, nil
			}
			x.Reboot = func(context.Context) error {
				steps <- "systemctl"
				return c.fails
			}

			text, code := x.Haven(t, strings.Fields("node reboot "+c.args)...)
			var done []string
			for len(steps) > 0 {
				done = append(done, <-steps)
			}
			if api.Code(code) != c.code || strings.Join(done, " ") != c.done || !strings.Contains(text, c.says) {
				t.Errorf("did %q, exit code %d:\n%s", done, code, text)
			}
		})
	}
}
