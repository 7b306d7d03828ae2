package doctor

import (
	"context"
	"net"
	"net/netip"
	"testing"
	"time"
)

const (
	listAddresses = "ip -4 -oneline address show scope global"
	ownAddress    = "2: eth0    inet 10.0.0.11/24 brd 10.0.0.255 scope global eth0\\       valid_lft forever preferred_lft forever\n"
	groupAddress  = "2: eth0    inet 10.0.0.100/32 scope global dynamic eth0\\       valid_lft 2sec preferred_lft 2sec\n"
	otherLink     = "3: eth1    inet 192.168.9.11/24 scope global eth1\\       valid_lft forever preferred_lft forever\n"

	listSockets = "ss --no-header --listening --udp --numeric --processes sport = :53"
)

func socket(address, program string) string {
	return "UNCONN 0 0 " + address + ":53 0.0.0.0:* users:((\"" + program + "\",pid=9,fd=3))\n"
}

func answersFrom(address string) func(*Machine) {
	from, _ := netip.ParseAddr(address)
	return func(m *Machine) { m.AskDNS = func(context.Context, netip.AddrPort) netip.Addr { return from } }
}

var hasKubelet = map[string]string{"/var/lib/kubelet/config.yaml": ""}

var serviceFixtures = []fixture{
	{name: "kubelet, and the group's address first", check: "kubelet", cause: "10.0.0.100 precedes the node address 10.0.0.11 on eth0",
		files: hasKubelet, programs: map[string]string{listAddresses: groupAddress + ownAddress + ownAddress + otherLink}},
	{name: "kubelet, and the node's address first", files: hasKubelet, programs: map[string]string{listAddresses: ownAddress + groupAddress + otherLink}},
	{name: "kubelet, and an interface for the group alone", files: hasKubelet, programs: map[string]string{listAddresses: groupAddress + otherLink}},
	{name: "the group's address first, without kubelet", programs: map[string]string{listAddresses: groupAddress + ownAddress}},

	{name: "DNS answers from elsewhere", check: "dns", fix: "interface-automatic",
		programs: map[string]string{listSockets: socket("0.0.0.0", "unbound")}, change: answersFrom("127.0.0.1")},
	{name: "DNS answers from the address asked", programs: map[string]string{listSockets: socket("*", "unbound")}, change: answersFrom("127.0.0.2")},
	{name: "DNS does not answer", programs: map[string]string{listSockets: socket("0.0.0.0", "dnsmasq")}, change: answersFrom("")},
	{name: "DNS for this machine alone", programs: map[string]string{listSockets: socket("127.0.0.53%lo", "systemd-resolve")}},
	{name: "DNS with a socket for the group", programs: map[string]string{listSockets: socket("0.0.0.0", "unbound") + socket("10.0.0.100", "unbound")}},
	{name: "DNS on a port that Docker publishes", programs: map[string]string{listSockets: socket("0.0.0.0", "docker-proxy")}},
}

// TestAskDNS: an answer is seen although it comes from another address.
func TestAskDNS(t *testing.T) {
	listen := func(ip netip.Addr) *net.UDPConn {
		conn, err := net.ListenUDP("udp4", &net.UDPAddr{IP: ip.AsSlice()})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		return conn
	}
	elsewhere := netip.MustParseAddr("127.0.0.3")
	asked, answering := listen(secondLoopback), listen(elsewhere)
	go func() {
		packet := make([]byte, 512)
		if n, client, err := asked.ReadFromUDP(packet); err == nil {
			_, _ = answering.WriteToUDP(packet[:n], client)
		}
	}()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if got := askDNS(ctx, netip.MustParseAddrPort(asked.LocalAddr().String())); got != elsewhere {
		t.Errorf("the answer came from %v, want %v", got, elsewhere)
	}
}
