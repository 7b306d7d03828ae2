package health

import (
	"testing"

	"haven/cluster/api"
)

// No operator has stopped a deleted group, and `resource start` would not bring it back.
func TestDeletedGroupIsNoOverride(t *testing.T) {
	s := api.Status{Groups: []api.GroupStatus{{Name: "old", State: api.GroupStopped, Removed: true}}}
	if overrides := ActiveOverrides(s); len(overrides) > 0 {
		t.Errorf("active overrides: %v", overrides)
	}
}
