package health

import (
	"cmp"
	"slices"
	"strings"

	"haven/cluster/api"
	"haven/problem"
)

// Merge returns the problems as people should read them: one that several groups or nodes have is said once, so that
// 200 consequences do not hide their cause. A Verdict lists them one by one, for programs. The order stays.
func Merge(problems []problem.Problem) []problem.Problem {
	var sets [][]problem.Problem
	for _, p := range problems {
		if i := findSet(sets, p); i >= 0 {
			sets[i] = append(sets[i], p)
		} else {
			sets = append(sets, []problem.Problem{p})
		}
	}
	merged := make([]problem.Problem, len(sets))
	for i, set := range sets {
		merged[i] = combine(set)
	}
	return merged
}

// findSet returns the index of the set that p joins, or -1. Groups with different causes need different fixes, so
// they stay apart until there are too many.
func findSet(sets [][]problem.Problem, p problem.Problem) int {
	if p.Plural == "" {
		return slices.IndexFunc(sets, func(set []problem.Problem) bool { return areParts(set[0], p) })
	}
	var similar []int
	for i, set := range sets {
		last := set[len(set)-1]
		sameKind := last.Plural == p.Plural && last.Level == p.Level && (last.Group == "") == (p.Group == "")
		if !sameKind || nameOf(last) == nameOf(p) {
			continue
		}
		sameCause := set[0].Cause == p.Cause && set[0].Output == p.Output
		if sameCause || p.Group == "" {
			return i
		}
		similar = append(similar, i)
	}
	if len(similar) > maxListed {
		return similar[maxListed]
	}
	return -1
}

// areParts reports whether two problems are parts of one thing: servers of a director, or a check on several nodes.
func areParts(p, q problem.Problem) bool {
	return p.Code == q.Code && (p.Code == serverDown && p.Resource == q.Resource || p.Code == checkFailing && p.Part == q.Part)
}

// nameOf returns the group or node that a problem is about.
func nameOf(p problem.Problem) string { return cmp.Or(p.Group, p.Node) }

// combine makes one problem of those of several groups, or of several nodes. It keeps the Group or Node of the first.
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

	switch p.Code {
	case serverDown:
		p.Cause = lines(truncate(causes)...)
		p.Output = truncateOutputs(outputs)
		return p
	case checkFailing:
		p.Headline = checkHeadline(p.Part, names...)
		p.Cause = attribute(names, causes)
		p.Output = attribute(names, outputs)
		p.Impact = lines(impacts...)
		return p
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

// attribute joins the texts of several groups or nodes. If they differ, each line says whose it is.
func attribute[T ~string](names []string, texts []T) T {
	if !slices.ContainsFunc(texts, func(text T) bool { return text != texts[0] }) {
		return texts[0]
	}
	var all []string
	for i, text := range texts {
		if text != "" {
			all = append(all, names[i]+": "+oneLine(string(text)))
		}
	}
	return T(lines(truncate(all)...))
}

// truncateOutputs returns the first few outputs, one to a line.
func truncateOutputs(outputs []api.Output) api.Output {
	var texts []string
	for _, output := range outputs {
		if output != "" {
			texts = append(texts, string(output))
		}
	}
	return api.Output(lines(truncate(texts)...))
}
