package doctor

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"

	"haven/problem"
)

// listedAddress matches interface and address in a line of `ip -oneline address`.
var listedAddress = regexp.MustCompile(`(?m)^\d+: (\S+)\s+inet ([\d.]+)`)

// checkKubelet finds a group's address that the kernel lists before the node's own, as it does after the
// network was restarted.
func checkKubelet(ctx context.Context, m *Machine) (found []problem.Problem) {
	vips := m.virtualIPs()
	if len(vips) == 0 || !m.exists("/var/lib/kubelet") {
		return nil
	}
	text, _ := m.Run(ctx, "ip", "-4", "-oneline", "address", "show", "scope", "global")
	first := map[string]netip.Addr{}
	for _, line := range listedAddress.FindAllStringSubmatch(text, -1) {
		name := line[1]
		a, _ := netip.ParseAddr(line[2])
		if !first[name].IsValid() {
			first[name] = a
		} else if slices.Contains(vips, first[name]) && !slices.Contains(vips, a) {
			found = append(found, problem.Problem{
				Subject:  problem.Subject{Part: name},
				Headline: fmt.Sprintf("Kubernetes takes the virtual IP %s as the node IP", first[name]),
				Cause:    fmt.Sprintf("%s precedes the node address %s on %s", first[name], a, name),
				Fix:      "move its group to another node with haven resource move; when it returns, the virtual IP is added last",
			})
			first[name] = a // once is enough
		}
	}
	return found
}

// secondLoopback stands in for a group's address: every node has it, and it is not the one that the kernel
// prefers as a source.
var secondLoopback = netip.AddrFrom4([4]byte{127, 0, 0, 2})

// checkDNSSource finds a DNS server that listens on all addresses, but lets the kernel choose the source of its
// answers (RFC 2181, 4.1).
func checkDNSSource(ctx context.Context, m *Machine) []problem.Problem {
	vips := m.virtualIPs()
	if len(vips) == 0 {
		return nil
	}
	text, _ := m.Run(ctx, "ss", "--no-header", "--listening", "--udp", "--numeric", "--processes", "sport", "=", ":53")
	sockets := strings.Fields(text)
	listens := func(host string) bool { return slices.Contains(sockets, host+":53") }
	switch {
	case !listens("0.0.0.0") && !listens("*"),
		slices.ContainsFunc(vips, func(a netip.Addr) bool { return listens(a.String()) }), // that socket answers
		strings.Contains(text, "docker-proxy"):                                            // only local clients go through it
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, runTimeout)
	defer cancel()
	if from := m.AskDNS(ctx, netip.AddrPortFrom(secondLoopback, 53)); !from.IsValid() || from == secondLoopback {
		return nil
	}
	return oneFinding("for unbound, set interface-automatic: yes; for other servers, see /usr/share/doc/haven/how-to/dns-pair.md",
		"the DNS server replies from a different address than the one queried")
}

// askDNS implements Machine.AskDNS. Its socket is not connected, so it takes an answer from anywhere.
func askDNS(ctx context.Context, server netip.AddrPort) netip.Addr {
	question, err := new(dns.Msg).SetQuestion("localhost.", dns.TypeA).Pack()
	if err != nil {
		return netip.Addr{}
	}
	conn, err := net.ListenUDP("udp4", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		return netip.Addr{}
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })
	defer stop()
	if _, err := conn.WriteToUDPAddrPort(question, server); err != nil {
		return netip.Addr{}
	}
	_, from, _ := conn.ReadFromUDPAddrPort(make([]byte, dns.MinMsgSize)) // on error it is invalid
	return from.Addr()
}
