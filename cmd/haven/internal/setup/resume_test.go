package setup

import (
	"testing"
	"time"

	"haven/config"
	"haven/config/haventoml"
)

func TestInitOnANode(t *testing.T) {
	first := func(name, address, service string) *config.Cluster {
		in, err := haventoml.Parse("", []byte(haventoml.InitialFile(name, "n1", []string{address}, service)))
		if err != nil {
			t.Fatal(err)
		}
		return &in.Cluster
	}
	now := first("office", "10.0.0.11", "10.0.0.100/24")
	now.Deadtime = 5 * time.Second
	p := member{Cluster: *now, self: now.Nodes[0]}
	for _, c := range []struct {
		first  *config.Cluster
		timing bool
		want   string
	}{
		{first("office", "10.0.0.11", "10.0.0.100/24"), false, ""},
		{first("office", "10.0.0.11", ""), false, ""},
		{first("office", "10.0.0.11", ""), true, "its deadtime is 5s"},
		{first("home", "10.0.0.11", ""), false, "the cluster is not called home"},
		{first("office", "10.0.0.12", ""), false, "its addresses are 10.0.0.11"},
		{first("office", "10.0.0.11", "10.0.0.101/24"), false, "no group has 10.0.0.101/24"},
	} {
		if got := p.differsFromInit(c.first, c.timing); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
