// Package uplink reports whether this node reaches the network outside the cluster. It pings a few hosts,
// usually routers, once a second with [checks.Ping]. A reply from any one of them is enough.
//
// Unlike the probes of a health check, these pings overlap: a congested uplink that delays every reply by
// seconds still counts as up.
package uplink

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"haven/checks"
	"haven/cluster/protocol"
	"haven/internal/process"
)

const (
	interval          = time.Second
	pingTimeout       = 5 * interval
	firstReplyTimeout = 3 * interval
	maxReplyAge       = interval * 3 / 2 // the uplink is up while the newest reply is younger
	dampening         = 5 * time.Second  // how long a change has to last before it is reported
)

// Options configures New. Log may be nil.
type Options struct {
	// Deliver gets the first result within three seconds of a Configure with other hosts, and then each
	// change that has lasted for five seconds. Its calls do not overlap. It must not block or call the Monitor.
	Deliver func(protocol.Pinged)
	Log     *slog.Logger

	ping func(context.Context, netip.Addr) error // for tests; nil: checks.Ping
}

// Monitor pings a set of hosts. Its methods may be called from any goroutine.
type Monitor struct {
	options Options

	mu     sync.Mutex
	hosts  []string
	cancel context.CancelFunc // stops the pings to hosts
	closed bool
}

// New returns a Monitor that is idle until Configure is called.
func New(o Options) *Monitor {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.ping == nil {
		o.ping = checks.Ping
	}
	return &Monitor{options: o, cancel: func() {}}
}

// Configure sets the IP addresses to ping. A changed list resets the monitor; an empty one makes it idle.
// Invalid addresses are logged and skipped. Configure never waits for the network or the log.
func (m *Monitor) Configure(hosts []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed || slices.Equal(hosts, m.hosts) {
		return
	}
	m.cancel()
	m.hosts = slices.Clone(hosts)
	if len(hosts) == 0 {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	m.cancel = cancel
	go m.run(ctx, m.hosts)
}

// Close stops the monitor. Deliver is not called after Close returns.
func (m *Monitor) Close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.closed = true
	m.cancel()
}

// result is the outcome of one ping.
type result struct {
	host *host
	err  error
}

func (m *Monitor) run(ctx context.Context, hosts []string) {
	s := state{started: time.Now(), hosts: m.parseHosts(hosts)}
	results := make(chan result)
	pingAll := func() {
		for _, h := range s.hosts {
			h.err = nil
			go m.ping(ctx, h, results)
		}
	}
	ticker := time.NewTicker(interval)
	defer ticker.Stop()

	logged := map[string]bool{} // IPv4 and IPv6 may fail with different errors
	pingAll()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			m.evaluate(ctx, &s)
			pingAll()
		case r := <-results:
			if r.err == nil {
				r.host.lastReply = time.Now()
				s.newest = r.host
				m.evaluate(ctx, &s)
				continue
			}
			r.host.err = r.err
			if errors.Is(r.err, checks.ErrPingSocket) && process.IsShortage(r.err) && s.up {
				s.newest.lastReply = time.Now() // a lack of file descriptors says nothing about the uplink
			}
			if errors.Is(r.err, checks.ErrPingSocket) && !logged[r.err.Error()] {
				logged[r.err.Error()] = true
				m.options.Log.Error("cannot send pings to the ping hosts", "error", r.err)
			}
		}
	}
}

func (m *Monitor) parseHosts(addresses []string) []*host {
	var hosts []*host
	for _, text := range addresses {
		addr, err := netip.ParseAddr(text)
		if err != nil {
			m.options.Log.Error("ignoring a ping host that is not an IP address", "host", text, "error", err)
			continue
		}
		hosts = append(hosts, &host{addr: addr.Unmap()})
	}
	return hosts
}

// ping pings a host once. A timeout yields no result.
func (m *Monitor) ping(ctx context.Context, h *host, results chan<- result) {
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	err := m.options.ping(ctx, h.addr)
	if ctx.Err() != nil {
		return
	}
	select {
	case results <- result{h, err}:
	case <-ctx.Done():
	}
}

// evaluate delivers the state if it has changed, unless its hosts have been replaced.
func (m *Monitor) evaluate(ctx context.Context, s *state) {
	now := time.Now()
	changed := s.update(now)
	m.mu.Lock()
	defer m.mu.Unlock()
	if changed && ctx.Err() == nil {
		m.options.Deliver(protocol.Pinged{OK: s.up, Reason: s.reason(now)})
	}
}
