package setup_test

import (
	"context"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/clitest"
	"haven/cmd/haven/internal/setup"
	"haven/config/haventoml"
	"haven/control/controltest"
)

func TestInvite(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	x.Socket = controltest.Serve(t, clitest.InvitingDaemon{Daemon: x.Daemon}, x.Journal)
	for _, c := range []struct{ args, want string }{
		{"invite", "on the next machine, before 04:00: haven join 10.0.0.11\ntoken: K7\n"},
		{"--json invite", `{"token":"K7","address":"10.0.0.11","until":1773460800000}` + "\n"},
	} {
		if text, code := x.Haven(t, strings.Fields(c.args)...); code != 0 || text != c.want {
			t.Errorf("haven %s: exit code %d, %s", c.args, code, text)
		}
	}
	// Leaving needs a confirmation.
	if text, code := x.Haven(t, "leave"); code != int(api.CodeUnsafe) || !strings.Contains(text, "n1 will leave the cluster office permanently") {
		t.Errorf("leave without a terminal: exit code %d, %s", code, text)
	}
}

// TestJoinJSON pins the results of init, join and leave. It calls only their last steps, because
// the commands change the machine; e2e.TestInitJoinLeave runs them whole.
func TestJoinJSON(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	var out strings.Builder
	env := &cli.Env{Out: &out, Err: &out, JSON: true, Socket: controltest.Serve(t, clitest.InvitingDaemon{Daemon: x.Daemon}, x.Journal)}
	out.WriteString("$ haven --json init\n")
	if err := setup.Invite(t.Context(), env, &setup.JoinResult{Cluster: "office", Node: "n1", Changed: true}, false); err != nil {
		t.Fatal(err)
	}
	out.WriteString("$ haven --json join 10.0.0.11\n")
	setup.PrintJoined(env, setup.JoinResult{Cluster: "office", Node: "n2", Changed: true, Replaced: true}, false, "")
	out.WriteString("$ haven --json leave --force\n")
	setup.PrintLeft(env, "office", "n2")
	clitest.Golden(t, "join", out.String())
}

func TestOnlyAPairIsAdvisedToAddAWitness(t *testing.T) {
	for second, advised := range map[string]bool{`["10.0.0.12"]`: true, `{ addresses = ["10.0.0.12"], witness = true }`: false} {
		var out strings.Builder
		env := &cli.Env{Out: &out, Err: &out}
		setup.PrintJoined(env, setup.JoinResult{Cluster: "office", Node: "n2"}, false,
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
		s := clitest.Office()
		s.Digest = given.Digest
		x.change(&s)
		env := &cli.Env{Socket: clitest.NewFixture(t, s).Socket}
		ctx, cancel := context.WithCancel(t.Context())
		cancel() // by ^C
		if got := setup.HasJoined(ctx, env, file); got != x.want {
			t.Errorf("%s: %t", x.name, got)
		}
	}
}

// TestInitRefusesWhatIsNoAddress: the word would become a resource of the group.
func TestInitRefusesWhatIsNoAddress(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	for _, word := range []string{"n1", "10.0.0.300/24"} {
		if text, code := x.Haven(t, "init", word); code != 64 || !strings.Contains(text, "is not an IP address") {
			t.Errorf("%s: exit code %d:\n%s", word, code, text)
		}
	}
}

// TestInitTellsOfATakenAddress: the cluster runs, so nothing else would show the mistake.
func TestInitTellsOfATakenAddress(t *testing.T) {
	const reason = "02:00:00:00:00:0c answers for it on eth0"
	for _, taken := range []bool{false, true} {
		s := clitest.Office()
		if g := &s.Groups[0]; taken {
			g.State, g.Resources[0].Reason = api.GroupStopped, reason
		}
		var out strings.Builder
		env := &cli.Env{Out: &out, Socket: clitest.NewFixture(t, s).Socket}
		setup.WarnIfDown(t.Context(), env)
		if got := out.String(); strings.Contains(got, reason) != taken || (got != "") != taken {
			t.Errorf("taken %t: %q", taken, got)
		}
	}
}
