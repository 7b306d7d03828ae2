package tcp

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"haven/test/support/machine"
	"haven/test/support/namespace"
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
			must(t, Tickle([]Connection{found[0].Connection}, 0))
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

// An NFS client reconnects from the same port, through the firewall of the host that has tickled it.
func TestForgetTickles(t *testing.T) {
	namespace.Need(t)
	machine.Need(t, "nft")
	host := namespace.NewHost(t)
	namespace.Connect(t, "forget0", []string{"10.8.0.1/24", "2001:db8:8::1/64"}, host, "eth0", []string{"10.8.0.2/24", "2001:db8:8::2/64"})
	nft := func(commands string) { must(t, exec.Command("nft", commands).Run()) }

	for _, address := range []string{"10.8.0.1", "2001:db8:8::1"} {
		listener, err := net.Listen("tcp", net.JoinHostPort(address, "0"))
		must(t, err)
		defer listener.Close()
		connect := func(from net.Addr) (client, server net.Conn) {
			host.Do(func() {
				client, err = (&net.Dialer{Timeout: 8 * time.Second, LocalAddr: from}).Dial("tcp", listener.Addr().String())
			})
			must(t, err)
			must(t, client.SetDeadline(time.Now().Add(20*time.Second)))
			server, err = listener.Accept()
			must(t, err)
			return client, server
		}
		client, server := connect(nil)
		closeSilently(t, server.(*net.TCPConn))
		lost := []Connection{{Local: netip.MustParseAddrPort(listener.Addr().String()), Remote: netip.MustParseAddrPort(client.LocalAddr().String())}}

		nft(`add table inet f; add chain inet f i { type filter hook input priority 0; }; add rule inet f i meta l4proto tcp ct state invalid drop;
			add rule inet f i ct state new tcp flags != syn drop`)
		must(t, Tickle(lost, 0))
		if _, err := client.Read(make([]byte, 1)); !errors.Is(err, unix.ECONNRESET) {
			t.Fatalf("a lost connection to %s: %v", address, err)
		}
		must(t, client.Close())
		must(t, ForgetTickles(lost))
		client, server = connect(client.LocalAddr())
		defer client.Close()
		defer server.Close()

		// Without its entry, the firewall would drop the packets of the new connection.
		must(t, ForgetTickles(lost))
		_, err = client.Write([]byte("?"))
		must(t, err)
		must(t, server.SetDeadline(time.Now().Add(20*time.Second)))
		_, err = server.Read(make([]byte, 1))
		must(t, err)
		nft("delete table inet f")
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
