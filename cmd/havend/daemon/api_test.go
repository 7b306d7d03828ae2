package daemon

import (
	"maps"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/control"
	"haven/control/health"
	"haven/internal/clock/sysclock"
	"haven/membership/published"
	"haven/problem"
)

// TestResourceToTest: a manual agent test uses the resource defined under that name.
// Any other name is taken as the name of an agent.
func TestResourceToTest(t *testing.T) {
	c := &config.Cluster{Groups: []config.Group{{Name: "web", Resources: []config.Resource{
		{Name: "nginx", Agent: "nginx"}, {Name: "www", Agent: "exec", Params: map[string]string{"command": "sleep 1", "user": "www"}}}}}}
	group, r := resourceToTest(c, "www", control.AgentCall{Params: map[string]string{"user": "root"}})
	if group != "web" || r.Agent != "exec" || !maps.Equal(r.Params, map[string]string{"command": "sleep 1", "user": "root"}) {
		t.Errorf("www: %s %+v", group, r)
	}
	if c.Groups[0].Resources[1].Params["user"] != "www" {
		t.Error("the configuration has been changed")
	}
	if group, r := resourceToTest(c, "nginx", control.AgentCall{Args: []string{"a"}}); group != "test" || r.Agent != "nginx" || len(r.Args) != 1 {
		t.Errorf("nginx: %s %+v", group, r)
	}
}

// TestStuckLoop: a status that the loop no longer renews is not OK.
func TestStuckLoop(t *testing.T) {
	d := &daemon{published: published.New("n1")}
	d.published.SetDeadtime(10 * time.Second)
	d.published.SetStatus(&api.Status{Node: "n1", Quorum: true})
	for idle, want := range map[time.Duration]problem.Level{0: problem.OK, 11 * time.Second: problem.Crit} {
		d.loopStats.lastStep.Store(int64(max(sysclock.Now().Boot-idle, 1)))
		if v := health.Assess(d.Status(), nil); v.Level != want {
			t.Errorf("after %v: %v: %s", idle, v.Level, v.Summary)
		}
	}
}
