package resources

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

	"haven/agents"
	"haven/config"
)

// preparer is the agent of a unit that has something to prepare.
type preparer struct {
	fakeAgent
	agent string
	asked int
	calls *[]string
	mu    *sync.Mutex
}

func (p *preparer) note(what string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	*p.calls = append(*p.calls, what+" "+p.agent)
	return errors.New("it is only said")
}

func (p *preparer) Prepare(context.Context) error { return p.note("prepare") }

// Release of the NFS server succeeds at the second attempt: it still runs.
func (p *preparer) Release(context.Context) (bool, error) {
	_ = p.note("release")
	p.asked++
	return p.asked > 1 || !strings.Contains(p.agent, "nfs"), nil
}

// TestPreparations: what this node may run is prepared once for each
// configuration, and everything is undone at the end.
func TestPreparations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var calls []string
		takeCalls := func() string {
			synctest.Wait()
			mu.Lock()
			defer mu.Unlock()
			slices.Sort(calls)
			text := strings.Join(calls, ", ")
			calls = nil
			return text
		}
		nfs := config.Resource{Name: "nfs", Agent: "systemd:nfs-server"}
		v := newFakeView()
		v.groups(
			config.Group{Name: "nfs", Nodes: []string{"n1", "n2"}, Resources: []config.Resource{{Name: "ip", Agent: "fake"}, nfs}},
			config.Group{Name: "theirs", Nodes: []string{"n2"}, Resources: []config.Resource{{Name: "db", Agent: "systemd:db"}}},
		)
		m := &Manager{options: Options{Node: "n1", Log: slog.New(slog.DiscardHandler), Registry: agents.NewRegistry(agents.Options{
			Natives: []agents.Agent{&fakeAgent{}},
			Unit: func(name string) (agents.Agent, string, error) {
				return &preparer{agent: "systemd:" + name, calls: &calls, mu: &mu}, "", nil
			},
		})}}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() { m.preparations(v).run(ctx); close(ended) }()
		if got := takeCalls(); got != "prepare systemd:nfs-server" {
			t.Errorf("at first: %s", got)
		}
		v.do(func() {}) // something else has changed
		if got := takeCalls(); got != "" {
			t.Errorf("for the same configuration: %s", got)
		}
		v.groups(config.Group{Name: "web", Nodes: []string{"n1"}, Resources: []config.Resource{{Name: "web", Agent: "systemd:nginx"}}})
		if got := takeCalls(); got != "prepare systemd:nginx, release systemd:nfs-server" {
			t.Errorf("for another one: %s", got)
		}
		time.Sleep(releaseInterval)
		if got := takeCalls(); got != "release systemd:nfs-server" {
			t.Errorf("after a while: %s", got)
		}
		time.Sleep(10 * releaseInterval)
		if got := takeCalls(); got != "" {
			t.Errorf("when it is done: %s", got)
		}
		cancel()
		<-ended
		if got := takeCalls(); got != "release systemd:nginx" {
			t.Errorf("at the end: %s", got)
		}
	})
}
