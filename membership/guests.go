package membership

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"time"

	"haven/internal/backupstream"
	"haven/internal/process"
)

// The cluster needs no TCP. The port is open for the guests of an invitation, and for
// copies of a database. Other connections are closed unanswered.
const (
	maxGuests      = 16 // connections at a time
	guestTimeout   = 1500 * time.Millisecond
	guestReadLimit = 8 << 10 // bytes
)

// Guests handles machines that have a token instead of the key; see package
// invitation.
type Guests interface {
	// HandleConn is called in its own goroutine for each incoming TLS connection,
	// and must close it. The connection has a deadline and a read limit of 8 KiB.
	HandleConn(conn net.Conn)
	// HandleDatagram sees every datagram first and reports whether it has consumed the datagram. It must not block.
	HandleDatagram(link int, datagram []byte) bool
}

// Admit sets the handler for guests. With nil, the default, machines without
// the key are rejected.
func (m *Membership) Admit(g Guests) {
	if g == nil {
		m.transport.guests.Store(nil)
		return
	}
	t := m.transport
	t.guests.Store(&g)
	t.bindMu.Lock()
	defer t.bindMu.Unlock()
	t.bindLinks() // a TCP port that was taken may be free now
}

// listen opens the TCP port at the address of a socket. The link works without that port. The caller holds t.bindMu.
func (t *transport) listen(s *socket) {
	if s.listener != nil {
		return
	}
	// This sets SO_REUSEADDR too: connections of a killed daemon may linger.
	config := net.ListenConfig{Control: clampMSS(safePacket)}
	listener, err := config.Listen(t.ctx, "tcp", s.addr.String())
	if err == nil {
		s.listener = listener
		t.start(func() { t.accept(listener) })
	} else if t.guests.Load() != nil {
		t.asyncLog.log(slog.LevelWarn, fmt.Sprintf("cannot accept joining nodes at %s over TCP: %s", s.addr, bindAdvice(err, s.addr)))
	}
}

func (t *transport) accept(listener net.Listener) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			// Out of descriptors: give others time to close some.
			if errors.Is(err, net.ErrClosed) || process.Pause(t.ctx, 50*time.Millisecond) != nil {
				return
			}
			continue
		}
		if t.guestConns.Add(1) <= maxGuests {
			go t.serveGuest(conn) // the goroutine may outlive the transport by a moment
		} else {
			t.guestConns.Add(-1)
			conn.Close()
		}
	}
}

// clientHello is the first byte of a connection that speaks TLS.
const clientHello = 22

// serveGuest passes a TLS connection to the guest handler, and a backup stream to onBackup. Other connections, such as
// those of diagnoseLinks, must not look like attempts to join.
func (t *transport) serveGuest(conn net.Conn) {
	defer t.guestConns.Add(-1)
	defer conn.Close()
	stop := context.AfterFunc(t.ctx, func() { conn.Close() })
	defer stop()

	conn.SetDeadline(time.Now().Add(guestTimeout))
	first := make([]byte, 1)
	if _, err := io.ReadFull(conn, first); err != nil {
		return
	}
	switch g := t.guests.Load(); {
	case first[0] == clientHello && g != nil:
		input := io.MultiReader(bytes.NewReader(first), conn)
		(*g).HandleConn(guestConn{conn, io.LimitReader(input, guestReadLimit)})
	case first[0] == backupstream.Marker && t.onBackup != nil:
		t.onBackup(guestConn{conn, io.LimitReader(conn, guestReadLimit)})
	}
}

type guestConn struct {
	net.Conn
	limited io.Reader
}

func (c guestConn) Read(b []byte) (int, error) { return c.limited.Read(b) }
