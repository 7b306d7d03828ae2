package alerts

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"haven/internal/process"
)

// Limits of a dispatcher.
const (
	maxQueued       = 256         // events that wait
	mailBatchWindow = time.Second // how long a mail waits for further events
	maxMailBatch    = 200         // events in one mail
)

// retryDelays are the delays between retries of a mail or a webhook. Together they outlast
// the restart of a server, and of the network after a failover.
var retryDelays = []time.Duration{5 * time.Second, 15 * time.Second, time.Minute, 3 * time.Minute}

// permanentError marks an error that a retry will not fix.
type permanentError struct{ error }

func (e permanentError) Unwrap() error { return e.error }

// deferredError is an error with which the receiver asks to delay the retry.
type deferredError struct {
	error
	after time.Duration
}

// deliverFunc makes one attempt to deliver events. It records the recipients
// reached in arrived, so that a retry skips them.
type deliverFunc func(ctx context.Context, events []Event, arrived map[string]bool) error

// dispatcher delivers events in order by one method, from one goroutine. If its
// queue overflows, the oldest events are dropped.
type dispatcher struct {
	name, node  string
	via         string // exec, mail or webhook
	send        deliverFunc
	timeout     time.Duration // of one attempt
	batchWindow time.Duration // zero: each event by itself
	maxBatch    int           // events in one send
	retries     []time.Duration
	log         *slog.Logger

	mu                    sync.Mutex
	queue                 []Event
	lost                  uint64 // dropped since the last report
	sent, failed, dropped uint64
	ready                 chan struct{} // signalled when the queue is not empty
	closing               chan struct{}
	done                  chan struct{}
	cancel                context.CancelFunc // cancels the current delivery
}

func (d *dispatcher) start() {
	var ctx context.Context
	ctx, d.cancel = context.WithCancel(context.Background())
	d.ready = make(chan struct{}, 1)
	d.closing = make(chan struct{})
	d.done = make(chan struct{})
	go d.run(ctx)
}

// enqueue queues an event and never blocks.
func (d *dispatcher) enqueue(e Event) {
	d.mu.Lock()
	if len(d.queue) == maxQueued {
		d.queue = append(d.queue[:0], d.queue[1:]...)
		d.lost++
		d.dropped++
		if d.lost == 1 {
			d.log.Warn("alert queue is full: dropping the oldest events; check its program or server", "alert", d.name,
				"via", d.via, "waiting", maxQueued)
		}
	}
	d.queue = append(d.queue, e)
	d.mu.Unlock()
	select {
	case d.ready <- struct{}{}:
	default:
	}
}

// nextBatch returns the next batch, or nil if the queue is empty.
func (d *dispatcher) nextBatch() []Event {
	d.mu.Lock()
	defer d.mu.Unlock()
	var events []Event
	if d.lost > 0 {
		events = append(events, lostEvent(d.lost, d.node, time.Now()).sanitized(d.node, time.Now()))
		d.lost = 0
	}
	n := min(len(d.queue), max(d.maxBatch-len(events), 0))
	events = append(events, d.queue[:n]...)
	d.queue = append(d.queue[:0], d.queue[n:]...)
	return events
}

func (d *dispatcher) empty() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.queue) == 0
}

func (d *dispatcher) run(ctx context.Context) {
	defer close(d.done)
	defer d.cancel()
	for {
		if d.empty() {
			select {
			case <-d.ready:
				continue
			case <-d.closing:
				if d.empty() {
					return
				}
			}
		}
		if ctx.Err() != nil {
			d.discard()
			return
		}
		d.pause(d.batchWindow)
		if events := d.nextBatch(); len(events) > 0 {
			d.deliver(ctx, events)
		}
	}
}

// pause sleeps. It returns false early if the dispatcher is closing.
func (d *dispatcher) pause(wait time.Duration) bool {
	if wait == 0 {
		return true
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-d.closing:
		return false
	}
}

func (d *dispatcher) deliver(ctx context.Context, events []Event) {
	arrived := map[string]bool{}
	for try := 0; ; try++ {
		err := d.attempt(ctx, events, arrived)
		if err == nil {
			d.count(&d.sent, len(events))
			return
		}
		if process.IsShortage(err) {
			if d.pause(time.Second) {
				try-- // an attempt that could not start does not count
				continue
			}
		}
		if !d.waitForRetry(ctx, try, err) {
			d.count(&d.failed, len(events))
			d.log.Error("alert not delivered: giving up", "alert", d.name, "via", d.via,
				"events", len(events), "first", events[0].Text, "attempts", try+1, "error", err)
			return
		}
		d.log.Warn("alert delivery failed: retrying", "alert", d.name, "via", d.via, "attempt", try+1, "error", err)
	}
}

// waitForRetry backs off after a failed attempt, counted from 0. It returns false if there is to be no retry.
func (d *dispatcher) waitForRetry(ctx context.Context, attempt int, err error) bool {
	var permanent permanentError
	if attempt == len(d.retries) || errors.As(err, &permanent) || ctx.Err() != nil {
		return false
	}
	deferred, _ := errors.AsType[deferredError](err)
	return d.pause(max(d.retries[attempt], deferred.after))
}

func (d *dispatcher) attempt(ctx context.Context, events []Event, arrived map[string]bool) error {
	ctx, cancel := context.WithTimeout(ctx, d.timeout)
	defer cancel()
	return d.send(ctx, events, arrived)
}

func (d *dispatcher) count(counter *uint64, n int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	*counter += uint64(n)
}

// discard discards the queue and logs its length.
func (d *dispatcher) discard() {
	d.mu.Lock()
	n := len(d.queue)
	d.failed += uint64(n)
	d.queue = nil
	d.mu.Unlock()
	if n > 0 {
		d.log.Warn("the daemon is exiting with undelivered alerts", "alert", d.name, "via", d.via, "events", n)
	}
}

// close delivers the queue, without retries, until ctx ends.
func (d *dispatcher) close(ctx context.Context) {
	close(d.closing)
	select {
	case <-d.done:
	case <-ctx.Done():
		d.cancel()
		<-d.done
	}
}
