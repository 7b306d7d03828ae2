// Package ping reports whether this node reaches the network outside the
// cluster. It pings a few hosts, usually routers, once a second. An answer
// from any one of them is enough.
package ping

import (
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"haven/cluster/protocol"
	"haven/internal/echo"
)

const (
	interval           = time.Second
	firstAnswerTimeout = 3 * interval     // how long to wait for the first answer
	dampening          = 5 * time.Second  // how long a change has to last before it is reported
	maxAnswerAge       = interval * 3 / 2 // how old the newest answer may be
	rounds             = 5                // how many rounds late an answer may be
)

// Options configures Start. Log may be nil.
type Options struct {
	// Deliver gets the first result within three seconds of a Configure with
	// other hosts, and then each change that has lasted for five seconds. It is
	// called from one goroutine and must not block.
	Deliver func(protocol.Pinged)
	Log     *slog.Logger

	open func(v6 bool, heard func(answer)) (sender, error) // for tests; nil: a socket
}

// sender sends echo requests of one IP version. Answers go to the callback
// passed to open.
type sender interface {
	send(to netip.Addr, token uint64, round uint64) error
	// broken reports whether it cannot be used any more.
	broken() bool
	close()
}

// answer is an echo reply.
type answer struct {
	from         netip.Addr
	token, round uint64
}

// socket adapts echo.Socket to sender.
type socket struct{ *echo.Socket }

func openSocket(v6 bool, heard func(answer)) (sender, error) {
	s, err := echo.Open(v6, func(r echo.Reply) { heard(answer{from: r.From, token: r.Token, round: r.Round}) })
	if err != nil {
		return nil, err
	}
	return socket{s}, nil
}

func (s socket) send(to netip.Addr, token, round uint64) error {
	return s.Send(netip.Addr{}, to, token, round)
}

func (s socket) broken() bool { return s.Broken() }

func (s socket) close() { s.Close() }

// Prober pings a set of hosts. Its methods may be called from any goroutine.
type Prober struct {
	o       Options
	token   uint64 // tells our answers from those of others on this node
	hosts   chan []string
	answers chan answer
	quit    chan struct{}
	ended   chan struct{}
	closing sync.Once
}

// Start returns a Prober that is idle until Configure is called.
func Start(o Options) *Prober {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.open == nil {
		o.open = openSocket
	}
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	p := &Prober{o: o, token: binary.BigEndian.Uint64(b[:]), hosts: make(chan []string, 1), answers: make(chan answer, 64),
		quit: make(chan struct{}), ended: make(chan struct{})}
	go p.run()
	return p
}

// Configure sets the IP addresses to ping. A changed list resets the prober;
// an empty one makes it idle. Invalid addresses are logged and skipped.
// Configure never blocks.
func (p *Prober) Configure(hosts []string) {
	hosts = slices.Clone(hosts)
	for {
		select {
		case p.hosts <- hosts:
			return
		default:
		}
		select {
		case <-p.hosts: // only the newest counts
		default:
		}
	}
}

// Close stops the prober. Deliver is not called after it returns.
func (p *Prober) Close() {
	p.closing.Do(func() { close(p.quit) })
	<-p.ended
}

// queueAnswer queues an answer from a socket.
func (p *Prober) queueAnswer(a answer) {
	select {
	case p.answers <- a:
	default: // more answers than requests
	}
}

func (p *Prober) run() {
	defer close(p.ended)
	var r *run
	var ticks <-chan time.Time // nil without hosts
	defer func() { r.close() }()
	var names []string
	for {
		select {
		case <-p.quit:
			return
		case hosts := <-p.hosts:
			if slices.Equal(hosts, names) {
				continue
			}
			r.close()
			r, names = p.begin(hosts), hosts
			r.ping()
			if len(hosts) == 0 {
				ticks = nil
			} else if ticks == nil {
				ticks = time.Tick(interval)
			}
		case a := <-p.answers:
			r.noteAnswer(a)
		case <-ticks:
			r.evaluate()
			r.ping()
		}
	}
}

// run is the pinging of one set of hosts. A nil run does nothing.
type run struct {
	p            *Prober
	hosts        []host
	senders      map[bool]sender // by whether it is IPv6
	failed       map[bool]string // why there is no sender, logged once
	round        uint64
	began        time.Time
	heard        time.Time // the newest answer of any; zero: none yet
	by           netip.Addr
	reported     bool      // a result has been reported
	ok           bool      // the last reported result
	differsSince time.Time // since when the state differs from ok; zero: it does not
}

type host struct {
	addr  netip.Addr
	heard time.Time
	err   error // of the newest request
}

func (p *Prober) begin(hosts []string) *run {
	if len(hosts) == 0 {
		return nil
	}
	r := &run{p: p, began: time.Now(), senders: map[bool]sender{}, failed: map[bool]string{}}
	for _, text := range hosts {
		a, err := netip.ParseAddr(text)
		if err != nil {
			p.o.Log.Error("a ping host is not an IP address and is left out", "host", text, "error", err)
			continue
		}
		r.hosts = append(r.hosts, host{addr: a.Unmap()})
	}
	return r
}

func (r *run) close() {
	if r == nil {
		return
	}
	for _, s := range r.senders {
		s.close()
	}
}

// ping sends one request to each host.
func (r *run) ping() {
	if r == nil {
		return
	}
	r.round++
	for i := range r.hosts {
		h := &r.hosts[i]
		var s sender
		s, h.err = r.sender(h.addr.Is6())
		if h.err == nil {
			h.err = s.send(h.addr, r.p.token, r.round)
		}
	}
}

// sender opens a socket when it is needed, and another one if it broke.
func (r *run) sender(v6 bool) (sender, error) {
	if s := r.senders[v6]; s != nil {
		if !s.broken() {
			return s, nil
		}
		s.close()
		delete(r.senders, v6)
	}
	s, err := r.p.o.open(v6, r.p.queueAnswer)
	if err != nil {
		if r.failed[v6] != err.Error() {
			r.failed[v6] = err.Error()
			r.p.o.Log.Error("ping hosts cannot be pinged", "error", err)
		}
		return nil, err
	}
	r.senders[v6] = s
	return s, nil
}

func (r *run) noteAnswer(a answer) {
	if r == nil || a.token != r.p.token || a.round > r.round || r.round-a.round >= rounds {
		return
	}
	for i := range r.hosts {
		if h := &r.hosts[i]; h.addr.WithZone("") == a.from.Unmap().WithZone("") {
			h.heard = time.Now()
			r.heard = h.heard
			r.by = h.addr
			r.evaluate()
			return
		}
	}
}

// evaluate reports the first result, and any change that has lasted long enough.
func (r *run) evaluate() {
	if r == nil {
		return
	}
	now := time.Now()
	ok := !r.heard.IsZero() && now.Sub(r.heard) < maxAnswerAge
	switch {
	case !r.reported:
		if ok || now.Sub(r.began) >= firstAnswerTimeout {
			r.report(ok, now)
		}
	case ok == r.ok:
		r.differsSince = time.Time{}
	case r.differsSince.IsZero():
		r.differsSince = now
	case now.Sub(r.differsSince) >= dampening:
		r.report(ok, now)
	}
}

func (r *run) report(ok bool, now time.Time) {
	r.reported = true
	r.ok = ok
	r.differsSince = time.Time{}
	r.p.o.Deliver(protocol.Pinged{OK: ok, Reason: r.reason(ok, now)})
}

func (r *run) reason(ok bool, now time.Time) string {
	if ok {
		return fmt.Sprintf("ping host %s answers", r.by)
	}
	var parts []string
	for _, h := range r.hosts {
		why := "no answer"
		switch {
		case h.err != nil:
			why = h.err.Error()
		case !h.heard.IsZero():
			why = fmt.Sprintf("no answer for %s", now.Sub(h.heard).Round(time.Second))
		}
		parts = append(parts, fmt.Sprintf("%s (%s)", h.addr, why))
	}
	return "no ping host answers: " + strings.Join(parts, ", ")
}
