package tcp

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"haven/internal/rawnetlink"
)

// ForgetTickles deletes the entries that tickle ACKs have created in this host's connection tracking. Call it once the
// peers have had the time to reply. Such an entry takes this host for the client, so a firewall would drop the peer's
// next SYN from the same port as invalid, for 10 s to 5 min. NFS clients reconnect from the same port.
//
// The messages are built by hand, because package netlink deletes an entry only by reading the whole table.
func ForgetTickles(connections []Connection) error {
	if trackedConnections() == 0 {
		return nil
	}
	socket, err := rawnetlink.Open(unix.NETLINK_NETFILTER, netns.None())
	if err != nil {
		return err
	}
	defer socket.Close()

	for _, c := range connections {
		// The kernel finds an entry by either direction. An entry that the peer has begun belongs to a live connection.
		begunHere := false
		err := socket.Execute(c.entryRequest(nl.IPCTNL_MSG_CT_GET), func(message []byte) bool {
			source, _ := parseTuple(trackedEntry(message)[nl.CTA_TUPLE_ORIG])
			begunHere = source == c.Local
			return false
		})
		if err == nil && begunHere {
			err = socket.Execute(c.entryRequest(nl.IPCTNL_MSG_CT_DELETE), nil)
		}
		if err != nil && !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("delete the connection tracking entry of a tickle ACK: %w", err)
		}
	}
	return nil
}

func trackingRequest(kind, flags int, family uint8) *nl.NetlinkRequest {
	request := nl.NewNetlinkRequest(unix.NFNL_SUBSYS_CTNETLINK<<8|kind, flags)
	request.AddData(&nl.Nfgenmsg{NfgenFamily: family, Version: nl.NFNETLINK_V0})
	return request
}

// entryRequest is a request about the entry that tracks the packets from the local end to the remote one.
func (c Connection) entryRequest(kind int) *nl.NetlinkRequest {
	family, source, destination := uint8(unix.AF_INET6), nl.CTA_IP_V6_SRC, nl.CTA_IP_V6_DST
	if c.Local.Addr().Is4() {
		family, source, destination = unix.AF_INET, nl.CTA_IP_V4_SRC, nl.CTA_IP_V4_DST
	}
	tuple := nl.NewRtAttr(unix.NLA_F_NESTED|nl.CTA_TUPLE_ORIG, nil)
	addresses := tuple.AddRtAttr(unix.NLA_F_NESTED|nl.CTA_TUPLE_IP, nil)
	addresses.AddRtAttr(source, c.Local.Addr().AsSlice())
	addresses.AddRtAttr(destination, c.Remote.Addr().AsSlice())
	ports := tuple.AddRtAttr(unix.NLA_F_NESTED|nl.CTA_TUPLE_PROTO, nil)
	ports.AddRtAttr(nl.CTA_PROTO_NUM, []byte{unix.IPPROTO_TCP})
	ports.AddRtAttr(nl.CTA_PROTO_SRC_PORT, nl.BEUint16Attr(c.Local.Port()))
	ports.AddRtAttr(nl.CTA_PROTO_DST_PORT, nl.BEUint16Attr(c.Remote.Port()))

	request := trackingRequest(kind, unix.NLM_F_ACK, family)
	request.AddData(tuple)
	return request
}

// trackedEntry returns the attributes of a message about an entry of the connection tracking.
func trackedEntry(message []byte) map[uint16][]byte {
	return attributes(message[min(len(message), nl.SizeofNfgenmsg):])
}

// trackedConnections returns the size of the connection tracking table, or 0 if the kernel has none.
func trackedConnections() uint64 {
	text, _ := os.ReadFile("/proc/sys/net/netfilter/nf_conntrack_count")
	count, _ := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64)
	return count
}

// parseTuple returns the ends of one direction of a tracked connection. Both are invalid if b is malformed.
func parseTuple(b []byte) (source, destination netip.AddrPort) {
	tuple := attributes(b)
	addresses, ports := attributes(tuple[nl.CTA_TUPLE_IP]), attributes(tuple[nl.CTA_TUPLE_PROTO])
	end := func(v4, v6, port uint16) netip.AddrPort {
		address, ok := netip.AddrFromSlice(addresses[v4])
		if !ok {
			address, _ = netip.AddrFromSlice(addresses[v6])
		}
		if len(ports[port]) != 2 {
			return netip.AddrPort{}
		}
		return netip.AddrPortFrom(address, binary.BigEndian.Uint16(ports[port]))
	}
	return end(nl.CTA_IP_V4_SRC, nl.CTA_IP_V6_SRC, nl.CTA_PROTO_SRC_PORT), end(nl.CTA_IP_V4_DST, nl.CTA_IP_V6_DST, nl.CTA_PROTO_DST_PORT)
}

// attributes returns no attributes if they are malformed.
func attributes(b []byte) map[uint16][]byte {
	values, _ := rawnetlink.Attributes(b)
	return values
}
