package health

import (
	"cmp"
	"fmt"
	"path"

	"haven/cluster/api"
	"haven/problem"
)

// assessConfigFile reports a node whose file is not the active configuration.
func (a *assessment) assessConfigFile(n api.NodeStatus) {
	if n.File.State != "" {
		a.report(ExplainFile(n.Name, n.File))
	}
}

// assessAddresses reports a node that lacks one of its own addresses. Its daemon may still use a former one.
func (a *assessment) assessAddresses(n api.NodeStatus) {
	if n.NoAddress != "" {
		a.report(problem.Problem{
			Level:    problem.Warn,
			Headline: fmt.Sprintf("node %s does not have its address %s", n.Name, n.NoAddress),
			Impact:   "that link will be down after the next start of its daemon",
			Fix:      lines("assign that address to "+n.Name+" permanently", "or correct [nodes] in the configuration"),
		})
	}
}

// ExplainFile returns the problem of a node whose file differs from the active configuration.
func ExplainFile(node string, f api.FileStatus) problem.Problem {
	p := problem.Problem{
		Level:    problem.Warn,
		Headline: "the file on " + node + " differs from the active configuration",
		Fix:      "to replace the file, " + runOn(node, "haven configure rollback current"),
	}
	if f.Manual {
		p.Fix = fmt.Sprintf("make %s on %s the same as on the other nodes; or apply it there: haven configure apply --force", f.Path, node)
	}
	switch f.State {
	case api.FileEarlier:
		p.Cause = "it is an earlier version"
	case api.FileEdited:
		p.Cause = "it has edits that are not applied"
		if !f.Manual {
			p.Fix = lines("to review the edits, "+runOn(node, "haven configure diff"),
				"to keep them, apply that file with haven configure apply",
				"to discard them, "+runOn(node, "haven configure rollback current"))
		}
	case api.FileMissing:
		p.Cause = f.Path + " is missing"
	case api.FileUnwritten:
		p.Cause = "it cannot be written"
		if f.Cause == "" {
			p.Output = f.Reason
		}
		p.Cause += detail(f.Cause)
		p.Fix = fmt.Sprintf("make %s writable on %s; Haven retries every second", path.Dir(f.Path), node)
	default:
		p.Cause = cmp.Or(f.Cause, "it is invalid or unreadable")
		p.Output = f.Reason
	}
	if f.Refusal != "" {
		failure := "the last reload on " + node + " failed"
		if f.Refusal != p.Cause {
			failure += detail(f.Refusal)
		}
		p.Cause = lines(p.Cause, failure)
		p.Output = cmp.Or(p.Output, f.Refused)
	}
	return p
}
