// Package rehearsalgate keeps rehearsals out of the way of real operations. It is the only part of a rehearsal that lies
// between the core and the agents, and test/core/simulation plays it.
package rehearsalgate

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/process"
)

const (
	// busyTimeout is how long a rehearsal waits for the real operations to end.
	busyTimeout = 30 * time.Second
	// quietTime is the pause between a real operation and a rehearsal. The next operation usually follows at once.
	quietTime = time.Second
)

// These are the causes with which the gate refuses or cancels a rehearsal.
var (
	ErrBusy = errors.New("a real start or stop on this node has priority")
	ErrSeen = errors.New("the group's status script may have mistaken the sandbox for the real service")
)

// Gate keeps rehearsals out of the way of real starts and stops. The zero value is ready for use. It is safe for
// concurrent use, and nothing waits or does I/O under its lock, because the event loop calls it.
type Gate struct {
	mu       sync.Mutex
	inFlight map[uint64]bool // the IDs of the starts and stops
	lastEnd  time.Time
	started  map[string]bool  // the groups whose start has begun, until TakeStart
	probes   map[uint64]probe // the probes in progress, by ID

	rehearsed map[*config.Group]context.CancelCauseFunc // cancels the rehearsal of each group that has a sandbox now
}

// probe is a probe, or the monitor of a stopped resource. Probes of addresses are not tracked, because the sandbox has
// its own network.
type probe struct {
	group      string
	resource   config.ResourceID
	overlapped bool // the probe has overlapped with a rehearsal of the resource that has ended since
}

// maySee reports whether the probe may find the processes of a rehearsal of g. The probed resource
// may have moved to another group since that rehearsal began.
func (p probe) maySee(g *config.Group) bool {
	isProbed := func(r config.Resource) bool { return r.IDIn(g.Name) == p.resource }
	return p.group == g.Name || slices.ContainsFunc(g.Resources, isProbed)
}

// OperationStarted cancels the running rehearsals if op is a start or a stop. It does not wait for their end.
func (g *Gate) OperationStarted(op protocol.Operation) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.inFlight == nil {
		g.inFlight = map[uint64]bool{}
		g.started = map[string]bool{}
		g.probes = map[uint64]probe{}
	}
	if op.Watch || op.Action == api.Probe && !op.Resource.Address {
		g.probes[op.ID] = probe{group: op.Group, resource: op.Resource.IDIn(op.Group)}
	}
	if op.Action != api.Start && op.Action != api.Stop {
		return
	}
	g.inFlight[op.ID] = true
	if startsAllServices(op) {
		g.started[op.Group] = true
	}
	for _, cancel := range g.rehearsed {
		cancel(ErrBusy)
	}
}

// startsAllServices reports whether op is a start after which no service of its group is left from an earlier start.
// Such a service would not have read the files as they are now.
func startsAllServices(op protocol.Operation) bool {
	isService := func(r config.Resource) bool { return !r.Address }
	if op.Action != api.Start || slices.ContainsFunc(op.Earlier, isService) {
		return false
	}
	return isService(op.Resource) || !slices.ContainsFunc(op.Later, isService)
}

// OperationFinished takes the result of any operation, and returns what the core may be told.
//
// A sandbox's processes are visible on the node. A status script that looks for a process by its name would find them,
// and Haven would stop a duplicate that does not exist. So such a probe is repeated without the sandbox.
func (g *Gate) OperationFinished(r protocol.Result) protocol.Result {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.inFlight[r.ID] {
		delete(g.inFlight, r.ID)
		g.lastEnd = time.Now()
	}

	p, isProbe := g.probes[r.ID]
	delete(g.probes, r.ID)
	if !isProbe || !r.Outcome.CountsAsFound() {
		return r
	}
	for group, cancel := range g.rehearsed {
		if p.maySee(group) {
			cancel(ErrSeen)
			p.overlapped = true
		}
	}
	if !p.overlapped {
		return r
	}
	return protocol.Result{ID: r.ID, Action: r.Action, Outcome: api.NoResult}
}

// TakeStart reports whether a group has been started since the last call.
func (g *Gate) TakeStart(group string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	started := g.started[group]
	delete(g.started, group)
	return started
}

// Enter waits until there has been no start or stop for quietTime. The next start or stop then calls cancel. Only one
// rehearsal of a group may be between Enter and Leave at a time.
func (g *Gate) Enter(ctx context.Context, group *config.Group, cancel context.CancelCauseFunc) error {
	entered, err := process.Await(ctx, busyTimeout, func() (bool, error) {
		g.mu.Lock()
		defer g.mu.Unlock()
		if len(g.inFlight) > 0 || time.Since(g.lastEnd) < quietTime {
			return false, nil
		}
		if g.rehearsed == nil {
			g.rehearsed = map[*config.Group]context.CancelCauseFunc{}
		}
		g.rehearsed[group] = cancel
		return true, nil
	})
	if err == nil && !entered {
		return ErrBusy
	}
	return err
}

// Leave must be called after a successful Enter, once the sandbox is gone.
func (g *Gate) Leave(group *config.Group) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for id, p := range g.probes {
		if p.maySee(group) {
			p.overlapped = true
			g.probes[id] = p
		}
	}
	delete(g.rehearsed, group)
}
