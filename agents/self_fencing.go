package agents

import "context"

// Confined is an agent that can name all that its running resource acts on. If a group has only addresses and such
// resources, and all that they use is fenced by one of them (Metadata.SelfFencing), its failover does not wait for the
// old owner's watchdog.
type Confined interface {
	// Footprint inspects the resource while its whole group runs on this node. It changes nothing, and must not
	// wait for the storage. An error says why the resource must be proved stopped; read-only users see its own words
	// (diag.Of).
	Footprint(ctx context.Context, c *Call) (Footprint, error)
}

// Footprint is what a running resource acts on. Block devices have their names in /sys/class/block, such as sdb or dm-3.
type Footprint struct {
	// Fences lists the devices on which no write of this node completes once the resource has started on another
	// node, even if this one is paused or its daemon is dead. Their partitions, and devices that are built on nothing
	// else, need not be listed.
	Fences []string
	// Uses lists the devices that it writes to.
	Uses []string
}
