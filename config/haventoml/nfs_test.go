package haventoml

import (
	"slices"
	"testing"
)

const nfsWithTables = `cluster = "c"
[nodes]
n1 = ["10.0.0.11"]
[groups]
files = { line = "n1 data nfs::/srv/a::* nfs::/srv/b::*::ro cron 10.0.0.100/24", split_brain = "accepted" }
[resources.data]
agent = "Filesystem"
params = { device = "/dev/sdb", directory = "/srv" }
[resources.nfs]
failure_limit = 7
[resources.cron]
failure_limit = 8
`

// The exports are several words but one resource, so later words must still find their tables.
func TestFormatKeepsExportsAndTables(t *testing.T) {
	loaded, err := Parse("haven.toml", []byte(nfsWithTables))
	if err != nil {
		t.Fatal(err)
	}
	again, err := Parse("haven.toml", []byte(Format(&loaded.Cluster)))
	if err != nil {
		t.Fatal(err)
	}
	server, cron := again.Cluster.Groups[0].Resources[1], again.Cluster.Groups[0].Resources[2]
	if len(server.Items) != 2 || server.FailureLimit != 7 || cron.FailureLimit != 8 {
		t.Errorf("got %+v and %+v", server, cron)
	}
	if got := diffItems(server.Items[:1], server.Items); !slices.Equal(got, []string{"nfs::/srv/b::*::ro added"}) {
		t.Errorf("diff: %q", got)
	}
}
