package protocol

import (
	"haven/cluster/api"
	"haven/config"
	"haven/internal/clock"
)

// Options is what a Core starts from.
type Options struct {
	Node   string         // this node's name
	Boot   string         // boot id
	RunID  string         // identifies this run of the daemon; longer or greater than any earlier RunID of this boot
	Config config.Cluster // this node's file, checked and completed; zero if it has not been read
	Digest string         // of the file as read
	Source string         // the text of that file; empty for heartbeat's files
	Stored Stored         // what the store holds
	// AwaitHardware means that an Identified event will follow. The node does not join before that event.
	AwaitHardware bool
	// NodeLease is the last NodeLease effect of the previous daemon in this boot, or zero.
	NodeLease clock.Instant
	// Roles has the last KeepRole effect for each group in this boot.
	Roles []HookRole
	// Holdings has the last KeepHolding effect for each group in this boot.
	Holdings []Holding
	// WatchdogOpen means that a previous daemon of this boot has armed the watchdog, which must therefore be fed at once.
	WatchdogOpen bool
	// StoreDelay is the measured 99th percentile of a commit of the store, in nanoseconds.
	StoreDelay int64
	// LastAlive is when the previous daemon was last known to run, in Unix milliseconds, or 0. No decision depends on it.
	LastAlive int64
	// SnapshotEvery is the number of applied entries between two snapshots; 0 means 500. The
	// log keeps half as many after a snapshot. Only simulations need another value.
	SnapshotEvery uint64
	// Supports is the newest cluster version that this daemon supports; 0 means api.NewestVersion. Only simulations need
	// another value.
	Supports api.ClusterVersion
	// OnDefect is called during a Step in which the core finds a mistake in its own rules, such as a reconciliation that
	// does not settle, or an event that a phase does not expect. The core continues in any case. Only simulations set the
	// field, in order to fail.
	OnDefect func(error)
	// Random returns n random bytes, for the names of lineages.
	Random func(n int) []byte
	// Sealer seals what a witness keeps of the log. The witness itself needs no Sealer.
	Sealer Sealer
}
