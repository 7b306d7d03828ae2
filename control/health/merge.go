package health

import (
	"cmp"
	"slices"
	"strings"

	"haven/cluster/api"
	"haven/problem"
)

// Merge returns the problems as people should read them: a problem that several groups or nodes have is listed once, so
// that 200 consequences do not hide their cause. A Verdict lists the problems one by one, for programs. The order is
// preserved.
func Merge(problems []problem.Problem) []problem.Problem {
	var sets []*problemSet
	byKind := map[kindOfSet][]*problemSet{}
	for _, p := range joinParts(problems) {
		kind := kindOfSet{plural: p.Plural, level: p.Level, ofGroups: p.Group != ""}
		set := findSet(byKind[kind], p)
		if set == nil {
			set = &problemSet{names: map[string]bool{}}
			sets = append(sets, set)
			byKind[kind] = append(byKind[kind], set)
		}
		set.problems = append(set.problems, p)
		set.names[nameOf(p)] = true
	}
	merged := make([]problem.Problem, len(sets))
	for i, set := range sets {
		merged[i] = combine(set.problems)
	}
	return merged
}

// problemSet has the problems that are listed as one.
type problemSet struct {
	problems []problem.Problem
	names    map[string]bool // of their groups or nodes
}

// kindOfSet is what the problems of a set have in common.
type kindOfSet struct {
	plural   string
	level    problem.Level
	ofGroups bool
}

// findSet returns the one of the sets of its kind that p joins, or nil. Groups with different causes need different
// fixes, so they stay apart until there are too many.
func findSet(sets []*problemSet, p problem.Problem) *problemSet {
	if p.Plural == "" {
		return nil
	}
	var similar []*problemSet
	for _, set := range sets {
		if set.names[nameOf(p)] {
			continue
		}
		sameCause := set.problems[0].Cause == p.Cause && set.problems[0].Output == p.Output
		if sameCause || p.Group == "" {
			return set
		}
		similar = append(similar, set)
	}
	if len(similar) > maxListed {
		return similar[maxListed]
	}
	return nil
}

// joinParts combines the problems that share a headline: a check that fails on several nodes, or the servers of a
// director that are down. The parts are separate in a Verdict so that each can be alerted and acknowledged.
func joinParts(problems []problem.Problem) []problem.Problem {
	type whole struct {
		code                      problem.Code
		group, resource, headline string
	}
	var order []whole
	parts := map[whole][]problem.Problem{}
	for _, p := range problems {
		w := whole{p.Code, p.Group, p.Resource, p.Headline}
		if parts[w] == nil {
			order = append(order, w)
		}
		parts[w] = append(parts[w], p)
	}

	joined := make([]problem.Problem, len(order))
	for i, w := range order {
		p := parts[w][0]
		var names, causes []string
		var outputs []api.Output
		for _, x := range parts[w] {
			names = append(names, x.Node)
			causes = append(causes, x.Cause)
			outputs = append(outputs, x.Output)
			p.Impact = lines(p.Impact, x.Impact)
			p.Fix = lines(p.Fix, x.Fix)
		}
		p.Cause = attribute(names, causes)
		isOneNode := !slices.ContainsFunc(names, func(name string) bool { return name != p.Node })
		if isOneNode && p.Code.Kind().EndangersFailover { // the headline names the standby
			p.Cause = lines(causes...)
		}
		p.Output = attribute(names, outputs)
		joined[i] = p
	}
	return joined
}

// nameOf returns the group or node that a problem is about.
func nameOf(p problem.Problem) string { return cmp.Or(p.Group, p.Node) }

// combine merges the problems of several groups, or of several nodes. It keeps the Group or Node of the first.
func combine(set []problem.Problem) problem.Problem {
	p := set[0]
	if len(set) == 1 {
		return p
	}
	var names, causes, impacts, fixes []string
	var outputs []api.Output
	for _, x := range set {
		names = append(names, nameOf(x))
		causes = append(causes, x.Cause)
		outputs = append(outputs, x.Output)
		impacts = append(impacts, x.Impact)
		fixes = append(fixes, x.Fix)
	}

	// Plural is part of the format, so that it is not shortened like a name.
	plural := strings.ReplaceAll(p.Plural, "%", "%%")
	switch {
	case p.Group == "":
		p.Headline = headline("nodes %s "+plural, abbreviate(names))
	case len(set) > maxListed:
		p.Headline = headline("%d groups "+plural+" (%s)", len(set), abbreviate(names))
	default:
		p.Headline = headline("%s "+plural, abbreviate(names))
	}
	p.Cause = attribute(names, causes)
	p.Output = attribute(names, outputs)
	p.Impact = attribute(names, impacts)
	p.Fix = lines(fixes...)
	if p.Group != "" && len(set) > maxListed && p.Fix != fixes[0] {
		p.Fix = lines(fixes[0], "likewise for the other groups; to see one of them: haven status GROUP")
	}
	return p.Fit()
}

// attribute joins the texts of several groups or nodes. If the texts differ, each line begins with the name of its
// group or node, if any.
func attribute[T ~string](names []string, texts []T) T {
	if !slices.ContainsFunc(texts, func(text T) bool { return text != texts[0] }) {
		return texts[0]
	}
	var all []string
	for i, text := range texts {
		if text != "" {
			all = append(all, strings.TrimPrefix(names[i]+": "+oneLine(string(text)), ": "))
		}
	}
	return T(lines(truncate(all)...))
}
