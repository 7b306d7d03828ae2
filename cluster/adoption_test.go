package cluster

import (
	"testing"

	"haven/config"
)

// A group that is stopped where it was found is a warning, except for the servers of a new database.
func TestLevelOfUnadopted(t *testing.T) {
	database := config.Group{Resources: []config.Resource{{Replication: config.Asynchronous}}}
	for name, c := range map[string]struct {
		group groupState
		want  NoticeLevel
	}{
		"no database":      {groupState{}, LevelWarn},
		"a new database":   {groupState{Group: database}, LevelInfo},
		"a known database": {groupState{Group: database, Database: databaseState{Primary: "n1"}}, LevelWarn},
	} {
		c.group.Adoption.Open = true
		s := &state{Nodes: map[string]*nodeState{}, Groups: map[string]*groupState{"g": &c.group}}
		if n, ok := s.apply(1, &record{Kind: recordUnadopted, Group: "g", Why: "found"}); !ok || n.Level != c.want {
			t.Errorf("%s: level %q, applied %t; want %q", name, n.Level, ok, c.want)
		}
	}
}
