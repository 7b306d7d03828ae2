package agents

import (
	"context"
	"log/slog"

	"haven/config"
	"haven/internal/process"
)

// DirectorReader is an agent whose directors are defined in a file on each node, and not in the configuration.
type DirectorReader interface {
	// Path locates the resource's file. The error wraps fs.ErrNotExist if there is none.
	Path(r config.Resource) (string, error)
	// ExpectedPath returns where a missing file should be.
	ExpectedPath(r config.Resource) string
	// ReadDirectors returns the directors in the file, or none if it cannot be read.
	ReadDirectors(r config.Resource) []config.Director
}

// ShutdownPreparer is an agent that has something to do before the machine shuts down.
type ShutdownPreparer interface {
	// PrepareShutdown is called for each resource that the node may run, after the daemon has left the cluster. It is not
	// called if only the daemon stops. An error is logged.
	PrepareShutdown(ctx context.Context, runner process.Runner, r config.Resource) error
}

// Host is what the daemon lends to agents that answer calls from other nodes.
type Host struct {
	StateDir string
	Log      *slog.Logger
	// Programs returns a runner. purpose names its programs in the daemon's records.
	Programs func(purpose string) process.Runner
}

// PeerCall is a request to an agent from the daemon of a node, which may be this one. A witness neither sends nor
// receives a PeerCall.
type PeerCall struct {
	From    string
	Arg     string
	Cluster *config.Cluster // the active configuration
}

// PeerHandler answers a PeerCall. The meaning of code and text is the agent's own. It must be safe for concurrent use.
type PeerHandler func(ctx context.Context, call PeerCall) (code int, text string, err error)
