package configcheck

import (
	"slices"
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/config"
	"haven/membership/published"
)

// web is running on n1. Each change leaves it only n2.
func TestVetProtectsARunningGroup(t *testing.T) {
	was := config.Group{Name: "web", Nodes: []string{"n1", "n2"}, Resources: []config.Resource{{Name: "nginx", Agent: "nginx"}}}
	onlyN2 := was
	onlyN2.Nodes = []string{"n2"}
	newLine := was
	newLine.Resources = []config.Resource{{Name: "caddy", Agent: "caddy"}}
	notOnN1 := map[string]string{"n1": "caddy is missing", "n2": ""}

	for _, c := range []struct {
		name    string
		next    config.Group
		missing map[string]string
		n2      api.NodeStatus
		reason  placement.ReasonCode // against n2
		refused bool
	}{
		{name: "only nodes", next: onlyN2, missing: map[string]string{"n2": ""}},
		{name: "only nodes, no unit", next: onlyN2, missing: map[string]string{"n2": "nginx is missing"}, refused: true},
		{name: "only nodes, offline", next: onlyN2, refused: true},
		{name: "only nodes, banned", next: onlyN2, missing: map[string]string{"n2": ""}, reason: placement.ReasonBanned, refused: true},
		{name: "line", next: newLine, missing: notOnN1},
		{name: "line, old one missing", next: newLine, missing: notOnN1, reason: placement.ReasonMissingDependency},
		{name: "line, banned", next: newLine, missing: notOnN1, reason: placement.ReasonBanned, refused: true},
		{name: "line, failure limit", next: newLine, missing: notOnN1, reason: placement.ReasonFailed, refused: true},
		{name: "line, standby", next: newLine, missing: notOnN1, n2: api.NodeStatus{Standby: true}, refused: true},
		{name: "line, maintenance", next: newLine, missing: notOnN1, n2: api.NodeStatus{Maintenance: true}, refused: true},
	} {
		c.n2.Name = "n2"
		web := api.GroupStatus{Name: "web", Owner: "n1", Wanted: true, Why: []api.Reason{{Node: "n2", Code: c.reason, Text: "not on n2"}}}
		state := published.New("n1")
		v := Checker{Published: state.State}
		state.SetStatus(&api.Status{Nodes: []api.NodeStatus{c.n2}, Groups: []api.GroupStatus{web}})
		nodes := []config.Node{{Name: "n1"}, {Name: "n2"}}
		old := &config.Cluster{Nodes: nodes, Groups: []config.Group{was}}
		next := &config.Cluster{Nodes: nodes, Groups: []config.Group{c.next}}
		found := inspected{obstacles: map[string]map[string]string{"web": c.missing}}
		objections := v.object(t.Context(), newChange(v.Published.Status(), old, next), found, true)
		if (len(objections) > 0) != c.refused {
			t.Errorf("%s: %v", c.name, objections)
		}
	}
}

// Every change is forced. No node can run the group that is named as broken.
func TestVetProtectsWhatAServiceDependsOn(t *testing.T) {
	nginx, php, typo := config.Resource{Name: "nginx", Agent: "nginx"}, config.Resource{Name: "php", Agent: "php"}, config.Resource{Name: "phpp", Agent: "phpp"}
	hasty := config.Resource{Name: "php", Agent: "php", MonitorTimeout: time.Millisecond}
	group := func(name string, after []string, resources ...config.Resource) config.Group {
		return config.Group{Name: name, Nodes: []string{"n1"}, After: after, Resources: resources}
	}
	web, idle := group("web", nil, nginx, php), group("idle", nil)
	running := api.GroupStatus{Name: "web", Owner: "n1", Wanted: true}
	suspended := api.GroupStatus{Name: "web", Suspended: true}
	stopped := api.GroupStatus{Name: "web"}

	for _, c := range []struct {
		name         string
		web          api.GroupStatus
		next         []config.Group
		broken, want string
	}{
		{"suspended", suspended, []config.Group{group("web", nil, nginx, typo)}, "web", "no node can run group web"},
		{"stopped", stopped, []config.Group{group("web", nil, nginx, typo)}, "web", ""},
		{"renamed", running, []config.Group{group("www", nil, nginx, php)}, "", ""},
		{"renamed with a typo", running, []config.Group{group("www", nil, nginx, typo)}, "www", "no node can run group www"},
		{"copied with a typo", running, []config.Group{web, group("www", nil, nginx, typo)}, "www", ""},
		{"after a new group", running, []config.Group{group("web", []string{"db"}, nginx, php), group("db", nil, typo)}, "", ""},
		{"after a broken group", running, []config.Group{group("web", []string{"db"}, nginx, php), group("db", nil, typo)}, "db", "no node can run group db"},
		{"after a stopped group", running, []config.Group{group("web", []string{"idle"}, nginx, php), idle}, "", "idle, which is not running"},
		{"merged into a stopped group with a typo", running, []config.Group{group("idle", nil, nginx, typo)}, "idle", "no node can run group idle"},
		{"timeout", running, []config.Group{group("web", nil, nginx, hasty)}, "", "the monitor timeout of php"},
	} {
		state := published.New("n1")
		v := Checker{Published: state.State}
		state.SetStatus(&api.Status{Groups: []api.GroupStatus{c.web, {Name: "idle"}}})
		answers := map[string]map[string]string{c.broken: {"n1": "phpp is missing"}}
		old := &config.Cluster{Groups: []config.Group{web, idle}}
		next := &config.Cluster{Groups: c.next}
		got := Describe(v.object(t.Context(), newChange(v.Published.Status(), old, next), inspected{missing: answers, obstacles: answers}, true))
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

func TestVetRefusesANewGroupThatCannotStart(t *testing.T) {
	const noSubnet = "10.99.0.5: no interface is in its subnet"
	nowhere := map[string]string{"n1": noSubnet, "n2": noSubnet}
	for _, c := range []struct {
		name           string
		obstacles      map[string]string
		after          []string
		force, refused bool
	}{
		{name: "on no node", obstacles: nowhere, refused: true},
		{name: "forced", obstacles: nowhere, force: true},
		{name: "on one node", obstacles: map[string]string{"n1": noSubnet, "n2": ""}},
		{name: "one node does not answer", obstacles: map[string]string{"n1": noSubnet}},
		{name: "after a group that may add the subnet", obstacles: nowhere, after: []string{"vlan"}},
	} {
		state := published.New("n1")
		v := Checker{Published: state.State}
		state.SetStatus(&api.Status{})
		g := config.Group{Name: "new", Nodes: []string{"n1", "n2"}, After: c.after, Resources: []config.Resource{{Name: "10.99.0.5"}}}
		found := inspected{
			missing:   map[string]map[string]string{"new": {"n1": "", "n2": ""}},
			obstacles: map[string]map[string]string{"new": c.obstacles},
		}
		next := &config.Cluster{Groups: []config.Group{g}}
		objections := v.object(t.Context(), newChange(v.Published.Status(), &config.Cluster{}, next), found, c.force)
		if (len(objections) > 0) != c.refused {
			t.Errorf("%s: %v", c.name, objections)
		}
	}
}

func TestNodesThatLackTheSameThingShareOneCause(t *testing.T) {
	g := config.Group{Name: "web", Nodes: []string{"n1", "n2", "n3"}}
	missing := map[string]string{"n1": "ngnix is missing", "n2": "eth1 is missing", "n3": "ngnix is missing"}
	const want = "on n1 and n3: ngnix is missing\non n2: eth1 is missing"
	if got := whyUnrunnable(new(api.Status).Indexed(), g, missing, nil); len(got) != 1 || got[0].Cause != want {
		t.Errorf("got %+v, want the cause %q", got, want)
	}
}

func TestTrialOfRegroupedResources(t *testing.T) {
	vip := config.Resource{Name: "10.0.0.5", Agent: "IPaddr2", Args: []string{"10.0.0.5"}, Address: true}
	nginx := config.Resource{Name: "nginx", Agent: "nginx", Check: &config.ResourceCheck{Type: config.CheckHTTP}}
	php := config.Resource{Name: "php", Agent: "php", Check: nginx.Check}
	newCheck := php
	newCheck.Name = "php-2"
	newCheck.Check = &config.ResourceCheck{Type: config.CheckTCP}
	group := func(name string, resources ...config.Resource) config.Group {
		return config.Group{Name: name, Nodes: []string{"n1", "n2"}, Resources: resources}
	}
	old := &config.Cluster{Groups: []config.Group{group("web", vip, nginx), group("app", php)}}

	for _, c := range []struct {
		name     string
		appOwner string
		next     []config.Group // the first one is checked
		want     []string
	}{
		{"renamed", "n1", []config.Group{group("www", vip, nginx)}, nil},
		{"merged", "n1", []config.Group{group("app", vip, nginx, php)}, nil},
		{"merged with a new check", "n1", []config.Group{group("web", vip, nginx, newCheck)}, []string{"the check of php-2"}},
		{"merged from another node", "n2", []config.Group{group("web", vip, nginx, newCheck)}, nil},
		{"split from its virtual IP", "n1", []config.Group{group("web", nginx), group("ip", vip)}, []string{"the check of nginx"}},
	} {
		status := &api.Status{Groups: []api.GroupStatus{{Name: "web", Owner: "n1", Wanted: true}, {Name: "app", Owner: c.appOwner, Wanted: true}}}
		change := newChange(status, old, &config.Cluster{Groups: c.next})
		var got trial
		got.add(change, change.protectedGroups()[c.next[0].Name], c.next[0])
		var checks []string
		for _, check := range got.Checks {
			checks = append(checks, check.Name)
			if len(check.Earlier) > 0 {
				t.Errorf("%s: %s is tried against %v", c.name, check.Name, check.Earlier)
			}
		}
		if !slices.Equal(checks, c.want) || len(got.Addresses) > 0 {
			t.Errorf("%s: the trial has the checks %q and the new addresses %v, want only %q", c.name, checks, got.Addresses, c.want)
		}
	}
}
