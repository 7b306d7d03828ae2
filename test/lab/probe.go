package lab

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"
)

// echoPort is where the nodes' echo service listens: RFC 862.
const echoPort = 7

func errorIsClosed(err error) bool {
	return errors.Is(err, os.ErrClosed) || errors.Is(err, net.ErrClosed)
}

// StartEcho starts a service on the node that answers Probe on every address
// the node has at the time.
func (n *Node) StartEcho() (*Process, error) {
	p, err := n.Start(Command{Name: "echo", Path: "/proc/self/exe", Env: []string{roleVariable + "=" + roleEcho}})
	if err != nil {
		return nil, err
	}
	return p, Eventually(10*time.Second, func() error {
		if !p.Running() {
			return fmt.Errorf("the echo service of %s ended: see %s", n.spec.Name, p.Log)
		}
		text, err := os.ReadFile(p.Log)
		if err == nil && len(text) == 0 {
			err = fmt.Errorf("the echo service of %s is not ready", n.spec.Name)
		}
		return err
	})
}

// echo returns each datagram with the node's name appended, from the address it
// was sent to.
func echo() int {
	host, err := os.Hostname()
	if err != nil {
		fmt.Println(err)
		return 1
	}
	realtimeProcess()
	failed := make(chan error, 2)
	go func() { failed <- echo4(host) }()
	go func() { failed <- echo6(host) }()
	fmt.Println(<-failed)
	return 1
}

func echo4(host string) error {
	c, err := net.ListenPacket("udp4", fmt.Sprintf("0.0.0.0:%d", echoPort))
	if err != nil {
		return err
	}
	p := ipv4.NewPacketConn(c)
	if err := p.SetControlMessage(ipv4.FlagDst, true); err != nil {
		return err
	}
	fmt.Println("ready")
	buffer := make([]byte, 512)
	for {
		n, control, from, err := p.ReadFrom(buffer)
		if err != nil {
			return err
		}
		if control != nil {
			_, _ = p.WriteTo(append(buffer[:n:n], host...), &ipv4.ControlMessage{Src: control.Dst}, from)
		}
	}
}

func echo6(host string) error {
	c, err := net.ListenPacket("udp6", fmt.Sprintf("[::]:%d", echoPort))
	if err != nil {
		return err
	}
	p := ipv6.NewPacketConn(c)
	if err := p.SetControlMessage(ipv6.FlagDst, true); err != nil {
		return err
	}
	buffer := make([]byte, 512)
	for {
		n, control, from, err := p.ReadFrom(buffer)
		if err != nil {
			return err
		}
		if control != nil {
			_, _ = p.WriteTo(append(buffer[:n:n], host...), &ipv6.ControlMessage{Src: control.Dst}, from)
		}
	}
}

// Reply is one answered probe.
type Reply struct {
	At     time.Time     // when the answer came
	Took   time.Duration // round-trip time
	Answer string        // name of the answering node
}

// Probe sends requests to the echo service at a fixed rate and records the replies.
type Probe struct {
	socket  *net.UDPConn
	stop    chan struct{}
	stopped sync.WaitGroup
	started time.Time
	ended   time.Time

	mu      sync.Mutex
	asked   []time.Time // by sequence number
	missed  []bool      // no answer, or too late
	replies []Reply
}

// maxRoundTrip is the longest round trip for which the address counts as reachable.
// A slower probe may have waited in the kernel for neighbour resolution.
const maxRoundTrip = 5 * time.Millisecond

// Probe starts to send datagrams to the echo service at an address. Like any
// client it uses the kernel's neighbour table, which a new owner has to correct
// by announcing the address.
func (c *Client) Probe(target netip.Addr, every time.Duration) (*Probe, error) {
	p := &Probe{stop: make(chan struct{}), started: time.Now()}
	err := c.Do(func() (err error) {
		p.socket, err = net.ListenUDP("udp", nil)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("open probe socket: %w", err)
	}
	if err := stamp(p.socket); err != nil {
		return nil, err
	}
	p.stopped.Add(2)
	go p.ask(&net.UDPAddr{IP: target.AsSlice(), Port: echoPort}, every)
	go p.listen()
	return p, nil
}

func (p *Probe) ask(to net.Addr, every time.Duration) {
	defer p.stopped.Done()
	question := make([]byte, 8)
	tick(every, p.stop, func() {
		p.mu.Lock()
		binary.BigEndian.PutUint64(question, uint64(len(p.asked)))
		p.asked = append(p.asked, time.Now())
		p.missed = append(p.missed, true)
		p.mu.Unlock()
		_, _ = p.socket.WriteTo(question, to) // a send error is just a missed reply
	})
}

func (p *Probe) listen() {
	defer p.stopped.Done()
	buffer := make([]byte, 512)
	control := make([]byte, 128)
	for {
		n, m, _, _, err := p.socket.ReadMsgUDP(buffer, control)
		if err != nil {
			if errorIsClosed(err) {
				return
			}
			continue
		}
		if n < 8 {
			continue
		}
		at := stamped(control[:m])
		number := binary.BigEndian.Uint64(buffer)
		p.mu.Lock()
		if number < uint64(len(p.asked)) {
			took := at.Sub(p.asked[number])
			p.missed[number] = took > maxRoundTrip
			p.replies = append(p.replies, Reply{At: at, Took: took, Answer: string(buffer[8:n])})
		}
		p.mu.Unlock()
	}
}

// stamp enables kernel receive timestamps, so that a late read does not distort
// the result.
func stamp(c *net.UDPConn) error {
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	var optionErr error
	err = raw.Control(func(fd uintptr) {
		optionErr = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_TIMESTAMPNS, 1)
	})
	if err != nil {
		return err
	}
	if optionErr != nil {
		return fmt.Errorf("ask for time stamps: %w", optionErr)
	}
	return nil
}

// stamped returns the timestamp in a datagram's control messages, or else the current time.
func stamped(control []byte) time.Time {
	messages, err := unix.ParseSocketControlMessage(control)
	if err != nil {
		return time.Now()
	}
	for _, m := range messages {
		isTimestamp := m.Header.Level == unix.SOL_SOCKET && m.Header.Type == unix.SO_TIMESTAMPNS
		if isTimestamp && len(m.Data) >= 16 {
			seconds := binary.NativeEndian.Uint64(m.Data)
			nanoseconds := binary.NativeEndian.Uint64(m.Data[8:])
			return time.Unix(int64(seconds), int64(nanoseconds))
		}
	}
	return time.Now()
}

// Stop ends the probe. Its replies remain available.
func (p *Probe) Stop() {
	select {
	case <-p.stop:
		return
	default:
	}
	p.ended = time.Now()
	close(p.stop)
	p.socket.Close()
	p.stopped.Wait()
}

// Replies is a copy of the record, oldest first.
func (p *Probe) Replies() []Reply {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.replies)
}

// Last is the newest reply, and false before the first.
func (p *Probe) Last() (Reply, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.replies) == 0 {
		return Reply{}, false
	}
	return p.replies[len(p.replies)-1], true
}

// Outage returns the longest gap between replies that ended after since. An
// open gap lasts until now, or until Stop. A gap in which every probe was
// answered promptly does not count: the client itself was late.
func (p *Probe) Outage(since time.Time) time.Duration {
	end := p.ended
	if end.IsZero() {
		end = time.Now()
	}
	p.mu.Lock()
	defer p.mu.Unlock()

	var longest time.Duration
	next := 0 // the first probe sent after the last reply
	span := func(from, to time.Time) {
		missed := false
		for ; next < len(p.asked) && p.asked[next].Before(to); next++ {
			missed = missed || p.missed[next]
		}
		if missed && to.After(since) {
			longest = max(longest, to.Sub(from))
		}
	}
	last := p.started
	for _, r := range p.replies {
		span(last, r.At)
		last = r.At
	}
	span(last, end.Add(-maxRoundTrip)) // the latest probes may still be answered
	return longest
}
