package state

import (
	"slices"
	"testing"

	"haven/cluster/api"
	"haven/config"
)

func TestResourceStopFollowsANewDefinition(t *testing.T) {
	cache := config.Resource{Name: "cache", Agent: "cache"}
	worker := config.Resource{Name: "worker", Agent: "exec", Args: []string{"work"}}
	twin := config.Resource{Name: "twin", Agent: "exec", Args: []string{"work"}}
	renamed := config.Resource{Name: "runner", Agent: "exec", Args: []string{"work"}}
	changed := config.Resource{Name: "worker", Agent: "exec", Args: []string{"work", "--fast"}}
	volume := config.Resource{Name: "volume", Agent: "drbddisk", Args: []string{"r0"}, Replicated: true}
	clusterOf := func(resources ...config.Resource) *config.Cluster {
		return &config.Cluster{Groups: []config.Group{{Name: "web", Nodes: []string{"n1"}, Resources: resources}}}
	}
	for name, c := range map[string]struct {
		next    []config.Resource
		stopped []string
		wanted  bool
	}{
		"renamed":                {[]config.Resource{cache, twin, renamed}, []string{"runner"}, true},
		"changed":                {[]config.Resource{cache, twin, changed}, []string{"worker"}, true},
		"removed":                {[]config.Resource{cache, twin}, nil, true},
		"first":                  {[]config.Resource{worker, cache, twin}, nil, false},
		"before replicated data": {[]config.Resource{cache, twin, worker, volume}, nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := New(*clusterOf(cache, twin, worker), "old", "lineage")
			for i, r := range []Record{
				&GrantRecord{Group: "web", Node: "n1"},
				&RequestRecord{Request: api.Request{ID: "stop", Verb: api.RequestStopResource, Group: "web", Resource: "worker"}},
				&WithholdRecord{Group: "web", Prev: 1, Resources: []string{"worker"}},
				&WithheldRecord{Group: "web", Prev: 3},
			} {
				if _, ok := r.apply(s, entryInfo{index: uint64(i + 1)}); !ok {
					t.Fatalf("%T has no effect", r)
				}
			}

			g := s.WithConfig(5, &api.Request{Config: clusterOf(c.next...)}).Groups["web"]
			if !slices.Equal(g.StoppedResources(), c.stopped) || g.Wanted() != c.wanted {
				t.Errorf("the stopped resources are %q, and Wanted is %v; want %q and %v", g.StoppedResources(), g.Wanted(), c.stopped, c.wanted)
			}
			if g.Wanted() && !slices.Contains(g.Withheld, "worker") {
				t.Error("the owner may start the worker under its old resource list")
			}
		})
	}
}
