package config_test

import (
	"net/netip"
	"testing"

	"haven/config"
)

func TestIndexedFindsTheFirstOfDuplicates(t *testing.T) {
	vip, _ := config.ParseWord("10.0.0.100/24")
	c := (&config.Cluster{
		Groups: []config.Group{
			{Name: "web", Text: "first"}, {Name: "db", Resources: []config.Resource{vip}}, {Name: "web", Resources: []config.Resource{vip}},
		},
		Directors: []config.Director{{Name: "www", Scheduler: "rr"}, {Name: "www"}},
	}).Indexed()
	if g, _ := c.Group("web"); g.Text != "first" {
		t.Errorf("the group: %+v", g)
	}
	if g, _ := c.GroupWithAddress(netip.MustParseAddr("10.0.0.100")); g.Name != "db" {
		t.Errorf("the group with the address: %+v", g)
	}
	if d, _ := c.Director("www"); d.Scheduler != "rr" {
		t.Errorf("the director: %+v", d)
	}
	if g, found := c.Group("mail"); found || g.Name != "" {
		t.Errorf("a missing group: %+v", g)
	}
}

func TestServiceKey(t *testing.T) {
	different := []config.Resource{
		{Agent: "a"},
		{Agent: "a", Args: []string{""}},
		{Agent: "a", Args: []string{"b c"}},
		{Agent: "a", Args: []string{"b", "c"}},
		{Agent: "a", Params: map[string]string{"b": "c"}},
		{Agent: "a b"},
	}
	keys := map[string]bool{}
	for _, r := range different {
		keys[r.ServiceKey()] = true
	}
	if len(keys) != len(different) {
		t.Errorf("the keys are %v", keys)
	}
	renamed := config.Resource{Name: "a-2", Agent: "a", Args: []string{}, Params: map[string]string{}}
	if renamed.ServiceKey() != different[0].ServiceKey() {
		t.Errorf("%s differs from %s", renamed.ServiceKey(), different[0].ServiceKey())
	}
}
