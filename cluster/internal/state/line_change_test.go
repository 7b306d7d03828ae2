package state

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"haven/config"
)

func TestUnchanged(t *testing.T) {
	resources := func(line string) []config.Resource {
		g, mistakes := config.NewGroup("g", "n1 "+line, 1, []config.Node{{Name: "n1"}}, nil)
		if len(mistakes) > 0 {
			t.Fatal(mistakes)
		}
		for i := range g.Resources {
			g.Resources[i].Address = g.Resources[i].Agent == "IPaddr2"
			if g.Resources[i].Agent == "route" {
				g.Resources[i].Implied = g.Resources[0].Name
			}
		}
		return g.Resources
	}
	const route = " route::10.9.0.0/16::10.0.0.254"
	for _, c := range []struct{ old, next, keeps string }{
		{"a b", "10.0.0.1 a 10.0.0.2 b 10.0.0.3", "a b"},
		{"a b c", "a x c", "a"},
		{"a b", "a x b", "a"},
		{"a b 10.0.0.1", "a b", "a b"},
		{"10.0.0.1 10.0.0.2 a", "10.0.0.2 10.0.0.1 a", "10.0.0.1 10.0.0.2 a"},
		{"10.0.0.1 10.0.0.2 a", "10.0.0.2 a", "10.0.0.2"},
		{"10.0.0.1/24 a", "10.0.0.1/25 a", ""},
		{"10.0.0.1 10.0.0.2", "10.0.0.1 a 10.0.0.2", "10.0.0.1"},
		{"a 10.0.0.1", "10.0.0.1 a", "a"},
		{"a::x a::y", "a::y", ""},
		{"a::x", "a::x a::y", "a"},
		{"a::x", "a::x a", ""}, // it is a-2 now
		{"10.0.0.1/24" + route, "10.0.0.1/24 10.0.0.2/24" + route, "10.0.0.1 route"},
		{"10.0.0.1/24" + route, "10.0.0.2/24 10.0.0.1/24" + route, "10.0.0.1"}, // it has another source
	} {
		if got := strings.Join(slices.Sorted(maps.Keys(UnchangedResources(resources(c.old), resources(c.next)))), " "); got != c.keeps {
			t.Errorf("from %q to %q keeps %q, want %q", c.old, c.next, got, c.keeps)
		}
	}
}
