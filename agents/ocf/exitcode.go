package ocf

import "haven/agents"

// exitCode is an exit code of the resource agent API.
type exitCode int

const (
	exitSuccess          exitCode = 0
	exitGeneric          exitCode = 1
	exitArgs             exitCode = 2
	exitUnimplemented    exitCode = 3
	exitPermission       exitCode = 4
	exitNotInstalled     exitCode = 5
	exitNotConfigured    exitCode = 6
	exitNotRunning       exitCode = 7
	exitPromoted         exitCode = 8
	exitFailedPromoted   exitCode = 9
	exitDegraded         exitCode = 190
	exitDegradedPromoted exitCode = 191
)

// String describes the code; empty if the API does not define it.
func (c exitCode) String() string {
	switch c {
	case exitSuccess:
		return "success"
	case exitGeneric:
		return "failed"
	case exitArgs:
		return "a parameter is invalid on this node"
	case exitUnimplemented:
		return "action not implemented"
	case exitPermission:
		return "insufficient permissions"
	case exitNotInstalled:
		return "a required component is not installed"
	case exitNotConfigured:
		return "not configured correctly"
	case exitNotRunning:
		return "not running"
	case exitPromoted:
		return "running promoted"
	case exitFailedPromoted:
		return "failed while promoted"
	case exitDegraded:
		return "running, but degraded"
	case exitDegradedPromoted:
		return "running promoted, but degraded"
	}
	return ""
}

// isHardError reports whether the same call on the same node must fail again.
func (c exitCode) isHardError() bool { return c >= exitArgs && c <= exitNotConfigured }

// isMissingPrerequisite reports whether the code indicates a missing program, file or permission.
func (c exitCode) isMissingPrerequisite() bool { return c.isHardError() && c != exitUnimplemented }

// failure interprets the code of a failed start.
func (c exitCode) failure() agents.FailureKind {
	switch {
	case c == exitNotInstalled:
		return agents.NotInstalled
	case c.isHardError():
		return agents.NotExecuted
	}
	return agents.FailureOfExit(int(c))
}
