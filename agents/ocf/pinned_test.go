package ocf

import (
	"testing"

	"haven/agents"
	"haven/config"
	"haven/test/repository/pinned"
)

// Agents name their files after the instance. With another one, the next daemon would not find what runs.
func TestPinned(t *testing.T) {
	var today []string
	for _, name := range []string{"app", "ocf:heartbeat:Dummy::fake=1"} {
		c := &agents.Call{Group: "web", Resource: config.Resource{Name: name}}
		today = append(today, name+" is the instance "+instanceName(c)+", and has the key "+c.Key())
	}
	pinned.Lines(t, "instances.txt", today)
}
