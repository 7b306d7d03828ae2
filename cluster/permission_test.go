package cluster

import (
	"encoding/json"
	"slices"
	"testing"
)

// TestPermissionOnTheWire pins the form that daemons of all versions exchange. With another
// one, fencing would wait for ever during an upgrade.
func TestPermissionOnTheWire(t *testing.T) {
	const wire = `["web","\u0000n2"]`
	asked := []Permission{{Start: "web"}, {Fence: "n2"}}
	if text, err := json.Marshal(asked); err != nil || string(text) != wire {
		t.Errorf("written as %s (%v), want %s", text, err, wire)
	}
	var read []Permission
	if err := json.Unmarshal([]byte(wire), &read); err != nil || !slices.Equal(read, asked) {
		t.Errorf("read as %v (%v), want %v", read, err, asked)
	}
}
