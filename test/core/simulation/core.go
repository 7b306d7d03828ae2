package simulation

import (
	"haven/cluster"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// realCore starts the core under test.
func realCore(opts protocol.Options, now clock.Instant) (Core, error) {
	return cluster.New(opts, now)
}
