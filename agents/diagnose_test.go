package agents_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"haven/agents"
	"haven/config"
	"haven/problem"
)

// plugin is an agent of which package agents knows nothing but its metadata and its diagnosis.
type plugin struct {
	agents.Agent
	metadata agents.Metadata
	found    []problem.Problem
	depths   []agents.Depth // of the calls so far
}

func (p *plugin) Metadata(config.Resource) agents.Metadata { return p.metadata }

func (*plugin) Check(config.Resource) error { return nil }

func (p *plugin) Diagnose(_ context.Context, c *agents.Call) []problem.Problem {
	p.depths = append(p.depths, c.Depth)
	return p.found
}

// groupsOf returns a cluster with one resource of an agent in each group.
func groupsOf(agent string, names ...string) *config.Cluster {
	var c config.Cluster
	for _, name := range names {
		c.Groups = append(c.Groups, config.Group{
			Name: name, Nodes: []string{"n1"}, Resources: []config.Resource{{Name: "r", Agent: agent, Args: []string{name}}},
		})
	}
	return &c
}

func TestCallersSelectByCodeAndLevel(t *testing.T) {
	a := &plugin{metadata: agents.Metadata{Name: "plugin"}, found: []problem.Problem{
		{Headline: "a remark"},
		{Code: agents.FailoverRisk, Headline: "an old key"},
		{Code: agents.MissingPrerequisite, Headline: "no tool", Fix: "install it"},
		{Code: agents.Invalid, Level: problem.Crit, Headline: "too new"},
	}}
	options := agents.Options{Natives: []agents.Agent{a}}
	reg := agents.NewRegistry(options)
	c := groupsOf("plugin", "web")
	g := &c.Groups[0]
	subject := problem.Subject{Group: "web", Resource: "r"}

	if got := reg.MissingPrerequisite(t.Context(), &agents.Call{Resource: g.Resources[0]}); got != "no tool; install it" {
		t.Errorf("missing: %q", got)
	}
	risk := problem.Problem{Code: agents.FailoverRisk, Subject: subject, Level: problem.Warn, Headline: "an old key"}
	if got := reg.FailoverRisks(t.Context(), c, g, nil); !slices.Equal(got, problem.List{risk}) {
		t.Errorf("risks: %+v", got)
	}
	remark := problem.Problem{Code: agents.Doubtful, Subject: subject, Level: problem.Warn, Headline: "a remark"}
	if got := agents.Complete(c, reg); len(got) != 4 || got[0] != remark || got[3].Level != problem.Crit {
		t.Errorf("review: %+v", got)
	}
	if want := []agents.Depth{agents.Routine, agents.Survey, agents.Review}; !slices.Equal(a.depths, want) {
		t.Errorf("depths: %v", a.depths)
	}

	options.Lenient = true
	if got := agents.Complete(c, agents.NewRegistry(options)); len(got) != 4 || got[3].Level != problem.Warn {
		t.Errorf("a starting daemon: %+v", got)
	}
}

func TestTraitsComeFromMetadata(t *testing.T) {
	a := &plugin{metadata: agents.Metadata{
		Name: "plugin", Usage: "plugin::NAME", Replaces: []string{"oldname"},
		Exclusive: true, Provides: config.ProvidesNothing, Singleton: "dongle", FaultsFollow: true, Details: "plugin status",
	}}
	// The list of foreign storage does not apply to an agent that speaks for itself.
	namesake := &plugin{metadata: agents.Metadata{Name: "LVM"}}
	reg := agents.NewRegistry(agents.Options{Natives: []agents.Agent{a, namesake}})

	c := groupsOf("plugin", "web", "ftp")
	if got := agents.Complete(c, reg); len(got) != 1 || got[0].Code != "resource-shared" || got[0].Level != problem.Crit {
		t.Errorf("two groups with one dongle: %+v", got)
	}
	r := c.Groups[0].Resources[0]
	if !r.Exclusive || !r.FaultsFollow || r.Details != "plugin status" {
		t.Errorf("traits: %+v", r)
	}
	if call := (&agents.Call{Earlier: []config.Resource{r}}); call.MayProvide("/srv/app") || len(call.InterfaceCreators()) > 0 {
		t.Error("it may provide something")
	}
	if _, err := reg.Find("OldName"); err == nil || !strings.Contains(err.Error(), "write plugin::NAME") {
		t.Errorf("a name that it replaces: %v", err)
	}
	for agent, want := range map[string]bool{"LVM": false, "lsb:LVM": true} {
		r := config.Resource{Agent: agent}
		reg.SetTraits(&r)
		if r.Exclusive != want {
			t.Errorf("%s: storage is %t", agent, r.Exclusive)
		}
	}
}
