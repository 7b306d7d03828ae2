package health

import (
	"fmt"
	"slices"
	"strings"

	"haven/cluster/api"
	"haven/internal/phrase"
)

// NotFormed reports whether there has never been a cluster, as far as the node
// knows.
func NotFormed(s api.Status) bool { return s.Waiting != "" && s.Index == 0 }

func (a *assessment) assessQuorum() {
	switch s := a.status; {
	case slices.Contains(s.Removed, s.Node): // reported already
	case NotFormed(s):
		fix := "start havend on the missing nodes; haven link shows which nodes are reachable"
		if known := a.silenceCauses(a.status.Unheard); known != "" {
			fix = known
		}
		a.add(Crit, "there is no cluster yet: "+s.Waiting, fix)
	case !s.Quorum:
		text := fmt.Sprintf("%s is without quorum: it starts nothing%s, and its view of the other nodes may be out of date", s.Node, a.runsHere())
		if s.Waiting != "" {
			text += " (" + s.Waiting + ")"
		}
		if s.Tiebreaker != "" && s.Tiebreaker != s.Node {
			text += "; " + s.Tiebreaker + " holds the tie-breaking vote"
		}
		a.add(Crit, text, a.quorumFix())
	}
}

// runsHere describes the groups that a node without quorum still runs.
func (a *assessment) runsHere() string {
	has := func(state func(api.ResourceState) bool) []string {
		var names []string
		for _, g := range a.status.Groups {
			if slices.ContainsFunc(g.Resources, func(r api.ResourceStatus) bool { return r.Node == a.status.Node && state(r.State) }) {
				names = append(names, g.Name)
			}
		}
		return names
	}
	active := has(func(s api.ResourceState) bool { return s != api.ResourceStopped && s != api.ResourceUnknown })
	if len(active) > 0 {
		return ", still has " + phrase.And(active)
	}
	if len(has(func(s api.ResourceState) bool { return s == api.ResourceStopped })) > 0 {
		return ", runs nothing"
	}
	return ""
}

// describeNeededVotes says how many of the missing voters are needed.
func describeNeededVotes(need, missing int) string {
	switch {
	case need < missing && need == 1:
		return "one of them is enough"
	case need < missing:
		return fmt.Sprintf("%d of them are enough", need)
	case need > 1:
		return "all of them are needed"
	}
	return "it is needed"
}

// quorumFix returns the remedy for lost quorum: which voters must return, and how many.
func (a *assessment) quorumFix() string {
	reachable, votes := 0, 0
	var missing []string
	silent := a.status.Unheard // the core knows sooner than a link
	for _, n := range a.status.Nodes {
		if !n.Voter {
			continue
		}
		votes++
		heard := slices.ContainsFunc(a.links, func(l Link) bool { return l.Peer == n.Name && l.Up })
		if len(silent) > 0 {
			heard = !slices.Contains(silent, n.Name)
		}
		if heard || n.Name == a.status.Node {
			reachable++
		} else {
			missing = append(missing, n.Name)
		}
	}

	need := votes/2 + 1 - reachable
	lost := strings.Join(a.status.Lost, " ")
	if need <= 0 && lost != "" && len(silent) == 0 {
		return "if a state directory is only not mounted, mend that. If the old stores are gone for good: haven node confirm-fenced " + lost
	}
	if need <= 0 && lost == "" || len(missing) == 0 {
		return "wait a moment: an election needs about a second. If it lasts, a disk has failed or a voter is missing: " +
			"haven status on the other nodes"
	}

	how := "check power and network (haven link), run systemctl start havend there"
	if known := a.silenceCauses(missing); known != "" {
		how = known
	}
	fix := fmt.Sprintf("bring %s back: %s; %s, and the groups then start automatically",
		strings.Join(missing, " or "), how, describeNeededVotes(need, len(missing)))
	if a.status.OnWitness() {
		fix += ". A witness cannot go on without them: see haven status on a node that is left"
	} else if votes == 2 {
		fix += fmt.Sprintf(". Only if it is off and cannot come back: haven node confirm-fenced %s, and this node continues with its own state", missing[0])
	} else if lost != "" {
		fix += ". Only if they are off and cannot come back: haven node confirm-fenced " + lost + ", and the cluster goes on with what is known here"
	}
	return fix
}

// silenceCauses returns the known reasons why nodes are not heard, with remedies, or "".
func (a *assessment) silenceCauses(nodes []string) string {
	var known, fixes []string
	for _, n := range nodes {
		what, fix := explainLinks(a.links, n)
		if i := slices.Index(fixes, fix); i >= 0 {
			known[i] += ", " + what
		} else if what != "" {
			known = append(known, what)
			fixes = append(fixes, fix)
		}
	}
	for i, fix := range fixes {
		known[i] += " (" + fix + ")"
	}
	return strings.Join(known, "; ")
}

func (a *assessment) assessRunningAlone() {
	switch s := a.status; {
	case s.Coordinator == "":
	case s.Alone:
		a.add(Warn, fmt.Sprintf("%s decides alone: orders are stored on it only", s.Coordinator), "")
	case s.Tiebreaker != "":
		a.add(Warn, s.Tiebreaker+" holds the tie-breaking vote until three voters are online: if it fails, there is no failover", "")
	}
}
