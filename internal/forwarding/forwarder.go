// Package forwarding keeps the TCP connections of a virtual IP alive through a planned move.
//
// The former owner *drains*: it gives the address up, but its kernel still accepts packets for it (drain.go). The new
// owner *forwards* the packets of all connections that are not its own to the nodes that drain (forward.go), which
// answer the clients directly. The two sides find each other on the address's link, along the very path that the
// clients' packets will take (beacon.go). So a network that does not allow the path ends the attempt by itself.
//
// Whatever the package changes in the kernel belongs to a file descriptor, and ends with the process.
package forwarding

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"haven/internal/network"
)

const (
	// maxAddresses limits the addresses of one node, because each packet of a link passes the rules of all of them.
	maxAddresses = 100
	// setupTimeout limits how long a start or a stop waits for the kernel, which is busy while a firewall loads its rules.
	setupTimeout = time.Second
)

// Address is a virtual IP that is moving.
type Address struct {
	Group string
	IP    netip.Addr
	Link  *network.Interface // an Ethernet
	Own   netip.Addr         // this node's own address in the same subnet
	Limit time.Duration      // how long its connections may stay on the former owner
	Log   *slog.Logger
}

// Progress says what is left on other nodes, or on this one. The zero value means that nothing is.
type Progress struct {
	Connections int
	Until       time.Time // when the last of them is reset
}

func (p Progress) plus(other Progress) Progress {
	p.Connections += other.Connections
	if other.Until.After(p.Until) {
		p.Until = other.Until
	}
	return p
}

// role is this node's part for one address.
type role interface {
	// run returns when the role has done its work, or when ctx ends.
	run(ctx context.Context, publish func(Progress))
	// close undoes the changes to the kernel, and leaves the connections alone.
	close()
}

// session is a role that is in progress.
type session struct {
	Address
	role     role
	cancel   context.CancelFunc
	done     chan struct{} // closed when run has returned
	progress Progress      // Forwarder.mu protects it
}

// Forwarder has this node's sessions, at most one for each address. The zero value is ready. Its methods are safe for
// concurrent use on different addresses.
type Forwarder struct {
	// Report, if not nil, gets what a group's former owners have left, whenever that changes. It must not block.
	Report func(group string, left Progress)
	// ReportDrain, if not nil, is told when this node begins to drain an address, and with a limit of 0 when it ceases to.
	// It must not block.
	ReportDrain func(group string, ip netip.Addr, limit time.Duration)

	mu       sync.Mutex
	sessions map[netip.Addr]*session
	reserved map[netip.Addr]bool // the addresses whose session is being prepared
}

// Drain calls remove to take the address from its link, and keeps the address's connections. The error says why that is
// impossible. isRemoved is true if remove has been called all the same.
func (f *Forwarder) Drain(a Address, remove func()) (isRemoved bool, err error) {
	if err := f.reserve(a.IP); err != nil {
		return false, err
	}
	defer f.release(a.IP)
	d, err := prepare(a, newDrain)
	if err != nil {
		return false, err
	}
	f.End(a.IP) // only now, or the kernel would reset the connections that this node has been forwarding
	remove()
	if err := d.accept(); err != nil {
		d.close()
		return true, err
	}
	f.begin(a, d)
	return true, nil
}

// Forward calls add to put the address on its link, and forwards the connections that other nodes have kept. add is
// called in any case. The error says why the connections are not forwarded.
func (f *Forwarder) Forward(a Address, add func()) error {
	var fw *forward
	err := f.reserve(a.IP)
	if err == nil {
		defer f.release(a.IP)
		fw, err = prepare(a, newForward)
	}
	add()
	f.End(a.IP) // only now, because this node may have been draining, and its connections need the address all the time
	if err == nil {
		f.begin(a, fw)
	}
	return err
}

// End ends the session of an address, if there is one, and resets no connection.
func (f *Forwarder) End(ip netip.Addr) {
	if s := f.sessionOf(ip); s != nil {
		s.end()
	}
}

// EndForwarding is End, but lets this node go on draining. So the stop of an address can be repeated.
func (f *Forwarder) EndForwarding(ip netip.Addr) {
	if s := f.sessionOf(ip); s != nil && s.isForwarding() {
		s.end()
	}
}

// LimitDrain replaces Address.Limit if this node drains the address. It does not block.
func (f *Forwarder) LimitDrain(ip netip.Addr, limit time.Duration) {
	s := f.sessionOf(ip)
	if s == nil {
		return
	}
	if d, isDrain := s.role.(*drain); isDrain {
		d.limit.Store(int64(limit))
	}
}

func (f *Forwarder) sessionOf(ip netip.Addr) *session {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.sessions[ip]
}

func (s *session) isForwarding() bool {
	_, isForward := s.role.(*forward)
	return isForward
}

func (s *session) end() {
	s.cancel()
	select {
	case <-s.done:
	case <-time.After(setupTimeout): // the session ends when the kernel answers
	}
}

// Await returns when this node neither drains nor forwards. Until then it calls waiting now and then.
func (f *Forwarder) Await(waiting func(left Progress)) {
	for {
		var left Progress
		var done chan struct{}
		f.mu.Lock()
		for _, s := range f.sessions {
			left = left.plus(s.progress)
			done = s.done
		}
		f.mu.Unlock()
		if done == nil || time.Since(left.Until) > setupTimeout {
			return
		}
		if left.Connections > 0 {
			waiting(left)
		}
		select {
		case <-done:
		case <-time.After(time.Second):
		}
	}
}

var errKernelBusy = errors.New("the kernel's packet filter is busy")

// reserve counts an address towards maxAddresses until release. The addresses of a group move all at once.
func (f *Forwarder) reserve(ip netip.Addr) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	count := len(f.sessions)
	for other := range f.reserved {
		if f.sessions[other] == nil {
			count++
		}
	}
	if count >= maxAddresses && f.sessions[ip] == nil {
		return fmt.Errorf("this node already drains or forwards %d addresses, which is the limit", maxAddresses)
	}
	if f.reserved == nil {
		f.reserved = map[netip.Addr]bool{}
	}
	f.reserved[ip] = true
	return nil
}

func (f *Forwarder) release(ip netip.Addr) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.reserved, ip)
}

// prepare builds a role, or gives up after setupTimeout.
func prepare[R role](a Address, build func(Address) (R, error)) (none R, err error) {
	type result struct {
		role R
		err  error
	}
	built := make(chan result)
	abandoned := make(chan struct{})
	go func() {
		r, err := build(a)
		select {
		case built <- result{r, err}:
		case <-abandoned:
			if err == nil {
				r.close()
			}
		}
	}()
	select {
	case r := <-built:
		return r.role, r.err
	case <-time.After(setupTimeout):
		close(abandoned)
		return none, errKernelBusy
	}
}

// begin runs a role in the background. The callbacks have heard of it when begin returns.
func (f *Forwarder) begin(a Address, r role) {
	until := time.Now().Add(a.Limit)
	ctx, cancel := context.WithCancel(context.Background())
	s := &session{Address: a, role: r, cancel: cancel, done: make(chan struct{})}
	f.change(s, func() {
		if f.sessions == nil {
			f.sessions = map[netip.Addr]*session{}
		}
		f.sessions[a.IP] = s
		s.progress.Until = until
	})

	go func() {
		defer cancel()
		r.run(ctx, func(p Progress) { f.change(s, func() { s.progress = p }) })
		r.close()
		f.change(s, func() {
			if f.sessions[a.IP] == s {
				delete(f.sessions, a.IP)
			}
		})
		close(s.done)
	}()
}

// change applies a change of a session, and reports its effects.
func (f *Forwarder) change(s *session, apply func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	before, limitBefore := f.forwarded(s.Group), f.drainLimit(s.IP)
	apply()
	if limit := f.drainLimit(s.IP); limit != limitBefore && f.ReportDrain != nil {
		f.ReportDrain(s.Group, s.IP, limit)
	}
	if after := f.forwarded(s.Group); after != before && f.Report != nil {
		f.Report(s.Group, after)
	}
}

// forwarded returns what the former owners of a group have left. The caller holds mu.
func (f *Forwarder) forwarded(group string) (left Progress) {
	for _, s := range f.sessions {
		if s.isForwarding() && s.Group == group {
			left = left.plus(s.progress)
		}
	}
	return left
}

// drainLimit returns the limit with which this node has begun to drain an address, or 0 if it does not drain it. The caller
// holds mu.
func (f *Forwarder) drainLimit(ip netip.Addr) time.Duration {
	if s := f.sessions[ip]; s != nil && !s.isForwarding() {
		return s.Limit
	}
	return 0
}
