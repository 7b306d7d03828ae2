package tickle

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"haven/internal/process"
	"haven/internal/tcp"
)

const (
	// serviceWait is how long the tickles wait for the resources that follow the address. A client that is reset
	// reconnects at once, and many give up or back off if the connection is refused. After serviceWait, an error serves
	// the client better than further waiting.
	serviceWait = time.Second
	// roundInterval is the pause between two tickles of a connection. Linux answers one tickle in 500 ms
	// (tcp_invalid_ratelimit).
	roundInterval = 300 * time.Millisecond
	// tickleTime allows for lost packets, and for a client that learns the new MAC address only from the announcement
	// after 2 s.
	tickleTime = 4 * time.Second
	// packetsPerSecond limits the tickles of a node, and so the clients' reconnects.
	packetsPerSecond = 50_000
	// maxRepeated is the largest number of connections for which the tickles are repeated after repeatPauses.
	maxRepeated = 10_000
)

// repeatPauses are the pauses before each further series of tickles. They allow for clients that cannot be reached yet
// when the address starts, as after an outage of the network.
var repeatPauses = [...]time.Duration{4 * time.Second, 8 * time.Second, 16 * time.Second, 32 * time.Second}

// tickle tickles the connections, and repeats that for about a minute.
func (t *Tracker) tickle(ctx context.Context, lost set) {
	isStarting := func(a netip.Addr) bool { return t.phase(a) == starting }
	_, _ = process.Await(ctx, serviceWait, func() (bool, error) { return len(lost.where(isStarting)) == 0, nil })
	t.options.Log.Info("sending tickle ACKs, so that the waiting clients of virtual IPs reconnect", "connections", len(lost))

	if err := t.sendRounds(ctx, lost, tickleTime); err != nil {
		t.options.Log.Warn("cannot send tickle ACKs to all waiting clients; some may be slow to notice the failover", "error", err)
	}
	if len(lost) > maxRepeated {
		return
	}
	for _, pause := range repeatPauses {
		if process.Pause(ctx, pause) != nil {
			return
		}
		_ = t.sendRounds(ctx, lost, 0) // a lasting error has been logged above
	}
}

// sendRounds sends rounds of tickle ACKs for the given length of time, and at least one round of each variant.
func (t *Tracker) sendRounds(ctx context.Context, lost set, length time.Duration) error {
	var sendErr, forgetErr error
	end := time.Now().Add(length)
	for round := 0; round < tcp.TickleVariants || time.Now().Before(end); round++ {
		t.mu.Lock()
		open, current := t.open, t.phases
		t.mu.Unlock()
		lost = lost.where(current.isServed).without(open) // NFS clients reconnect from the same port

		sendErr = cmp.Or(sendErr, t.tickleOnce(ctx, lost, round))
		if process.Pause(ctx, roundInterval) != nil {
			return nil
		}
		for batch := range slices.Chunk(lost, tcp.MaxTickles) {
			if forgetErr == nil {
				forgetErr = t.kernel.forgetTickles(batch.connections())
			}
		}
	}
	return errors.Join(sendErr, forgetErr)
}

// tickleOnce sends one tickle ACK for each connection whose address is still served.
func (t *Tracker) tickleOnce(ctx context.Context, lost set, variant int) (lastErr error) {
	for address, ofAddress := range lost.byAddress() {
		for batch := range slices.Chunk(ofAddress, tcp.MaxTickles) {
			if t.pacer.wait(ctx, len(batch)) != nil || t.phase(address) < starting {
				break
			}
			err := t.kernel.tickle(batch.connections(), variant)
			if err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) { // the address may just have been stopped
				lastErr = err
			}
		}
	}
	return lastErr
}

func (t *Tracker) phase(a netip.Addr) phase {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.phases[a]
}

// pacer keeps all rounds together below packetsPerSecond. The zero value is ready, and safe for concurrent use.
type pacer struct {
	mu   sync.Mutex
	next time.Time // when the next packet may be sent
}

// wait returns when that many packets may be sent, or with an error when ctx ends.
func (p *pacer) wait(ctx context.Context, packets int) error {
	const catchUp = 10 * time.Millisecond // a sleep that ends late must not lower the rate
	p.mu.Lock()
	due := p.next
	if earliest := time.Now().Add(-catchUp); due.Before(earliest) {
		due = earliest
	}
	p.next = due.Add(time.Duration(packets) * time.Second / packetsPerSecond)
	p.mu.Unlock()
	return process.Pause(ctx, time.Until(due))
}
