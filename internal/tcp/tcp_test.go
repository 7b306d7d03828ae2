package tcp

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"haven/test/namespace"
)

func TestMain(m *testing.M) { os.Exit(namespace.Main(m)) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A client that waits for a reply learns from a tickle that its server has gone. A live connection survives one.
func TestTickle(t *testing.T) {
	namespace.Need(t)
	host := namespace.NewHost(t)
	namespace.Connect(t, "tickle0", []string{"10.9.0.1/24", "2001:db8::1/64"}, host, "eth0", []string{"10.9.0.2/24", "2001:db8::2/64"})
	table, err := OpenTable()
	must(t, err)
	defer table.Close()

	for _, address := range []string{"10.9.0.1", "2001:db8::1"} {
		listener, err := net.Listen("tcp", net.JoinHostPort(address, "0"))
		must(t, err)
		defer listener.Close()
		var client net.Conn
		host.Do(func() {
			client, err = (&net.Dialer{Timeout: 20 * time.Second, KeepAlive: -1}).Dial("tcp", listener.Addr().String())
		})
		must(t, err)
		defer client.Close()
		server, err := listener.Accept()
		must(t, err)

		var found []Socket
		must(t, table.Each([]netip.Addr{netip.MustParseAddr(address)}, Open, func(s Socket) bool {
			found = append(found, s)
			return true
		}))
		if len(found) != 1 || found[0].Remote.String() != client.LocalAddr().String() {
			t.Fatalf("sockets of %s: %v", address, found)
		}
		tickle := func() error {
			must(t, found[0].Tickle())
			must(t, client.SetDeadline(time.Now().Add(100*time.Millisecond)))
			_, err := client.Read(make([]byte, 1))
			return err
		}
		if err := tickle(); !os.IsTimeout(err) {
			t.Fatalf("a live connection to %s: %v", address, err)
		}

		closeSilently(t, server.(*net.TCPConn))
		err = tickle()
		for i := 0; i < 100 && os.IsTimeout(err); i++ { // the client limits the rate of its replies
			err = tickle()
		}
		if !errors.Is(err, unix.ECONNRESET) {
			t.Errorf("a lost connection to %s: %v", address, err)
		}
	}
}

// closeSilently sends the peer nothing, as in a power cut.
func closeSilently(t *testing.T, conn *net.TCPConn) {
	raw, err := conn.SyscallConn()
	must(t, err)
	must(t, raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_REPAIR, 1) }))
	must(t, err)
	must(t, conn.Close())
}
