// Package nftrule builds the parts of rules for nftables. Each part passes its values in the registers from Register on, so
// parts can follow each other in any order.
package nftrule

import (
	"encoding/binary"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

const (
	// Register is the first of the registers.
	Register = unix.NFT_REG32_00
	// RegisterSize is in bytes. A longer value continues in the next registers.
	RegisterSize = 4
)

// These are the offsets of the ports in the header of TCP.
const (
	SourcePort      = 0
	DestinationPort = 2
)

func equals(value []byte) expr.Any {
	return &expr.Cmp{Op: expr.CmpOpEq, Register: Register, Data: value}
}

// LoadMeta loads a property of the packet.
func LoadMeta(key expr.MetaKey) []expr.Any {
	return []expr.Any{&expr.Meta{Key: key, Register: Register}}
}

// MatchMeta matches the packets whose property has a value.
func MatchMeta(key expr.MetaKey, value ...byte) []expr.Any {
	return append(LoadMeta(key), equals(value))
}

// SetMeta changes a property of the packet.
func SetMeta(key expr.MetaKey, value ...byte) []expr.Any {
	return []expr.Any{
		&expr.Immediate{Register: Register, Data: value},
		&expr.Meta{Key: key, SourceRegister: true, Register: Register},
	}
}

func loadPayload(base expr.PayloadBase, offset uint32, size int) expr.Any {
	return &expr.Payload{DestRegister: Register, Base: base, Offset: offset, Len: uint32(size)}
}

// MatchPayload matches the packets that have a value at an offset in one of their headers.
func MatchPayload(base expr.PayloadBase, offset uint32, value ...byte) []expr.Any {
	return []expr.Any{loadPayload(base, offset, len(value)), equals(value)}
}

// MatchMasked is MatchPayload for the bits of a mask, which is as long as the value.
func MatchMasked(base expr.PayloadBase, offset uint32, mask, value []byte) []expr.Any {
	size := len(value)
	return []expr.Any{
		loadPayload(base, offset, size),
		&expr.Bitwise{SourceRegister: Register, DestRegister: Register, Len: uint32(size), Mask: mask, Xor: make([]byte, size)},
		equals(value),
	}
}

// SetPayload overwrites a part of a header. It corrects no checksum.
func SetPayload(base expr.PayloadBase, offset uint32, value []byte) []expr.Any {
	return []expr.Any{
		&expr.Immediate{Register: Register, Data: value},
		&expr.Payload{OperationType: expr.PayloadWrite, SourceRegister: Register, Base: base, Offset: offset, Len: uint32(len(value))},
	}
}

// MatchProtocol matches an IP protocol, such as unix.IPPROTO_TCP.
func MatchProtocol(protocol byte) []expr.Any { return MatchMeta(expr.MetaKeyL4PROTO, protocol) }

// MatchTCPPort matches the TCP packets with a port. end is SourcePort or DestinationPort.
func MatchTCPPort(end uint32, port uint16) []expr.Any {
	value := binary.BigEndian.AppendUint16(nil, port)
	return append(MatchProtocol(unix.IPPROTO_TCP), MatchPayload(expr.PayloadBaseTransportHeader, end, value...)...)
}
