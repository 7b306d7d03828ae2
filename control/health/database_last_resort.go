package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/cluster/replication"
	"haven/internal/phrase"
)

const lastResortCondition = "last resort, only if you accept losing the newest writes"

func forceCommand(g api.GroupStatus, node string) string {
	return fmt.Sprintf("haven resource move %s %s --force", phrase.Shell(g.Name), phrase.Shell(node))
}

// lastResort returns the advice to promote the replica that loses least, or "" if no replica can be reached.
func lastResort(s api.Status, g api.GroupStatus) string {
	return forceBestReplica(s, g, lastResortCondition)
}

// forceBestReplica returns the commands that promote the most advanced replica, prefixed by the text condition, and a
// line on each replica that differs from the most advanced one.
func forceBestReplica(s api.Status, g api.GroupStatus, condition string) string {
	replicas := rankReplicas(g)
	candidates := slices.DeleteFunc(slices.Clone(replicas), func(x api.DatabaseServer) bool { return !mayBeForced(s, g, x) })
	if len(candidates) == 0 || unjudgedReplica(s, g) != "" {
		return ""
	}
	best := candidates[0]
	advice := condition + ": " + strings.Join(append(stepsBeforeForce(g, best.Node), forceCommand(g, best.Node)), ", then ")
	if len(candidates) > 1 {
		advice = afterUnknownPositions(candidates, advice)
	}
	for _, x := range replicas {
		if distance := describeDistance(x, replicas[0]); distance != "" {
			advice = lines(advice, x.Node+" is "+distance)
		} else if x.Node != best.Node && !hasPosition(x) {
			advice = lines(advice, "the position of "+x.Node+" is unknown, so it may have newer data than "+best.Node)
		}
	}
	return advice
}

// unjudgedReplica returns a node whose replica is in sync, and against which nothing is known, or "". The other nodes
// are refused first, so a last resort would name a copy that has less.
func unjudgedReplica(s api.Status, g api.GroupStatus) string {
	for _, x := range g.Database.Servers {
		n, _ := s.FindNode(x.Node)
		if x.InSync && n.IsPresent() && !refusedForData(g, x.Node) && !ineligibleAnyway(g, x.Node) {
			return x.Node
		}
	}
	return ""
}

// afterUnknownPositions puts the advice to force a move after the step that shows whether another candidate would lose less.
func afterUnknownPositions(candidates []api.DatabaseServer, advice string) string {
	var running, down []string
	for _, x := range candidates {
		switch {
		case hasPosition(x):
		case x.Role == replication.RoleReplica || x.Role == replication.RoleDetached:
			running = append(running, x.Node)
		default:
			down = append(down, x.Node)
		}
	}
	switch {
	case len(down) > 0:
		return lines("get the database server on "+phrase.And(down)+" running, so that Haven can compare the replicas",
			"if that is impossible, "+advice)
	case len(running) > 0: // this normally takes seconds, so a command that is ready to paste would do harm
		return "Haven names the most advanced replica as soon as it knows the position of " + phrase.And(running) +
			"; if that takes more than a minute, compare the replicas yourself, and force a move to the one with the newest data"
	}
	return advice
}

// rankReplicas returns the replicas that may have the group's data, the most advanced first. Of two that are level, the
// one that is easier to promote comes first.
func rankReplicas(g api.GroupStatus) []api.DatabaseServer {
	replicas := slices.DeleteFunc(slices.Clone(g.Database.Servers), func(x api.DatabaseServer) bool {
		return x.Node == g.Database.Primary || !holdsDatabase(x)
	})
	obstacles := func(x api.DatabaseServer) int {
		n := 2 * len(stepsBeforeForce(g, x.Node))
		if x.Error != "" { // an error counts less, because the loss of the primary causes errors too
			n++
		}
		return n
	}
	slices.SortStableFunc(replicas, func(a, b api.DatabaseServer) int {
		return cmp.Or(cmp.Compare(b.Position, a.Position), cmp.Compare(obstacles(a), obstacles(b)))
	})
	return replicas
}

// mayBeForced reports whether a replica is a candidate for a forced move. A replica that is in sync and has only failed
// is not: its own fix comes first, and the last resort is for the case that this does not help.
func mayBeForced(s api.Status, g api.GroupStatus, x api.DatabaseServer) bool {
	n, _ := s.FindNode(x.Node)
	if !n.IsPresent() || x.Role == replication.RoleCopying || x.Role == replication.RoleRewind {
		return false
	}
	return !x.InSync || refusedForData(g, x.Node) || liftCommand(g, x.Node) != ""
}

// liftCommand returns the command that ends an operator's exclusion of a node, or "" if there is no such exclusion.
func liftCommand(g api.GroupStatus, node string) string {
	ordered := []placement.ReasonCode{placement.ReasonBanned, placement.ReasonStandby, placement.ReasonMaintenance}
	for _, w := range g.Why {
		if w.Node == node && slices.Contains(ordered, w.Code) {
			return exclusionFix(g, []api.Reason{w})
		}
	}
	return ""
}

// stepsBeforeForce returns what an operator must do so that a forced move to a node can succeed.
func stepsBeforeForce(g api.GroupStatus, node string) (steps []string) {
	if slices.ContainsFunc(g.Failures, func(f api.Failure) bool { return f.Node == node && f.Fatal }) {
		steps = append(steps, "correct the cause of the failed start on "+node)
	}
	if command := liftCommand(g, node); command != "" {
		steps = append(steps, command)
	}
	return steps
}

func hasPosition(x api.DatabaseServer) bool { return x.PositionUnit != "" }

// describeDistance returns a text such as "5 transactions behind n3", or "" unless x is known to be behind the other server.
func describeDistance(x, other api.DatabaseServer) string {
	if !hasPosition(x) || x.Position >= other.Position {
		return ""
	}
	distance, unit := other.Position-x.Position, string(x.PositionUnit)
	if distance == 1 {
		unit = strings.TrimSuffix(unit, "s")
	}
	return fmt.Sprintf("%d %s behind %s", distance, unit, other.Node)
}
