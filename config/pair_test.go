package config_test

import (
	"strings"
	"testing"

	"haven/config/haventoml"
	"haven/config/internal/configtest"
)

// TestPair: two nodes of a larger cluster may continue as a pair only if the settings are
// valid for a two-node cluster.
func TestPair(t *testing.T) {
	const takeover = "[quorum]\ntwo_node = \"takeover\"\n"
	for _, test := range []struct{ file, one, other, reason string }{
		{"[groups]\nweb = \"n1 10.0.0.100\"\n", "n1", "n2", `two_node = "tiebreaker"`},
		{takeover + "[groups]\nweb = \"n1 10.0.0.100\"\n", "n1", "n2", ""},
		{takeover + "[groups]\nweb = \"n1 10.0.0.100\"\n", "n1", "w1", ""},
		{takeover + "[groups]\nweb = { line = \"n1 10.0.0.100\", requires = \"quorum\" }\n", "n1", "n2", "requires quorum"},
		{takeover + "[groups]\ndb = \"n1 primary::mariadb\"\n", "n1", "n2", "two primaries"},
		{takeover + "[groups]\ndb = \"n1 primary::mariadb\"\n", "n1", "w1", "two primaries"},
		{takeover + "[groups]\ndb = { line = \"n1 primary::mariadb\", split_brain = \"accepted\" }\n", "n1", "n2", ""},
		{"[groups]\ndb = \"n1 primary::mariadb\"\n[fencing.a]\nagent = \"fence_apc\"\ntargets = [\"n1\", \"n2\"]\n", "n1", "n2", ""},
		{"[fencing.a]\nagent = \"fence_apc\"\ntargets = [\"n1\", \"n2\"]\n", "n1", "n2", ""},
		{"[fencing.a]\nagent = \"fence_apc\"\ntargets = [\"n1\", \"n2\"]\n", "n1", "w1", `no fence device for "w1"`},
		{"[fencing.a]\nagent = \"fence_apc\"\ntargets = [\"n1\", \"w1\"]\n[groups]\nweb = \"n1 10.0.0.100\"\n", "n1", "w1", `can run on "n2"`},
		{"[watchdog]\n[fencing.a]\nagent = \"watchdog\"\ntargets = [\"n1\", \"n2\"]\n", "n1", "n2", "is the watchdog"},
		{takeover + "[fencing.a]\nagent = \"fence_apc\"\ntargets = [\"n1\", \"n2\"]\n" +
			"[groups]\nweb = { line = \"n1 10.0.0.100\", requires = \"fencing\" }\n", "n1", "n2", "fence each other"},
	} {
		const nodes = "cluster = \"c\"\n[nodes]\nn1 = [\"10.0.0.1\"]\nn2 = [\"10.0.0.2\"]\nw1 = { addresses = [\"10.0.0.3\"], witness = true }\n"
		l, err := haventoml.Parse("haven.toml", []byte(nodes+test.file))
		if err != nil {
			t.Fatal(err)
		}
		configtest.SetTraits(&l.Cluster)
		two, reason := l.Cluster.Pair(test.one, test.other)
		if (reason == "") != (test.reason == "") || !strings.Contains(reason, test.reason) {
			t.Errorf("%s and %s: %q, want %q\n%s", test.one, test.other, reason, test.reason, test.file)
		}
		if len(two.Voters()) != 2 || len(l.Cluster.Voters()) != 3 {
			t.Errorf("voters of the pair: %v, of the cluster: %v", two.Voters(), l.Cluster.Voters())
		}
	}
}
