package daemon

import (
	"log/slog"

	"haven/agents/standard"
	"haven/cluster/protocol"
	"haven/cmd/havend/internal/startup"
	"haven/control/censor"
)

// testDaemon returns a daemon whose components are connected. It has no core, and none of its parts runs.
func testDaemon(node string, s *startup.Settings) *daemon {
	d := &daemon{
		settings: s,
		self:     &identity{node: node},
		log:      slog.New(slog.DiscardHandler),
		agents:   new(standard.Set),
		censor:   new(censor.Censor),
		inbox:    newQueue[protocol.Event](),
	}
	d.makeLoop()
	d.makeConfigFile()
	d.makeServices()
	return d
}
