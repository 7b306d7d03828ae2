package simulation

import (
	"fmt"
	"strings"
	"testing"
)

// TestHealKeepsMoreWrites: two nodes part and both write, while clients reach one, the other
// or both. Random seeds seldom get there. Rule I17 judges which copy is kept.
func TestHealKeepsMoreWrites(t *testing.T) {
	const head = `cluster nodes=n1,n2 profile=normal two_node=takeover ping=10.0.0.254 seed=%d
group data "%s 10.0.0.100 drbddisk::r0" copies
boot all
run 30s
`
	// A becomes the first owner, and B the other node.
	for name, story := range map[string]string{
		"both are reached":          "cut A; run 1m",
		"the owner stalls":          "cut A; migrate A 40s; run 1m",
		"the new owner stalls":      "cut A; run 10s; migrate B 40s; run 1m",
		"the owner is unplugged":    "unplug A; cut A; run 1m; mend A",
		"its switch has no uplink":  "ping A down; cut A; run 1m; ping A up",
		"it was unplugged earlier":  "unplug A; unplug B; run 2m; mend A; run 10s; mend B; run 10s; cut A; run 10s; unplug B; run 1m; mend B",
		"both, the owner longer":    "unplug A; cut A; run 1m; mend A; unplug B; run 20s; mend B",
		"both, the owner shorter":   "unplug A; cut A; run 20s; mend A; unplug B; run 1m; mend B",
		"the owner, several times":  "cut A; run 10s; unplug B; run 30s; mend B" + strings.Repeat("; unplug A; run 20s; mend A; run 10s", 3),
		"after an earlier move":     "order A move data A; run 2m; unplug A; cut A; run 1m; mend A",
		"its daemon is restarted":   "unplug A; cut A; run 1m; kill A; restart A; run 10s; mend A",
		"the cable stays unplugged": "unplug A; cut A; run 1m",
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range 6 {
				a, b := fmt.Sprint("n", 1+seed%2), fmt.Sprint("n", 2-seed%2)
				text := strings.NewReplacer("unplug A", "fail "+a+" data/10.0.0.100 soft", "unplug B", "fail "+b+" data/10.0.0.100 soft",
					"A", a, "B", b, "; ", "\n").Replace(story + "; heal; run 30s; history newest")
				out, w := Play(fmt.Sprintf(head, seed+1, a)+text, Options{})
				if w.Broken() != nil || !strings.Contains(out, "have both written") {
					t.Fatalf("%v\n%s", w.Broken(), out)
				}
			}
		})
	}
}
