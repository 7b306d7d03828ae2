package wake

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"haven/internal/tcp"
	"haven/test/support/namespace"
)

func TestMain(m *testing.M) { os.Exit(namespace.Main(m)) }

var sessionID = []byte("0123456789abcdef")

// request returns a COMPOUND of NFS 4.2 that begins with a SEQUENCE. Its credential and its tag need padding.
func request(id []byte, operations, sequenceID uint32) []byte {
	call := slices.Concat(
		numbers(7, 0, 2, 100003, 4, 1),
		numbers(1, 5), []byte("users\x00\x00\x00"), numbers(0, 0),
		numbers(3), []byte("tag\x00"),
		numbers(2, operations, 53), id, numbers(sequenceID, 0, 0, 0),
	)
	return append(numbers(1<<31|uint32(len(call))), call...)
}

// site is a server at a virtual IP, and one client on another host.
type site struct {
	ip             netip.Addr
	client, server net.Conn
	recorder       Recorder
}

func newSite(t *testing.T, ip string) *site {
	namespace.Need(t)
	s := &site{ip: netip.MustParseAddr(ip)}
	host := namespace.NewHost(t)
	own := []string{"10.9.0.1/24", "2001:db8::1/64", netip.PrefixFrom(s.ip, s.ip.BitLen()).String()}
	namespace.Connect(t, "v0", own, host, "v1", []string{"10.9.0.2/24", "2001:db8::2/64"})
	address := net.JoinHostPort(ip, strconv.Itoa(tcp.NFSPort))
	listener, err := net.Listen("tcp", address)
	must(t, err)
	defer listener.Close()
	host.Do(func() { s.client, err = net.DialTimeout("tcp", address, 20*time.Second) })
	must(t, err)
	s.server, err = listener.Accept()
	must(t, err)
	t.Cleanup(func() {
		s.client.Close()
		_ = s.server.(*net.TCPConn).SetLinger(0)
		s.server.Close()
	})
	go func() { _ = s.recorder.Watch(t.Context(), s.ip) }() // without it, record finds nothing
	return s
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// record lets the client renew its lease until it has been recorded.
func (s *site) record(t *testing.T) []Client {
	for deadline := time.Now().Add(20 * time.Second); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		_, err := s.client.Write(request(sessionID, 1, 1000))
		must(t, err)
		_, err = s.client.Write(request([]byte("of a busy client"), 3, 1000))
		must(t, err)
		clients, err := s.recorder.Update(t.Context(), []netip.Addr{s.ip})
		must(t, err)
		if len(clients) > 0 {
			s.reply(t, 4) // acknowledges all requests
			return clients
		}
	}
	t.Fatal("the client has not been recorded")
	return nil
}

func (s *site) reply(t *testing.T, size int) {
	_, err := s.server.Write(make([]byte, size))
	must(t, err)
	_, err = io.ReadFull(s.client, make([]byte, size))
	must(t, err)
}

// stop ends the server as a planned move does. The node is then like the next owner before its start of the address.
func (s *site) stop(t *testing.T) {
	address, err := netlink.ParseAddr(netip.PrefixFrom(s.ip, s.ip.BitLen()).String())
	must(t, err)
	link, err := netlink.LinkByName("v0")
	must(t, err)
	must(t, s.recorder.Freeze(s.ip))
	defer s.recorder.Thaw(s.ip)
	must(t, netlink.AddrDel(link, address))
	must(t, s.server.(*net.TCPConn).SetLinger(0))
	must(t, s.server.Close())
}

// call stops the server, and returns what the client then receives from Call.
func (s *site) call(t *testing.T, clients []Client) []byte {
	s.stop(t)
	received := make(chan []byte)
	go func() {
		buffer := make([]byte, 1000)
		n, _ := s.client.Read(buffer)
		_, _ = s.client.Write(request(sessionID, 1, 1001))
		received <- buffer[:n]
	}()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	_, err := Call(ctx, s.ip, clients)
	must(t, err)
	must(t, s.client.SetReadDeadline(time.Now().Add(100*time.Millisecond)))
	return <-received
}

func TestIdleClientIsCalled(t *testing.T) {
	for _, ip := range []string{"10.9.0.100", "2001:db8::100"} {
		t.Run(ip, func(t *testing.T) {
			s := newSite(t, ip)
			clients := s.record(t)
			s.reply(t, 200) // the record is a little old
			want := callbacks([]Session{{ID: sessionID, Minor: 2}})
			if got := s.call(t, clients); !bytes.Equal(got, want) {
				t.Errorf("the client has received\n%x, want\n%x", got, want)
			}
		})
	}
}

// The client would take the callback for the rest of the reply, such as the content of a file.
func TestClientThatMayBeInsideAReplyIsNotCalled(t *testing.T) {
	s := newSite(t, "10.9.0.100")
	clients := s.record(t)
	s.reply(t, 1448)
	if got := s.call(t, clients); len(got) > 0 {
		t.Errorf("the client has received %x", got)
	}
}

func TestBoundaryFollowsAClientThatIsIdleAgain(t *testing.T) {
	s := newSite(t, "10.9.0.100")
	first := s.record(t)[0]
	s.reply(t, 5000)
	want := first.Boundary + 4 + 5000
	for deadline := time.Now().Add(20 * time.Second); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		clients, err := s.recorder.Update(t.Context(), []netip.Addr{s.ip})
		must(t, err)
		if got := clients[0]; got.Boundary != first.Boundary {
			if got.Boundary != want || got.Slack != maxSlack {
				t.Errorf("got the boundary %d with the slack %d, want %d and %d", got.Boundary, got.Slack, want, maxSlack)
			}
			return
		}
	}
	t.Error("the boundary has not moved")
}
