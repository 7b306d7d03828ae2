package director

import (
	"strings"
	"testing"

	"haven/config"
)

// A director with Everywhere set and no group runs on every node except witnesses. Verify
// assumes the same.
func TestUnitOfADirectorThatIsEverywhere(t *testing.T) {
	c := &config.Cluster{
		Nodes:     []config.Node{{Name: "n1"}, {Name: "n2"}, {Name: "w", Witness: true}},
		Groups:    []config.Group{{Name: "web", Nodes: []string{"n2"}, Resources: []config.Resource{{Name: "ipvs", Agent: "ipvs", Args: []string{"www"}}}}},
		Directors: []config.Director{{Name: "www", Everywhere: true}, {Name: "dns", Everywhere: true}, {Name: "idle"}},
	}
	for node, want := range map[string]string{"n1": "/dns: dns", "n2": "web/ipvs: www /dns: dns", "w": ""} {
		got := ""
		for _, u := range Units(c, node, func(string, config.Resource) string { return "" }) {
			got += " " + u.Group + "/" + u.Resource + ":"
			for _, def := range u.Directors {
				got += " " + def.Name
			}
		}
		if got = strings.TrimSpace(got); got != want {
			t.Errorf("%s has %q, want %q", node, got, want)
		}
	}
}
