package evidence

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

// busyTimeout is how long a rehearsal waits for the real operations to end.
const busyTimeout = 30 * time.Second

var errBusy = errors.New("a real start or stop on this node has priority")

// Gate keeps rehearsals out of the way of real starts and stops. The zero value is ready for use. It is safe for
// concurrent use, and nothing waits or does I/O under its lock, because the event loop calls it.
type Gate struct {
	mu       sync.Mutex
	inFlight map[uint64]bool // the IDs of the starts and stops
	lastEnd  time.Time
	started  map[string]bool // the groups whose start has begun, until takeStart
	cancel   context.CancelCauseFunc
}

// OperationStarted cancels the running rehearsal if op is a start or a stop. It does not wait for its end.
func (g *Gate) OperationStarted(op protocol.Operation) {
	if op.Action != api.Start && op.Action != api.Stop {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.inFlight == nil {
		g.inFlight = map[uint64]bool{}
		g.started = map[string]bool{}
	}
	g.inFlight[op.ID] = true
	if startsAllServices(op) {
		g.started[op.Group] = true
	}
	if g.cancel != nil {
		g.cancel(errBusy)
	}
}

// startsAllServices reports whether op is a start after which no service of its group is left from an earlier one.
// Such a service would not have read the files as they are now.
func startsAllServices(op protocol.Operation) bool {
	isService := func(r config.Resource) bool { return !r.Address }
	if op.Action != api.Start || slices.ContainsFunc(op.Earlier, isService) {
		return false
	}
	return isService(op.Resource) || !slices.ContainsFunc(op.Later, isService)
}

// OperationFinished takes the result of any operation.
func (g *Gate) OperationFinished(r protocol.Result) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.inFlight[r.ID] {
		delete(g.inFlight, r.ID)
		g.lastEnd = time.Now()
	}
}

// takeStart reports whether a group has been started since the last call.
func (g *Gate) takeStart(group string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	started := g.started[group]
	delete(g.started, group)
	return started
}

// enter waits until there has been no start or stop for the time quiet. The next one then calls cancel. Only one
// rehearsal may be inside at a time.
func (g *Gate) enter(ctx context.Context, quiet time.Duration, cancel context.CancelCauseFunc) error {
	entered, err := process.Await(ctx, busyTimeout, func() (bool, error) {
		g.mu.Lock()
		defer g.mu.Unlock()
		if len(g.inFlight) > 0 || time.Since(g.lastEnd) < quiet {
			return false, nil
		}
		g.cancel = cancel
		return true, nil
	})
	if err == nil && !entered {
		return errBusy
	}
	return err
}
