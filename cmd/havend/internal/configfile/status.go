package configfile

import (
	"cmp"
	"fmt"
	"path"

	"haven/cluster/api"
	"haven/problem"
)

// Status says how the file differs from the active configuration. The zero value means that the two match.
type Status struct {
	State   api.FileState
	Reason  api.Output // the error, in FileBroken and FileUnwritten
	Refused api.Output // the details of Refusal; like Reason, they may quote the file
	// Cause is what read-only users may know of Reason, and Refusal is why a reload of this file has changed nothing.
	// Neither quotes the file.
	Cause   string
	Refusal string
	// Manual means that Haven cannot write the file: this node, or the active configuration, uses
	// heartbeat's files.
	Manual bool
}

// explain returns the problem of a file that differs from the active configuration.
func (f *File) explain(s Status) problem.Problem {
	rollback := "on " + f.node + ": haven configure rollback current"
	p := problem.Problem{
		Code:     api.ProblemFileDiffers,
		Level:    problem.Warn,
		Headline: "the file on " + f.node + " differs from the active configuration",
		Fix:      "to replace the file, " + rollback,
	}
	if s.Manual {
		p.Fix = fmt.Sprintf("make %s on %s the same as on the other nodes\nor apply it there: haven configure apply --force", f.path(), f.node)
	}
	switch s.State {
	case api.FileEarlier:
		p.Cause = "the file is an earlier version"
	case api.FileEdited:
		p.Cause = "the file has edits that have not been applied"
		if !s.Manual {
			p.Fix = "to review the edits, on " + f.node + ": haven configure diff\n" +
				"to keep them, apply that file with haven configure apply\n" +
				"to discard them, " + rollback
		}
	case api.FileMissing:
		p.Cause = f.path() + " is missing"
	case api.FileUnwritten:
		p.Cause = "the file cannot be written: " + s.Cause
		p.Fix = fmt.Sprintf("make %s writable on %s; Haven retries every second", path.Dir(f.path()), f.node)
	default:
		p.Cause = s.Cause
		p.Output = s.Reason
	}
	if s.Refusal != "" {
		failure := "the last reload on " + f.node + " failed"
		if s.Refusal != p.Cause {
			failure += ": " + s.Refusal
		}
		p.Cause += "\n" + failure
		p.Output = cmp.Or(p.Output, s.Refused)
	}
	return p
}
