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

// memberlist joins a node, and compares its members with it, over a stream: one side writes
// its state, and then reads the other's. Here each direction is one long message, which
// begins with the number of the stream.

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
	return s, nil
}

// handleStreamRequest hands memberlist a stream that another node has dialed.
func (t *transport) handleStreamRequest(b []byte, p *peer) {
	if len(b) < streamHeaderSize {
		return
	}
	s := t.newStream(p, binary.BigEndian.Uint64(b))
	s.received = bytes.NewReader(b[streamHeaderSize:])
	select {
	case t.streams <- s:
	default:
		t.counts.dropped.Add(1)
	}
}

// handleStreamReply wakes the stream that waits for this reply, if it still does.
func (t *transport) handleStreamReply(b []byte) {
	if len(b) < streamHeaderSize {
		return
	}
	if reply, ok := t.replies.LoadAndDelete(binary.BigEndian.Uint64(b)); ok {
		reply.(chan []byte) <- b[streamHeaderSize:]
	}
}

func (s *stream) Write(b []byte) (int, error) {
	s.written = append(s.written, b...)
	return len(b), nil
}

// Read on a dialed stream first sends the request, and waits for the reply for streamTimeout.
func (s *stream) Read(b []byte) (int, error) {
	if s.received == nil {
		t := s.transport
		s.received = bytes.NewReader(nil)
		reply := make(chan []byte, 1)
		t.replies.Store(s.number, reply)
		defer t.replies.Delete(s.number)
		t.sendLong(s.peer, contentRequest, "stream", s.written)
		select {
		case got := <-reply:
			s.received.Reset(got)
		case <-time.After(streamTimeout):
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
		s.transport.sendLong(s.peer, contentReply, "stream", s.written)
	}
	return nil
}

func (s *stream) RemoteAddr() net.Addr { return s.peer.addr }
func (s *stream) LocalAddr() net.Addr  { return &net.UDPAddr{} }

// Only Read waits, and it has its own deadline.
func (s *stream) SetDeadline(time.Time) error      { return nil }
func (s *stream) SetReadDeadline(time.Time) error  { return nil }
func (s *stream) SetWriteDeadline(time.Time) error { return nil }
