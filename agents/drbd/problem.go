package drbd

import "strings"

// Problem is something that is wrong with a resource on this node. Only Headline is required.
type Problem struct {
	Headline string // what is wrong, in one short line
	Cause    string
	Impact   string
	Fix      string // one line per step or alternative; a command ends its line
}

// String returns the whole problem in one line, as the reason of a failed or degraded operation.
func (p Problem) String() string {
	text := p.Headline
	if p.Cause != "" {
		text += ": " + p.Cause
	}
	if p.Impact != "" {
		text += "; " + p.Impact
	}
	if p.Fix != "" {
		text += "; " + strings.ReplaceAll(p.Fix, "\n", "; ")
	}
	return text
}
