package agents

import (
	"context"
	"time"

	"haven/config"
)

// Expiring is an agent whose resources, IP addresses and routes, expire in the kernel unless their
// lifetime is renewed. A node whose daemon has died therefore loses them by itself.
type Expiring interface {
	// Arm sets the lifetime of each resource, counted from now, and restores those that are
	// missing. With recheck the node's network may have changed: Arm then also corrects the
	// interfaces and routes it chose earlier. The results are in the order of the resources,
	// and valid until the next call.
	Arm(ctx context.Context, resources []config.Resource, lifetime Lifetime, recheck bool) []Armed
	// Announce sends one announcement for each resource. An error with one resource
	// does not affect the others.
	Announce(ctx context.Context, resources ...config.Resource) error
	// Watch calls changed once it is watching, and soon after each change of the node that
	// may affect the resources, until the context ends. Extra calls are harmless.
	Watch(ctx context.Context, changed func()) error
}

// Removable is an Expiring agent whose resources an operator may move to another node by hand.
type Removable interface {
	// IsRemoved reports whether this node is known not to have the resource. It does not block.
	IsRemoved(r config.Resource) bool
}

// Armed is the result of Arm for one resource.
type Armed struct {
	Fixed    string // the problem that Arm fixed, if any; the resource must be announced again
	Restored bool   // the problem was that the resource had been removed
	Err      error  // why the resource could not be armed
}

// Lifetime returns the kernel lifetime that is allowed right now: whole seconds or network.Forever. The error explains
// why no lifetime is allowed. Call the function as late as possible, because time may have passed since the operation
// began.
type Lifetime func() (time.Duration, error)
