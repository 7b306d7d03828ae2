package main

import (
	"context"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cmd/haven/internal/clitest"
	"haven/config/haventoml"
	"haven/control"
)

const officeFile = `cluster = "office"
[nodes]
n1 = ["10.0.0.11"]
n2 = ["10.0.0.12"]
[groups]
web = "n2 10.0.0.100/24 nginx"
db = "n1 10.0.0.101/24 mysql"
spare = "n1 one two"
[resources.one]
agent = "systemd:one"
[resources.two]
agent = "systemd:two"
`

// harmingWeb returns a cluster in which every command is predicted to restart the group web on n2, and a flag that is set
// when a command changes something.
func harmingWeb(t *testing.T) (*clitest.Fixture, *bool) {
	s := clitest.Office()
	clitest.Group(&s, "db").Moved = "n1"
	return predicting(t, s, api.Transition{
		Group: "web", What: api.TransitionRestart, From: "n2", To: "n2", Text: "web will restart on n2",
		Stops: []string{"nginx", "10.0.0.100"}, Starts: []string{"10.0.0.100", "nginx"},
	})
}

// predicting returns a cluster that predicts the same change for every command, and a flag that is set when a command
// changes something.
func predicting(t *testing.T, s api.Status, change api.Transition) (*clitest.Fixture, *bool) {
	x := clitest.NewFixture(t, s)
	changed := new(bool)
	prediction := api.RequestResult{Changes: []api.Transition{change}}
	x.Daemon.DryRunFunc = func([]api.Command) api.RequestResult { return prediction }
	x.Daemon.RequestFunc = func(context.Context, api.Request) (api.RequestResult, error) {
		*changed = true
		return api.RequestResult{Unchanged: true}, nil
	}
	file, err := haventoml.Parse("", []byte(officeFile))
	if err != nil {
		t.Fatal(err)
	}
	x.Daemon.Versions = []api.ConfigVersion{{Number: 1, Text: officeFile}, {Number: 2, Text: officeFile}}
	x.Daemon.ConfigurationFunc = func(context.Context) (control.Configuration, error) {
		return control.Configuration{Text: officeFile, Active: file.Cluster}, nil
	}
	x.Daemon.ApplyFunc = func(_ context.Context, _ string, r control.ApplyRequest) (control.Applied, error) {
		*changed = *changed || !r.DryRun
		return control.Applied{RequestResult: prediction, Changed: true}, nil
	}
	return x, changed
}

func TestCommandsAskBeforeStoppingWhatTheyDoNotName(t *testing.T) {
	for _, command := range []string{
		"resource stop db", "resource start db", "resource restart db", "resource move db n2", "resource ban db", "resource clear db",
		"resource cleanup db", "resource cleanup", "resource manage db", "resource maintenance db off", "resource disable db",
		"resource move db n2 --force", "resource move 10.0.0.100", "resource stop 10.0.0.100", "resource ban 10.0.0.100", "resource clear db n1",
		"node standby n1", "node online n1", "node ready n1",
		"configure set deadtime=3s", "configure set groups.db.auto_failback=true", "configure unset resources.two", "configure add web php",
		"configure add web php --before nginx", "configure remove db mysql", "configure delete db", "configure rollback",
		"resource create three systemd:three --group web --before nginx", "resource update one op start timeout=1m", "resource delete two",
		"resource group add all one", "resource group remove spare two", "resource ungroup spare", "resource clone two",
		"resource promotable one promotable=false", "configure group all one two", "configure modgroup db add two",
		"configure modgroup spare remove two", "configure clone twos two", "configure rename spare other",
		"constraint colocation add spare with db", "configure colocation c inf: spare db", "constraint order db then spare",
		"constraint location db prefers n2", "constraint remove order-db-spare", "constraint colocation remove two one",
		"property set resource-stickiness=0",
	} {
		x, changed := harmingWeb(t)
		words := strings.Fields(command + " --no-wait")
		text, code := x.Haven(t, words...)
		if code != int(api.CodeUnsafe) || *changed || !strings.Contains(text, "\n  nginx") || !strings.Contains(text, "--yes") {
			t.Errorf("%s: exit code %d, changed: %v\n%s", command, code, *changed, text)
		}
		if text, code := x.Haven(t, append(words, "--yes")...); code != 0 || !*changed {
			t.Errorf("%s --yes: exit code %d, changed: %v\n%s", command, code, *changed, text)
		}
	}
}

func TestCommandsDoNotAskAboutWhatTheyName(t *testing.T) {
	for _, command := range []string{
		"resource stop web", "resource restart nginx 10.0.0.100", "resource restart web nginx", "resource move web n1", "resource cleanup web",
		"resource maintenance db", "node standby n2", "node ready --all", "node maintenance n1",
		"configure set groups.web.auto_failback=true", "constraint location web prefers n1",
	} {
		x, changed := harmingWeb(t)
		if text, code := x.Haven(t, strings.Fields(command+" --no-wait")...); code != 0 || !*changed {
			t.Errorf("%s: exit code %d, changed: %v\n%s", command, code, *changed, text)
		}
	}
}

func TestShutdownAsksAboutOtherNodes(t *testing.T) {
	x, _ := harmingWeb(t)
	if text, code := x.Haven(t, "cluster", "stop"); code != int(api.CodeUnsafe) || len(x.Actions) > 0 || !strings.Contains(text, "nginx") {
		t.Errorf("exit code %d, actions %q:\n%s", code, x.Actions, text)
	}
}

func TestOneMemberDoesNotStopEarlierOnes(t *testing.T) {
	s := clitest.Office()
	web := clitest.Group(&s, "web")
	web.Resources = append(web.Resources, api.ResourceStatus{Name: "worker"}, api.ResourceStatus{Name: "mailer"})
	web.ResourceStops = []api.ResourceStop{{Resource: "worker"}}
	for command, want := range map[string]string{
		"resource disable nginx":                  "stop-resource web nginx",
		"resource safe-disable nginx":             "stop-resource web nginx",
		"resource stop web/nginx worker":          "stop-resource web nginx, stop-resource web worker",
		"resource meta nginx target-role=Stopped": "stop-resource web nginx",
		"resource restart worker nginx":           "restart-resource web nginx",
		"resource enable worker":                  "start-resource web worker",
		"resource start mailer":                   "start-resource web mailer",
		"resource start nginx":                    "start web",
		"resource stop 10.0.0.100":                "stop web",
		"resource stop nginx 10.0.0.100":          "stop web",
		"resource restart nginx web":              "restart web",
	} {
		x := clitest.NewFixture(t, s)
		var requests []string
		x.Daemon.DryRunFunc = func([]api.Command) api.RequestResult { return api.RequestResult{} }
		x.Daemon.RequestFunc = func(_ context.Context, req api.Request) (api.RequestResult, error) {
			requests = append(requests, strings.TrimSpace(string(req.Verb)+" "+req.Group+" "+req.Resource))
			return api.RequestResult{Unchanged: true}, nil
		}
		text, code := x.Haven(t, strings.Fields(command+" --no-wait")...)
		if got := strings.Join(requests, ", "); code != 0 || got != want {
			t.Errorf("%s: exit code %d, requests %q, want %q\n%s", command, code, got, want, text)
		}
	}
}

// After a colocation, a group may have the name of a member that is not its first.
func TestNameOfAMemberAndItsGroup(t *testing.T) {
	x, changed := harmingWeb(t)
	s := clitest.Office()
	web := clitest.Group(&s, "web")
	web.Resources[0].Name = "vip"
	web.Resources[1].Name = "web"
	x.Daemon.Set(s)
	x.Daemon.DryRunFunc = func([]api.Command) api.RequestResult {
		return api.RequestResult{Changes: []api.Transition{{Group: "web", What: api.TransitionStop, From: "n2", Stops: []string{"web", "vip"}}}}
	}
	if text, code := x.Haven(t, "resource", "disable", "web"); code != int(api.CodeUnsafe) || *changed || !strings.Contains(text, "vip") {
		t.Errorf("exit code %d, changed: %v\n%s", code, *changed, text)
	}
}
