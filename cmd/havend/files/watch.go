package files

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/cmd/havend/peers"
	"haven/config"
	"haven/internal/process"
	"haven/problem"
	"haven/servicefiles"
)

const (
	idleInterval = 8 * time.Second
	// alertInterval applies while something differs. A difference is reported when it is seen for the second time.
	alertInterval = 3 * time.Second
	maxNamed      = 4 // files in one problem
)

var (
	// Differ is the code of a difference between a standby and the owner.
	Differ = problem.Declare("files-differ", problem.Kind{
		Meaning:           "The content, owner or mode of a group's files is not the same on a standby as on the group's owner.",
		Delay:             5 * time.Minute, // an operator edits one node, and then the next
		EndangersFailover: true,
	})
	notCompared = problem.Declare("files-not-compared", problem.Kind{
		Meaning: "A group has too many files to compare them, or lists a path that neither a standby nor the owner has.",
	})
)

// comparison is what a round knows about a group.
type comparison struct {
	reference string                // the node to compare with
	set       servicefiles.Set      // at the time of there
	there     servicefiles.Manifest // the reference's; nil if it has not answered yet
	found     problem.Problem       // zero if nothing is wrong
	reported  problem.Problem       // found, if it has lasted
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
			if c.found.Code == Differ {
				interval = alertInterval
			}
		}
	}
}

// referenceOf returns a group's owner or, without one, its first node that is online. It returns "" if that is unknown.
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

// compareAll is one round. It calls each node once, however many groups that has.
func (s *Service) compareAll(ctx context.Context, previous map[string]*comparison) map[string]*comparison {
	cluster, _ := s.opts.View.Config()
	sets := servicefiles.Of(cluster)
	next := map[string]*comparison{}
	queries := map[string]map[string]query{} // by node and group
	for i := range cluster.Groups {
		g := &cluster.Groups[i]
		set, hasFiles := sets[g.Name]
		if !hasFiles || !slices.Contains(g.Nodes, s.opts.Node) {
			continue
		}
		c := &comparison{set: set, reference: referenceOf(s.opts.View.Status(), g)}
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
		queries[c.reference][g.Name] = query{Set: fingerprint(c.set), Known: fingerprint(c.there)}
	}

	for node, asked := range queries {
		var answers map[string]answer
		_ = s.call(ctx, node, peers.MethodFiles, asked, &answers) // without an answer, the previous result stands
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
		c.reported = problem.Problem{}
		if old := previous[group]; old != nil && old.found.Code != "" && c.found.Code != "" {
			c.reported = c.found
			lasting = append(lasting, c.reported)
		}
	}
	s.opts.Report(lasting...)
	return next
}

// compare takes the reference's answer, and returns the group's problem, if any. While a package manager is at work on
// either node, files come and go, so only what has been reported before stands.
func (s *Service) compare(ctx context.Context, group string, c *comparison, a answer, isInstalling bool) problem.Problem {
	if a.Manifest != nil {
		c.there = a.Manifest
	}
	if isInstalling || a.Installing {
		return c.reported
	}
	here, err := s.scan(ctx, group, c.set)
	if err != nil {
		a.Error = "on " + s.opts.Node + ", " + err.Error()
	}
	p := problem.Problem{Subject: problem.Subject{Group: group}, Level: problem.Warn}
	if a.Error != "" {
		p.Code = notCompared
		p.Headline = "the files of " + group + " cannot be compared"
		p.Cause = a.Error
		p.Fix = `list fewer in the group's files, or exclude some with "!PATH"`
		return p
	}
	differences := servicefiles.Compare(here, c.there)
	if absent := c.set.Absent(here, c.there); len(absent) > 0 && len(differences) == 0 {
		p.Code = notCompared
		p.Headline = fmt.Sprintf("%s lists files that neither %s nor %s has", group, c.reference, s.opts.Node)
		p.Cause = process.Printable(strings.Join(absent, ", "))
		p.Fix = "correct the group's files in haven.toml, or create them"
		return p
	}
	if len(differences) == 0 {
		return problem.Problem{}
	}

	p.Code = Differ
	p.Headline = fmt.Sprintf("the files of %s differ between %s and %s", group, c.reference, s.opts.Node)
	var causes []string
	for _, d := range differences[:min(len(differences), maxNamed)] {
		causes = append(causes, describe(d, s.opts.Node, c.reference))
	}
	if len(differences) > maxNamed {
		causes = append(causes, fmt.Sprintf("and %d more", len(differences)-maxNamed))
	}
	p.Cause = strings.Join(causes, "\n")
	p.Impact = "after a failover, the service may fail or behave differently"
	// Either side may be the right one. The command shows the diff and asks.
	p.Fix = fmt.Sprintf("if those on %[2]s are right: haven files copy %[1]s --from %[2]s\n"+
		"if those on %[3]s are right: haven files copy %[1]s --from %[3]s\n"+
		"if they should differ, exclude them: haven configure set 'groups.%[1]s.files+=!PATH'", group, c.reference, s.opts.Node)
	return p
}

// describe says how a path differs, and when each side has changed. Read-only users and witnesses see that.
func describe(d servicefiles.Difference, thisNode, otherNode string) string {
	side := func(e servicefiles.Entry, node string) string {
		if e.Kind == servicefiles.Missing {
			return "missing on " + node
		}
		return "changed on " + node + " " + time.Unix(e.Changed, 0).UTC().Format("2006-01-02 15:04 UTC")
	}
	name := process.Printable(d.Path)
	if d.Here.Kind != servicefiles.Missing && d.There.Kind != servicefiles.Missing {
		name += " (" + strings.Join(d.Aspects(), ", ") + ")"
	}
	return name + ": " + side(d.There, otherNode) + ", " + side(d.Here, thisNode)
}
