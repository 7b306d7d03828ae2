package filecompare

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/internal/phrase"
	"haven/internal/process"
	"haven/problem"
	"haven/readiness/internal/servicefiles"
)

const (
	// maxSeparate is the number of faults up to which each is a problem of its own. More would flood the status.
	maxSeparate = 3
	maxNamed    = 4 // files in one problem
)

var notCompared = problem.Declare("files-not-compared", problem.Kind{
	Meaning: "Haven cannot compare the files of a group between its nodes. Either there are too many, or the group lists a " +
		"path that exists on neither node, or reading the files has failed or timed out.",
	Advice: "List fewer paths in the group's `files`, exclude some with `\"!PATH\"`, or correct the path that does not exist. " +
		"After a timeout, look for a file system that does not respond.",
})

// reporter makes the problems of a comparison of a group's files on node with those on reference.
type reporter struct{ group, node, reference string }

// fault is one difference. For a missing directory, the fault also includes the differences below that directory.
type fault []servicefiles.Difference

// part identifies a fault. An acknowledgement of a file's content does not cover the loss of the file.
func (f fault) part() string {
	d := f[0]
	aspects := strings.Join(d.Aspects(), ",")
	switch servicefiles.Missing {
	case d.Here.Kind:
		aspects = "missing"
	case d.There.Kind:
		aspects = "extra"
	}
	if len(f) > 1 {
		aspects += fmt.Sprint("+", len(f)-1)
	}
	return problem.PartOf(d.Path, aspects)
}

func faultsOf(differences []servicefiles.Difference) (faults []fault) {
	for _, d := range differences {
		i := slices.IndexFunc(faults, func(f fault) bool { return f[0].Here.Kind != f[0].There.Kind && config.IsWithin(d.Path, f[0].Path) })
		if i < 0 {
			faults = append(faults, fault{d})
		} else {
			faults[i] = append(faults[i], d)
		}
	}
	return faults
}

// differences returns a problem for each fault, so that an acknowledgement of one file hides no other. If many faults are
// not acknowledged, they share one problem, which is identified by all of them.
func (r reporter) differences(all []servicefiles.Difference, acknowledged []api.Acknowledgement) (found []problem.Problem) {
	var others []problem.Problem
	var parts []string
	var merged []servicefiles.Difference
	for _, f := range faultsOf(all) {
		p := r.difference(f.part(), f)
		if isAcknowledged(p, acknowledged) {
			found = append(found, p)
			continue
		}
		others = append(others, p)
		parts = append(parts, p.Part)
		merged = append(merged, f...)
	}
	if len(others) > maxSeparate {
		return append(found, r.difference(problem.PartOf(parts...), merged))
	}
	return append(found, others...)
}

func isAcknowledged(p problem.Problem, all []api.Acknowledgement) bool {
	return slices.ContainsFunc(all, func(a api.Acknowledgement) bool { return a.Key == p.Key() })
}

func (r reporter) difference(part string, differences []servicefiles.Difference) problem.Problem {
	var lines []string
	for _, d := range differences[:min(len(differences), maxNamed)] {
		lines = append(lines, r.describe(d))
	}
	if len(differences) > maxNamed {
		lines = append(lines, fmt.Sprintf("and %d more", len(differences)-maxNamed))
	}
	if i := slices.IndexFunc(differences, isByHand); i >= 0 {
		lines = append(lines, process.Printable(differences[i].Step(r.node, r.reference)))
	}
	return problem.Problem{
		Code:  api.ProblemFilesDiffer,
		Group: r.group, Node: r.node, Part: part,
		Level:    problem.Warn,
		Headline: fmt.Sprintf("the files of %s differ between %s and %s", r.group, r.reference, r.node),
		Output:   problem.Output(strings.Join(lines, "; ")), // an output is shown as one line
		Fix:      r.fix(differences),
	}
}

func isByHand(d servicefiles.Difference) bool { return d.ByHand }

func (r reporter) fix(differences []servicefiles.Difference) string {
	var steps []string
	if slices.ContainsFunc(differences, isByHand) {
		steps = append(steps, "run haven status as root on a node, and follow the instruction at the end of this warning's output")
	}
	// Either side may be the right one. The command shows the diff and asks.
	copyFrom := func(node string) string {
		return "if the files on " + node + " are correct: " + phrase.Shell("haven", "files", "copy", r.group, "--from", node)
	}
	copied := slices.DeleteFunc(slices.Clone(differences), isByHand)
	if len(copied) > 0 {
		steps = append(steps, copyFrom(r.reference))
	}
	if slices.ContainsFunc(copied, func(d servicefiles.Difference) bool { return d.Here.Kind != servicefiles.Missing }) {
		steps = append(steps, copyFrom(r.node))
	}
	setting := phrase.Shell("groups." + r.group + ".files+=!PATH")
	return strings.Join(append(steps, "if a file should differ, put its name in place of PATH: haven configure set "+setting), "\n")
}

// describe says how a path differs, and when each side has changed.
func (r reporter) describe(d servicefiles.Difference) string {
	name := process.Printable(d.Path)
	switch {
	case d.Here.Outdated:
		return name + ": older than its source on " + r.node
	case d.There.Rule == servicefiles.MustExist && d.Here.Kind == servicefiles.Directory:
		return fmt.Sprintf("%s: %s on %s, but %s on %s", name, d.There, r.reference, d.Here, r.node)
	case d.There.Rule != servicefiles.MustBeEqual:
		return name + ": missing on " + r.node
	case d.Here.Kind != servicefiles.Missing && d.There.Kind != servicefiles.Missing:
		name += " (" + strings.Join(d.Aspects(), ", ") + ")"
	}
	side := func(e servicefiles.Entry, node string) string {
		if e.Kind == servicefiles.Missing {
			return "missing on " + node
		}
		return "changed on " + node + " " + time.Unix(e.Changed, 0).UTC().Format("2006-01-02 15:04 UTC")
	}
	return name + ": " + side(d.There, r.reference) + ", " + side(d.Here, r.node)
}

// failure returns the problem of a scan that has failed.
func (r reporter) failure(f *failure) problem.Problem {
	fix := "on " + f.Node + ", look for an unresponsive file system, a high load, or a lack of memory; Haven retries automatically"
	if f.IsTooLarge {
		fix = `list fewer paths in the group's files setting, or exclude some with "!PATH"`
	}
	return problem.Problem{
		Code:  notCompared,
		Group: r.group, Node: r.node,
		Level:    problem.Warn,
		Headline: "the files of " + r.group + " cannot be compared",
		Cause:    "on " + f.Node + ", " + f.Cause,
		Output:   f.Output,
		Fix:      fix,
	}
}

// absence returns the problem of a listed path that neither node has.
func (r reporter) absence(name string) problem.Problem {
	return problem.Problem{
		Code:  notCompared,
		Group: r.group, Node: r.node, Part: problem.PartOf(name),
		Level:    problem.Warn,
		Headline: fmt.Sprintf("%s lists files that neither %s nor %s has", r.group, r.reference, r.node),
		Output:   problem.Output(process.Printable(name)),
		Fix:      "correct the path in the group's files setting, or create the missing file",
	}
}
