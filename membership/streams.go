package membership

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"time"

	"github.com/hashicorp/memberlist"
)

// memberlist uses a stream to join a node, to compare member lists with a node, and to repeat a lost ping. One side
// writes its state, and then reads the other side's state. This transport carries each direction as one long message,
// which begins with the number of the stream.

const (
	streamTimeout    = 3 * time.Second
	streamHeaderSize = 8
)

// stream is a connection for memberlist, which uses it from one goroutine.
type stream struct {
	transport *transport
	peer      *peer
	dialed    bool
	number    uint64
	written   []byte        // the number, and what memberlist has written
	received  *bytes.Reader // nil: the reply has not come yet
	deadline  time.Time     // for the reply
}

func (t *transport) newStream(p *peer, number uint64) *stream {
	return &stream{transport: t, peer: p, number: number, written: binary.BigEndian.AppendUint64(nil, number)}
}

// DialTimeout is part of memberlist.Transport; with RequireNodeNames it is never used.
func (t *transport) DialTimeout(addr string, _ time.Duration) (net.Conn, error) {
	return nil, fmt.Errorf("dial %s: node name missing", addr)
}

// DialAddressTimeout returns a stream to the named node. Nothing is sent before its first Read.
func (t *transport) DialAddressTimeout(to memberlist.Address, _ time.Duration) (net.Conn, error) {
	p := t.roster.Load().peers[to.Name]
	if p == nil {
		return nil, fmt.Errorf("dial %s: node is not configured", to.Name)
	}
	s := t.newStream(p, rand.Uint64())
	s.dialed = true
	s.deadline = time.Now().Add(streamTimeout)
	return s, nil
}

// handleStream takes one direction of a stream.
func (t *transport) handleStream(c contentType, b []byte, from *sender, p *peer) {
	if len(b) < streamHeaderSize {
		return
	}
	number := binary.BigEndian.Uint64(b)
	body := b[streamHeaderSize:]
	if isWitness(from, p) {
		body = t.admitStream(body, p)
	}
	switch {
	case len(body) == 0:
	case c == contentRequest:
		t.acceptStream(number, body, p)
	default:
		// The number is random and encrypted, so no witness knows the number of a stream between two nodes.
		if reply, waits := t.replies.LoadAndDelete(number); waits {
			reply.(chan []byte) <- body
		}
	}
}

// acceptStream hands memberlist a stream that another node has dialed.
func (t *transport) acceptStream(number uint64, request []byte, p *peer) {
	s := t.newStream(p, number)
	s.received = bytes.NewReader(request)
	select {
	case t.streams <- s:
	default:
		t.counts.dropped.Add(1)
	}
}

func (s *stream) Write(b []byte) (int, error) {
	s.written = append(s.written, b...)
	return len(b), nil
}

// Read on a dialed stream first sends the request, and waits for the reply until the deadline.
func (s *stream) Read(b []byte) (int, error) {
	if s.received == nil {
		t := s.transport
		s.received = bytes.NewReader(nil)
		reply := make(chan []byte, 1)
		t.replies.Store(s.number, reply)
		defer t.replies.Delete(s.number)
		t.sendLong(s.peer, contentRequest, "", s.written)
		select {
		case got := <-reply:
			s.received.Reset(got)
		case <-time.After(time.Until(s.deadline)):
			return 0, os.ErrDeadlineExceeded
		case <-s.peer.ctx.Done():
			return 0, net.ErrClosed
		}
	}
	return s.received.Read(b)
}

// Close on an accepted stream sends the reply.
func (s *stream) Close() error {
	if !s.dialed {
		s.transport.sendLong(s.peer, contentReply, "", s.written)
	}
	return nil
}

func (s *stream) RemoteAddr() net.Addr { return memberAddress }
func (s *stream) LocalAddr() net.Addr  { return &net.UDPAddr{} }

// SetReadDeadline sets the stream's only deadline, because only Read waits.
func (s *stream) SetReadDeadline(t time.Time) error {
	s.deadline = t
	return nil
}

func (s *stream) SetDeadline(t time.Time) error    { return s.SetReadDeadline(t) }
func (s *stream) SetWriteDeadline(time.Time) error { return nil }
