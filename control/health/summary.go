package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"haven/cluster/api"
	"haven/internal/phrase"
	"haven/problem"
)

// maxOKSummary is the longest summary of a healthy cluster, in characters. With its level the summary fits a line of
// 100 characters.
const maxOKSummary = 100 - len("OK: ")

func summary(s api.Status, problems []problem.Problem) string {
	if len(problems) > 0 {
		problems = Merge(problems)
		text := problems[0].Brief()
		if more := len(problems) - 1; more > 0 {
			text += fmt.Sprintf(" (and %s)", phrase.Count(more, "more problem"))
		}
		namesMaintenance := []problem.Code{notRecovering, rolesChanged, activeElsewhere, failoverSuspended}
		if s.Maintenance && !slices.Contains(namesMaintenance, problems[0].Code) {
			text += maintenanceSummary(s)
		}
		return text
	}

	text := countMembers(s.Nodes) + ", " + countGroups(s.Groups)

	// What limits a failover matters more than the counts, which the rest of the status repeats.
	const noProblems = "no problems"
	limits := cmp.Or(maintenanceSummary(s), failoverLimits(s))
	for _, line := range []string{text + limits, noProblems + limits} {
		if utf8.RuneCountInString(line) <= maxOKSummary {
			return line
		}
	}
	return noProblems + countFailoverLimits(s)
}

// countMembers says who is online. The absence of problems does not show that: a verdict may be about one group only.
func countMembers(nodes []api.NodeStatus) string {
	var online, standby, witnesses int
	var absent, doubtful []string
	for _, n := range nodes {
		switch {
		case !n.IsPresent():
			absent = append(absent, n.Name)
		case isInDoubt(nodes, n):
			doubtful = append(doubtful, n.Name)
		case n.Witness:
			witnesses++
		case n.State == api.NodeStandby:
			standby++
		default:
			online++
		}
	}
	text := phrase.Count(online, "node")
	if witnesses > 0 {
		text += " and " + phrase.Count(witnesses, "witness")
	}
	text += " online"
	if standby > 0 {
		text += fmt.Sprintf(", %d in standby", standby)
	}
	if len(absent) > 0 {
		text += ", " + abbreviate(absent) + " not online"
	}
	if len(doubtful) > 0 {
		text += ", " + abbreviate(doubtful) + " not reliably reachable"
	}
	return text
}

// isInDoubt reports whether the gossip misses a member. The gossip notices an absence before the deadtime has passed.
func isInDoubt(nodes []api.NodeStatus, n api.NodeStatus) bool {
	misses := func(peer api.NodeStatus) bool {
		return peer.IsPresent() && slices.Contains(peer.Member.Unreached, n.Name)
	}
	return n.Member.Suspected != "" || slices.ContainsFunc(nodes, misses)
}

// countGroups says how many groups are known to run.
func countGroups(groups []api.GroupStatus) string {
	var running, partly, stopped int
	for _, g := range groups {
		if g.State == api.GroupRunning {
			running++
			if len(resourceStopsOf(g)) > 0 {
				partly++
			}
		} else if !g.ShouldRun() && !g.Removed {
			stopped++
		}
	}
	text := phrase.Count(running, "group") + " running"
	if partly > 0 {
		text += fmt.Sprintf(" (%d partly stopped by an operator)", partly)
	}
	if stopped > 0 {
		text += fmt.Sprintf(", %d stopped by an operator", stopped)
	}
	return text
}

// countFailoverLimits is failoverLimits without names, for when the names are too long.
func countFailoverLimits(s api.Status) (text string) {
	stranded := 0
	for _, g := range s.Groups {
		if g.Stranded != "" {
			stranded++
		}
	}
	if stranded > 0 {
		text = "; no failover for " + phrase.Count(stranded, "group")
	}
	if lossy := len(lossyDatabases(s)); lossy > 0 {
		text += "; a failover of " + phrase.Count(lossy, "group") + " can lose recent writes"
	}
	return text
}

// failoverLimits summarises the failovers that would not happen, or would lose writes, by request or by configuration.
func failoverLimits(s api.Status) (text string) {
	if names := GroupsWithoutFailover(s); names != "" {
		text = "; no failover for " + names
	}
	if names := lossyDatabases(s); len(names) > 0 {
		text += "; a failover of " + abbreviate(names) + " can lose recent writes"
	}
	return text
}

// maintenanceSummary summarises maintenance and unmanaged groups.
func maintenanceSummary(s api.Status) string {
	if s.Maintenance {
		return "; the cluster is in MAINTENANCE mode"
	}
	var nodes, maintenance, unmanaged int
	for _, n := range s.Nodes {
		if n.Maintenance {
			nodes++
		}
	}
	for _, g := range s.Groups {
		if g.Maintenance {
			maintenance++
		} else if g.Unmanaged {
			unmanaged++
		}
	}
	var parts []string
	if nodes > 0 {
		parts = append(parts, phrase.Count(nodes, "node"))
	}
	if maintenance > 0 {
		parts = append(parts, phrase.Count(maintenance, "group"))
	}
	text := ""
	if len(parts) > 0 {
		text = "; in maintenance: " + strings.Join(parts, ", ")
	}
	if unmanaged > 0 {
		text += "; unmanaged: " + phrase.Count(unmanaged, "group")
	}
	return text
}
