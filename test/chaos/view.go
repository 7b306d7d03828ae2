package main

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"haven/cluster/api"
	"haven/control"
	"haven/control/health"
	"haven/problem"
	"haven/test/chaos/site"
)

// view is the status of all machines at one moment.
type view struct {
	reports []*report       // of the daemons that answer
	silent  []*site.Machine // whose daemons should answer, and do not
}

// report is the status of one machine.
type report struct {
	control.Report
	machine *site.Machine
}

// problems returns the problems that are not OK.
func (r *report) problems() []problem.Problem {
	return slices.DeleteFunc(slices.Clone(r.Health.Problems), func(p problem.Problem) bool { return p.Level == problem.OK })
}

// fetchStatus asks every machine for its status. A daemon should answer if another one lists its node, or if none
// answers and it was a member.
func (c *cluster) fetchStatus() view {
	var all []*report
	for _, m := range c.site.Machines {
		all = append(all, &report{machine: m})
	}
	_ = forEach(all, func(r *report) (err error) {
		r.Report, err = r.machine.Status(c.ctx)
		return err
	})

	v := view{reports: slices.DeleteFunc(slices.Clone(all), func(r *report) bool { return r.Node == "" })}
	for _, r := range without(all, v.reports...) {
		isListed := slices.ContainsFunc(v.reports, func(other *report) bool {
			_, found := other.FindNode(r.machine.Name())
			return found
		})
		if isListed || len(v.reports) == 0 && slices.Contains(c.members, r.machine) {
			v.silent = append(v.silent, r.machine)
		}
	}
	return v
}

// isOK reports whether all nodes say OK.
func (v view) isOK() bool {
	return len(v.silent) == 0 && !slices.ContainsFunc(v.reports, func(r *report) bool { return len(r.problems()) > 0 })
}

// String lists what is not OK.
func (v view) String() string {
	var lines []string
	for _, r := range v.reports {
		for _, p := range r.problems() {
			lines = append(lines, fmt.Sprintf("%s: %s\n    fix: %s", r.machine, p.OneLine(), p.Fix))
		}
	}
	for _, m := range v.silent {
		lines = append(lines, m.Name()+": its daemon does not answer")
	}
	return strings.Join(lines, "\n")
}

// checkForm fails if a headline has more than 100 characters with its level, or if a problem has no code, or the same
// code and subject as another one.
func (v view) checkForm() error {
	for _, r := range v.reports {
		shown := health.Merge(r.Health.Problems)
		if len(shown) == 0 {
			shown = []problem.Problem{{Level: problem.OK, Headline: r.Health.Summary}}
		}
		for _, p := range shown {
			if line := p.Level.String() + ": " + p.Headline; utf8.RuneCountInString(line) > 100 {
				return fmt.Errorf("%s reports a headline of more than 100 characters: %s", r.machine, line)
			}
		}
		seen := map[problem.Key]bool{}
		for _, p := range r.Health.Problems {
			if p.Code == "" || seen[p.Key()] {
				return fmt.Errorf("%s reports a problem without an identity of its own: %q, %s", r.machine, p.Key(), p.Headline)
			}
			seen[p.Key()] = true
		}
	}
	return nil
}

// checkOneCluster fails unless all daemons know who they are, and are in one cluster with one configuration.
func (v view) checkOneCluster() error {
	for _, r := range v.reports {
		switch first := v.reports[0]; {
		case r.Node != r.machine.Name():
			return fmt.Errorf("%s takes itself for %s", r.machine, r.Node)
		case r.LogID != first.LogID || r.Digest != first.Digest:
			return fmt.Errorf("%s has log %s and configuration %s, but %s has %s and %s",
				r.Node, r.LogID, r.Digest, first.Node, first.LogID, first.Digest)
		}
	}
	return nil
}

// checkSameEntry fails unless all daemons have a coordinator, and are at the same entry of the log.
func (v view) checkSameEntry() error {
	for _, r := range v.reports {
		switch first := v.reports[0]; {
		case r.Coordinator == "":
			return fmt.Errorf("%s has no coordinator: %s", r.Node, r.Waiting)
		case r.Index != first.Index:
			return fmt.Errorf("%s is at entry %d, and %s at %d", r.Node, r.Index, first.Node, first.Index)
		}
	}
	return nil
}

// checkSettled fails unless all nodes are up and vote, show the same orders, and have no change under way. A node shows
// the coordinator's view, which arrives a moment after a request is acknowledged.
func (v view) checkSettled() error {
	if err := v.checkSameEntry(); err != nil {
		return err
	}
	for _, r := range v.reports {
		first := v.reports[0]
		switch orders, others := health.ActiveOverrides(r.Status), health.ActiveOverrides(first.Status); {
		case r.Waiting != "":
			return fmt.Errorf("%s is waiting: %s", r.Node, r.Waiting)
		case r.Pending != "" || r.FileDiffers():
			return fmt.Errorf("%s: configuration pending %q, file differs: %v", r.Node, r.Pending, r.FileDiffers())
		case !slices.Equal(orders, others):
			return fmt.Errorf("%s shows the orders %v, and %s %v", r.Node, orders, first.Node, others)
		}
		for _, n := range r.Nodes {
			if up := n.State == api.NodeOnline || n.State == api.NodeStandby; !up || !n.Voter || n.Learner {
				return fmt.Errorf("%s says that %s is %s, voter %v, learner %v", r.Node, n.Name, n.State, n.Voter, n.Learner)
			}
			if n.DiskFault != "" { // it has no vote, and a request may still wait for it
				return fmt.Errorf("%s says that %s cannot write its disk: %s", r.Node, n.Name, n.DiskFault)
			}
		}
	}
	return nil
}

// checkOwner fails unless all nodes say that a group runs on that node, or that it does not run if owner is empty.
func (v view) checkOwner(group, owner string) error {
	for _, r := range v.reports {
		i := slices.IndexFunc(r.Groups, func(g api.GroupStatus) bool { return g.Name == group })
		if i < 0 {
			return fmt.Errorf("%s does not know group %s", r.Node, group)
		}
		g := r.Groups[i]
		running := g.State == api.GroupRunning
		if running != (owner != "") || running && g.Owner != owner {
			return fmt.Errorf("%s says that %s is %s on %q; it runs on %q", r.Node, group, g.State, g.Owner, owner)
		}
	}
	return nil
}
