package published

import (
	"time"

	"haven/cluster/api"
	"haven/config"
)

// Publisher changes a State. Only the event loop has it; all others get its State.
type Publisher struct{ *State }

// New returns the publisher of a node, which has neither a status nor a configuration yet. The event loop sets both
// before it hands out the State.
func New(node string) Publisher { return Publisher{&State{node: node, changed: make(chan struct{})}} }

// SetStatus publishes a status. Like the other setters, it leaves NotifyChange to the caller.
func (p Publisher) SetStatus(s *api.Status) { p.status.Store(s) }

// SetActive publishes a configuration.
func (p Publisher) SetActive(c config.Cluster, digest string) {
	p.active.Store(&ActiveConfig{Config: c, Digest: digest})
}

// SetDeadtime publishes the deadtime in use.
func (p Publisher) SetDeadtime(d time.Duration) { p.deadtimeInUse.Store(int64(d)) }

// SetLastStep publishes when the loop has last stepped the core, on CLOCK_BOOTTIME.
func (p Publisher) SetLastStep(at time.Duration) { p.lastStep.Store(int64(at)) }

// SetLastStall publishes a stall of the loop.
func (p Publisher) SetLastStall(s Stall) { p.lastStall.Store(&s) }
