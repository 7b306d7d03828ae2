// Package consistency finds settings that are valid alone but contradict each other: a group's requires and the
// fence devices, groups that can never all run, a director and its group. It knows no file format.
//
// haventoml.Validate calls [Check]. [DefaultRequires] has the rules that depend on what the agents say about the resources.
// All functions are safe for concurrent use on different configurations.
package consistency

import (
	"fmt"
	"slices"

	"haven/config"
	"haven/problem"
)

// Check returns the contradictions in a configuration, which may have other errors too. Warnings do not prevent its use.
func Check(c *config.Cluster, at config.Locate) (errs, warnings problem.List) {
	v := validator{cluster: c, at: at}
	v.validateRelations()
	v.validateDirectorGroups()
	v.validateEverywhere()
	v.validateQuorumAndFencing()
	return v.errs, v.warnings
}

// validator collects the errors and warnings of one configuration.
type validator struct {
	cluster        *config.Cluster
	at             config.Locate
	errs, warnings problem.List
}

func (v *validator) fail(p problem.Place, what, fix string) {
	v.errs = append(v.errs, problem.Problem{Place: p, Headline: what, Fix: fix})
}

func (v *validator) warn(p problem.Place, what, fix string) {
	v.warnings = append(v.warnings, problem.Problem{Place: p, Headline: what, Fix: fix})
}

// validateEverywhere refuses a service on all nodes that follows storage in a line. The storage is on one node only, so
// the other instances would run without it, and the owner's instance would keep it from stopping.
func (v *validator) validateEverywhere() {
	isStorage := func(r config.Resource) bool { return r.HasData() || r.MountPoint() != "" }
	for i := range v.cluster.Groups {
		g := &v.cluster.Groups[i]
		for _, word := range g.Everywhere {
			earlier := g.Before(word)
			if k := slices.IndexFunc(earlier, isStorage); k >= 0 {
				v.fail(v.at("resources", word, "everywhere"),
					fmt.Sprintf("%s cannot run on all nodes: it follows %s in group %q, which is on one node only", word, earlier[k].Name, g.Name),
					fmt.Sprintf("remove everywhere; or, if %s does not use that storage, put it before the storage in the line", word))
			}
		}
	}
}
