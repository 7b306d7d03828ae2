package main

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"haven/cluster/api"
	"haven/control"
	"haven/control/health"
	"haven/problem"
)

// view is the status of all machines at one moment.
type view struct {
	reports  map[*machine]*control.Report // of the daemons that answer
	problems []reported
}

// reported is a line of a machine's status, with its remedy.
type reported struct {
	reporter  *machine
	text, fix string
}

// fetchStatus asks every machine for its status. A daemon that does not answer is a problem if another one
// lists its node, or if none answers and it was a member.
func (l *harness) fetchStatus() view {
	reports := make([]control.Report, len(l.machines))
	var all sync.WaitGroup
	for i, m := range l.machines {
		all.Go(func() { _ = m.query(l.ctx, "status", &reports[i]) })
	}
	all.Wait()

	v := view{reports: map[*machine]*control.Report{}}
	var listed []string
	for i, m := range l.machines {
		r := &reports[i]
		if r.Node == "" {
			continue
		}
		v.reports[m] = r
		for _, n := range r.Nodes {
			listed = append(listed, n.Name)
		}
		for _, p := range r.Health.Problems {
			if p.Level != problem.OK {
				v.problems = append(v.problems, reported{m, p.OneLine(), p.Fix})
			}
		}
	}

	for _, m := range l.machines {
		expected := slices.Contains(listed, m.Name())
		if len(v.reports) == 0 {
			expected = slices.Contains(l.members, m)
		}
		if expected && v.reports[m] == nil {
			v.problems = append(v.problems, reported{reporter: m, text: "its daemon does not answer"})
		}
	}
	return v
}

func (v view) String() string {
	var lines []string
	for _, p := range v.problems {
		lines = append(lines, fmt.Sprintf("%s: %s\n    fix: %s", p.reporter.Name(), p.text, p.fix))
	}
	return strings.Join(lines, "\n")
}

// checkHeadlines fails if a node's status has a headline of more than 100 characters, with its level.
func (v view) checkHeadlines() error {
	for m, r := range v.reports {
		problems := health.Merge(r.Health.Problems)
		if len(problems) == 0 {
			problems = []problem.Problem{{Level: problem.OK, Headline: r.Health.Summary}}
		}
		for _, p := range problems {
			line := p.Level.String() + ": " + p.Headline
			if utf8.RuneCountInString(line) > 100 {
				return fmt.Errorf("%s reports a headline of more than 100 characters: %s", m.Name(), line)
			}
		}
	}
	return nil
}

// agreedStatus returns the status of one node, or an error unless all are in one cluster with one configuration.
func (v view) agreedStatus() (one *control.Report, err error) {
	for m, r := range v.reports {
		switch {
		case r.Node != m.Name():
			return r, fmt.Errorf("%s takes itself for %s", m.Name(), r.Node)
		case one != nil && (r.LogID != one.LogID || r.Digest != one.Digest):
			return r, fmt.Errorf("%s has log %s and configuration %s, but %s has %s and %s",
				r.Node, r.LogID, r.Digest, one.Node, one.LogID, one.Digest)
		}
		one = r
	}
	return one, nil
}

func groupsOf(r *control.Report) (groups []group) {
	for _, g := range r.Groups {
		for _, resource := range g.Resources {
			groups = append(groups, ownerOfWord(resource.Name))
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// undoRequests returns the commands that cancel the active requests, which an interrupted step leaves behind.
// The status is OK with them, although they prevent some failovers.
func undoRequests(s *api.Status) (commands []string) {
	if s.Maintenance {
		commands = append(commands, "haven node ready --all --no-wait")
	}
	for _, n := range s.Nodes {
		if n.Maintenance {
			commands = append(commands, "haven node ready --no-wait "+n.Name)
		}
		if n.Standby {
			commands = append(commands, "haven node online --no-wait "+n.Name)
		}
	}
	for _, g := range s.Groups {
		if g.Maintenance {
			commands = append(commands, "haven resource maintenance "+g.Name+" off --no-wait")
		}
	}
	return commands
}

// removesGroup reports whether a group that is no longer configured is still being stopped, which takes seconds on
// a slow disk. No step stops a group in any other way.
func removesGroup(s *api.Status) bool {
	return slices.ContainsFunc(s.Groups, func(g api.GroupStatus) bool { return !g.Wanted })
}
