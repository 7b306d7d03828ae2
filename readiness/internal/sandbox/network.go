package sandbox

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// networkCopy is as much of the machine's network as a program can notice without sending a packet.
type networkCopy struct {
	Sysctls    map[string]string // by path below /proc/sys/net
	Interfaces []interfaceCopy
}

type interfaceCopy struct {
	Name      string
	Up        bool
	Addresses []netip.Prefix
	Gateways  []netip.Addr // of default routes
}

// copiedSysctls decide which addresses and ports a program may bind.
var copiedSysctls = []string{
	"ipv4/ip_nonlocal_bind", "ipv4/ip_unprivileged_port_start", "ipv4/ip_local_port_range",
	"ipv6/ip_nonlocal_bind", "ipv6/bindv6only", "ipv6/conf/lo/disable_ipv6", "ipv6/conf/default/disable_ipv6",
}

// Sysctls returns the present values of the settings that a sandbox takes from the machine, by their paths below
// /proc/sys/net. It leaves out those that the kernel does not have.
func Sysctls() map[string]string {
	values := map[string]string{}
	for _, name := range copiedSysctls {
		if value, err := os.ReadFile("/proc/sys/net/" + name); err == nil {
			values[name] = string(value)
		}
	}
	return values
}

// remoteHosts are addresses that only a default route leads to (RFC 5737 and 3849).
var remoteHosts = []string{"203.0.113.1", "2001:db8:ffff::1"}

// copyNetwork reads the machine's network, without the hidden addresses and the ports of bonds and bridges.
func copyNetwork(hidden []netip.Addr) (networkCopy, error) {
	h, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return networkCopy{}, err
	}
	defer h.Close()

	n := networkCopy{Sysctls: Sysctls()}
	gateways := map[int][]netip.Addr{}
	for _, host := range remoteHosts {
		routes, _ := h.RouteGet(net.ParseIP(host)) // fails without a route
		for _, r := range routes {
			if gateway, ok := netip.AddrFromSlice(r.Gw); ok {
				gateways[r.LinkIndex] = append(gateways[r.LinkIndex], gateway.Unmap())
			}
		}
	}

	links, err := h.LinkList()
	if err != nil {
		return n, err
	}
	addresses, err := h.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil {
		return n, err
	}
	for _, link := range links {
		attrs := link.Attrs()
		i := interfaceCopy{Name: attrs.Name, Up: attrs.Flags&net.FlagUp != 0, Gateways: gateways[attrs.Index]}
		for _, a := range addresses {
			prefix, err := netip.ParsePrefix(a.IPNet.String())
			if err == nil && a.LinkIndex == attrs.Index && !slices.Contains(hidden, prefix.Addr()) {
				i.Addresses = append(i.Addresses, prefix)
			}
		}
		if attrs.MasterIndex == 0 {
			n.Interfaces = append(n.Interfaces, i)
		}
	}
	return n, nil
}

// create sets up the copy in the caller's empty network namespace.
func (n networkCopy) create() error {
	h, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer h.Close()

	for name, value := range n.Sysctls {
		_ = os.WriteFile("/proc/sys/net/"+name, []byte(value), 0) // older kernels hide some from a user namespace
	}
	for number, i := range n.Interfaces {
		if err := i.create(h, "nowhere"+strconv.Itoa(number)); err != nil {
			return fmt.Errorf("interface %s: %w", i.Name, err)
		}
	}
	return nil
}

// create makes the interface as a veth pair, whose other end provides a carrier and answers nothing.
func (i interfaceCopy) create(h *netlink.Handle, otherEnd string) error {
	link, err := h.LinkByName(i.Name) // lo, and the fallback devices of tunnels, exist in every namespace
	if err != nil {
		link, err = newDeadEnd(h, i.Name, otherEnd)
	}
	if err != nil || !i.Up {
		return err
	}
	if err := h.LinkSetUp(link); err != nil {
		return err
	}

	// Some addresses exist already, and not every gateway is valid in the sandbox. A service that needs a missing
	// address or gateway fails on every node.
	for _, prefix := range i.Addresses {
		ipNet := &net.IPNet{IP: prefix.Addr().AsSlice(), Mask: net.CIDRMask(prefix.Bits(), prefix.Addr().BitLen())}
		_ = h.AddrAdd(link, &netlink.Addr{IPNet: ipNet, Flags: unix.IFA_F_NODAD})
	}
	for _, gateway := range i.Gateways {
		_ = h.RouteAdd(&netlink.Route{LinkIndex: link.Attrs().Index, Gw: gateway.AsSlice(), Flags: unix.RTNH_F_ONLINK})
	}
	return nil
}

func newDeadEnd(h *netlink.Handle, name, otherEnd string) (netlink.Link, error) {
	link := netlink.NewVeth(netlink.LinkAttrs{Name: name, TxQLen: -1})
	link.PeerName = otherEnd
	if err := h.LinkAdd(link); err != nil {
		return nil, err
	}
	peer, err := h.LinkByName(otherEnd)
	if err != nil {
		return nil, err
	}
	if err := h.LinkSetARPOff(peer); err != nil {
		return nil, err
	}

	// A connection to another machine fails within milliseconds, instead of three seconds.
	for path, value := range map[string]string{
		"ipv4/neigh/" + name + "/retrans_time_ms": "10",
		"ipv6/neigh/" + name + "/retrans_time_ms": "10",
		"ipv6/conf/" + otherEnd + "/disable_ipv6": "1",
	} {
		_ = os.WriteFile("/proc/sys/net/"+path, []byte(value), 0)
	}
	return link, h.LinkSetUp(peer)
}

// unreachableCounters count packets without a route, and the ICMP errors for those that nobody has taken (RFC 4293).
var unreachableCounters = []string{"IpOutNoRoutes", "IcmpOutDestUnreachs", "Ip6OutNoRoutes", "Icmp6OutDestUnreachs"}

// NetworkAttempts returns how often something in the sandbox has tried to reach another machine or a local name server. It
// is for the function that runs inside.
func NetworkAttempts() (attempts uint64) {
	counters := map[string]string{}
	v4, _ := os.ReadFile("/proc/net/snmp")
	for pair := range slices.Chunk(strings.Split(strings.TrimSpace(string(v4)), "\n"), 2) { // a line of names, one of values
		names, values := strings.Fields(pair[0]), strings.Fields(pair[len(pair)-1])
		for i := 1; i < min(len(names), len(values)); i++ {
			counters[strings.TrimSuffix(names[0], ":")+names[i]] = values[i]
		}
	}
	v6, _ := os.ReadFile("/proc/net/snmp6")
	for pair := range slices.Chunk(strings.Fields(string(v6)), 2) {
		counters[pair[0]] = pair[len(pair)-1]
	}
	for _, name := range unreachableCounters {
		count, _ := strconv.ParseUint(counters[name], 10, 64) // a kernel without IPv6 lacks some
		attempts += count
	}
	return attempts
}
