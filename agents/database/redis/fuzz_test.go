package redis

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"haven/agents/database"
)

// A password must be read as the server reads it.
func FuzzLine(f *testing.F) {
	for _, seed := range []string{`requirepass "a \"b\" \x41\n"`, `save ''`, `bind * -::*`, `"\`, "# a comment"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if words := splitLine(text); len(words) > 1 {
			c := &conf{lines: []directive{{name: words[0], args: words[1:]}}}
			c.localAddress()
			c.dataFiles()
		}
		var quoted strings.Builder
		for _, b := range []byte(text) {
			fmt.Fprintf(&quoted, `\x%02x`, b)
		}
		if words := splitLine(`requirepass "` + quoted.String() + `"`); !slices.Equal(words, []string{"requirepass", text}) {
			t.Errorf("%q comes back as %q", text, words)
		}
	})
}

// The answer to INFO comes from another node too.
func FuzzInfo(f *testing.F) {
	f.Add("role:master\r\nconnected_slaves:1\r\nslave0:ip=10.0.0.2,state=online,offset=7,lag=0\r\ndb0:keys=1")
	f.Add("connected_slaves:18446744073709551615")
	f.Fuzz(func(t *testing.T, text string) {
		i := parseFields(text, "\r\n", ":")
		if replicas := (&server{database.Instance{}}).connectedReplicas(i, 1); len(replicas) > 0 || !i.isPrefixOf(i) {
			t.Errorf("%v has the replicas %v", i, replicas)
		}
		i.isEmpty()
	})
}
