package bystander_test

import (
	"slices"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/config"
	"haven/control/bystander"
)

// cluster has the group site on n1, and shop on n2. Both have a resource called app.
func cluster() api.Status {
	group := func(name, owner string, resources ...string) api.GroupStatus {
		g := api.GroupStatus{Name: name, Owner: owner}
		for _, r := range resources {
			g.Resources = append(g.Resources, api.ResourceStatus{Name: r, State: api.ResourceRunning})
		}
		return g
	}
	return api.Status{
		Nodes:  []api.NodeStatus{{Name: "n1", State: api.NodeOnline}, {Name: "n2", State: api.NodeOnline}},
		Groups: []api.GroupStatus{group("site", "n1", "db", "app"), group("shop", "n2", "vip", "app")},
	}
}

func TestFind(t *testing.T) {
	move := api.Transition{Group: "site", What: api.TransitionMove, From: "n1", To: "n2", Stops: []string{"app", "db"}}
	deferred := move
	deferred.Deferred = true
	merge := api.Transition{Group: "site", What: api.TransitionChange, From: "n1", To: "n1", Stops: []string{"vip"}}
	runJob := func(s *api.Status) {
		s.Groups[0].Resources[1].Agent = "systemd:app.timer"
		s.Jobs = []api.JobRun{{Group: "site", Timer: "app.timer", Running: true}}
	}
	for _, test := range []struct {
		name    string
		change  api.Transition
		named   bystander.Named
		prepare func(*api.Status)
		want    string
	}{
		{name: "nothing is named", change: move, want: "app db"},
		{name: "the group", change: move, named: bystander.Named{Groups: []string{"site"}}},
		{name: "another group", change: move, named: bystander.Named{Groups: []string{"shop"}}, want: "app db"},
		{name: "one member", change: move, named: bystander.Named{Resources: []string{"site/db"}}, want: "app"},
		{name: "a namesake in another group", change: move, named: bystander.Named{Resources: []string{"site/db", "shop/app"}}, want: "app"},
		{name: "the owner", change: move, named: bystander.Named{Nodes: []string{"n1"}}},
		{name: "the target of a failback", change: move, named: bystander.Named{Nodes: []string{"n2"}}},
		{name: "another node", change: move, named: bystander.Named{Nodes: []string{"n3"}}, want: "app db"},
		{name: "a deferred stop", change: deferred, want: "app db"},
		{name: "a resource from another group", change: merge, named: bystander.Named{Groups: []string{"site"}}, want: "vip"},
		{name: "that resource is named", change: merge, named: bystander.Named{Resources: []string{"shop/vip"}}},
		{name: "a failed resource", change: move, want: "db", prepare: func(s *api.Status) { s.Groups[0].Resources[1].State = api.ResourceFailed }},
		{name: "an unknown state", change: move, want: "app db", prepare: func(s *api.Status) { s.Groups[0].Resources[1].State = api.ResourceUnknown }},
		{name: "a lost owner", change: move, prepare: func(s *api.Status) { s.Nodes[0].State = api.NodeOffline }},
		{name: "a timer with a job", change: move, prepare: runJob, want: "app the running job of app db"},
		{name: "that timer is named", change: move, prepare: runJob, named: bystander.Named{Resources: []string{"site/app", "site/db"}},
			want: "the running job of app"},
		{name: "its group is named", change: move, prepare: runJob, named: bystander.Named{Groups: []string{"site"}}},
		{name: "a status that lags", change: move, want: "app db", prepare: func(s *api.Status) { s.Groups = nil }},
	} {
		before := cluster()
		if test.prepare != nil {
			test.prepare(&before)
		}
		var got []string
		for _, stop := range bystander.Find(before, []api.Transition{test.change}, test.named) {
			got = append(got, stop.Resources...)
		}
		if strings.Join(got, " ") != test.want {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}
}

func TestRedefined(t *testing.T) {
	db, app := config.Resource{Name: "db", Agent: "mysql"}, config.Resource{Name: "app", Agent: "nginx"}
	tuned := config.Resource{Name: "db", Agent: "mysql", Params: map[string]string{"port": "1"}}
	group := func(name string, resources ...config.Resource) config.Group {
		return config.Group{Name: name, Resources: resources}
	}
	old := &config.Cluster{Groups: []config.Group{group("site", db, app), group("shop", app)}}
	for name, test := range map[string]struct {
		next []config.Group
		want []string
	}{
		"reordered":                  {[]config.Group{group("site", app, db), group("shop", app)}, nil},
		"renamed":                    {[]config.Group{group("www", db, app), group("shop", app)}, nil},
		"a parameter":                {[]config.Group{group("site", tuned, app), group("shop", app)}, []string{"site/db"}},
		"removed, beside a namesake": {[]config.Group{group("site", db), group("shop", app)}, []string{"site/app"}},
	} {
		if got := bystander.Redefined(old, &config.Cluster{Groups: test.next}); !slices.Equal(got, test.want) {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}
