package checks

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"

	"haven/internal/diag"
)

// icmpWriteTimeout is the timeout for sending one request.
const icmpWriteTimeout = 100 * time.Millisecond

// ErrPingSocket is wrapped by the error of a ping for which no socket can be opened.
var ErrPingSocket = diag.New("open a socket for pings")

// hostPings has the sockets of Ping. They are apart from those of the checks: requests to many dead servers
// fill a socket's send buffer while they wait for ARP, and that must not look like a lost uplink.
var hostPings pinger

// Ping sends one echo request, and waits for the reply. It fails at once if
// the request cannot be sent, and with the error of ctx if that ends first.
func Ping(ctx context.Context, to netip.Addr) error {
	v6 := to.Is6()
	round, replies, err := hostPings.register(v6)
	if err != nil {
		return err
	}
	defer hostPings.unregister(v6, round)
	if err := hostPings.send(v6, netip.Addr{}, to, round); err != nil {
		return cmp.Or(errors.Unwrap(err), err) // without the prefix "ping:"
	}
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case from := <-replies:
			if from.WithZone("") == to.WithZone("") {
				return nil
			}
		}
	}
}

// echoReply is an echo reply: its source, and the values passed to Send.
type echoReply struct {
	From         netip.Addr
	Token, Round uint64
}

// icmpSocket sends and receives echo requests of one IP version (RFC 792, RFC 4443).
// Its methods may be called from any goroutine.
type icmpSocket struct {
	conn *icmp.PacketConn
	v6   bool
	raw  bool // of type SOCK_RAW; else the kernel's ping socket (icmp(7))
	id   int
	dead atomic.Bool
	wg   sync.WaitGroup
}

// openICMP opens a raw socket, or the kernel's ping socket where that is not
// allowed. onReply gets all replies, including those for other sockets on this
// node; use the token to distinguish them. It is called from one goroutine
// and must not block.
func openICMP(v6 bool, onReply func(echoReply)) (*icmpSocket, error) {
	networks := [2]string{"ip4:icmp", "udp4"}
	address := "0.0.0.0"
	if v6 {
		networks = [2]string{"ip6:ipv6-icmp", "udp6"}
		address = "::"
	}
	s := &icmpSocket{v6: v6, raw: true, id: os.Getpid() & 0xffff}
	var err error
	s.conn, err = icmp.ListenPacket(networks[0], address)
	if errors.Is(err, os.ErrPermission) {
		s.raw = false
		s.conn, err = icmp.ListenPacket(networks[1], address)
	}
	if err != nil {
		return nil, diag.Errorf("%w (it needs CAP_NET_RAW, or this group in net.ipv4.ping_group_range): %w",
			ErrPingSocket, err)
	}
	if s.raw {
		s.filter()
	}
	s.wg.Go(func() { s.read(onReply) })
	return s, nil
}

// filter makes the kernel drop everything but echo replies. It is only an
// optimisation.
func (s *icmpSocket) filter() {
	if s.v6 {
		var f ipv6.ICMPFilter
		f.SetAll(true)
		f.Accept(ipv6.ICMPTypeEchoReply)
		_ = s.conn.IPv6PacketConn().SetICMPFilter(&f)
		return
	}
	var f ipv4.ICMPFilter
	f.SetAll(true)
	f.Accept(ipv4.ICMPTypeEchoReply)
	_ = s.conn.IPv4PacketConn().SetICMPFilter(&f)
}

// Send sends one request. If from is the zero Addr, the kernel chooses the
// source address.
func (s *icmpSocket) Send(from, to netip.Addr, token, round uint64) error {
	data := binary.BigEndian.AppendUint64(make([]byte, 0, 16), token)
	data = binary.BigEndian.AppendUint64(data, round)
	m := icmp.Message{Type: ipv4.ICMPTypeEcho, Body: &icmp.Echo{ID: s.id, Seq: int(round & 0xffff), Data: data}}
	if s.v6 {
		m.Type = ipv6.ICMPTypeEchoRequest
	}
	b, err := m.Marshal(nil) // the kernel computes the IPv6 checksum
	if err != nil {
		return err
	}
	var at net.Addr = &net.IPAddr{IP: to.AsSlice(), Zone: to.Zone()}
	if !s.raw {
		at = &net.UDPAddr{IP: to.AsSlice(), Zone: to.Zone()}
	}
	if err := s.conn.SetWriteDeadline(time.Now().Add(icmpWriteTimeout)); err != nil {
		return err
	}
	err = s.write(b, from, at)
	var op *net.OpError
	if errors.As(err, &op) {
		err = op.Err // the caller knows the addresses
	}
	return err
}

func (s *icmpSocket) write(b []byte, from netip.Addr, to net.Addr) (err error) {
	switch {
	case !from.IsValid():
		_, err = s.conn.WriteTo(b, to)
	case s.v6:
		_, err = s.conn.IPv6PacketConn().WriteTo(b, &ipv6.ControlMessage{Src: from.AsSlice()}, to)
	default:
		_, err = s.conn.IPv4PacketConn().WriteTo(b, &ipv4.ControlMessage{Src: from.AsSlice()}, to)
	}
	return err
}

func (s *icmpSocket) read(onReply func(echoReply)) {
	b := make([]byte, 2048)
	failures := 0
	for {
		n, from, err := s.conn.ReadFrom(b)
		if err != nil {
			// Errors caused by ICMP messages are transient. Repeated errors are
			// fatal.
			failures++
			if errors.Is(err, net.ErrClosed) || failures > 10 {
				s.dead.Store(true)
				return
			}
			continue
		}
		failures = 0
		if r, ok := parseEchoReply(s.v6, b[:n]); ok {
			r.From = sourceIP(from)
			onReply(r)
		}
	}
}

// parseEchoReply decodes a reply to a request from Send.
func parseEchoReply(v6 bool, b []byte) (echoReply, bool) {
	protocol := 1
	reply := icmp.Type(ipv4.ICMPTypeEchoReply)
	if v6 {
		protocol = 58
		reply = ipv6.ICMPTypeEchoReply
	}
	m, err := icmp.ParseMessage(protocol, b)
	if err != nil || m.Type != reply {
		return echoReply{}, false
	}
	echo, ok := m.Body.(*icmp.Echo)
	if !ok || len(echo.Data) != 16 {
		return echoReply{}, false
	}
	return echoReply{Token: binary.BigEndian.Uint64(echo.Data), Round: binary.BigEndian.Uint64(echo.Data[8:])}, true
}

func sourceIP(a net.Addr) netip.Addr {
	var ip net.IP
	switch a := a.(type) {
	case *net.IPAddr:
		ip = a.IP
	case *net.UDPAddr:
		ip = a.IP
	}
	addr, _ := netip.AddrFromSlice(ip)
	return addr.Unmap()
}

// Broken reports whether the socket cannot be used any more.
func (s *icmpSocket) Broken() bool { return s.dead.Load() }

// Close closes the socket. No reply is delivered after it returns.
func (s *icmpSocket) Close() {
	s.conn.Close()
	s.wg.Wait()
}
