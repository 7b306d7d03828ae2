package haventoml

import (
	"strings"
	"testing"
)

func TestReaders(t *testing.T) {
	const head = "cluster = 'c'\n[nodes]\nn1 = ['10.0.0.11']\nn2 = ['10.0.0.12']\nn3 = ['10.0.0.13']\n" +
		"[groups]\ndb = 'n1 primary::mariadb 10.0.0.100/24'\nweb = 'n1 10.0.0.102/24'\n"
	short := mustParse(t, head+"r = { line = 'n2 10.0.0.101/24', reads = 'db' }\n")
	long := mustParse(t, head+"r = { line = 'n2 10.0.0.101/24', needs = ['db-replica'], apart = [{ group = 'db', weight = 1 }], move_by_weight = true }\n"+
		"[checks.db-replica]\nreplica = 'db'\n")
	if short.Digest != long.Digest {
		t.Errorf("reads is not the same as its long form: %+v", short.Cluster)
	}
	for rest, want := range map[string]string{
		"r = { line = 'n2 10.0.0.101/24', reads = 'shop' }":                          `:9:`,
		"r = { line = 'n2 10.0.0.101/24', reads = 'web' }":                           "has no replicated database",
		"r = 'n2 x'\n[resources.x]\nagent = 'exec'\ncheck = { replica = 'db' }":      "can be used only for a whole group",
		"r = { line = 'n2 primary::postgresql@15-main 10.0.0.101/24', reads = 'r' }": "its own replicas",
	} {
		if _, err := Parse("haven.toml", []byte(head+rest+"\n")); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", rest, err, want)
		} else {
			t.Log(err)
		}
	}
}
