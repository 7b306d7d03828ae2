package address

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"

	"golang.org/x/sys/unix"
)

const (
	// socketBuffer, in bytes, holds some thousand packets. The kernel uses only what is needed.
	socketBuffer = 8 << 20
	// drainLimit is more packets than the buffer holds, so only a flood reaches the limit.
	drainLimit = 1 << 15
)

// packetSocket is an AF_PACKET socket, which needs no source address and sees replies that the
// kernel would otherwise consume; see packet(7). It is not safe for concurrent use.
type packetSocket struct {
	fd     int
	buffer [128]byte // the beginning of a packet is enough
}

// openPacketSocket returns a socket that receives nothing.
func openPacketSocket() (*packetSocket, error) {
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("open packet socket (needs CAP_NET_RAW): %w", err)
	}
	setBufferSize(fd, unix.SO_SNDBUFFORCE, unix.SO_SNDBUF)
	setBufferSize(fd, unix.SO_RCVBUFFORCE, unix.SO_RCVBUF)
	return &packetSocket{fd: fd}, nil
}

// setBufferSize tries the privileged socket option first. In a container that fails, and the
// unprivileged one gets as much as the host allows.
func setBufferSize(fd, privileged, unprivileged int) {
	if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, privileged, socketBuffer); err != nil {
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unprivileged, socketBuffer)
	}
}

// onlyAdvertisements is a socket filter that keeps a router's other IPv6 traffic out of the buffer.
var onlyAdvertisements = []unix.SockFilter{
	{Code: unix.BPF_LD | unix.BPF_B | unix.BPF_ABS, K: 6},
	{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.IPPROTO_ICMPV6, Jf: 3},
	{Code: unix.BPF_LD | unix.BPF_B | unix.BPF_ABS, K: 40},
	{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: neighbourAdvertisement, Jf: 1},
	{Code: unix.BPF_RET | unix.BPF_K, K: 128},
	{Code: unix.BPF_RET | unix.BPF_K, K: 0},
}

// listenForReplies returns a socket that receives ARP (ETH_P_ARP) or neighbour advertisements
// (ETH_P_IPV6) from all interfaces.
func listenForReplies(protocol uint16) (*packetSocket, error) {
	s, err := openPacketSocket()
	if err != nil {
		return nil, err
	}
	if protocol == unix.ETH_P_IPV6 {
		filter := unix.SockFprog{Len: uint16(len(onlyAdvertisements)), Filter: &onlyAdvertisements[0]}
		err = unix.SetsockoptSockFprog(s.fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &filter)
	}
	if err == nil {
		err = unix.Bind(s.fd, &unix.SockaddrLinklayer{Protocol: networkOrder(protocol)})
	}
	if err != nil {
		s.close()
		return nil, fmt.Errorf("listen on a packet socket: %w", err)
	}
	return s, nil
}

// close returns at once: the kernel needs tens of milliseconds to close a packet socket,
// which is too long for a failover.
func (s *packetSocket) close() { go unix.Close(s.fd) }

func networkOrder(v uint16) uint16 { return binary.NativeEndian.Uint16([]byte{byte(v >> 8), byte(v)}) }

func (s *packetSocket) send(index int, protocol uint16, to net.HardwareAddr, b []byte) error {
	a := &unix.SockaddrLinklayer{Protocol: networkOrder(protocol), Ifindex: index, Halen: uint8(len(to))}
	copy(a.Addr[:], to)
	err := unix.Sendto(s.fd, b, 0, a)
	if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.ENOBUFS) {
		return nil // a full transmit queue is treated like packet loss
	}
	return err
}

// drain calls handle for each packet that has arrived, with its interface and its sender's hardware
// address. It does not wait. It returns false if packets may have been lost since the last call.
func (s *packetSocket) drain(handle func(index int, from net.HardwareAddr, b []byte)) (complete bool) {
	for i := range drainLimit {
		n, from, err := unix.Recvfrom(s.fd, s.buffer[:], 0)
		if errors.Is(err, unix.EAGAIN) {
			return i == 0 || !s.dropped() // an empty buffer cannot have overflowed
		}
		if err != nil {
			return false
		}
		// A frame of a VLAN that this node lacks arrives on the trunk, marked as another host's.
		if l, ok := from.(*unix.SockaddrLinklayer); ok && l.Pkttype != unix.PACKET_OTHERHOST {
			handle(l.Ifindex, l.Addr[:min(l.Halen, 8)], s.buffer[:n])
		}
	}
	return false
}

// dropped reports whether the buffer has overflowed since the last call.
func (s *packetSocket) dropped() bool {
	stats, err := unix.GetsockoptTpacketStats(s.fd, unix.SOL_PACKET, unix.PACKET_STATISTICS)
	return err != nil || stats.Drops > 0
}
