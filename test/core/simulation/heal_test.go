package simulation

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"haven/cluster"
	"haven/cluster/api"
)

// TestHealKeepsMoreWrites: two nodes part and both write, while clients reach one, the other
// or both. Random seeds seldom get there.
func TestHealKeepsMoreWrites(t *testing.T) {
	const head = `cluster nodes=n1,n2 profile=normal two_node=takeover ping=10.0.0.254 seed=%d
group data "%s 10.0.0.100 drbddisk::r0" copies
boot all
run 30s
`
	// A becomes the first owner, and B the other node.
	for name, x := range map[string]struct{ kept, story string }{
		"both are reached":         {"A", "cut A; run 1m"},
		"the owner stalls":         {"B", "cut A; migrate A 40s; run 1m"},
		"the new owner stalls":     {"A", "cut A; run 10s; migrate B 40s; run 1m"},
		"the owner is unplugged":   {"B", "unplug A; cut A; run 1m; repair A"},
		"it stays unplugged":       {"B", "unplug A; cut A; run 1m"},
		"its interface is gone":    {"B", "cut A; fail A data/10.0.0.100 unable; run 1m; repair A; run 2s"},
		"its switch has no uplink": {"B", "ping A down; cut A; run 1m; ping A up"},
		"the ping host dies":       {"B", "cut A; run 3s; ping A B down; run 10s; unplug A; run 1m; repair A"},
		"it was unplugged earlier": {"A", "unplug A; unplug B; run 2m; repair A; run 10s; repair B; run 10s; cut A; run 10s; unplug B; run 1m; repair B"},
		"both, the owner longer":   {"B", "unplug A; cut A; run 1m; repair A; unplug B; run 20s; repair B"},
		"both, the owner shorter":  {"A", "unplug A; cut A; run 20s; repair A; unplug B; run 1m; repair B"},
		"the owner, several times": {"B", "cut A; run 10s; unplug B; run 30s; repair B" + strings.Repeat("; unplug A; run 20s; repair A; run 10s", 3)},
		"after an earlier move":    {"B", "order A move data A; run 2m; unplug A; cut A; run 1m; repair A"},
		"the idle daemon restarts": {"B", "unplug A; cut A; run 1m; kill A; restart A; run 10s; repair A"},
		"the busy daemon restarts": {"A", "cut A; run 10s; unplug B; run 2m; unplug A; run 2s; kill A; restart A; run 5s; repair A; repair B"},
		"its clock is set back":    {"B", "unplug A; cut A; run 1m; wallclock B -1h; run 10s; repair A"},
		"and its daemon restarts":  {"B", "unplug A; cut A; run 1m; wallclock B -1h; kill B; restart B; run 1m; repair A"},
		"the idle clock jumps":     {"B", "unplug A; cut A; run 1m; wallclock A 1h; run 10s; repair A"},
		"the idle one is stopped":  {"B", "unplug A; cut A; run 1m; order A stop data; run 5s; repair A"},
		"both are stopped":         {"B", "unplug A; cut A; run 1m; order A stop data; order B stop data; run 5s; repair A"},
		"the busy group restarts":  {"B", "unplug A; cut A; run 2m; repair A; run 30s; order B stop data; run 2s; order B start data; run 5s"},
	} {
		t.Run(name, func(t *testing.T) {
			forSeeds(t, 1, 6, func(t *testing.T, seed uint64) {
				a, b := fmt.Sprint("n", 2-seed%2), fmt.Sprint("n", 1+seed%2)
				expand := strings.NewReplacer("unplug A", "fail "+a+" data/10.0.0.100 soft", "unplug B", "fail "+b+" data/10.0.0.100 soft",
					"A", a, "B", b, "; ", "\n").Replace
				out, w := Play(fmt.Sprintf(head, seed, a)+expand(x.story+"; heal; run 30s; history newest"), Options{})
				kept := func(n api.Notice) bool { // only the choice between two written copies is a warning
					return n.Kind == api.NoticeNewest && n.Level == api.LevelWarn && n.Node == expand(x.kept)
				}
				if w.Violation() != nil || !slices.ContainsFunc(w.nodes[0].daemon.core.(*cluster.Core).History(), kept) {
					t.Fatalf("want the copy of %s kept, and no violation:\n%s", expand(x.kept), out)
				}
			})
		})
	}
}

// A node reports the requests of the lineage that it gives up. From a witness, an answer of that size would be dropped.
func TestWitnessWithALongHistoryRejoinsAfterForcedQuorum(t *testing.T) {
	story := `cluster nodes=n1,n2 witness=w1 profile=normal; group web "n1 10.0.0.100"; boot all; run 10s; ` +
		strings.Repeat("order n1 standby n2; run 1s; order n1 online n2; run 1s; ", 40) +
		"crash n1 w1; run 10s; operator confirm n1 n2; operator confirm w1 n2; run 5s; boot n1 w1; run 10s; settle"
	out, w := Play(strings.ReplaceAll(story, "; ", "\n"), Options{Codec: 1})
	if w.Violation() != nil {
		t.Fatal(out)
	}
}
