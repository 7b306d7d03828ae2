package protocol

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"haven/problem"
)

// These constants limit a node's list of problems, because the list goes to the coordinator after each change, and to all
// nodes in each view.
const (
	maxProblems     = 32
	maxProblemBytes = 24000 // of all texts together; enough for fifteen groups with a long cause and output each
	maxProblemText  = 600   // bytes of one text
)

var moreProblems = problem.Declare("more-problems", problem.Kind{
	Meaning:           "A node has more problems than it can report to the cluster. The status leaves out the least serious ones.",
	Advice:            "Run `haven doctor` to see all of them.",
	EndangersFailover: true, // one of the omitted problems may endanger a failover
})

// LimitProblems returns the list that a node reports: the worst problems first, all attributed to that node, and within
// the limits. If some problems do not fit, a final problem says that there are more. found is not modified.
func LimitProblems(node string, found []problem.Problem) []problem.Problem {
	found = interleaveGroups(found)
	slices.SortStableFunc(found, func(a, b problem.Problem) int { return cmp.Compare(b.Level, a.Level) })

	var kept []problem.Problem
	size := 0
	for i, p := range found {
		p = p.Fit()
		p.Node = node
		p.Place = problem.Place{}
		for _, text := range textsOf(&p) {
			*text = shorten(*text)
			size += len(*text)
		}
		isFull := i == maxProblems-1 && len(found) > maxProblems
		if isFull || size > maxProblemBytes {
			return append(kept, problem.Problem{
				Code: moreProblems,
				Node: node, Part: identifyOmitted(found[i:]),
				Level:    p.Level,
				Headline: fmt.Sprintf("node %s has more problems than the status can show", node),
				Fix:      "to see all of them: haven doctor",
			})
		}
		kept = append(kept, p)
	}
	return kept
}

// identifyOmitted returns a Part for the omitted problems, so that an acknowledgement does not cover further ones.
func identifyOmitted(omitted []problem.Problem) string {
	var keys []string
	for _, p := range omitted {
		keys = append(keys, p.Key().String())
	}
	return problem.PartOf(keys...)
}

// textsOf returns the fields of a problem whose length nothing else limits.
func textsOf(p *problem.Problem) []*string {
	return []*string{&p.Part, &p.Headline, &p.Cause, (*string)(&p.Output), &p.Impact, &p.Fix, &p.Plural}
}

// shorten cuts a text to maxProblemText bytes, if possible after a whole line: half a command could do harm.
func shorten(text string) string {
	if len(text) <= maxProblemText {
		return text
	}
	text = text[:maxProblemText]
	if end := strings.LastIndexByte(text, '\n'); end > 0 {
		return text[:end]
	}
	return strings.ToValidUTF8(text[:maxProblemText-len("…")], "") + "…"
}

// interleaveGroups returns the first problem of each group, then the second of each, and so on. So the problems of one
// group cannot crowd out the only problem of another.
func interleaveGroups(found []problem.Problem) []problem.Problem {
	rounds := make([][]problem.Problem, len(found))
	counts := map[string]int{}
	for _, p := range found {
		round := counts[p.Group]
		rounds[round] = append(rounds[round], p)
		counts[p.Group]++
	}
	return slices.Concat(rounds...)
}
