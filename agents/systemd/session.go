package systemd

import (
	"context"
	"sync"
	"time"

	"haven/internal/diag"
	"haven/internal/process"
)

// session carries one operation's requests to systemd. It connects on demand and reconnects
// when the connection is lost.
type session struct {
	units *Units
	bus   bus
}

func (u *Units) session() *session { return &session{units: u} }

// close ends the session and keeps its connection for the next one, because connecting takes
// longer than most requests.
func (t *session) close() {
	if t.bus == nil {
		return
	}
	old := t.bus
	if old.Quiet() {
		old = t.units.idleConnection().swap(old)
	}
	if old != nil {
		old.Close()
	}
	t.bus = nil
}

// dropConnection closes a broken connection.
func (t *session) dropConnection() {
	if t.bus != nil {
		t.bus.Close()
		t.bus = nil
	}
}

// idleConnection holds at most one idle connection.
type idleConnection struct {
	mu  sync.Mutex
	bus bus
}

// idleSystemBus is shared by the whole process. The daemon makes a new Units whenever it reads a configuration, and
// nothing closes one, while D-Bus allows a user only 256 connections.
var idleSystemBus idleConnection

func (u *Units) idleConnection() *idleConnection {
	if u.dial != nil {
		return &u.idle
	}
	return &idleSystemBus
}

// swap stores b, which may be nil, and returns the previous connection.
func (c *idleConnection) swap(b bus) bus {
	c.mu.Lock()
	defer c.mu.Unlock()
	previous := c.bus
	c.bus = b
	return previous
}

// requestTimeout limits one request. systemd does not respond during a daemon-reload.
const requestTimeout = 25 * time.Second

// retry retries a request until systemd responds, reconnecting as needed. The request may
// therefore run twice.
func (t *session) retry(ctx context.Context, request func(context.Context, bus) error) error {
	for wait := 20 * time.Millisecond; ; wait = min(2*wait, time.Second) {
		if err := ctx.Err(); err != nil {
			return context.Cause(ctx)
		}
		err := t.attempt(ctx, request)
		if err == nil || !isDisconnect(err) {
			return err
		}
		t.dropConnection()
		if pauseErr := process.Pause(ctx, wait); pauseErr != nil {
			return diag.Errorf("%w; systemd is not responding: %w", context.Cause(ctx), err)
		}
	}
}

func (t *session) attempt(ctx context.Context, request func(context.Context, bus) error) error {
	if t.bus == nil {
		t.bus = t.units.idleConnection().swap(nil)
	}
	if t.bus != nil && !t.bus.Connected() {
		t.dropConnection()
	}
	if t.bus == nil {
		b, err := t.units.connect(ctx)
		if err != nil {
			return err
		}
		t.bus = b
	}
	limited, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return request(limited, t.bus)
}

// resetFailed clears a unit's failed state and start rate limit. It ignores errors, because the unit
// may not be loaded.
func (t *session) resetFailed(ctx context.Context, unit string) {
	_ = t.retry(ctx, func(ctx context.Context, b bus) error { return b.Reset(ctx, unit) })
}

func (t *session) peek(ctx context.Context, unit string) (state, error) {
	return t.read(ctx, unit, bus.Peek)
}

func (t *session) peekMain(ctx context.Context, unit string) (state, error) {
	return t.read(ctx, unit, bus.PeekMain)
}

func (t *session) query(ctx context.Context, unit string) (state, error) {
	return t.read(ctx, unit, bus.Query)
}

func (t *session) inspect(ctx context.Context, unit string) (state, error) {
	return t.read(ctx, unit, bus.Inspect)
}

func (t *session) read(ctx context.Context, unit string, method func(bus, context.Context, string) (state, error)) (s state, err error) {
	err = t.retry(ctx, func(ctx context.Context, b bus) error {
		s, err = method(b, ctx, unit)
		return err
	})
	if err != nil {
		return s, diag.Errorf("ask for the state of %s: %w", unit, err)
	}
	return s, nil
}

// ShuttingDown reports whether this machine is going down. It is false if systemd does not answer.
func (u *Units) ShuttingDown(ctx context.Context) bool {
	t := u.session()
	defer t.close()
	return t.isShuttingDown(ctx)
}

func (t *session) isShuttingDown(ctx context.Context) bool {
	s, err := t.peek(ctx, "shutdown.target")
	return err == nil && s.Job != 0
}

// jobFunc queues a job for a unit, as bus.Start does.
type jobFunc func(b bus, ctx context.Context, unit string, done chan<- string) (job uint32, err error)

// stopMethod returns the method that queues a stop. During shutdown a normal stop job would wait for havend to exit.
func (t *session) stopMethod(ctx context.Context) jobFunc {
	if order, err := t.peek(ctx, orderingTarget); err == nil && order.Job != 0 {
		return bus.StopNow
	}
	return bus.Stop
}

// errResultLost means that a job's result was lost. Use the unit's state instead.
var errResultLost = diag.New("the job has ended, but its result was lost")

// jobResultTimeout is how long to wait for the result of a job that has disappeared.
const jobResultTimeout = 200 * time.Millisecond

// jobPollInterval is the polling interval for a job without a result.
const jobPollInterval = 500 * time.Millisecond

// runJob queues a job and waits for the end of exactly that job. The result is one of done, canceled, timeout, failed,
// dependency, skipped (JobRemoved of org.freedesktop.systemd1(5)).
func (t *session) runJob(ctx context.Context, unit string, queue jobFunc) (result string, err error) {
	var id uint32
	var done chan string
	err = t.retry(ctx, func(ctx context.Context, b bus) error {
		done = make(chan string, 1)
		id, err = queue(b, ctx, unit, done)
		return err
	})
	if err != nil {
		return "", err
	}

	for {
		select {
		case result := <-done:
			return result, nil
		case <-ctx.Done():
			return "", context.Cause(ctx)
		case <-time.After(jobPollInterval):
		}
		// The result never arrives if the connection was lost.
		s, err := t.peek(ctx, unit)
		if err != nil {
			return "", err
		}
		if s.Job == id {
			continue
		}
		select {
		case result := <-done:
			return result, nil
		case <-time.After(jobResultTimeout):
			return "", errResultLost
		}
	}
}

// queryFunc reads the state of a unit, as session.query does.
type queryFunc func(ctx context.Context, unit string) (state, error)

// pollUntil polls a unit until wanted returns true or the context ends. It returns the last state seen.
func (t *session) pollUntil(ctx context.Context, query queryFunc, unit string, wanted func(state) bool) (s state, err error) {
	for wait := 20 * time.Millisecond; ; wait = min(2*wait, time.Second) {
		next, err := query(ctx, unit)
		if err != nil {
			return s, err
		}
		s = next
		if wanted(s) {
			return s, nil
		}
		if err := process.Pause(ctx, wait); err != nil {
			return s, context.Cause(ctx)
		}
	}
}
