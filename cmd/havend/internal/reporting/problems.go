package reporting

import (
	"maps"
	"slices"
	"sync"

	"haven/cluster/protocol"
	"haven/problem"
	"haven/resources/censor"
)

// Problems gathers the problems that the parts of the daemon observe on this node. The core carries the list to
// the status of every node. The collector is safe for concurrent use.
type Problems struct {
	node    string
	censor  *censor.Censor
	deliver func(protocol.Event)

	mu       sync.Mutex
	bySource map[string][]problem.Problem
	reported []problem.Problem // never modified
}

// NewProblems returns an empty collector. deliver passes the list to the core after each change, and must not block.
func NewProblems(node string, censor *censor.Censor, deliver func(protocol.Event)) *Problems {
	return &Problems{node: node, censor: censor, deliver: deliver}
}

// Set replaces the problems of a source, which is any name that no other caller uses. A call costs little if the
// problems are unchanged, so their texts should not have figures that keep changing. Set fills in Subject.Node, and
// does not block.
func (c *Problems) Set(source string, found ...problem.Problem) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if slices.Equal(c.bySource[source], found) {
		return
	}
	if c.bySource == nil {
		c.bySource = map[string][]problem.Problem{}
	}
	c.bySource[source] = slices.Clone(found)

	var all []problem.Problem
	for _, name := range slices.Sorted(maps.Keys(c.bySource)) {
		for _, p := range c.bySource[name] {
			all = append(all, c.censor.CleanProblem(p))
		}
	}
	c.reported = protocol.LimitProblems(c.node, all)
	c.deliver(protocol.Observed{Problems: c.reported})
}

// List returns the problems that this node reports. Callers must not modify the slice.
func (c *Problems) List() []problem.Problem {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.reported
}

// Setter returns Set for one source.
func (c *Problems) Setter(source string) func(...problem.Problem) {
	return func(found ...problem.Problem) { c.Set(source, found...) }
}
