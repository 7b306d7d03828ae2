package replication

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"haven/problem"
)

// Setting is the value of a setting that must agree between the servers of a database. A Setting never holds a secret.
type Setting struct {
	Name  string `json:"n"`
	Value string `json:"v,omitempty"`
	// Pending is the value after the server's next start, or empty if the value stays. Only the rule AtLeast reads
	// Pending.
	Pending string `json:"p,omitempty"`
	Rule    Rule   `json:"r,omitempty"`
}

// Rule says how a replica's Setting must relate to its primary's.
type Rule string

// The values of Rule.
const (
	Same        Rule = ""         // the values must be equal
	AtLeast     Rule = "at-least" // the replica's value must not be lower; a value that is no number counts as unlimited
	SameVersion Rule = "version"  // the versions must be equal, and the fix is to upgrade the older server
)

// Findings returns the findings of a group's servers by node, the most serious first. The result has the findings that
// each server has reported, and the findings from comparing each replica's settings with the primary's.
func Findings(group string, nodes []string, primary string, reportOf func(node string) Report) map[string][]problem.Problem {
	found := map[string][]problem.Problem{}
	reference := reportOf(primary).comparedSettings()
	for _, node := range nodes {
		report := reportOf(node)
		found[node] = append(found[node], report.Findings...)
		if node == primary {
			continue
		}
		for _, own := range report.comparedSettings() {
			i := slices.IndexFunc(reference, func(s Setting) bool { return s.Name == own.Name })
			if i < 0 {
				continue
			}
			at, finding, differs := compare(nodeSetting{node, own}, nodeSetting{primary, reference[i]})
			if differs && !slices.Contains(found[at], finding) {
				found[at] = append(found[at], finding)
			}
		}
	}
	for node, findings := range found {
		for i, f := range findings {
			findings[i] = completeFinding(f, group, node)
		}
		SortFindings(findings)
	}
	return found
}

// comparedSettings returns the server's Settings and release series. The servers of one series differ only in the last
// number of the version, and replicate in both directions.
func (r Report) comparedSettings() []Setting {
	series, _, hasPatch := strings.CutLast(r.Version, ".")
	if !hasPatch {
		return r.Settings
	}
	return append([]Setting{{Name: "the server", Value: series, Rule: SameVersion}}, r.Settings...)
}

type nodeSetting struct {
	node string
	Setting
}

// compare returns a finding if a setting differs in a harmful way, and the node on which to fix that.
func compare(replica, primary nodeSetting) (node string, f problem.Problem, differs bool) {
	switch {
	case replica.Rule == AtLeast && isBeingLowered(replica, primary):
		return primary.node, problem.Problem{
			Code:     Degrades,
			Part:     "lowered/" + primary.Name,
			Headline: "lowering " + primary.Name + " requires a restart",
			Cause: fmt.Sprintf("%s is being lowered from %s to %s; restart the primary first, because a replica must not have a lower limit",
				primary.Name, primary.Value, primary.Pending),
			Fix: "haven database restart (the database is down during the restart); then restart each replica the same way",
		}, true
	case replica.Rule == AtLeast:
		f, differs = compareLimits(replica, primary)
		return replica.node, f, differs
	case replica.Value == primary.Value:
		return "", problem.Problem{}, false
	case replica.Rule == SameVersion:
		older := replica
		newer := primary
		if slices.Compare(numbersIn(older.Value), numbersIn(newer.Value)) > 0 {
			older, newer = newer, older
		}
		return older.node, problem.Problem{
			Code:     Degrades,
			Part:     "older/" + older.Name,
			Headline: older.Name + " is an older version",
			Cause: fmt.Sprintf("%s is %s on %s, but %s on %s; the older version may be unable to use the data of the newer one",
				older.Name, older.Value, older.node, newer.Value, newer.node),
			Fix: fmt.Sprintf("upgrade %s to %s", older.node, newer.Value),
		}, true
	}
	return replica.node, problem.Problem{
		Code:     Degrades,
		Part:     "differs/" + replica.Name,
		Headline: replica.Name + " differs from the primary's",
		Cause: fmt.Sprintf("%s is '%s' on %s, but '%s' on the primary %s, so it would change at a failover",
			replica.Name, replica.Value, replica.node, primary.Value, primary.node),
		Fix: fmt.Sprintf("configure %s as on %s, then: haven database restart", replica.Name, primary.node),
	}, true
}

// isBeingLowered reports whether a replica's limit is too low only until the primary restarts.
func isBeingLowered(replica, primary nodeSetting) bool {
	lowest := slices.MinFunc(replica.values(), byLimit)
	return primary.Pending != "" && byLimit(lowest, primary.Pending) >= 0 && byLimit(lowest, primary.Value) < 0
}

func byLimit(a, b string) int { return cmp.Compare(parseLimit(a), parseLimit(b)) }

// compareLimits compares the replica's lowest value with the primary's highest: either server may restart at any time.
func compareLimits(replica, primary nodeSetting) (problem.Problem, bool) {
	lowest := slices.MinFunc(replica.values(), byLimit)
	highest := slices.MaxFunc(primary.values(), byLimit)
	if byLimit(lowest, highest) >= 0 {
		return problem.Problem{}, false
	}
	fix := fmt.Sprintf("set %s to at least %s, then: haven database restart", replica.Name, highest)
	if replica.Pending != "" && byLimit(replica.Pending, highest) >= 0 {
		fix = "haven database restart"
	}
	return problem.Problem{
		Code:     Degrades,
		Part:     "low/" + replica.Name,
		Headline: replica.Name + " is too low",
		Cause: fmt.Sprintf("%s is %s on %s, but %s on the primary %s; a replica with a lower limit may be unable to follow or to take the load",
			replica.Name, replica.describe(), replica.node, primary.describe(), primary.node),
		Fix: fix,
	}, true
}

func (s Setting) values() []string { return []string{s.Value, cmp.Or(s.Pending, s.Value)} }

func (s Setting) describe() string {
	if s.Pending == "" {
		return s.Value
	}
	return fmt.Sprintf("%s (%s after a restart)", s.Value, s.Pending)
}

func parseLimit(value string) uint64 {
	n, err := strconv.ParseUint(value, 10, 64)
	if err != nil {
		return math.MaxUint64
	}
	return n
}

func numbersIn(version string) (numbers []uint64) {
	for digits := range strings.FieldsFuncSeq(version, func(r rune) bool { return !unicode.IsDigit(r) }) {
		numbers = append(numbers, parseLimit(digits))
	}
	return numbers
}
