package agents

import "context"

// FailureKind says why a service does not run after its start. Only rehearsals read it, to compare two nodes.
type FailureKind int

// The kinds of failures.
const (
	Exited       FailureKind = iota // the service has ended, or the agent knows no more than that it does not run
	NotInstalled                    // a program, a library or a user is missing
	NotExecuted                     // a step before the service's own program has failed
	TimedOut                        // the start was still in progress when its time was up
)

// FailureOfExit returns what the exit code of a program says. Shells and the dynamic linker exit with 126 or 127 if they
// cannot execute a program.
func FailureOfExit(code int) FailureKind {
	if code == 126 || code == 127 {
		return NotInstalled
	}
	return Exited
}

// Because returns the report with the kind of its failure.
func (r Report) Because(kind FailureKind) Report {
	r.Failure = kind
	return r
}

// ProgramLister is an agent whose start runs several programs, so that a failed start may not have tried all of them.
type ProgramLister interface {
	// Programs returns the absolute paths of the programs that a start needs, as far as they are known.
	Programs(ctx context.Context) []string
}
