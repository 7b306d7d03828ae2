package state

import (
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/config"
)

func TestWhereALocalDatabaseHasItsData(t *testing.T) {
	mariadb := []config.Resource{{Name: "mariadb", Agent: "mariadb"}}
	for name, c := range map[string]struct {
		group Group
		want  string // the nodes that have the data
	}{
		"a group that has never run starts on its first node": {Group{}, "n1"},
		"the owner has the data":                              {Group{Owner: "n2", Last: "n1", Granted: mariadb}, "n2"},
		"the previous owner keeps the data":                   {Group{Last: "n2", Granted: mariadb}, "n2"},
		"the machine with the data was replaced":              {Group{Granted: mariadb}, ""},
	} {
		var s State
		c.group.Spec = config.Group{Nodes: []string{"n1", "n2"}, Resources: mariadb}
		var got []string
		for _, node := range c.group.Spec.Nodes {
			if s.WhyDataIsElsewhere(&c.group, node) == "" {
				got = append(got, node)
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestMailQueueTiesItsGroupOnceAllMembersKnowThat(t *testing.T) {
	postfix := []config.Resource{{Name: "postfix", Agent: "postfix"}}
	g := Group{Owner: "n1", Granted: postfix, Spec: config.Group{Nodes: []string{"n1", "n2"}, Resources: postfix}}
	for version, want := range map[api.ClusterVersion]string{6: "", 7: "postfix has no storage, so its queue is only on n1"} {
		s := State{ClusterVersion: version}
		if got := s.WhyDataIsElsewhere(&g, "n2"); got != want {
			t.Errorf("version %s: got %q, want %q", version, got, want)
		}
	}
}
