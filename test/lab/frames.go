package lab

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"

	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"
)

func htons(v uint16) uint16 { return v<<8 | v>>8 }

// arpRequest builds the Ethernet frame of an ARP request (RFC 826).
func arpRequest(mac net.HardwareAddr, from, target netip.Addr) []byte {
	f := make([]byte, 42)
	copy(f, net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff})
	copy(f[6:], mac)
	binary.BigEndian.PutUint16(f[12:], unix.ETH_P_ARP)
	binary.BigEndian.PutUint16(f[14:], 1) // Ethernet
	binary.BigEndian.PutUint16(f[16:], unix.ETH_P_IP)
	f[18] = 6                             // length of a MAC address
	f[19] = 4                             // length of an IPv4 address
	binary.BigEndian.PutUint16(f[20:], 1) // request
	copy(f[22:], mac)
	copy(f[28:], from.AsSlice())
	copy(f[38:], target.AsSlice())
	return f
}

// parseARPClaim parses an ARP reply or a gratuitous ARP. For any other frame ok is false.
func parseARPClaim(f []byte) (address netip.Addr, mac net.HardwareAddr, unsolicited, ok bool) {
	isARP := len(f) >= 42 && binary.BigEndian.Uint16(f[12:]) == unix.ETH_P_ARP
	if !isARP || f[18] != 6 || f[19] != 4 {
		return netip.Addr{}, nil, false, false
	}
	address, _ = netip.AddrFromSlice(f[28:32])
	target, _ := netip.AddrFromSlice(f[38:42])
	unsolicited = address == target // gratuitous, RFC 5227: request or reply about oneself
	reply := binary.BigEndian.Uint16(f[20:]) == 2
	return address, net.HardwareAddr(slices.Clone(f[22:28])), unsolicited, unsolicited || reply
}

// neighbourSolicitation builds the Ethernet frame of a neighbour solicitation (RFC 4861).
func neighbourSolicitation(mac net.HardwareAddr, from, target netip.Addr) []byte {
	to := netip.MustParseAddr("ff02::1:ff00:0").As16()
	t := target.As16()
	copy(to[13:], t[13:])
	f := make([]byte, 14+40+32)
	copy(f, net.HardwareAddr{0x33, 0x33, 0xff, t[13], t[14], t[15]})
	copy(f[6:], mac)
	binary.BigEndian.PutUint16(f[12:], unix.ETH_P_IPV6)

	ip := f[14:54]
	icmp := f[54:]
	ip[0] = 0x60 // version 6
	binary.BigEndian.PutUint16(ip[4:], uint16(len(icmp)))
	ip[6] = unix.IPPROTO_ICMPV6
	ip[7] = 255 // hop limit
	copy(ip[8:], from.AsSlice())
	copy(ip[24:], to[:])

	icmp[0] = byte(ipv6.ICMPTypeNeighborSolicitation)
	copy(icmp[8:], t[:])
	icmp[24] = 1 // option: source link-layer address
	icmp[25] = 1 // its length, in units of 8 bytes
	copy(icmp[26:], mac)
	binary.BigEndian.PutUint16(icmp[2:], checksum6(ip, icmp))
	return f
}

// parseNeighbourClaim parses a neighbour advertisement. For any other frame ok is false.
func parseNeighbourClaim(f []byte) (address netip.Addr, mac net.HardwareAddr, unsolicited, ok bool) {
	isIPv6 := len(f) >= 14+40+24 && binary.BigEndian.Uint16(f[12:]) == unix.ETH_P_IPV6
	if !isIPv6 || f[20] != unix.IPPROTO_ICMPV6 || f[54] != byte(ipv6.ICMPTypeNeighborAdvertisement) {
		return netip.Addr{}, nil, false, false
	}
	icmp := f[54:]
	address, _ = netip.AddrFromSlice(icmp[8:24])
	solicited := icmp[4]&0x40 != 0
	return address, net.HardwareAddr(slices.Clone(f[6:12])), !solicited, true
}

func checksum6(ip, payload []byte) uint16 {
	sum := uint32(len(payload)) + unix.IPPROTO_ICMPV6
	add := func(b []byte) {
		for i := 0; i+1 < len(b); i += 2 {
			sum += uint32(binary.BigEndian.Uint16(b[i:]))
		}
	}
	add(ip[8:40])
	add(payload)
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	return ^uint16(sum)
}
