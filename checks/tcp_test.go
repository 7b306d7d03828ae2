package checks

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"testing"
	"time"

	"haven/config"
	"haven/test/support/machine"
)

func TestTCP(t *testing.T) {
	heard := make(chan error, 10)
	from := make(chan netip.AddrPort, 10)
	to := listen(t, func(conn net.Conn) {
		from <- conn.RemoteAddr().(*net.TCPAddr).AddrPort()
		_, err := io.Copy(io.Discard, conn)
		heard <- err
	})
	wantResult(t, once(t, to, config.HealthCheck{Type: config.CheckTCP, Source: netip.MustParseAddr("127.0.0.9")}), "")
	if got := (<-from).Addr(); got != netip.MustParseAddr("127.0.0.9") {
		t.Errorf("the probe came from %s", got)
	}
	if err := <-heard; err == nil {
		t.Error("the connection was closed, not reset: it stays in TIME_WAIT for a minute")
	}
	// The check's address and port override the server's.
	elsewhere := netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), 1)
	wantResult(t, once(t, elsewhere, config.HealthCheck{Type: config.CheckTCP, Port: int(to.Port())}), "")
	<-from
	wantResult(t, once(t, netip.AddrPortFrom(netip.MustParseAddr("192.0.2.1"), to.Port()), config.HealthCheck{Type: config.CheckTCP, Address: to.Addr()}), "")
	<-from
	wantResult(t, once(t, elsewhere, config.HealthCheck{Type: config.CheckTCP}), "connection refused")
	wantResult(t, once(t, to, config.HealthCheck{Type: config.CheckTCP, Source: netip.MustParseAddr("192.0.2.9")}),
		"the check's source address is not on this node, or has no free ports")
	if _, err := Prepare(Target{Server: netip.MustParseAddrPort("10.0.0.1:0"), Check: config.HealthCheck{Type: config.CheckTCP}}, Options{}); err == nil {
		t.Error("a check without a port was accepted")
	}
}

// A probe whose deadline has passed reports a timeout.
func TestTCPWithoutAnAnswer(t *testing.T) {
	ctx, cancel := context.WithDeadline(t.Context(), time.Now().Add(-time.Second))
	defer cancel()
	p, err := Prepare(Target{Server: netip.MustParseAddrPort("127.0.0.1:9"), Check: config.HealthCheck{Type: config.CheckTCP}}, Options{})
	if err != nil {
		t.Fatal(err)
	}
	wantResult(t, p.Probe(ctx), "timed out")
}

func TestOnAndOff(t *testing.T) {
	to := netip.MustParseAddrPort("192.0.2.1:0")
	wantResult(t, once(t, to, config.HealthCheck{Type: config.CheckOn}), "")
	wantResult(t, once(t, to, config.HealthCheck{Type: config.CheckOff}), "its check is disabled")
}

func TestUDP(t *testing.T) {
	echo := listenUDP(t, func(packet []byte) [][]byte { return [][]byte{append([]byte("you say "), packet...)} })
	silent := listenUDP(t, func([]byte) [][]byte { return nil })
	l, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.MustParseAddrPort("127.0.0.1:0")))
	if err != nil {
		t.Fatal(err)
	}
	closed := l.LocalAddr().(*net.UDPAddr).AddrPort()
	l.Close()
	check := config.HealthCheck{Type: config.CheckUDP, Send: "hello", Timeout: time.Second}
	wantResult(t, once(t, echo, check), "")
	wantResult(t, once(t, silent, check), "")
	wantResult(t, once(t, closed, check), "connection refused")
	check.Expect = "say hello"
	wantResult(t, once(t, echo, check), "")
	wantResult(t, once(t, silent, check), "timed out")
	wantResult(t, once(t, closed, check), "connection refused")
	check.Match = "^you"
	wantResult(t, once(t, echo, check), "")
	check.Match = "^I"
	wantResult(t, once(t, echo, check), `timed out, only unrelated packets: "you say hello" does not match "^I"`)
}

// The server drops the first two packets.
func TestDatagramIsRetransmitted(t *testing.T) {
	t.Parallel()
	received := 0
	to := listenUDP(t, func(packet []byte) [][]byte {
		received++
		if received < 3 {
			return nil
		}
		return [][]byte{packet}
	})
	wantResult(t, once(t, to, config.HealthCheck{Type: config.CheckUDP, Send: "hello", Expect: "hello", Timeout: 3 * time.Second}), "")
}

// A real ping, to an address that is there and one that is not.
func TestPing(t *testing.T) {
	loopback := netip.MustParseAddr("127.0.0.1")
	v := once(t, netip.AddrPortFrom(loopback, 0), config.HealthCheck{Type: config.CheckPing})
	if !v.OK {
		machine.Require(t, machine.RawSockets) // ping sockets need no privilege, but not every machine has them
	}
	wantResult(t, v, "")
	wantResult(t, once(t, netip.AddrPortFrom(loopback, 80), config.HealthCheck{Type: config.CheckPing, Source: netip.MustParseAddr("127.0.0.7")}), "")
	// A loopback source reaches no other host: the ping times out or the kernel rejects it.
	anyOf := []netip.Addr{netip.MustParseAddr("192.0.2.1"), loopback}
	wantResult(t, once(t, netip.AddrPort{}, config.HealthCheck{Type: config.CheckPing, Source: loopback, Addresses: anyOf}), "")
	v = once(t, netip.MustParseAddrPort("192.0.2.1:0"), config.HealthCheck{Type: config.CheckPing, Source: loopback, Timeout: 300 * time.Millisecond})
	if v.OK || v.Reason == "" {
		t.Errorf("ping of an unreachable address: %+v", v)
	}
}

// A connect-only probe of a server without a port uses the port of the check's type.
func TestConnectToDefaultPort(t *testing.T) {
	p, err := prepareTCP(Target{Server: netip.MustParseAddrPort("10.0.0.1:0"), Check: config.HealthCheck{Type: config.CheckPgSQL}}, Options{})
	if err != nil || p.(*tcpProbe).to.Port() != 5432 {
		t.Errorf("%+v, %v", p, err)
	}
}

func TestExplain(t *testing.T) {
	for want, err := range map[string]error{
		"":                                nil,
		"timed out":                       context.DeadlineExceeded,
		"the check was canceled":          context.Canceled,
		"connection closed by the server": io.ErrUnexpectedEOF,
		"dial: no such thing":             &net.OpError{Op: "dial", Err: errors.New("no such thing"), Addr: &net.TCPAddr{Port: 1}},
		"whatever":                        errors.New("whatever"),
	} {
		if got := describeError(err).String(); got != want {
			t.Errorf("%v is explained as %q, want %q", err, got, want)
		}
	}
}
