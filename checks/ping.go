package checks

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"net"
	"net/netip"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"

	"haven/config"
	"haven/internal/diag"
	"haven/internal/process"
)

func init() { register(config.CheckPing, preparePing) }

// pingProbe sends an echo request, and again at a third and at two thirds of its
// time: a lost packet is not a dead server. An answer from any of the addresses is enough.
type pingProbe struct {
	from netip.Addr
	to   []netip.Addr // of one family
}

func preparePing(t Target, _ Options) (Probe, error) {
	if len(t.Check.Addresses) > 0 {
		return &pingProbe{from: t.Check.Source, to: t.Check.Addresses}, nil
	}
	to, err := address(t)
	if err != nil {
		return nil, err
	}
	return &pingProbe{from: t.Check.Source, to: []netip.Addr{to}}, nil
}

func (p *pingProbe) Probe(ctx context.Context) Result {
	const tries = 3
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	interval := process.Remaining(ctx) / tries
	results := make(chan error, tries*len(p.to))
	for try := range tries {
		for _, to := range p.to {
			timer := time.AfterFunc(time.Duration(try)*interval, func() { results <- ping(ctx, p.from, to) })
			defer timer.Stop()
		}
	}

	result := failed("ping timed out")
	for {
		select {
		case <-ctx.Done():
			return result
		case err := <-results:
			switch {
			case err == nil:
				return passed()
			case errors.Is(err, ErrPingSocket):
				noteError(ctx, err)
				return failed("%v", err)
			case ctx.Err() == nil:
				result = failed("the ping cannot be sent: %s", describeError(err))
			}
		}
	}
}

// ErrPingSocket is wrapped by the error of a ping for which no socket can be opened.
var ErrPingSocket = diag.New("open a socket for pings")

// Ping sends one echo request (RFC 792, RFC 4443), and waits for the reply. It fails at once if the request cannot be
// sent or is rejected, and with the error of ctx if that ends first.
func Ping(ctx context.Context, to netip.Addr) error { return ping(ctx, netip.Addr{}, to) }

// ping is Ping with a source address. If the source is the zero Addr, the kernel chooses the source.
//
// Each request has its own socket. In a shared socket, the requests to dead servers would fill the send buffer while
// they wait for ARP, and the requests to healthy servers would fail.
func ping(ctx context.Context, from, to netip.Addr) error {
	request := icmp.Type(ipv4.ICMPTypeEcho)
	reply := icmp.Type(ipv4.ICMPTypeEchoReply)
	if to.Is6() {
		request = ipv6.ICMPTypeEchoRequest
		reply = ipv6.ICMPTypeEchoReply
	}
	token := rand.Text() // a raw socket also gets the replies to other requests
	echo := &icmp.Echo{ID: os.Getpid() & 0xffff, Seq: int(pingCount.Add(1) & 0xffff), Data: []byte(token)}
	message := icmp.Message{Type: request, Body: echo}
	packet, err := message.Marshal(nil) // the kernel computes the IPv6 checksum
	if err != nil {
		return err
	}
	conn, err := dialICMP(from, to)
	if err != nil {
		return err
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()

	if _, err := conn.Write(packet); err != nil {
		return cmp.Or(ctx.Err(), errors.Unwrap(err))
	}
	buffer := make([]byte, 256)
	for {
		n, err := conn.Read(buffer)
		if err != nil {
			return cmp.Or(ctx.Err(), errors.Unwrap(err), err)
		}
		if isReply(buffer[:n], reply, token) {
			return nil
		}
	}
}

// pingCount numbers the requests. Some firewalls drop a request that repeats a sequence number.
var pingCount atomic.Uint32

// isReply reports whether a packet is the echo of a token. It looks at the end, because only a raw IPv4 socket delivers
// the IP header. An ICMP error ends with the request, which has another type.
func isReply(packet []byte, reply icmp.Type, token string) bool {
	const headerSize = 8
	start := len(packet) - len(token) - headerSize
	if start < 0 || !bytes.HasSuffix(packet, []byte(token)) {
		return false
	}
	message, err := icmp.ParseMessage(reply.Protocol(), packet[start:])
	return err == nil && message.Type == reply
}

// dialICMP opens a raw socket, or the kernel's ping socket (icmp(7)) where raw sockets are not allowed. The socket is
// connected, so it receives only what the destination sends.
func dialICMP(from, to netip.Addr) (*os.File, error) {
	const flags = unix.SOCK_CLOEXEC | unix.SOCK_NONBLOCK
	family := unix.AF_INET
	protocol := unix.IPPROTO_ICMP
	if to.Is6() {
		family = unix.AF_INET6
		protocol = unix.IPPROTO_ICMPV6
	}
	fd, err := unix.Socket(family, unix.SOCK_RAW|flags, protocol)
	if errors.Is(err, os.ErrPermission) {
		fd, err = unix.Socket(family, unix.SOCK_DGRAM|flags, protocol)
	}
	if err != nil {
		return nil, diag.Errorf("%w (it needs CAP_NET_RAW, or this group in net.ipv4.ping_group_range): %w", ErrPingSocket, err)
	}
	if from.IsValid() {
		err = unix.Bind(fd, socketAddress(from))
	}
	if err == nil {
		err = unix.Connect(fd, socketAddress(to))
	}
	if err != nil {
		unix.Close(fd)
		return nil, err
	}
	return os.NewFile(uintptr(fd), "ping"), nil
}

// socketAddress converts an address. Its zone is the name or the index of an interface; the kernel refuses an unknown
// zone.
func socketAddress(a netip.Addr) unix.Sockaddr {
	if a.Is4() {
		return &unix.SockaddrInet4{Addr: a.As4()}
	}
	index, _ := strconv.Atoi(a.Zone())
	if link, err := net.InterfaceByName(a.Zone()); err == nil {
		index = link.Index
	}
	return &unix.SockaddrInet6{Addr: a.As16(), ZoneId: uint32(index)}
}
