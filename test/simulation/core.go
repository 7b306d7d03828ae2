package simulation

import "haven/cluster"

// realCore starts the core under test.
func realCore(opts cluster.Options, now cluster.Instant) (Core, error) {
	return cluster.New(opts, now)
}
