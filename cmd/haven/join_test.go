package main

import (
	"context"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/config/haventoml"
	"haven/control"
	"haven/control/controltest"
)

// inviting is a daemon that issues invitations. It panics if asked to leave the cluster.
type inviting struct{ *controltest.Daemon }

func (inviting) Invite(context.Context, string, bool) (control.Invitation, error) {
	return control.Invitation{Token: "K7", Address: "10.0.0.11", Until: now3am + 60*minute}, nil
}

func (inviting) Leave(context.Context, string) (api.OrderResult, error) {
	panic("leave was not confirmed")
}

func TestInvite(t *testing.T) {
	x := newFixture(t, office())
	if text, code := x.haven(t, "invite"); code == 0 || !strings.Contains(text, "does not support invitations") {
		t.Errorf("a daemon without invitations: exit code %d, %s", code, text)
	}
	x.socket = controltest.Serve(t, inviting{x.daemon}, x.journal)
	for _, c := range []struct{ args, want string }{
		{"invite", "on the next machine, before 04:00: haven join 10.0.0.11\ntoken: K7\n"},
		{"--json invite", `{"token":"K7","address":"10.0.0.11","until":1773460800000}` + "\n"},
	} {
		if text, code := x.haven(t, strings.Fields(c.args)...); code != 0 || text != c.want {
			t.Errorf("haven %s: exit code %d, %s", c.args, code, text)
		}
	}
	// Leaving needs a confirmation.
	if text, code := x.haven(t, "leave"); code != int(api.CodeUnsafe) || !strings.Contains(text, "n1 leaves the cluster office for good") {
		t.Errorf("leave without a terminal: exit code %d, %s", code, text)
	}
}

// TestJoinJSON pins the results of init, join and leave. It calls only their last steps, because
// the commands change the machine; e2e.TestInitJoinLeave runs them whole.
func TestJoinJSON(t *testing.T) {
	x := newFixture(t, office())
	var out strings.Builder
	env := &Env{Out: &out, Err: &out, JSON: true, socket: controltest.Serve(t, inviting{x.daemon}, x.journal)}
	out.WriteString("$ haven --json init\n")
	if err := invite(t.Context(), env, &joinResult{Cluster: "office", Node: "n1", Changed: true}, false); err != nil {
		t.Fatal(err)
	}
	out.WriteString("$ haven --json join 10.0.0.11\n")
	printJoined(env, joinResult{Cluster: "office", Node: "n2", Changed: true, Replaced: true}, "")
	out.WriteString("$ haven --json leave --force\n")
	printLeft(env, "office", "n2")
	golden(t, "join", out.String())
}

func TestOnlyAPairIsAdvisedToAddAWitness(t *testing.T) {
	for second, advised := range map[string]bool{`["10.0.0.12"]`: true, `{ addresses = ["10.0.0.12"], witness = true }`: false} {
		var out strings.Builder
		env := &Env{Out: &out, Err: &out}
		printJoined(env, joinResult{Cluster: "office", Node: "n2"},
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
		s := office()
		s.Digest = given.Digest
		x.change(&s)
		env := &Env{socket: newFixture(t, s).socket}
		ctx, cancel := context.WithCancel(t.Context())
		cancel() // by ^C
		if got := hasJoined(ctx, env, file); got != x.want {
			t.Errorf("%s: %t", x.name, got)
		}
	}
}

func TestUsualAddress(t *testing.T) {
	if got, err := defaultAddress("127.0.0.5/8"); err != nil || got[0] != "127.0.0.1" {
		t.Errorf("a service address in the network of this machine: %v, %v", got, err)
	}
	if got, err := defaultAddress("127.0.0.1/8"); err == nil && got[0] == "127.0.0.1" {
		t.Error("the service address itself is taken for this machine's own")
	}
}

func TestAddressElsewhere(t *testing.T) {
	for service, want := range map[string]bool{"127.0.0.100/8": false, "203.0.113.100/24": true} {
		if got := outsideNetworks(service); got != want {
			t.Errorf("%s: %t", service, got)
		}
	}
}

// TestInitRefusesWhatIsNoAddress: the word would become a resource of the group.
func TestInitRefusesWhatIsNoAddress(t *testing.T) {
	x := newFixture(t, office())
	for _, word := range []string{"n1", "10.0.0.300/24"} {
		if text, code := x.haven(t, "init", word); code != 64 || !strings.Contains(text, "is not an IP address") {
			t.Errorf("%s: exit code %d:\n%s", word, code, text)
		}
	}
}

// TestInitTellsOfATakenAddress: the cluster runs, so nothing else would show the mistake.
func TestInitTellsOfATakenAddress(t *testing.T) {
	const reason = "02:00:00:00:00:0c answers for it on eth0"
	for _, taken := range []bool{false, true} {
		s := office()
		if g := &s.Groups[0]; taken {
			g.State, g.Resources[0].Reason = api.GroupStopped, reason
		}
		var out strings.Builder
		env := &Env{Out: &out, socket: newFixture(t, s).socket}
		warnIfDown(t.Context(), env)
		if got := out.String(); strings.Contains(got, reason) != taken || (got != "") != taken {
			t.Errorf("taken %t: %q", taken, got)
		}
	}
}
