package resources

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"haven/agents"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
	"haven/problem"
)

// fakePrerequisites is an agent whose prerequisites this node may lack.
type fakePrerequisites struct {
	fakeAgent
	mu    sync.Mutex
	lacks map[string]string // by resource
	hangs string            // resource
}

func (a *fakePrerequisites) Diagnose(_ context.Context, c *agents.Call) []problem.Problem {
	a.mu.Lock()
	why, hangs := a.lacks[c.Resource.Name], a.hangs == c.Resource.Name
	a.mu.Unlock()
	if hangs {
		time.Sleep(inspectOverdue + 20*time.Second) // no context helps
	}
	return agents.Finding(agents.MissingPrerequisite, why)
}

func (a *fakePrerequisites) set(resource, why string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.lacks = map[string]string{resource: why}
}

func (a *fakePrerequisites) hang(resource string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.hangs = resource
}

// TestInspectGroups: each configuration is checked against this node, anything missing is
// rechecked every second, and a hanging check blocks nothing.
func TestInspectGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var events []string
		reported := func() string {
			synctest.Wait()
			mu.Lock()
			defer mu.Unlock()
			slices.Sort(events)
			text := strings.Join(events, ", ")
			events = nil
			return text
		}
		a := &fakePrerequisites{}
		m := &Manager{options: Options{Node: "n1", Log: slog.New(slog.DiscardHandler), Registry: agents.NewRegistry(agents.Options{Natives: []agents.Agent{a}}),
			Deliver: func(ev protocol.Event) {
				mu.Lock()
				defer mu.Unlock()
				switch ev := ev.(type) {
				case protocol.Inspected:
					text := fmt.Sprintf("%s %q", ev.Group, ev.Missing)
					if ev.Overdue {
						text += " overdue"
					}
					events = append(events, text)
				case protocol.MonitorNow:
					events = append(events, "ask "+ev.Group+"/"+ev.Resource)
				}
			}}}
		group := func(name string, nodes []string, resources ...string) config.Group {
			g := config.Group{Name: name, Nodes: nodes}
			for _, r := range resources {
				g.Resources = append(g.Resources, config.Resource{Name: r, Agent: "fake"})
			}
			return g
		}
		both := []string{"n1", "n2"}
		v := newFakeView()
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() { m.inspectGroups(ctx, v); close(ended) }()

		a.set("httpd", "it is not installed")
		v.groups(group("web", both, "ip", "httpd"), group("db", both, "pg"), group("theirs", []string{"n2"}, "httpd"))
		if got := reported(); got != `db "", web "httpd: it is not installed"` {
			t.Errorf("at first: %s", got)
		}
		time.Sleep(10 * time.Second)
		if got := reported(); got != "" {
			t.Errorf("nothing new: %s", got)
		}
		a.set("httpd", "")
		time.Sleep(inspectRetryInterval)
		if got := reported(); got != `ask web/httpd, web ""` {
			t.Errorf("when it is there: %s", got)
		}
		a.set("pg", "it is gone")
		time.Sleep(inspectInterval)
		if got := reported(); got != `db "pg: it is gone"` {
			t.Errorf("when something goes: %s", got)
		}
		a.hang("ip")
		v.groups(group("web", both, "ip", "httpd"), group("db", both, "pg"))
		time.Sleep(inspectTimeout)
		if got := reported(); got != `db "pg: it is gone"` {
			t.Errorf("beside one that hangs: %s", got)
		}
		a.hang("")
		time.Sleep(inspectOverdue + inspectTimeout)
		if got := reported(); got != `web "" overdue` {
			t.Errorf("when it has hung for long: %s", got)
		}
		time.Sleep(2 * time.Minute)
		if got := reported(); got != `web ""` {
			t.Errorf("when it has come back: %s", got)
		}
		cancel()
		<-ended
	})
}

// TestMissedByAStart: something that vanishes between two checks, and that a start needs, is found within
// a second when it is back.
func TestMissedByAStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var asked atomic.Bool
		a := &fakePrerequisites{}
		m := New(Options{Node: "n1", Dir: t.TempDir(), Registry: agents.NewRegistry(agents.Options{Natives: []agents.Agent{a}}),
			Now: func() clock.Instant { return clock.Instant{} },
			Deliver: func(ev protocol.Event) {
				if _, ok := ev.(protocol.MonitorNow); ok {
					asked.Store(true)
				}
			}})
		defer m.Close()
		r := config.Resource{Name: "disk", Agent: "fake"}
		v := newFakeView()
		v.groups(config.Group{Name: "db", Nodes: []string{"n1"}, Resources: []config.Resource{r}})
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go m.inspectGroups(ctx, v)
		synctest.Wait()

		a.set("disk", "it is gone")
		m.Run(protocol.Operation{ID: 1, Action: api.Start, Group: "db", Resource: r})
		time.Sleep(15 * time.Second)
		a.set("disk", "")
		time.Sleep(time.Second)
		synctest.Wait()
		if !asked.Load() {
			t.Error("the core has not been told that it is back")
		}
	})
}

func TestChangedGroupsAreInspectedFirst(t *testing.T) {
	group := func(name, line string) config.Group {
		return config.Group{Name: name, Text: line, Nodes: []string{"n1"}}
	}
	m := &Manager{options: Options{Node: "n1"}}
	before := &config.Cluster{Groups: []config.Group{group("same", "a"), group("edited", "b")}}
	after := &config.Cluster{Groups: []config.Group{group("same", "a"), group("edited", "b c"), group("added", "d")}}
	var order []string
	for _, x := range m.planInspections(after, m.planInspections(before, nil)) {
		order = append(order, x.group.Name)
	}
	if !slices.Equal(order, []string{"edited", "added", "same"}) {
		t.Errorf("the order is %v", order)
	}
}
