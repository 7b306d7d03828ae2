package api

import (
	"strings"
	"testing"
)

func TestRebootObstacle(t *testing.T) {
	running := []GroupStatus{{Name: "web", Owner: "n1", State: GroupRunning}}
	for name, c := range map[string]struct {
		status Status
		says   string
	}{
		"quorum":                    {Status{Node: "n1", Quorum: true, Groups: running}, ""},
		"an owner without quorum":   {Status{Node: "n1", Groups: running}, "web would be DOWN"},
		"another without quorum":    {Status{Node: "n2", Groups: running}, ""},
		"its own turn":              {Status{Node: "n1", Nodes: []NodeStatus{{Name: "n1", Rebooting: true}}}, ""},
		"the turn of another":       {Status{Node: "w1", Nodes: []NodeStatus{{Name: "n1", Rebooting: true}}}, "n1 is rebooting"},
		"the coordinator's verdict": {Status{Node: "n1", Nodes: []NodeStatus{{Name: "n1", Needed: "resync"}}}, "resync"},
	} {
		got := c.status.RebootObstacle()
		if !strings.Contains(got, c.says) || c.says == "" && got != "" {
			t.Errorf("%s: got %q, want %q", name, got, c.says)
		}
	}
}
