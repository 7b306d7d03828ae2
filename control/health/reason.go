package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/internal/diag"
	"haven/internal/phrase"
)

// ReasonSuffix returns causeOf and outputOf in one line after a colon, or "". It is for root, who has given a command.
func ReasonSuffix(g api.GroupStatus) string {
	return detail(oneLine(diag.Join(causeOf(g), outputOf(g))))
}

// causeOf explains why a group is not in its wanted state: by a resource's error, or else by the
// reasons against the nodes, one per line.
func causeOf(g api.GroupStatus) string {
	for _, r := range g.Resources {
		if r.Reason != "" && r.State != api.ResourceRunning {
			return r.Name + ": " + r.Reason
		}
	}
	var reasons []string
	for _, p := range mergeReasons(g.Why) {
		reasons = append(reasons, p.String())
	}
	return lines(reasons...)
}

// outputOf returns what programs have printed about the cause that causeOf gives.
func outputOf(g api.GroupStatus) api.Output {
	for _, r := range g.Resources {
		if r.Reason != "" && r.State != api.ResourceRunning {
			return r.Output
		}
	}
	var nodes []string
	var outputs []api.Output
	for _, w := range g.Why {
		if w.Output != "" {
			nodes = append(nodes, w.Node)
			outputs = append(outputs, w.Output)
		}
	}
	if len(outputs) == 0 {
		return ""
	}
	return attribute(nodes, outputs)
}

// clause is a reason that may hold on several nodes. Without nodes, the field what is the whole clause.
type clause struct {
	what, cause string
	nodes       []string
}

func (p clause) String() string {
	if len(p.nodes) == 0 {
		return p.what
	}
	return p.what + " on " + phrase.And(p.nodes) + ": " + p.cause
}

// mergeReasons returns the reasons against nodes, restricted to codes if any are given. It merges
// reasons that are equal on several nodes.
func mergeReasons(reasons []api.Reason, codes ...placement.ReasonCode) []clause {
	var clauses []clause
	for _, w := range reasons {
		switch w.Code {
		// reasons for a node
		case placement.ReasonReady, placement.ReasonFirst, placement.ReasonBest, placement.ReasonChecksPass,
			placement.ReasonOwner, placement.ReasonPinned, placement.ReasonLink, placement.ReasonMoved, placement.ReasonFailback:
			continue
		case placement.ReasonFrozen, placement.ReasonNotFenced: // reported separately
			continue
		}
		if len(codes) > 0 && !slices.Contains(codes, w.Code) {
			continue
		}
		p := clause{what: describeReason(w)}
		if w.What != "" {
			p = clause{w.What, w.Cause, []string{w.Node}}
		}
		if i := slices.IndexFunc(clauses, func(q clause) bool { return q.what == p.what && q.cause == p.cause }); i >= 0 {
			clauses[i].nodes = append(clauses[i].nodes, p.nodes...)
		} else {
			clauses = append(clauses, p)
		}
	}
	return clauses
}

// describeReason formats a reason as a phrase that names its node once. It
// omits the command in brackets.
func describeReason(w api.Reason) string {
	text := w.ShortText()
	if w.Node == "" || strings.Contains(text, w.Node) {
		return text
	}
	return w.Node + ": " + text
}

// showReasons is the fix if no better one is known.
const showReasons = "for details: haven status --why"

// eligibilityFix returns how to make a node eligible again for a group that does not run.
func eligibilityFix(g api.GroupStatus) string {
	if slices.ContainsFunc(g.Why, func(w api.Reason) bool { return w.Code == placement.ReasonWaitingAfter }) {
		return "it starts automatically after " + phrase.And(g.After)
	}
	return cmp.Or(exclusionFix(g, g.Why), showReasons)
}

// AwaitedStopFix returns how to end a wait for nodes on which a group may be running, or "" if it ends by itself.
func AwaitedStopFix(s api.Status, g api.GroupStatus) string {
	var fixes []string
	for _, w := range g.Why {
		n, known := s.FindNode(w.Node)
		switch {
		case w.Code != placement.ReasonWaitingStop || !known:
		case !n.IsPresent():
			fixes = append(fixes, "start havend on "+n.Name+", or restore contact with it", confirmIfOff(n.Name))
		case n.Maintenance:
			fixes = append(fixes, "to let Haven stop the group on "+n.Name+": haven node ready "+n.Name)
		}
	}
	return lines(fixes...)
}

// exclusionFix returns the ways to lift these reasons against the group's nodes, or "". None of them loses data.
func exclusionFix(g api.GroupStatus, reasons []api.Reason) string {
	var options []string
	for _, w := range reasons {
		option := ""
		switch w.Code {
		case placement.ReasonBanned:
			option = fmt.Sprintf("haven resource clear %s %s", phrase.Shell(g.Name), phrase.Shell(w.Node))
		case placement.ReasonStandby:
			option = fmt.Sprintf("haven node online %s", w.Node)
		case placement.ReasonMaintenance:
			option = fmt.Sprintf("haven node ready %s", w.Node)
		case placement.ReasonFailed:
			option = fmt.Sprintf("haven resource cleanup %s", phrase.Shell(g.Name))
		case placement.ReasonApart:
			option = "add a node to the group, or stop the group that it must not share a node with"
		case placement.ReasonNeeds, placement.ReasonStrict, placement.ReasonCheckPending:
			option = "to see the results of the checks: haven check"
		case placement.ReasonMissingDependency:
			option = "correct the cause; the group then starts automatically"
		}
		if option != "" && !slices.Contains(options, option) {
			options = append(options, option)
		}
	}
	return strings.Join(options, "\nor: ")
}

// dataFix returns the fix for a group that some node must not run because of its copy of the data, or "". Advice is
// ordered by loss: it begins with the nodes that may have the newest data, and are excluded for another reason.
func dataFix(s api.Status, g api.GroupStatus) string {
	fix := electionFix(s, g)
	older := slices.IndexFunc(g.Why, func(w api.Reason) bool { return w.Code == placement.ReasonOlder })
	if fix == "" && older >= 0 {
		first := "bring the node with the newest data back online"
		if mayAllBeOutdated(s, g) {
			first = "each replica may have writes that another lacks: compare them, and decide which one to keep"
		}
		fix = lines(first, forceMoveHint(g, g.Why[older].Node))
	}
	if fix == "" {
		return ""
	}
	complete := slices.DeleteFunc(slices.Clone(g.Why), func(w api.Reason) bool { return lacksWrites(g, w.Node) })
	if lossless := exclusionFix(g, complete); lossless != "" {
		return lines(lossless, "or: "+fix)
	}
	return fix
}

// mayAllBeOutdated reports whether all nodes of a group are present, and each may have outdated data, as after a
// split brain. No node is then left that could bring the newest data back.
func mayAllBeOutdated(s api.Status, g api.GroupStatus) bool {
	return !slices.ContainsFunc(g.Why, func(w api.Reason) bool {
		n, _ := s.FindNode(w.Node)
		return w.Code != placement.ReasonOlder || !n.IsPresent()
	})
}
