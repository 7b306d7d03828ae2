package instances

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"haven/agents/systemd"
	"haven/checks"
	"haven/cluster/api"
	"haven/config"
	"haven/control"
	"haven/internal/process"
	"haven/membership/published"
	"haven/problem"
	"haven/resources/censor"
)

// node is n2, whose group web has the services nginx and app. It stands for systemd and for the checks too.
type node struct {
	*Supervisor
	began time.Time

	mu       sync.Mutex
	units    map[string]systemd.Instance
	failing  string // the unit whose check fails
	jobError error
	reported []problem.Problem
}

func newNode(t *testing.T) *node {
	n := &node{began: time.Now().Add(-time.Hour), units: map[string]systemd.Instance{}}
	cluster := config.Cluster{Groups: []config.Group{{Name: "web", Nodes: []string{"n1", "n2"}}}}
	status := &api.Status{Nodes: []api.NodeStatus{{Name: "n1"}, {Name: "n2"}}}
	for _, name := range []string{"nginx", "app"} {
		n.units[name] = systemd.Instance{Running: true, CanReload: true, Definition: []string{"/etc/default/" + name}}
		cluster.Checks = append(cluster.Checks, config.EverywhereCheck(&config.Resource{Name: name, Agent: name}))
		g := &cluster.Groups[0]
		g.Everywhere = append(g.Everywhere, name)
		g.Needs = append(g.Needs, config.Need{Check: name})
		status.Checks = append(status.Checks, api.CheckStatus{Name: name, Node: "n1", State: api.CheckOK})
	}
	v := published.New("n2")
	v.SetActive(cluster, "")
	v.SetStatus(status)
	n.Supervisor = New(Options{
		Node: "n2", Boot: "boot", RunDir: t.TempDir(), Log: slog.New(slog.DiscardHandler), Censor: &censor.Censor{}, Published: v.State,
		Units: n, Checks: checks.Options{Types: map[config.CheckType]checks.Constructor{config.CheckUnit: n.newProbe}},
		Now: n.now, Record: func(api.Notice) {},
		Report: func(found ...problem.Problem) { n.locked(func() { n.reported = found }) },
	})
	return n
}

func (n *node) now() time.Duration { return time.Since(n.began) }

func (n *node) locked(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

func (n *node) change(unit string, f func(*systemd.Instance)) {
	n.locked(func() {
		i := n.units[unit]
		f(&i)
		n.units[unit] = i
	})
}

func (n *node) newProbe(target checks.Target, _ checks.Options) (checks.Probe, error) {
	return checks.ProbeFunc(func(context.Context) (r checks.Result) {
		n.locked(func() { r.OK = n.failing != target.Subject })
		return r
	}), nil
}

func (n *node) Instance(_ context.Context, unit string) (i systemd.Instance, err error) {
	n.locked(func() { i = n.units[unit] })
	return i, nil
}

func (n *node) ReloadInstance(_ context.Context, unit string, _ process.Runner) error {
	n.change(unit, func(i *systemd.Instance) { i.Reloaded = n.now() })
	return n.jobError
}

func (n *node) RestartInstance(_ context.Context, unit string, _ process.Runner) error {
	n.change(unit, func(i *systemd.Instance) { i.Started = n.now() })
	return n.jobError
}

func reloadOf(service, id string) control.InstanceRequest {
	return control.InstanceRequest{Node: "n2", ID: id, Steps: []control.InstanceStep{{Service: service, Action: control.InstanceReload}}}
}

// finish repeats a request until it has ended, and returns its failure.
func (n *node) finish(t *testing.T, r control.InstanceRequest) string {
	for {
		result, err := n.ChangeInstances(t.Context(), r)
		if err != nil {
			return err.Error()
		}
		if result.Pending == "" {
			return result.Error
		}
		r.Steps = nil
	}
}

func TestAReloadCountsOnlyIfTheServicesWorkAfterwards(t *testing.T) {
	failAfter := func(d time.Duration, unit string) func(*node) {
		return func(n *node) { time.AfterFunc(d, func() { n.locked(func() { n.failing = unit }) }) }
	}
	for name, c := range map[string]struct {
		prepare func(*node)
		want    string
	}{
		"all is well":                 {func(*node) {}, ""},
		"the reload fails":            {func(n *node) { n.jobError = errors.New("syntax error") }, "syntax error"},
		"the old workers answer once": {failAfter(time.Second, "app"), "the check of app still fails"},
		"only the web server notices": {failAfter(0, "nginx"), "the check of nginx still fails"},
		"it is slow": {func(n *node) {
			n.failing = "app"
			failAfter(10*time.Second, "")(n)
		}, ""},
		"the web server fails on all nodes": {func(n *node) {
			n.failing = "nginx"
			n.opts.Published.Status().Checks[0].State = api.CheckFailed
		}, ""},
		"it crashes between two probes": {func(n *node) {
			time.AfterFunc(time.Second, func() { n.change("app", func(i *systemd.Instance) { i.Started = n.now() }) })
		}, "app has not kept running"},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t)
			c.prepare(n)
			if got := n.finish(t, reloadOf("app", "1")); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
				t.Errorf("%s: got %q, want %q", name, got, c.want)
			}
		})
	}
}

func TestASupersededRequestNeverPasses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		first := make(chan string)
		go func() { first <- n.finish(t, reloadOf("app", "1")) }()
		time.Sleep(time.Second)
		if failure := n.finish(t, reloadOf("app", "2")); failure != "" {
			t.Errorf("the second request has failed: %s", failure)
		}
		if failure := <-first; !strings.Contains(failure, "another command") {
			t.Errorf("the first request has ended with %q", failure)
		}
	})
}

func TestOnlyConfiguredServicesAreTouched(t *testing.T) {
	n := newNode(t)
	if failure := n.finish(t, reloadOf("ssh", "1")); !strings.Contains(failure, "has no instance") {
		t.Errorf("got %q", failure)
	}
}

func TestPlan(t *testing.T) {
	stop := func(i *systemd.Instance) { i.Running, i.Stopped = false, true }
	for name, c := range map[string]struct {
		prepare func(*node)
		want    control.InstanceAction
	}{
		"a replaced certificate": {func(n *node) { n.FilesReplaced("web", []string{"/etc/ssl/shop.pem"}) }, control.InstanceReload},
		"a replaced environment": {func(n *node) { n.FilesReplaced("web", []string{"/etc/default/app"}) }, control.InstanceRestart},
		"no reload":              {func(n *node) { n.change("app", func(i *systemd.Instance) { i.CanReload = false }) }, control.InstanceRestart},
		"stopped":                {func(n *node) { n.change("app", stop) }, control.InstanceRestart},
		"stopped in standby": {func(n *node) {
			n.change("app", stop)
			n.opts.Published.Status().Nodes[1].Standby = true
		}, ""},
	} {
		n := newNode(t)
		c.prepare(n)
		result, err := n.ChangeInstances(t.Context(), reloadOf("app", ""))
		var got control.InstanceAction
		for _, step := range result.Steps {
			got = step.Action
		}
		if err != nil || got != c.want || n.units["app"].Reloaded != 0 {
			t.Errorf("%s: got %q, want %q; error: %v", name, got, c.want, err)
		}
	}
}

func TestAnInstanceIsOutdatedUntilItHasReadTheFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		expect := func(when string, want ...string) {
			t.Helper()
			n.forgetRead(t.Context())
			var got []string
			for _, p := range n.reported {
				got = append(got, p.Part)
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s: the outdated services are %v, want %v", when, got, want)
			}
			time.Sleep(time.Second)
		}
		n.change("nginx", func(i *systemd.Instance) { i.Reloaded = n.now() })
		n.FilesReplaced("web", []string{"/etc/default/app"})
		expect("after the copy", "app", "nginx")
		n.Supervisor = New(n.opts)
		expect("after a restart of the daemon", "app", "nginx")

		n.change("nginx", func(i *systemd.Instance) { i.Reloaded = n.now() })
		n.change("app", func(i *systemd.Instance) { i.Reloaded = n.now() })
		expect("after a reload of both", "app")
		n.change("app", func(i *systemd.Instance) { i.Started, i.DefinitionUnread = n.now(), true })
		expect("after a restart with the old unit", "app")

		afterBoot := n.opts
		afterBoot.Boot = "another boot"
		if kept := New(afterBoot).replaced; len(kept) > 0 {
			t.Errorf("after a boot: %v", kept)
		}
		n.change("app", func(i *systemd.Instance) { i.DefinitionUnread = false })
		expect("after a restart with the new unit")
	})
}
