package agents

import "context"

// LogSource is an agent that knows where its resource logs, for a bug report.
type LogSource interface {
	// Logs changes nothing, and leaves out what it cannot find or read.
	Logs(ctx context.Context, c *Call) Logs
}

// Logs has the logs of a resource on this node.
type Logs struct {
	Units []string // the systemd units whose journal belongs to the resource
	Text  string   // the end of a log outside the journal
}

// MaxLogSize is how much of the end of a log is worth reading, in bytes.
const MaxLogSize = 64 << 10
