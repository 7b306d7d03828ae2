package simulation

import (
	"strings"
	"testing"

	"haven/config"
	"haven/config/consistency"
	"haven/config/haventoml"
	"haven/test/core/promises/draw"
)

// The simulator boots a cluster with any file, so nothing else would notice a seed that no user could have.
func TestDrawnConfigurationsAreAccepted(t *testing.T) {
	for seed := uint64(1); seed <= 400 && !t.Failed(); seed++ {
		commands := draw.Cluster(seed)
		w := NewWorld(Options{})
		for _, line := range commands {
			if err := w.Do(line); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
		}
		mistakes, _ := haventoml.Validate(&w.file, config.Nowhere)
		later, _ := consistency.DefaultRequires(&w.file, config.Nowhere)
		for _, p := range append(mistakes, later...) {
			t.Errorf("seed %d: %v\n%s", seed, p, strings.Join(commands, "\n"))
		}
	}
}
