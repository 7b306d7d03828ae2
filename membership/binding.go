package membership

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"haven/internal/process"
)

// open binds every link. Links that cannot be bound yet are retried; only a
// permanent failure is an error.
func (t *transport) open() error {
	t.bindMu.Lock()
	defer t.bindMu.Unlock()
	errs := t.bindLinks()
	for i, at := range t.roster.Load().locals {
		if err := errs[i]; err != nil && !isTransientBindError(err) {
			return fmt.Errorf("open link %d at %s: %s: %w", i, at, bindAdvice(err, at), err)
		}
	}
	t.retryBinding(errs)
	return nil
}

// setRoster changes the nodes, and follows a change of this node's own addresses.
func (t *transport) setRoster(r *roster) {
	t.bindMu.Lock()
	defer t.bindMu.Unlock()
	t.roster.Store(r)
	t.retryBinding(t.bindLinks())
}

// bindLinks gives each link the socket of its address, and returns an error for each link that cannot be bound. A
// socket belongs to an address, and stays open when the link gets another number. A link keeps its old address until
// the new address is open, unless another link now uses the old address. The caller holds t.bindMu.
func (t *transport) bindLinks() (errs [maxLinks]error) {
	r := t.roster.Load()
	var before, after [maxLinks]*socket
	for i := range before {
		before[i] = t.sockets[i].Load()
	}
	for i, at := range r.locals {
		j := slices.IndexFunc(before[:], func(s *socket) bool { return s != nil && s.addr == at })
		if j >= 0 {
			after[i] = before[j]
			continue
		}
		after[i], errs[i] = t.bind(i, at)
		if errs[i] != nil && before[i] != nil && !r.uses(before[i].addr) {
			after[i] = before[i]
		}
	}

	for i, s := range after {
		t.sockets[i].Store(s)
		if s != nil {
			s.link.Store(int32(i))
			s.reading.Do(func() { t.start(func() { t.read(s) }) })
			t.listen(s)
		}
	}
	for _, s := range before {
		if s != nil && !slices.Contains(after[:], s) {
			s.close()
		}
	}
	return errs
}

func (t *transport) bind(link int, at netip.AddrPort) (*socket, error) {
	if t.ctx.Err() != nil {
		return nil, net.ErrClosed
	}
	s, err := listenUDP(t.ctx, at)
	if err == nil && t.unbound[link] == at {
		t.unbound[link] = netip.AddrPort{}
		t.asyncLog.log(slog.LevelInfo, fmt.Sprintf("link %d is open at %s", link, at), slog.Int("link", link))
		t.wakeMonitor()
	}
	return s, err
}

// retryBinding logs the links that cannot be opened, and tries until all are open.
// It is called with t.bindMu held.
func (t *transport) retryBinding(errs [maxLinks]error) {
	for i, at := range t.roster.Load().locals {
		if errs[i] != nil && t.unbound[i] != at {
			t.unbound[i] = at
			text := fmt.Sprintf("cannot open link %d at %s: %s; retrying every second", i, at, bindAdvice(errs[i], at))
			t.asyncLog.log(slog.LevelError, text, slog.Int("link", i))
		}
	}
	if err := errors.Join(errs[:]...); err != nil && !t.retrying {
		t.retrying = t.start(func() { t.bindUntilDone(err) })
	}
}

func (t *transport) bindUntilDone(err error) {
	for tries := 0; err != nil; tries++ {
		pause := time.Second
		if tries < 50 && errors.Is(err, unix.EADDRINUSE) {
			pause = 10 * time.Millisecond // the previous daemon may still be exiting
		}
		if process.Pause(t.ctx, pause) != nil {
			return
		}
		t.bindMu.Lock()
		errs := t.bindLinks()
		err = errors.Join(errs[:]...)
		t.retrying = err != nil
		t.bindMu.Unlock()
	}
}

// closeSockets is called when t.ctx has ended, so that no new ones are opened.
func (t *transport) closeSockets() {
	t.bindMu.Lock()
	defer t.bindMu.Unlock()
	for i := range t.sockets {
		if s := t.sockets[i].Swap(nil); s != nil {
			s.close()
		}
	}
}
