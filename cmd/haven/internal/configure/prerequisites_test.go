package configure

import (
	"bytes"
	"testing"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/config"
	"haven/control"
	"haven/control/controltest"
	"haven/control/server"
)

// awaitPrerequisites waits until every node has checked the groups' requirements.
func TestLacks(t *testing.T) {
	uninspected := api.Status{Groups: []api.GroupStatus{{Name: "web", Uninspected: []string{"n2", "n1"}}}}
	inspected := api.Status{Groups: []api.GroupStatus{{Name: "web", Why: []api.Reason{{Code: "lacks", Text: "ngnix is missing"}}}}}
	daemon := controltest.New(uninspected)
	client := control.Dial(controltest.Serve(t, daemon, server.NewJournal(100)))
	defer client.Close()
	go func() {
		<-daemon.Read()
		daemon.Set(inspected)
	}()
	var out bytes.Buffer
	got := awaitPrerequisites(t.Context(), &cli.Env{Out: &out}, client, uninspected, []config.Change{{Group: "web"}})
	if len(got) != 1 || got[0].Headline != "ngnix is missing" || out.String() != "waiting for n1, n2 to check the groups' requirements\n" {
		t.Errorf("%+v\n%s", got, out.String())
	}
}
