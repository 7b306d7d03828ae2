package filecompare

import (
	"context"
	"maps"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/problem"
	"haven/readiness/internal/servicefiles"
)

const (
	idleInterval = 8 * time.Second
	// alertInterval applies while something differs. A difference is reported when it is seen for the second time.
	alertInterval = 3 * time.Second
	// groupsPerCall keeps each message and its answer far below their limits of size and time.
	groupsPerCall = 50
)

// comparison is what a round knows about a group.
type comparison struct {
	reference string           // the node to compare with
	set       servicefiles.Set // the set for which the reference's inventory was taken
	there     inventory        // the reference's inventory; zero until the reference has answered
	known     string           // the fingerprint of that inventory, or empty
	found     []problem.Problem
	reported  []problem.Problem // found, without open problems unless the previous round had some too
}

// Watch reports the files that differ between this node and the owners of its groups, until ctx ends.
func (s *Service) Watch(ctx context.Context) {
	var known map[string]*comparison
	interval := alertInterval
	for {
		select {
		case <-time.After(interval):
		case <-s.copied:
		case <-ctx.Done():
			return
		}
		known = s.compareAll(ctx, known)
		interval = idleInterval
		for _, c := range known {
			if slices.ContainsFunc(c.found, s.isOpen) && c.found[0].Code == api.ProblemFilesDiffer {
				interval = alertInterval
			}
		}
	}
}

// referenceOf returns a group's owner or, without one, its first node that is online. It returns "" if no such node is
// online.
func referenceOf(status *api.Status, g *config.Group) string {
	candidates := g.Nodes
	if state, ok := status.FindGroup(g.Name); ok && state.Owner != "" {
		candidates = []string{state.Owner}
	}
	for _, name := range candidates {
		if n, ok := status.FindNode(name); ok && n.IsPresent() {
			return name
		}
	}
	return ""
}

// compareAll compares the files of each group once, reports the lasting problems, and returns the state for the next
// round.
func (s *Service) compareAll(ctx context.Context, previous map[string]*comparison) map[string]*comparison {
	cluster, _ := s.opts.Published.Config()
	sets := servicefiles.Of(cluster)
	machine := machineOf(cluster)
	next := map[string]*comparison{}
	queries := map[string]map[string]query{} // by node and group
	for i := range cluster.Groups {
		g := &cluster.Groups[i]
		set, hasFiles := sets[g.Name]
		if !hasFiles || !slices.Contains(g.Nodes, s.opts.Node) {
			continue
		}
		c := &comparison{set: set, reference: referenceOf(s.opts.Published.Status(), g)}
		if c.reference == "" || c.reference == s.opts.Node {
			continue
		}
		if old := previous[g.Name]; old != nil && old.reference == c.reference && fingerprint(old.set) == fingerprint(c.set) {
			*c = *old
		}
		next[g.Name] = c
		if queries[c.reference] == nil {
			queries[c.reference] = map[string]query{}
		}
		queries[c.reference][g.Name] = query{Set: fingerprint(c.set), Known: c.known, Usage: s.usageOf(g.Name, set, machine).ForPeer()}
	}

	for node, asked := range queries {
		answers := s.askAll(ctx, node, asked) // without an answer, the previous result stands
		isInstalling := s.isInstalling()
		for group := range asked {
			if a, ok := answers[group]; ok {
				next[group].found = s.compare(ctx, group, next[group], a, isInstalling)
			}
		}
	}

	var lasting []problem.Problem
	for _, group := range slices.Sorted(maps.Keys(next)) {
		c := next[group]
		c.reported = c.found
		if old := previous[group]; old == nil || !slices.ContainsFunc(old.found, s.isOpen) {
			c.reported = slices.DeleteFunc(slices.Clone(c.found), s.isOpen)
		}
		lasting = append(lasting, c.reported...)
	}
	s.opts.Report(lasting...)
	return next
}

// isOpen reports whether nobody has acknowledged a problem.
func (s *Service) isOpen(p problem.Problem) bool {
	return !isAcknowledged(p, s.opts.Published.Status().Acknowledgements)
}

// askAll returns a node's answers by group, until a call fails.
func (s *Service) askAll(ctx context.Context, node string, queries map[string]query) map[string]answer {
	answers := map[string]answer{}
	for groups := range slices.Chunk(slices.Collect(maps.Keys(queries)), groupsPerCall) {
		some := map[string]query{}
		for _, group := range groups {
			some[group] = queries[group]
		}
		more, err := s.call(ctx, node, MethodFiles, some)
		if err != nil {
			break
		}
		maps.Copy(answers, more)
	}
	return answers
}

// compare takes the reference's answer, and returns the group's problems. While a package manager is at work on
// either node, files come and go, so only what has been reported before stands.
func (s *Service) compare(ctx context.Context, group string, c *comparison, a answer, isInstalling bool) []problem.Problem {
	if a.Manifest != nil {
		c.there = a.inventory
		c.known = fingerprint(c.there)
	}
	if isInstalling || a.Installing {
		return c.reported
	}
	r := reporter{group: group, node: s.opts.Node, reference: c.reference}
	if a.Failure != nil {
		return []problem.Problem{r.failure(a.Failure)}
	}
	here := s.scanner.scan(ctx, scanKey{s.opts.Node, group}, scanOrder{Set: c.set, Node: s.opts.Node, Used: &c.there.Used})
	if here.Failure != nil {
		return []problem.Problem{r.failure(here.Failure)}
	}
	found := r.differences(c.set.Compare(here.Manifest, c.there.Manifest), s.opts.Published.Status().Acknowledgements)
	for _, name := range c.set.Absent(here.Manifest, c.there.Manifest) {
		found = append(found, r.absence(name))
	}
	return found
}
