package tcp

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

const (
	minHeaderSize = 20

	flagFIN = 0x01
	flagSYN = 0x02
	flagRST = 0x04
	flagACK = 0x10

	// captureBuffer, in bytes, holds a segment of each of some thousand connections.
	captureBuffer = 4 << 20
	// MaxCaptured is the most that a Capture keeps of a packet, in bytes.
	MaxCaptured = 1024
)

// Segment is what the remote end of a connection has sent.
type Segment struct {
	Connection
	Sequence, Acknowledgement uint32
	// IsBare means that the segment only acknowledges.
	IsBare bool
	// Data is the beginning of the payload, as far as the filter has kept it. It is valid until the next Receive.
	Data []byte
}

// Capture receives copies of the segments to one port, before the firewall, and whether or not this host has their address.
// It needs CAP_NET_RAW. Only Close may be called concurrently.
type Capture struct {
	conn   *packet.Conn
	buffer [MaxCaptured]byte
}

// OnlyHeaders is the filter that keeps the headers of all segments.
var OnlyHeaders = []bpf.Instruction{bpf.TXA{}, bpf.RetA{}}

// OpenCapture captures on all interfaces, for the address family of like. The kernel runs filter for each segment to the
// port, with the offset of the payload in the register X. The filter returns how many bytes of the packet to keep.
func OpenCapture(like netip.Addr, port uint16, filter []bpf.Instruction) (*Capture, error) {
	etherType := unix.ETH_P_IPV6
	findTCP := slices.Concat(Require(bpf.LoadAbsolute{Off: 6, Size: 1}, unix.IPPROTO_TCP), []bpf.Instruction{bpf.LoadConstant{Dst: bpf.RegX, Val: 40}})
	if like.Is4() {
		etherType = unix.ETH_P_IP
		findTCP = slices.Concat(Require(bpf.LoadAbsolute{Off: 9, Size: 1}, unix.IPPROTO_TCP), []bpf.Instruction{bpf.LoadMemShift{Off: 0}})
	}
	skipHeader := []bpf.Instruction{
		bpf.LoadIndirect{Off: 12, Size: 1},
		bpf.ALUOpConstant{Op: bpf.ALUOpAnd, Val: 0xf0},
		bpf.ALUOpConstant{Op: bpf.ALUOpShiftRight, Val: 2},
		bpf.ALUOpX{Op: bpf.ALUOpAdd},
		bpf.TAX{},
	}
	program, err := bpf.Assemble(slices.Concat(findTCP, Require(bpf.LoadIndirect{Off: 2, Size: 2}, uint32(port)), skipHeader, filter))
	if err != nil {
		return nil, err
	}
	conn, err := packet.Listen(new(net.Interface), packet.Datagram, etherType, &packet.Config{Filter: program})
	if err != nil {
		return nil, fmt.Errorf("open a packet socket: %w", err)
	}
	if raw, err := conn.SyscallConn(); err == nil { // a smaller buffer serves fewer connections
		_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, captureBuffer) })
	}
	return &Capture{conn: conn}, nil
}

// Require returns the part of a filter that rejects a packet unless load gives the value.
func Require(load bpf.Instruction, value uint32) []bpf.Instruction {
	return []bpf.Instruction{load, bpf.JumpIf{Cond: bpf.JumpEqual, Val: value, SkipTrue: 1}, bpf.RetConstant{Val: 0}}
}

// Close ends any Receive. It returns at once, although the kernel needs tens of milliseconds for it.
func (c *Capture) Close() { go c.conn.Close() }

// Receive returns the next segment. The error is os.ErrDeadlineExceeded after the deadline, which may be zero for none.
func (c *Capture) Receive(deadline time.Time) (Segment, error) {
	if err := c.conn.SetReadDeadline(deadline); err != nil {
		return Segment{}, err
	}
	for {
		n, _, err := c.conn.ReadFrom(c.buffer[:])
		if err != nil {
			return Segment{}, err
		}
		if s, ok := parseSegment(c.buffer[:n]); ok {
			return s, nil
		}
	}
}

// parseSegment parses an IP packet that may be truncated after the TCP header.
func parseSegment(b []byte) (s Segment, ok bool) {
	const shortest = 20 + minHeaderSize
	if len(b) < shortest {
		return s, false
	}
	start, length := 40, 40+int(binary.BigEndian.Uint16(b[4:]))
	remote, local := netip.AddrFrom16([16]byte(b[8:])), netip.AddrFrom16([16]byte(b[24:]))
	if b[0]>>4 == 4 {
		start, length = int(b[0]&0xf)*4, int(binary.BigEndian.Uint16(b[2:]))
		remote, local = netip.AddrFrom4([4]byte(b[12:])), netip.AddrFrom4([4]byte(b[16:]))
	}
	if len(b) < start+minHeaderSize {
		return s, false
	}
	header := b[start:]
	headerSize := int(header[12]>>4) * 4
	s.Remote = netip.AddrPortFrom(remote, binary.BigEndian.Uint16(header[0:]))
	s.Local = netip.AddrPortFrom(local, binary.BigEndian.Uint16(header[2:]))
	s.Sequence = binary.BigEndian.Uint32(header[4:])
	s.Acknowledgement = binary.BigEndian.Uint32(header[8:])
	s.IsBare = length == start+headerSize && header[13]&(flagFIN|flagSYN|flagRST|flagACK) == flagACK
	s.Data = header[min(headerSize, len(header)):]
	return s, true
}
