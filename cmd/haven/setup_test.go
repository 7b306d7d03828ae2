package main

import (
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cmd/haven/internal/clitest"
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

// TestInitRefusesWhatIsNoAddress: the word would become a resource of the group.
func TestInitRefusesWhatIsNoAddress(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	for _, word := range []string{"n1", "10.0.0.300/24"} {
		if text, code := x.Haven(t, "init", word); code != 64 || !strings.Contains(text, "is not an IP address") {
			t.Errorf("%s: exit code %d:\n%s", word, code, text)
		}
	}
}
