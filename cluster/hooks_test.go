package cluster_test

import (
	"strings"
	"testing"

	"haven/test/core/simulation"
)

// A check flaps faster than the hooks of a standby can tell. Their queue has a limit, and they end with the newest role.
func TestHookQueueIsLimited(t *testing.T) {
	const flaps = 50
	script := "cluster nodes=n1,n2 profile=classic\ncheck proxy\ngroup web \"n1 10.0.0.100\" needs=proxy hooks=10s\nboot all\nrun 20s\n" +
		strings.Repeat("service n2 proxy fails\nrun 500ms\nservice n2 proxy works\nrun 500ms\n", flaps) + "run 15m\n----\n"
	got, w := simulation.Play(script, simulation.Options{})
	if w.Violation() != nil {
		t.Fatal(w.Violation())
	}
	const runs = "n2 runs hook "
	if n := strings.Count(got, runs); n < 64 || n >= 2*flaps {
		t.Fatalf("n2 has run %d hooks for %d changes, want the 64 that may wait and those that ended meanwhile", n, 2*flaps)
	}
	if last := got[strings.LastIndex(got, runs):]; !strings.HasPrefix(last, runs+"standby") {
		t.Errorf("the last hook is not standby: %s", last)
	}
}
