package daemon

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"haven/cluster/protocol"
	"haven/control/censor"
	"haven/internal/process"
	"haven/problem"
)

// problemCollector gathers the problems that the parts of the daemon observe on this node. The core carries the list to
// the status of every node. The collector is safe for concurrent use.
type problemCollector struct {
	node    string
	censor  *censor.Censor
	deliver func(protocol.Event) // must not block

	mu       sync.Mutex
	bySource map[string][]problem.Problem
	reported []problem.Problem // never modified
}

// Set replaces the problems of a source, which is any name that no other caller uses. A call costs little if the
// problems are unchanged, so their texts should not have figures that keep changing. Set fills in Subject.Node, and
// does not block.
func (c *problemCollector) Set(source string, found ...problem.Problem) {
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
func (c *problemCollector) List() []problem.Problem {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.reported
}

// setter returns Set for one source.
func (c *problemCollector) setter(source string) func(...problem.Problem) {
	return func(found ...problem.Problem) { c.Set(source, found...) }
}

// poll returns the start function of a part that calls inspect at an interval. Shutdown does not wait for the part,
// because inspect may hang on a file.
func poll(interval time.Duration, inspect func()) func(context.Context) (func(), error) {
	return backgroundWithin(0, func(ctx context.Context) {
		for process.Tick(ctx, interval) == nil {
			inspect()
		}
	})
}

// inspectTimeout is how long a status waits for an inspection.
const inspectTimeout = 200 * time.Millisecond

// onDemand returns a function that runs inspect, and waits briefly for the result. At most one inspection runs at a
// time, because inspect may hang on a file.
func onDemand(inspect func()) func() {
	busy := make(chan struct{}, 1)
	return func() {
		timeout := time.After(inspectTimeout)
		select {
		case busy <- struct{}{}:
		case <-timeout:
			return
		}
		done := make(chan struct{})
		go func() {
			inspect()
			<-busy
			close(done)
		}()
		select {
		case <-done:
		case <-timeout:
		}
	}
}
