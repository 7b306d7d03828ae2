package standard

import (
	"slices"
	"testing"

	"haven/config"
)

// An agent is rehearsed by default, so the author of a new one has to decide whether it can start in a sandbox.
func TestRehearsedAgents(t *testing.T) {
	var got []string
	for _, a := range NewSet(Options{}).natives {
		if m := a.Metadata(config.Resource{}); !m.NoRehearsal {
			got = append(got, m.Name)
		}
	}
	want := []string{"IPaddr2", "answer", "Delay", "Dummy", "exec", "route", "IPsrcaddr"}
	if !slices.Equal(got, want) {
		t.Errorf("the rehearsed agents are %q, want %q", got, want)
	}
}
