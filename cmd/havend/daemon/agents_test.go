package daemon

import (
	"maps"
	"testing"

	"haven/config"
	"haven/control"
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
