package agents

import (
	"context"

	"haven/config"
)

// Standby is an agent that also has work to do on the nodes where a resource may run but is
// stopped. For example, a real server keeps its director's address on lo, and a standby
// director tracks the active one's connections.
//
// Standby and Retire are never called during an operation on the same resource, or while the resource runs on this
// node. Both must return soon after the context ends. Both must be idempotent: they are called repeatedly, and again
// after a daemon restart.
type Standby interface {
	// HasStandby reports whether the definition needs standby work. It depends on the definition alone.
	HasStandby(r config.Resource) bool
	// Standby does the work. The resource is known to be stopped on this node.
	Standby(ctx context.Context, c *Call) error
	// Retire undoes Standby after the resource was changed or removed from this node's
	// configuration. It does not undo a start.
	Retire(ctx context.Context, c *Call) error
}

// StandbyOf returns the agent as a Standby, or nil if r needs no standby work.
func StandbyOf(a Agent, r config.Resource) Standby {
	if s, ok := a.(Standby); ok && s.HasStandby(r) {
		return s
	}
	return nil
}
