package ocf

// code is an exit code of the resource agent API.
type code int

const (
	success          code = 0
	generic          code = 1
	arguments        code = 2
	unimplemented    code = 3
	permission       code = 4
	notInstalled     code = 5
	misconfigured    code = 6
	notRunning       code = 7
	promoted         code = 8
	failedPromoted   code = 9
	degraded         code = 190
	degradedPromoted code = 191
)

// String describes the code; empty if the API does not define it.
func (c code) String() string {
	switch c {
	case success:
		return "success"
	case generic:
		return "failed"
	case arguments:
		return "a parameter does not fit this node"
	case unimplemented:
		return "the agent cannot do this"
	case permission:
		return "not permitted"
	case notInstalled:
		return "something it needs is not installed"
	case misconfigured:
		return "not configured correctly"
	case notRunning:
		return "not running"
	case promoted:
		return "running promoted"
	case failedPromoted:
		return "failed while promoted"
	case degraded:
		return "running, but degraded"
	case degradedPromoted:
		return "running promoted, but degraded"
	}
	return ""
}

// hard reports whether the same call on the same node must fail again.
func (c code) hard() bool { return c >= arguments && c <= misconfigured }

// lacks reports whether the code indicates a missing program, file or permission.
func (c code) lacks() bool { return c.hard() && c != unimplemented }
