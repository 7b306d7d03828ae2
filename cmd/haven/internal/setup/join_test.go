package setup

import (
	"context"
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/config/haventoml"
	"haven/control"
	"haven/control/controltest"
	"haven/control/server"
	"haven/test/support/golden"
)

// healthy returns the status of n1 in a cluster that has quorum, and runs one group.
func healthy() api.Status {
	return api.Status{
		Cluster: "office", Node: "n1", Coordinator: "n1", Quorum: true,
		Nodes: []api.NodeStatus{{Name: "n1", State: "online", Voter: true}},
		Groups: []api.GroupStatus{{Name: "web", State: api.GroupRunning, Owner: "n1",
			Resources: []api.ResourceStatus{{Name: "10.0.0.100", Agent: "IPaddr2", Node: "n1", State: "running"}}}},
	}
}

// invitingDaemon is a fake daemon that issues one fixed invitation.
type invitingDaemon struct{ *controltest.Daemon }

func (invitingDaemon) Invite(context.Context, string, bool) (control.Invitation, error) {
	return control.Invitation{Token: "K7", Address: "10.0.0.11", Until: controltest.Now.Add(time.Hour).UnixMilli()}, nil
}

func (invitingDaemon) Leave(context.Context, string) (api.RequestResult, error) {
	panic("no test leaves the cluster")
}

// serve starts a fake daemon with a status, and returns its socket.
func serve(t *testing.T, s api.Status) string {
	return controltest.Serve(t, invitingDaemon{controltest.New(s)}, server.NewJournal(100))
}

// TestJoinJSON pins the results of init, join and leave. It calls only their last steps, because
// the commands change the machine; e2e.TestInitJoinLeave runs them whole.
func TestJoinJSON(t *testing.T) {
	var out strings.Builder
	env := &cli.Env{Out: &out, Err: &out, JSON: true, Socket: serve(t, healthy())}
	out.WriteString("$ haven --json init\n")
	if err := invite(t.Context(), env, &JoinResult{Cluster: "office", Node: "n1", Changed: true}, false); err != nil {
		t.Fatal(err)
	}
	out.WriteString("$ haven --json join 10.0.0.11\n")
	printJoined(env, JoinResult{Cluster: "office", Node: "n2", Changed: true, Replaced: true}, false, "")
	out.WriteString("$ haven --json leave --force\n")
	printLeft(env, "office", "n2")
	golden.Run(t, "testdata/join.txt", func(*testing.T, string, string) string { return out.String() })
}

func TestOnlyAPairIsAdvisedToAddAWitness(t *testing.T) {
	for second, advised := range map[string]bool{`["10.0.0.12"]`: true, `{ addresses = ["10.0.0.12"], witness = true }`: false} {
		var out strings.Builder
		env := &cli.Env{Out: &out, Err: &out}
		printJoined(env, JoinResult{Cluster: "office", Node: "n2"}, false,
			"cluster = 'office'\n[nodes]\nn1 = ['10.0.0.11']\nn2 = "+second+"\n[groups]\nweb = 'n1 10.0.0.100'")
		if strings.Contains(out.String(), "haven invite --witness") != advised {
			t.Errorf("n2 = %s:\n%s", second, &out)
		}
	}
}

// If the last message of a join is lost, hasJoined asks the local daemon. The machine has
// joined only if the file it received is in force and it does not run alone.
func TestIsNode(t *testing.T) {
	file := haventoml.InitialFile("office", "n1", []string{"127.0.0.1"}, "")
	given, err := haventoml.Parse("", []byte(file))
	if err != nil {
		t.Fatal(err)
	}
	for _, x := range []struct {
		name   string
		change func(*api.Status)
		want   bool
	}{
		{"joined", func(*api.Status) {}, true},
		{"removed again, daemon still running", func(s *api.Status) { s.Digest = "before" }, false},
		{"not in force yet", func(s *api.Status) { s.Pending = given.Digest }, false},
		{"a cluster of its own", func(s *api.Status) { s.Alone = true }, false},
	} {
		s := healthy()
		s.Digest = given.Digest
		x.change(&s)
		env := &cli.Env{Socket: serve(t, s)}
		ctx, cancel := context.WithCancel(t.Context())
		cancel() // by ^C
		if got := hasJoined(ctx, env, file); got != x.want {
			t.Errorf("%s: %t", x.name, got)
		}
	}
}

// TestInitTellsOfATakenAddress: the cluster runs, so nothing else would show the mistake.
func TestInitTellsOfATakenAddress(t *testing.T) {
	const reason = "02:00:00:00:00:0c answers for it on eth0"
	for _, taken := range []bool{false, true} {
		s := healthy()
		if g := &s.Groups[0]; taken {
			g.State, g.Resources[0].Reason = api.GroupStopped, reason
		}
		var out strings.Builder
		env := &cli.Env{Out: &out, Socket: serve(t, s)}
		warnIfDown(t.Context(), env)
		if got := out.String(); strings.Contains(got, reason) != taken || (got != "") != taken {
			t.Errorf("taken %t: %q", taken, got)
		}
	}
}
