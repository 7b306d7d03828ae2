package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cmd/haven/internal/clitest"
	"haven/config"
	"haven/control"
	"haven/control/controltest"
)

// site is a daemon whose group web has only an address, on n1, and the services nginx and app on both nodes. Only nginx
// can reload. The group db has other resources too, and also needs app.
type site struct {
	*controltest.Daemon
	failsOn string   // the node on which the check fails after the steps
	did     []string // what the commands have changed, in order
}

func newSite(t *testing.T, change func(*api.Status)) (*clitest.Fixture, *site) {
	s := clitest.Office()
	web := clitest.Group(&s, "web")
	web.Resources = web.Resources[:1]
	clitest.SetGroupState(web, "running", "n1")
	web.Needs = []config.Need{{Check: "nginx"}, {Check: "app"}}
	web.Grant = 0 // a later grant than the request of a move would mean that the move has failed
	clitest.Group(&s, "db").HasServices = true
	clitest.Group(&s, "db").Needs = []config.Need{{Check: "app"}}
	for _, name := range []string{"nginx", "app"} {
		for _, node := range []string{"n1", "n2"} {
			s.Checks = append(s.Checks, api.CheckStatus{Name: name, Node: node, State: api.CheckOK, Everywhere: name})
		}
	}
	change(&s)

	x := clitest.NewFixture(t, s)
	d := &site{Daemon: x.Daemon}
	d.DryRunFunc = func(commands []api.Command) api.RequestResult {
		return api.RequestResult{Changes: []api.Transition{{Group: commands[0].Group, What: api.TransitionMove, From: "n1", To: "n2"}}}
	}
	d.RequestFunc = d.order
	x.Socket = controltest.Serve(t, d, x.Journal)
	return x, d
}

func (d *site) order(_ context.Context, r api.Request) (api.RequestResult, error) {
	d.did = append(d.did, fmt.Sprintf("%s %s %s", r.Verb, r.Group, r.Node))
	if r.Verb == api.RequestMove {
		s := d.Status()
		s.Groups = slices.Clone(s.Groups)
		g := clitest.Group(&s, r.Group)
		g.Resources = slices.Clone(g.Resources)
		clitest.SetGroupState(g, "running", r.Node)
		d.Set(s)
	}
	return api.RequestResult{Node: r.Node}, nil
}

func (d *site) ChangeInstances(_ context.Context, r control.InstanceRequest) (control.InstanceResult, error) {
	result := control.InstanceResult{Node: r.Node}
	for _, step := range r.Steps {
		if step.Service == "app" {
			step.Action = control.InstanceRestart
		}
		result.Steps = append(result.Steps, step)
		if r.ID != "" {
			d.did = append(d.did, fmt.Sprintf("%s %s %s", step.Action, step.Service, r.Node))
			result.Pending = "the checks to keep passing"
		}
	}
	if len(r.Steps) == 0 && r.Node == d.failsOn {
		result.Error = "the check of nginx still fails after 15s: 500 Internal Server Error"
	}
	return result, nil
}

func (d *site) CopyFiles(_ context.Context, r control.FilesRequest) ([]control.FilesCopy, error) {
	if r.Plans == nil {
		return []control.FilesCopy{{Node: "n2", Plan: "1234", Diff: "-old\n+new\n", OnlyPublic: true}}, nil
	}
	return []control.FilesCopy{{Node: "n2", Backup: "/var/lib/haven/previous-files/1.tar", Outdated: []string{"nginx", "app"}}}, nil
}

func TestRolling(t *testing.T) {
	asIs := func(*api.Status) {}
	peerIsOffline := func(s *api.Status) { s.Nodes[1].State = api.NodeOffline }
	var transcript strings.Builder
	for _, c := range []struct {
		command string
		change  func(*api.Status)
		failsOn string
		typed   string
		want    string
	}{
		{command: "resource restart --reload nginx", want: "reload nginx n2, reload nginx n1"},
		{command: "--json resource restart --reload nginx", want: "reload nginx n2, reload nginx n1"},
		{command: "resource restart --reload nginx", failsOn: "n2", want: "reload nginx n2"},
		{command: "resource restart --reload web --dry-run"},
		{command: "resource restart app", want: "restart app n2, move web n2, restart app n1, move web n1, clear web n1"},
		{command: "resource restart app", failsOn: "n1", want: "restart app n2, move web n2, restart app n1, clear web n2"},
		{command: "resource restart app", change: func(s *api.Status) { s.Groups[0].Moved = "n1" },
			want: "restart app n2, move web n2, restart app n1, move web n1"},
		{command: "resource restart --reload nginx", change: peerIsOffline},
		{command: "resource restart --reload nginx --yes", change: peerIsOffline, want: "reload nginx n1"},
		{command: "resource restart nginx", change: func(s *api.Status) { s.Groups[0].Maintenance = true }},
		{command: "resource restart nginx", change: func(s *api.Status) { s.Quorum = false }},
		{command: "resource restart nginx --no-wait"},
		{command: "resource restart nginx db"},
		{command: "resource restart --reload mysql"},
		{command: "files copy web --from n1 --yes", want: "reload nginx n2, restart app n2, reload nginx n1"},
		{command: "files copy web --from n1 --yes", failsOn: "n2", want: "reload nginx n2, restart app n2"},
		{command: "files copy web --from n1", typed: "yes\n"},
		{command: "resource locate nginx"},
		{command: "resource list nginx"},
	} {
		if c.change == nil {
			c.change = asIs
		}
		x, d := newSite(t, c.change)
		d.failsOn = c.failsOn
		x.Typed = c.typed
		transcript.WriteString(x.Show(t, c.command))
		if got := strings.Join(d.did, ", "); got != c.want {
			t.Errorf("haven %s has done %q, want %q", c.command, got, c.want)
		}
	}
	clitest.Golden(t, "rolling", transcript.String())
}
