package agents

import (
	"strings"
	"testing"

	"haven/config"
	"haven/problem"
)

func TestStrandedData(t *testing.T) {
	for line, want := range map[string]string{
		"10.0.0.100 mariadb":                         "use primary::mariadb instead",
		"systemd:postgresql@15-main.service":         "use primary::postgresql@15-main instead",
		"ocf:heartbeat:pgsql":                        "use primary::postgresql@VERSION-main instead",
		"lsb:redis-server":                           "has; put the storage",
		"mongod":                                     "has; put the storage",
		"drbddisk::r0 Filesystem::/dev/drbd0 mysql":  "",
		"srv-db.mount mysql":                         "",
		"primary::mariadb":                           "",
		"primary::postgresql@15-main redis-sentinel": "",
	} {
		g := config.Group{Nodes: []string{"n1", "n2"}}
		for word := range strings.FieldsSeq(line) {
			r, _ := config.ParseWord(word)
			r.Exclusive = IsStorage(r.Agent)
			g.Resources = append(g.Resources, r)
		}
		if got := problem.List(localDataWarning(&g, len(g.Resources)-1)).Error(); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
		if g.Nodes = g.Nodes[:1]; localDataWarning(&g, len(g.Resources)-1) != nil {
			t.Errorf("%s: a warning for a group that never moves", line)
		}
	}
}
