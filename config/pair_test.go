package config

import (
	"strings"
	"testing"
)

// TestPair: two nodes of a larger cluster may continue as a pair only if the settings are
// valid for a two-node cluster.
func TestPair(t *testing.T) {
	for _, test := range []struct{ file, one, other, why string }{
		{"[groups]\nweb = \"n1 10.0.0.100\"\n", "n1", "n2", ""},
		{"[groups]\nweb = \"n1 10.0.0.100\"\n", "n1", "w1", ""},
		{"[groups]\nweb = { line = \"n1 10.0.0.100\", requires = \"quorum\" }\n", "n1", "n2", "requires quorum"},
		{"[groups]\ndb = \"n1 primary::mariadb\"\n", "n1", "n2", "two primaries"},
		{"[groups]\ndb = \"n1 primary::mariadb\"\n", "n1", "w1", "two primaries"},
		{"[groups]\ndb = { line = \"n1 primary::mariadb\", split_brain = \"accepted\" }\n", "n1", "n2", ""},
		{"[groups]\ndb = \"n1 primary::mariadb\"\n[fencing.a]\nagent = \"fence_apc\"\ntargets = [\"n1\", \"n2\"]\n", "n1", "n2", ""},
		{"[fencing.a]\nagent = \"fence_apc\"\ntargets = [\"n1\", \"n2\"]\n", "n1", "n2", ""},
		{"[fencing.a]\nagent = \"fence_apc\"\ntargets = [\"n1\", \"n2\"]\n", "n1", "w1", `no fence device for "w1"`},
		{"[fencing.a]\nagent = \"fence_apc\"\ntargets = [\"n1\", \"w1\"]\n[groups]\nweb = \"n1 10.0.0.100\"\n", "n1", "w1", `can run on "n2"`},
		{"[watchdog]\n[fencing.a]\nagent = \"watchdog\"\ntargets = [\"n1\", \"n2\"]\n", "n1", "n2", "is the watchdog"},
		{"[quorum]\ntwo_node = \"takeover\"\n[fencing.a]\nagent = \"fence_apc\"\ntargets = [\"n1\", \"n2\"]\n" +
			"[groups]\nweb = { line = \"n1 10.0.0.100\", requires = \"fencing\" }\n", "n1", "n2", "fence each other"},
	} {
		l := mustParse(t, "cluster = \"c\"\n[nodes]\nn1 = [\"10.0.0.1\"]\nn2 = [\"10.0.0.2\"]\nw1 = { addresses = [\"10.0.0.3\"], witness = true }\n"+test.file)
		traits(&l.Cluster)
		two, why := l.Cluster.Pair(test.one, test.other)
		if (why == "") != (test.why == "") || !strings.Contains(why, test.why) {
			t.Errorf("%s and %s: %q, want %q\n%s", test.one, test.other, why, test.why, test.file)
		}
		if len(two.Voters()) != 2 || len(l.Cluster.Voters()) != 3 {
			t.Errorf("voters of the pair: %v, of the cluster: %v", two.Voters(), l.Cluster.Voters())
		}
	}
}
