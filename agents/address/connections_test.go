package address

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"haven/agents"
	"haven/config"
	"haven/internal/tcp"
	"haven/test/support/machine"
	"haven/test/support/namespace"
)

// listenOn listens on all addresses; with tcp6 on those of both families.
func listenOn(t *testing.T, network string, port int) net.Listener {
	t.Helper()
	dualStack := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) { _ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_IPV6, syscall.IPV6_V6ONLY, 0) })
	}}
	l, err := dualStack.Listen(t.Context(), network, ":"+strconv.Itoa(port))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

func dial(h *namespace.Host, l net.Listener, ip string, limit time.Duration) (c net.Conn, err error) {
	_, port, _ := net.SplitHostPort(l.Addr().String())
	h.Do(func() { c, err = net.DialTimeout("tcp", net.JoinHostPort(ip, port), limit) })
	return c, err
}

// connect returns both ends of a connection from the host.
func connect(t *testing.T, h *namespace.Host, l net.Listener, ip string) (client, server net.Conn) {
	t.Helper()
	client, err := dial(h, l, ip, 20*time.Second)
	if err == nil {
		server, err = l.Accept()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close(); server.Close() })
	_ = client.SetDeadline(time.Now().Add(20 * time.Second))
	return client, server
}

func wantOpen(t *testing.T, client, server net.Conn) {
	t.Helper()
	_, err := server.Write([]byte{1})
	if err == nil {
		_, err = io.ReadFull(client, make([]byte, 1))
	}
	if err != nil {
		t.Errorf("the connection to %s has ended: %v", server.LocalAddr(), err)
	}
}

// TestConnectionsAreReset stops addresses together, whose servers have sockets of either family.
func TestConnectionsAreReset(t *testing.T) {
	h := cable(t, []string{"10.9.0.1/24", "2001:db8::1/64"}, []string{"10.9.0.2/24", "2001:db8::2/64"})
	a, both, four := New(), listenOn(t, "tcp6", 0), listenOn(t, "tcp4", 0)
	var clients []net.Conn
	leave := []string{"10.9.0.100", "10.9.0.103", "2001:db8::100"}
	for _, ip := range leave {
		start(t, a, ip)
		for _, l := range []net.Listener{both, four} {
			if l == both || netip.MustParseAddr(ip).Is4() {
				client, _ := connect(t, h, l, ip)
				clients = append(clients, client)
			}
		}
	}
	start(t, a, "10.9.0.101")
	client, server := connect(t, h, both, "10.9.0.101")
	var all sync.WaitGroup
	for _, ip := range leave {
		all.Go(func() {
			if r := a.Stop(t.Context(), call(ip)); r.Outcome != agents.Stopped {
				t.Error(r)
			}
		})
	}
	if all.Wait(); a.resetter.unsupported {
		machine.Skip(t, machine.Kernel, "the kernel lacks CONFIG_INET_DIAG_DESTROY")
	}
	for _, c := range clients {
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("the client of %s got %v", c.RemoteAddr(), err)
		}
	}
	wantOpen(t, client, server)
	for _, ip := range leave { // the listener is still there, and the address works again
		start(t, a, ip)
		connect(t, h, both, ip)
	}
}

// TestNoConnectionAfterTheReset: a client that connects again before the address is removed does not reach this node.
func TestNoConnectionAfterTheReset(t *testing.T) {
	h := cable(t, []string{"10.9.0.1/24", "2001:db8::1/64"}, []string{"10.9.0.2/24", "2001:db8::2/64"})
	a, l := New(), listenOn(t, "tcp6", 0)
	for _, ip := range []string{"10.9.0.100", "2001:db8::100"} {
		start(t, a, ip)
		connect(t, h, l, ip)
		if a.resetter.reset(netip.MustParseAddr(ip), nicNamed(t, "v0").Index); a.resetter.unsupported {
			machine.Skip(t, machine.Kernel, "the kernel lacks CONFIG_INET_DIAG_DESTROY")
		}
		if c, err := dial(h, l, ip, 100*time.Millisecond); err == nil {
			c.Close()
			t.Errorf("%s accepts a connection", ip)
		}
		stop(t, a, ip)
	}
}

// TestUnfinishedStop: the daemon is killed between the reset and the removal, and the next one keeps the address.
func TestUnfinishedStop(t *testing.T) {
	h := cable(t, []string{"10.9.0.1/24", "2001:db8::1/64"}, []string{"10.9.0.2/24", "2001:db8::2/64"})
	l := listenOn(t, "tcp6", 0)
	for _, ip := range []string{"10.9.0.100", "2001:db8::100"} {
		killed, c := New(), call(ip)
		start(t, killed, ip)
		connect(t, h, l, ip)
		want(t, agents.Running, New().Monitor(t.Context(), c), "")
		if r := New().Arm(t.Context(), []config.Resource{c.Resource}, c.Lifetime, true)[0]; r.Err != nil || r.Fixed != "" {
			t.Errorf("%s is adopted intact: %+v", ip, r)
		}
		if killed.resetter.reset(netip.MustParseAddr(ip), nicNamed(t, "v0").Index); killed.resetter.unsupported {
			machine.Skip(t, machine.Kernel, "the kernel lacks CONFIG_INET_DIAG_DESTROY")
		}
		next := New()
		want(t, agents.Soft, next.Monitor(t.Context(), c), noLocalRoute)
		for _, fixed := range []string{noLocalRoute, ""} {
			if r := next.Arm(t.Context(), []config.Resource{c.Resource}, c.Lifetime, true)[0]; r.Err != nil || r.Fixed != fixed {
				t.Errorf("%s: %+v, want the repair %q", ip, r, fixed)
			}
		}
		want(t, agents.Running, next.Monitor(t.Context(), c), "")
		connect(t, h, l, ip)
		stop(t, next, ip)
	}
}

func TestConnectionsThatGoOn(t *testing.T) {
	h := cable(t, []string{"10.9.0.1/24"}, []string{"10.9.0.2/24"})
	for name, c := range map[string]struct {
		port   int
		change func(*agents.Call)
	}{
		"restart":     {0, func(c *agents.Call) { c.Restart = true }},
		"lvs_support": {0, func(c *agents.Call) { c.Resource.Params = map[string]string{"lvs_support": "true"} }},
		"realserver": {0, func(c *agents.Call) {
			c.Earlier = []config.Resource{{Agent: "realserver", Args: []string{"10.9.0.100"}}}
		}},
		"NFS": {tcp.NFSPort, func(*agents.Call) {}},
	} {
		t.Run(name, func(t *testing.T) {
			a, stopping := New(), call("10.9.0.100")
			start(t, a, "10.9.0.100")
			client, server := connect(t, h, listenOn(t, "tcp6", c.port), "10.9.0.100")
			c.change(stopping)
			want(t, agents.Stopped, a.Stop(t.Context(), stopping), "")
			start(t, a, "10.9.0.100")
			wantOpen(t, client, server)
		})
	}
}
