package forwarding

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"haven/internal/network"
)

// The new owner's question looks like a forwarded packet: it goes from a foreign address to the virtual IP. The answer
// looks like the reply to a client. A switch or a cloud that checks source addresses, or isolates its ports, drops these
// packets too. No router passes them on.

// beaconProtocol is an IP protocol for experiments (RFC 3692).
const beaconProtocol = 253

// family describes the header of IPv4 or IPv6.
type family struct {
	etherType                     uint16
	protocol, source, destination uint32 // offsets
	headerSize                    uint32
	icmp                          byte
	icmpErrors                    []byte     // the types that concern a connection
	stranger                      netip.Addr // an address for documentation, which no machine has
}

var (
	ipv4 = family{
		etherType: unix.ETH_P_IP, protocol: 9, source: 12, destination: 16, headerSize: 20,
		icmp: unix.IPPROTO_ICMP, icmpErrors: []byte{3}, stranger: netip.MustParseAddr("203.0.113.0"),
	}
	ipv6 = family{
		etherType: unix.ETH_P_IPV6, protocol: 6, source: 8, destination: 24, headerSize: 40,
		icmp: unix.IPPROTO_ICMPV6, icmpErrors: []byte{1, 2}, stranger: netip.MustParseAddr("2001:db8:ffff:ffff::"),
	}
)

func familyOf(ip netip.Addr) *family {
	if ip.Is4() {
		return &ipv4
	}
	return &ipv6
}

// hardwareAddress is an Ethernet address.
type hardwareAddress [6]byte

var everybody = hardwareAddress{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}

func (a hardwareAddress) compare(b hardwareAddress) int { return bytes.Compare(a[:], b[:]) }

func (a hardwareAddress) String() string { return net.HardwareAddr(a[:]).String() }

// message is a question of the new owner, or the answer of a former one.
type message struct {
	from       hardwareAddress
	at         time.Time // when it has arrived
	isQuestion bool
	sender     netip.Addr // its own address in the subnet
	left       Progress   // in an answer; zero if the sender has finished
}

// A message has the magic, the number of connections, the remaining milliseconds, and the sender's own address.
const (
	magic       = "HVN1"
	messageSize = len(magic) + 4 + 4 + 16
)

// beacon sends and receives the messages about one address.
type beacon struct {
	ip, own  netip.Addr
	conn     *packet.Conn
	received chan message
}

func openBeacon(a Address) (*beacon, error) {
	f := familyOf(a.IP)
	onlyBeacons, err := bpf.Assemble([]bpf.Instruction{
		bpf.LoadAbsolute{Off: f.protocol, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: beaconProtocol, SkipFalse: 1},
		bpf.RetConstant{Val: f.headerSize + uint32(messageSize)},
		bpf.RetConstant{Val: 0},
	})
	if err != nil {
		return nil, err
	}
	conn, err := packet.Listen(&net.Interface{Index: a.Link.Index}, packet.Datagram, int(f.etherType), &packet.Config{Filter: onlyBeacons})
	if err != nil {
		return nil, fmt.Errorf("open a packet socket: %w", err)
	}
	b := &beacon{ip: a.IP, own: a.Own, conn: conn, received: make(chan message, 2*maxTargets)}
	go b.receive()
	return b, nil
}

// receive ends when the socket is closed.
func (b *beacon) receive() {
	buffer := make([]byte, int(ipv6.headerSize)+messageSize)
	for {
		n, from, err := b.conn.ReadFrom(buffer)
		if errors.Is(err, unix.ENETDOWN) {
			continue // the socket works again when its link is up
		}
		if err != nil {
			return
		}
		m, ok := parseMessage(b.ip, buffer[:n], time.Now())
		sender, isPacket := from.(*packet.Addr)
		if !ok || !isPacket || len(sender.HardwareAddr) != len(m.from) {
			continue
		}
		m.from = hardwareAddress(sender.HardwareAddr)
		select {
		case b.received <- m:
		default: // the next message says the same
		}
	}
}

func (b *beacon) ask(node hardwareAddress) {
	b.send(node, b.encode(familyOf(b.ip).stranger, b.ip, 0, 0))
}

// answer does nothing if node is zero.
func (b *beacon) answer(node hardwareAddress, left Progress) {
	var remaining time.Duration
	if !left.Until.IsZero() {
		remaining = max(time.Until(left.Until), time.Millisecond)
	}
	if node != (hardwareAddress{}) {
		b.send(node, b.encode(b.ip, familyOf(b.ip).stranger, left.Connections, remaining))
	}
}

// send treats an error like the loss of the packet.
func (b *beacon) send(to hardwareAddress, message []byte) {
	_ = b.conn.SetWriteDeadline(time.Now().Add(askInterval))
	_, _ = b.conn.WriteTo(message, &packet.Addr{HardwareAddr: to[:]})
}

// close returns at once, although the kernel needs tens of milliseconds for it. It accepts nil.
func (b *beacon) close() {
	if b != nil {
		go b.conn.Close()
	}
}

// encode returns an IP packet with a hop limit of 1.
func (b *beacon) encode(source, destination netip.Addr, connections int, remaining time.Duration) []byte {
	body := binary.BigEndian.AppendUint32([]byte(magic), uint32(connections))
	body = binary.BigEndian.AppendUint32(body, uint32(remaining.Milliseconds()))
	own := b.own.As16()
	body = append(body, own[:]...)
	addresses := slices.Concat(source.AsSlice(), destination.AsSlice())
	if source.Is6() {
		return slices.Concat([]byte{0x60, 5: byte(messageSize), beaconProtocol, 1}, addresses, body)
	}
	header := slices.Concat([]byte{0x45, 3: byte(int(ipv4.headerSize) + messageSize), 8: 1, beaconProtocol, 0, 0}, addresses)
	binary.BigEndian.PutUint16(header[10:], network.Checksum(header))
	return append(header, body...)
}

// parseMessage returns false for a packet that is no message about ip.
func parseMessage(ip netip.Addr, b []byte, now time.Time) (m message, ok bool) {
	f := familyOf(ip)
	if len(b) < int(f.headerSize)+messageSize {
		return m, false
	}
	body, hasMagic := bytes.CutPrefix(b[f.headerSize:], []byte(magic))
	m = message{at: now, isQuestion: bytes.HasPrefix(b[f.destination:], ip.AsSlice())}
	if !hasMagic || !m.isQuestion && !bytes.HasPrefix(b[f.source:], ip.AsSlice()) {
		return m, false
	}
	m.sender = netip.AddrFrom16([16]byte(body[8:])).Unmap()
	if remaining := time.Duration(binary.BigEndian.Uint32(body[4:])) * time.Millisecond; remaining > 0 {
		m.left = Progress{Connections: int(min(binary.BigEndian.Uint32(body), maxOwnConnections)), Until: now.Add(remaining)}
	}
	return m, true
}
