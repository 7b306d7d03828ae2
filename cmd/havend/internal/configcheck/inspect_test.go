package configcheck

import (
	"slices"
	"testing"

	"haven/agents"
	"haven/cluster/api"
	"haven/config"
	"haven/membership/peers"
	"haven/problem"
)

func TestWitnessIsAskedOnlyAboutItsAddresses(t *testing.T) {
	ask := Inspection{
		Addresses: map[string][]string{"n1": {"10.0.0.1"}, "w1": {"10.0.0.3"}},
		Groups:    []config.Group{{Name: "db", Resources: []config.Resource{{Args: []string{"secret"}}}}},
	}
	if arg, asked := ask.requestFor(api.NodeStatus{Name: "w1", Witness: true}); !asked || peers.JSON(arg) != `{"addresses":{"w1":["10.0.0.3"]}}` {
		t.Errorf("asked %t: %+v", asked, arg)
	}
	if _, asked := ask.requestFor(api.NodeStatus{Name: "w2", Witness: true}); asked {
		t.Error("a witness without a new address is asked")
	}
	lie := Findings{NoAddress: "10.0.0.1, 10.0.0.3, run this", Problems: problem.List{agents.Lack("db", "n1", "x")}}
	if f := ask.fromWitness("w1", lie); f.NoAddress != "10.0.0.3" || len(f.Problems) != 0 {
		t.Errorf("%+v", f)
	}
}

// TestAnswerOfNode: the code of a problem decides whether a node is ineligible, and its level whether the change is refused.
func TestAnswerOfNode(t *testing.T) {
	request := Inspection{Groups: []config.Group{
		{Name: "web", Nodes: []string{"n1"}}, {Name: "db", Nodes: []string{"n1"}}, {Name: "ftp", Nodes: []string{"n1"}},
	}}
	found := inspected{missing: map[string]map[string]string{}, obstacles: map[string]map[string]string{}}
	for _, g := range request.Groups {
		found.missing[g.Name] = map[string]string{}
		found.obstacles[g.Name] = map[string]string{}
	}
	found.add("n1", request, Findings{NoAddress: "10.0.0.9", Problems: problem.List{
		agents.Lack("web", "n1", "nginx: not installed"),
		{Code: agents.Unstartable, Group: "ftp", Level: problem.Warn, Headline: "no subnet"},
		{Code: agents.Invalid, Group: "db", Level: problem.Crit, Headline: "refused"},
		{Code: agents.Invalid, Group: "other", Level: problem.Crit, Headline: "not asked"},
	}})
	if got := found.missingDependencies(); !slices.Equal(got, problem.List{agents.Lack("web", "n1", "nginx: not installed")}) {
		t.Errorf("missing: %v", got)
	}
	if got := found.obstacles["ftp"]["n1"]; got != "no subnet" {
		t.Errorf("obstacle: %q", got)
	}
	if got := found.objections; len(got) != 2 || got[0].Code != isolates || got[1].Code != agents.Invalid || got[1].Node != "n1" {
		t.Errorf("objections: %v", got)
	}
}

// A new definition of a virtual IP needs no confirmation where Haven manages the address already, but does on a node
// that joins the group.
func TestVirtualIPOfANode(t *testing.T) {
	was, _ := config.ParseWord("192.0.2.10/32/dummy0")
	redefined, _ := config.ParseWord("192.0.2.10/32/dummy0:web")
	other, _ := config.ParseWord("192.0.2.11/32/dummy0")
	active := (&config.Cluster{Groups: []config.Group{{Name: "web", Nodes: []string{"n1"}, Resources: []config.Resource{was}}}}).Indexed()
	if !isVirtualIPOf("n1", active, redefined) {
		t.Error("the redefined address is unknown on n1")
	}
	if isVirtualIPOf("n2", active, redefined) || isVirtualIPOf("n1", active, other) {
		t.Error("an address that Haven does not manage on the node counts as a virtual IP")
	}
}
