package agents

import (
	"context"
	"slices"

	"haven/config"
	"haven/internal/blockdev"
	"haven/internal/diag"
)

// ErrUnconfined says that a resource may act on more than its agent can name.
var ErrUnconfined = diag.New("fencing the storage does not stop it")

// Confined is an agent that can name all that its running resource acts on. If a group has only addresses and such
// resources, and every device in use is fenced by one of these resources (Metadata.SelfFencing), the group's failover
// does not wait for the old owner's watchdog.
type Confined interface {
	// Footprint inspects the resource while its whole group runs on this node. It changes nothing, and must not wait
	// for the storage. An error says why the resource must be proved stopped; read-only users see only Haven's own
	// words in the error (diag.Of).
	Footprint(ctx context.Context, c *Call) (Footprint, error)
}

// Footprint is what a running resource acts on. Block devices have their names in /sys/class/block, such as sdb or dm-3.
type Footprint struct {
	// Fences lists the devices on which no write of this node completes once the resource has started on another node,
	// even if this node is paused or its daemon is dead. Partitions of these devices, and devices that are built on
	// nothing else, need not be listed.
	Fences []string
	// Uses lists the devices that the resource writes to.
	Uses []string
}

// UnfencedError says that a resource writes to a device which no earlier resource of its group fences.
type UnfencedError struct {
	Resource  string
	Exclusive bool // the resource is storage, and no bind mount or export
	cause     error
}

func (e *UnfencedError) Error() string { return e.cause.Error() }
func (e *UnfencedError) Unwrap() error { return e.cause }

// CheckSelfFencing returns why a group that runs on this node must be proved stopped before it starts elsewhere, or nil
// if only its addresses must. An *UnfencedError takes precedence, because a paused node endangers that device. c is a
// call for any of its resources. sys is a sysfs(5).
func CheckSelfFencing(ctx context.Context, reg *Registry, c *Call, sys string) error {
	line := slices.Concat(c.Earlier, []config.Resource{c.Resource}, c.Later)
	var fenced []string
	var firstErr error
	for i, r := range line {
		if r.Address || r.WithAddress || firstErr != nil && !r.Exclusive {
			continue
		}
		footprint, err := footprintOf(ctx, reg, c, line, i)
		if err != nil && firstErr == nil {
			firstErr = diag.Errorf("%s: %w", diag.Own(r.Name), err)
		}
		if err != nil && r.SelfFencing {
			break // the later resources may well be built on its devices
		}
		// Only earlier resources count: the new owner must have fenced a device before using it.
		fenced = append(fenced, footprint.Fences...)
		for _, device := range footprint.Uses {
			if !isFenced(sys, device, fenced) {
				cause := diag.Errorf("%s: it uses %s, which no earlier resource fences", diag.Own(r.Name), diag.Own(device))
				return &UnfencedError{Resource: r.Name, Exclusive: r.Exclusive, cause: cause}
			}
		}
	}
	return firstErr
}

// footprintOf inspects the resource at index i of a group's line.
func footprintOf(ctx context.Context, reg *Registry, c *Call, line []config.Resource, i int) (Footprint, error) {
	found, _ := reg.Find(line[i].Agent)
	agent, ok := found.Agent.(Confined)
	if !ok {
		return Footprint{}, ErrUnconfined
	}
	call := *c
	call.Earlier = line[:i]
	call.Resource = line[i]
	call.Later = line[i+1:]
	return agent.Footprint(ctx, &call)
}

// MayFenceItself predicts from the definitions alone whether CheckSelfFencing will accept a group with these resources,
// which must have their traits. The prediction is wrong if the storage is not set up to fence itself.
func MayFenceItself(reg *Registry, resources []config.Resource) bool {
	fenced := false
	for _, r := range resources {
		if r.Address || r.WithAddress {
			continue
		}
		fenced = fenced || r.SelfFencing
		found, _ := reg.Find(r.Agent)
		_, confined := found.Agent.(Confined)
		if !fenced || !confined || found.Kind != Native && !r.Exclusive { // of the OCF agents, only those for storage qualify
			return false
		}
	}
	return fenced
}

// isFenced reports whether a block device is one of the fenced ones, or is built on nothing else.
func isFenced(sys, device string, fenced []string) bool {
	if slices.Contains(fenced, device) {
		return true
	}
	below := blockdev.Below(sys, device)
	unfenced := func(lower string) bool { return !isFenced(sys, lower, fenced) }
	return len(below) > 0 && !slices.ContainsFunc(below, unfenced)
}
