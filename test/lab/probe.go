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

	"golang.org/x/sys/unix"
)

func isClosedError(err error) bool {
	return errors.Is(err, os.ErrClosed) || errors.Is(err, net.ErrClosed)
}

// Reply is one answered probe.
type Reply struct {
	At        time.Time     // when the answer came
	RoundTrip time.Duration // round-trip time
	Node      string        // name of the answering node
}

// Probe sends requests to the echo service at a fixed rate and records the replies.
type Probe struct {
	socket  *net.UDPConn
	stop    chan struct{}
	stopped sync.WaitGroup
	started time.Time
	ended   time.Time

	mu      sync.Mutex
	sentAt  []time.Time // by sequence number
	missed  []bool      // no answer, or too late
	replies []Reply
}

// maxRoundTrip is the longest round trip for which the address counts as reachable.
// A slower probe may have waited in the kernel for neighbour resolution.
const maxRoundTrip = 5 * time.Millisecond

// Probe starts to send datagrams to the echo service at an address. Like any
// client it uses the kernel's neighbour table, which a new owner has to correct
// by announcing the address.
func (c *Client) Probe(target netip.Addr, interval time.Duration) (*Probe, error) {
	p := &Probe{stop: make(chan struct{}), started: time.Now()}
	err := c.Do(func() (err error) {
		p.socket, err = net.ListenUDP("udp", nil)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("open probe socket: %w", err)
	}
	if err := enableTimestamps(p.socket); err != nil {
		return nil, err
	}
	p.stopped.Add(2)
	go p.send(&net.UDPAddr{IP: target.AsSlice(), Port: echoPort}, interval)
	go p.listen()
	return p, nil
}

func (p *Probe) send(to net.Addr, interval time.Duration) {
	defer p.stopped.Done()
	request := make([]byte, 8)
	tick(interval, p.stop, func() {
		p.mu.Lock()
		binary.BigEndian.PutUint64(request, uint64(len(p.sentAt)))
		p.sentAt = append(p.sentAt, time.Now())
		p.missed = append(p.missed, true)
		p.mu.Unlock()
		_, _ = p.socket.WriteTo(request, to) // a send error is just a missed reply
	})
}

func (p *Probe) listen() {
	defer p.stopped.Done()
	buffer := make([]byte, 512)
	control := make([]byte, 128)
	for {
		n, m, _, _, err := p.socket.ReadMsgUDP(buffer, control)
		if err != nil {
			if isClosedError(err) {
				return
			}
			continue
		}
		if n < 8 {
			continue
		}
		at := receiveTime(control[:m])
		number := binary.BigEndian.Uint64(buffer)
		p.mu.Lock()
		if number < uint64(len(p.sentAt)) {
			took := at.Sub(p.sentAt[number])
			p.missed[number] = took > maxRoundTrip
			p.replies = append(p.replies, Reply{At: at, RoundTrip: took, Node: string(buffer[8:n])})
		}
		p.mu.Unlock()
	}
}

// enableTimestamps enables kernel receive timestamps, so that a late read does not distort
// the result.
func enableTimestamps(c *net.UDPConn) error {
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

// receiveTime returns the timestamp in a datagram's control messages, or else the current time.
func receiveTime(control []byte) time.Time {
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
		for ; next < len(p.sentAt) && p.sentAt[next].Before(to); next++ {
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
