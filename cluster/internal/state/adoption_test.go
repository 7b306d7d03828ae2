package state

import (
	"testing"

	"haven/cluster/api"
	"haven/cluster/replication"
	"haven/config"
)

// A group that is stopped where it was found is a warning, except for the servers of a new database.
func TestLevelOfUnadopted(t *testing.T) {
	database := config.Group{Resources: []config.Resource{{Replication: config.Asynchronous}}}
	for name, c := range map[string]struct {
		group Group
		want  api.NoticeLevel
	}{
		"no database":      {Group{}, api.LevelWarn},
		"a new database":   {Group{Spec: database}, api.LevelInfo},
		"a known database": {Group{Spec: database, Database: Database{Primary: replication.On("n1")}}, api.LevelWarn},
	} {
		c.group.Adoption.Open = true
		s := &State{Nodes: map[string]*Node{}, Groups: map[string]*Group{"g": &c.group}}
		record := &RefuseAdoptionRecord{Group: "g", Reason: "found"}
		if n, ok := record.apply(s, entryInfo{index: 1}); !ok || n.Level != c.want {
			t.Errorf("%s: level %q, applied %t; want %q", name, n.Level, ok, c.want)
		}
	}
}
