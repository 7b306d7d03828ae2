package main

import (
	"context"
	"strings"
	"testing"

	"haven/agents/standard"
	"haven/cluster/api"
	"haven/cmd/haven/internal/clitest"
	"haven/control"
	"haven/convert/pacemaker"
)

// The cluster leaves a merged group on the node of the part whose name it has. Of two groups that must be apart, the later one moves.
func TestColocationMovesTheDependent(t *testing.T) {
	apartOnN1 := map[string]string{"app": "n1", "db": "n1"}
	dbOnN2 := map[string]string{"app": "n1", "prod": "n1", "db": "n2", "data": "n2"}
	for _, test := range []struct {
		groups, operands string
		owners           map[string]string
		text, final      string
	}{
		{"app = 'n1 app'\ndb = 'n1 db'\nlast = {line = 'n1 x', after = ['app']}", "add app with db", dbOnN2, `db = "n1 db app"`, ""},
		{"app = 'n1 app'\ndb = {line = 'n1 db', after = ['app']}", "add app with db", dbOnN2, `db = "n1 app db"`, ""},
		{"prod = 'n1 app'\ndata = {line = 'n1 db', after = ['prod']}", "add prod with data", dbOnN2, `data = "n1 app db"`, ""},
		{"prod = 'n1 app'\ndb = 'n1 db'", "add prod with db", dbOnN2, `db = "n1 db app"`, `prod = "n1 db app"`},
		{"prod = 'n1 app web'\ndb = 'n1 db'", "add prod with db", dbOnN2, `db = "n1 db app web"`, `prod = "n1 db app web"`},
		{"prod = 'n1 app'\ndb = 'n1 db'", "add prod with db", nil, `prod = "n1 db app"`, ""},
		{"app = {line = 'n1 app', preference = 50, auto_failback = true}\ndb = 'n2 db'", "add app with db", dbOnN2, `db = "n2 db app"`, ""},
		{"db = 'n1 db'\napp = 'n1 app'", "add app with db -INFINITY", apartOnN1, `apart = ["db"]`, ""},
		{"app = 'n1 app'\ndb = 'n1 db'", "add app with db -INFINITY", apartOnN1, `nodes = ["n2"]`, `app = { line = 'n1 app', apart = ["db"] }`},
	} {
		made, err := pacemaker.Define(pair+test.groups+"\n", "colocation", strings.Fields(test.operands), standard.New(standard.Options{}), test.owners)
		if err != nil || !strings.Contains(made.Text, test.text) || !strings.Contains(made.Final, test.final) || (made.Final == "") != (test.final == "") {
			t.Errorf("%s\n%s gives %v\n%s\nand then\n%s", test.groups, test.operands, err, made.Text, made.Final)
		}
	}
}

// officeWith returns the sample cluster with that file, and a daemon that predicts these changes.
func officeWith(t *testing.T, s api.Status, text string, changes ...api.Transition) *clitest.Fixture {
	x := clitest.NewFixture(t, s)
	x.Daemon.ConfigurationFunc = func(context.Context) (control.Configuration, error) { return control.Configuration{Text: text}, nil }
	x.Daemon.ApplyFunc = func(_ context.Context, _ string, r control.ApplyRequest) (control.Applied, error) {
		if !r.DryRun {
			t.Errorf("a file was applied:\n%s", r.Text)
		}
		return control.Applied{Changes: changes, Changed: true}, nil
	}
	return x
}

func TestColocationNeverMovesTheOther(t *testing.T) {
	move := api.Transition{Group: "db", What: api.TransitionMove, From: "n1", To: "n2", Stops: []string{"mysql"}, Starts: []string{"mysql", "nginx"}}
	x := officeWith(t, clitest.Office(), pair+"web = 'n1 nginx'\ndb = 'n1 mysql'\n", move)
	text, code := x.Haven(t, "constraint", "colocation", "add", "web", "with", "db", "--yes")
	if code != int(api.CodeUnsafe) || !strings.Contains(text, "would take mysql off n1") {
		t.Errorf("exit code %d: %s", code, text)
	}
}

// The cluster carries overrides through a rename or a split, but a merged group cannot have those of both parts.
func TestOverrideRefusesOnlyAMerge(t *testing.T) {
	for command, wantRefusal := range map[string]bool{
		"configure rename web www":      false,
		"resource ungroup web":          false,
		"resource group add db nginx":   true,
		"configure group all web db":    true,
		"resource group remove web php": false,
	} {
		s := clitest.Office()
		clitest.Group(&s, "web").Maintenance = true
		x := officeWith(t, s, pair+"web = 'n1 nginx php'\ndb = 'n1 mysql'\n")
		text, code := x.Haven(t, append(strings.Fields(command), "--dry-run")...)
		if refused := strings.Contains(text, "would drop that override"); refused != wantRefusal || !refused && code != 0 {
			t.Errorf("%s: exit code %d: %s", command, code, text)
		}
	}
}

func TestRefusalsOfTutorials(t *testing.T) {
	clitest.Golden(t, "refusals", officeWith(t, clitest.Office(), pair).Show(t,
		"resource create data ocf:linbit:drbd drbd_resource=r0",
		"configure primitive fs Filesystem params device=/dev/drbd0 directory=/srv fstype=ext4",
		"resource create fs Filesystem device=/dev/sdb directory=/srv fstype=ext4",
		"configure modgroup nfs add postfix",
	))
}

func TestClonesAreShown(t *testing.T) {
	s := clitest.Office()
	s.Checks = []api.CheckStatus{
		{Name: "haproxy", Node: "n1", State: api.CheckOK, Everywhere: "haproxy"},
		{Name: "haproxy", Node: "n2", State: api.CheckOK, Everywhere: "haproxy"},
		{Name: "gateway", Node: "n1", State: api.CheckOK},
	}
	clitest.Golden(t, "clones", clitest.NewFixture(t, s).Show(t, "status", "resource list", "resource stop haproxy-clone"))
}
