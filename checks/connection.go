package checks

import (
	"context"
	"net"
	"net/netip"
	"time"

	"haven/internal/diag"
)

// maxResponseBytes is how many bytes one probe reads at most.
const maxResponseBytes = 1 << 20

// errResponseTooLarge aborts an answer that exceeds maxResponseBytes.
var errResponseTooLarge = diag.New("the server's response exceeds 1 MiB")

// dial connects to a target over TCP. The connection has the deadline of ctx, and reading from it fails after
// maxResponseBytes bytes: a hostile server can only use up its own timeout. The caller closes the connection.
func dial(ctx context.Context, t Target) (net.Conn, error) {
	to, err := endpoint(t)
	if err != nil {
		return nil, err
	}
	return dialTo(ctx, "tcp", to, t.Check.Source)
}

// dialTo is like dial, for a given network ("tcp" or "udp") and address.
func dialTo(ctx context.Context, network string, to netip.AddrPort, source netip.Addr) (net.Conn, error) {
	conn, err := connect(ctx, network, to, source)
	if err != nil {
		return nil, err
	}
	if deadline, ok := ctx.Deadline(); ok {
		if err := conn.SetDeadline(deadline); err != nil {
			conn.Close()
			return nil, err
		}
	}
	return newLimitedConn(ctx, conn), nil
}

// connect opens a connection without limits.
func connect(ctx context.Context, network string, to netip.AddrPort, source netip.Addr) (net.Conn, error) {
	d := net.Dialer{KeepAlive: -1, FallbackDelay: -1} // a probe is shorter than a keepalive
	if source.IsValid() {
		from := net.TCPAddrFromAddrPort(netip.AddrPortFrom(source, 0))
		d.LocalAddr = from
		if network == "udp" {
			d.LocalAddr = (*net.UDPAddr)(from)
		}
	}
	conn, err := d.DialContext(ctx, network, to.String())
	noteError(ctx, err)
	return conn, err
}

// limitedConn is a connection with a read limit. Blocked calls return when its
// context ends.
type limitedConn struct {
	net.Conn
	remaining    int
	stopWatching func() bool
	onError      func(error)
}

// newLimitedConn limits what is read from conn to maxResponseBytes.
func newLimitedConn(ctx context.Context, conn net.Conn) net.Conn {
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	return &limitedConn{
		Conn:         conn,
		remaining:    maxResponseBytes,
		stopWatching: stop,
		onError:      func(err error) { noteError(ctx, err) },
	}
}

func (l *limitedConn) Close() error {
	l.stopWatching()
	return l.Conn.Close()
}

func (l *limitedConn) Read(b []byte) (int, error) {
	if l.remaining <= 0 {
		return 0, errResponseTooLarge
	}
	if len(b) > l.remaining {
		b = b[:l.remaining]
	}
	n, err := l.Conn.Read(b)
	l.onError(err) // over UDP, this is where a refusal shows
	l.remaining -= n
	return n, err
}
