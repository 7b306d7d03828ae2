package filecompare

import (
	"testing"

	"haven/cluster/api"
	"haven/problem"
	"haven/readiness/internal/servicefiles"
)

func TestEachFaultHasItsOwnIdentity(t *testing.T) {
	r := reporter{group: "web", node: "n2", reference: "n1"}
	file := servicefiles.Entry{Kind: servicefiles.File}
	missing := func(names ...string) (all []servicefiles.Difference) {
		for _, name := range names {
			all = append(all, servicefiles.Difference{Path: name, There: file})
		}
		return all
	}
	edited := servicefiles.Difference{Path: "/a", There: file, Here: servicefiles.Entry{Kind: servicefiles.File, Content: "other"}}
	seen := map[problem.Key]bool{}
	for _, differences := range [][]servicefiles.Difference{
		{edited}, missing("/a"), missing("/b"), missing("/b", "/b/c"), missing("/a", "/b", "/c", "/d"), missing("/a", "/b", "/c", "/e"),
	} {
		found := r.differences(differences, nil)
		if len(found) != 1 || seen[found[0].Key()] {
			t.Fatalf("%v: found %v", differences, found)
		}
		seen[found[0].Key()] = true
	}

	// An acknowledged fault keeps its identity however many others there are.
	key := r.differences(missing("/a"), nil)[0].Key()
	found := r.differences(missing("/a", "/b", "/c", "/d", "/e"), []api.Acknowledgement{{Key: key}})
	if len(found) != 2 || found[0].Key() != key {
		t.Errorf("found %v", found)
	}
}
