package membership

import (
	"encoding/binary"
	"net/netip"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Datagrams are sent and received with raw system calls, which must never block. Any other call wakes the monitor
// thread of Go's runtime, which then polls every 20 µs for as long as a goroutine runs. That would be a sixth of an
// idle daemon's CPU time.

// sockaddr is a struct sockaddr_in or sockaddr_in6; see ip(7) and ipv6(7).
type sockaddr struct {
	family uint16
	port   [2]byte
	ip4    [4]byte // the flow label in IPv6
	ip6    [16]byte
	_      uint32 // the scope
}

// sendDatagram is sendto(2) without waiting.
func sendDatagram(fd uintptr, b []byte, to netip.AddrPort) error {
	address := sockaddr{family: unix.AF_INET6, ip6: to.Addr().As16()}
	if to.Addr().Is4() {
		address = sockaddr{family: unix.AF_INET, ip4: to.Addr().As4()}
	}
	binary.BigEndian.PutUint16(address.port[:], to.Port())
	_, _, errno := unix.RawSyscall6(unix.SYS_SENDTO, fd, uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)),
		unix.MSG_DONTWAIT, uintptr(unsafe.Pointer(&address)), unsafe.Sizeof(address))
	if errno != 0 {
		return errno
	}
	return nil
}

// receiveDatagram is recvfrom(2) without waiting.
func receiveDatagram(fd uintptr, b []byte) (int, netip.AddrPort, error) {
	var address sockaddr
	size := uint32(unsafe.Sizeof(address))
	n, _, errno := unix.RawSyscall6(unix.SYS_RECVFROM, fd, uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)),
		unix.MSG_DONTWAIT, uintptr(unsafe.Pointer(&address)), uintptr(unsafe.Pointer(&size)))
	if errno != 0 {
		return 0, netip.AddrPort{}, errno
	}
	ip := netip.AddrFrom16(address.ip6).Unmap()
	if address.family == unix.AF_INET {
		ip = netip.AddrFrom4(address.ip4)
	}
	return int(n), netip.AddrPortFrom(ip, binary.BigEndian.Uint16(address.port[:])), nil
}
