package tcp

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"haven/internal/network"
	"haven/internal/rawnetlink"
)

// eachPublished calls visit for the connections that destination NAT forwards to a container on this host, as for a port
// that Docker or Podman has published, until visit returns false. Local is the address that the client has connected to.
// Connections to other machines are left out, because they can outlive this host.
//
// The message is built by hand, because netlink.ConntrackTableList has no filter, and keeps the whole table in memory.
func (t *Table) eachPublished(addresses []netip.Addr, states States, visit func(Connection) bool) error {
	if trackedConnections() == 0 {
		return nil
	}
	list := containerSubnets
	if t.WithRedirected {
		list = func() ([]netip.Prefix, error) { return localDestinations(addresses...) }
	}
	subnets, err := list()
	if err != nil || len(subnets) == 0 {
		return err
	}
	return eachTranslated(destinationNAT, func(message []byte) bool {
		c, server, ok := parseTracked(message, states)
		return !ok || !isInAny(subnets, server) || visit(c)
	})
}

// IsTranslatedForOthers reports whether NAT uses an address for an established connection of another machine.
func IsTranslatedForOthers(ip netip.Addr) (found bool, err error) {
	if trackedConnections() == 0 {
		return false, nil
	}
	local, err := localDestinations(ip)
	if err != nil {
		return false, err
	}
	visit := func(message []byte) bool {
		c, server, ok := parseTracked(message, Connected)
		_, repliesTo := parseTuple(trackedEntry(message)[nl.CTA_TUPLE_REPLY])
		isDestination := c.Local.Addr() == ip && !isInAny(local, server)
		isSource := repliesTo.Addr() == ip && c.Remote.Addr() != ip
		found = found || ok && (isDestination || isSource)
		return !found
	}
	err = errors.Join(eachTranslated(destinationNAT, visit), eachTranslated(sourceNAT, visit))
	return found, err
}

// localDestinations returns the addresses of this host and of its containers, and some that the host may have given up.
func localDestinations(former ...netip.Addr) ([]netip.Prefix, error) {
	local, err := containerSubnets()
	if err != nil {
		return nil, err
	}
	view, err := network.Shared()
	if err != nil {
		return nil, err
	}
	for _, ip := range former {
		local = append(local, netip.PrefixFrom(ip, ip.BitLen()))
	}
	for _, a := range view.Select(func(network.Address) bool { return true }) {
		local = append(local, netip.PrefixFrom(a.IP, a.IP.BitLen()))
	}
	return local, nil
}

func isInAny(subnets []netip.Prefix, ip netip.Addr) bool {
	return slices.ContainsFunc(subnets, func(p netip.Prefix) bool { return p.Contains(ip) })
}

// The status bits IPS_SRC_NAT and IPS_DST_NAT.
const (
	sourceNAT      = 1 << 4
	destinationNAT = 1 << 5
)

// eachTranslated calls visit for at least the entries of the connection tracking with a status bit, until it returns false.
func eachTranslated(status uint32, visit func(message []byte) bool) error {
	socket, err := rawnetlink.Open(unix.NETLINK_NETFILTER, netns.None())
	if err != nil {
		return err
	}
	defer socket.Close()

	const attributeStatusMask = 26 // CTA_STATUS_MASK; before Linux 5.15 the kernel lists all entries
	request := trackingRequest(nl.IPCTNL_MSG_CT_GET, unix.NLM_F_DUMP, unix.AF_UNSPEC)
	request.AddData(nl.NewRtAttr(nl.CTA_STATUS, nl.BEUint32Attr(status)))
	request.AddData(nl.NewRtAttr(attributeStatusMask, nl.BEUint32Attr(status)))
	if err := socket.Execute(request, visit); err != nil && !errors.Is(err, nl.ErrDumpInterrupted) {
		return fmt.Errorf("list tracked connections: %w", err)
	}
	return nil
}

// containerSubnets returns the subnets of the bridges that have only veth ports, and so lead to no other machine.
func containerSubnets() ([]netip.Prefix, error) {
	view, err := network.Shared()
	if err != nil {
		return nil, err
	}
	handle, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("list interfaces: %w", err)
	}
	defer handle.Close()
	links, err := handle.LinkList()
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return nil, fmt.Errorf("list interfaces: %w", err)
	}
	isBridge, hasUplink := map[int]bool{}, map[int]bool{}
	for _, link := range links {
		isBridge[link.Attrs().Index] = link.Type() == "bridge"
		if link.Type() != "veth" {
			hasUplink[link.Attrs().MasterIndex] = true
		}
	}
	var subnets []netip.Prefix
	for _, a := range view.Select(func(a network.Address) bool { return isBridge[a.Index] && !hasUplink[a.Index] }) {
		subnets = append(subnets, a.Subnet())
	}
	return subnets, nil
}

// trackedStates has the state of a socket that is closest to each state of the connection tracking.
var trackedStates = map[uint8]States{
	nl.TCP_CONNTRACK_SYN_RECV:    1 << unix.BPF_TCP_SYN_RECV,
	nl.TCP_CONNTRACK_ESTABLISHED: 1 << unix.BPF_TCP_ESTABLISHED,
	nl.TCP_CONNTRACK_FIN_WAIT:    Closing,
	nl.TCP_CONNTRACK_CLOSE_WAIT:  HalfClosed,
	nl.TCP_CONNTRACK_LAST_ACK:    Closing,
}

// parseTracked returns a TCP connection in one of the states as its client sees it, and the address that answers the client.
func parseTracked(message []byte, states States) (c Connection, server netip.Addr, ok bool) {
	entry := trackedEntry(message)
	state := attributes(attributes(entry[nl.CTA_PROTOINFO])[nl.CTA_PROTOINFO_TCP])[nl.CTA_PROTOINFO_TCP_STATE]
	if len(state) != 1 || trackedStates[state[0]]&states == 0 {
		return c, server, false
	}
	c.Remote, c.Local = parseTuple(entry[nl.CTA_TUPLE_ORIG])
	replier, _ := parseTuple(entry[nl.CTA_TUPLE_REPLY])
	return c, replier.Addr(), c.Remote.IsValid() && c.Local.IsValid()
}
