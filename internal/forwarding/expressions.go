package forwarding

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"haven/internal/tcp"
)

// These are the parts of the filter's rules. Each passes its values in the registers from the first on.

const (
	firstRegister = unix.NFT_REG32_00
	registerSize  = 4 // bytes
)

func loadMeta(key expr.MetaKey) []expr.Any {
	return []expr.Any{&expr.Meta{Key: key, Register: firstRegister}}
}

func equals(value ...byte) expr.Any {
	return &expr.Cmp{Op: expr.CmpOpEq, Register: firstRegister, Data: value}
}

func matchMeta(key expr.MetaKey, value ...byte) []expr.Any {
	return append(loadMeta(key), equals(value...))
}

func setMeta(key expr.MetaKey, value ...byte) []expr.Any {
	return []expr.Any{
		&expr.Immediate{Register: firstRegister, Data: value},
		&expr.Meta{Key: key, SourceRegister: true, Register: firstRegister},
	}
}

func matchPayload(base expr.PayloadBase, offset uint32, value ...byte) []expr.Any {
	return []expr.Any{&expr.Payload{DestRegister: firstRegister, Base: base, Offset: offset, Len: uint32(len(value))}, equals(value...)}
}

func setPayload(base expr.PayloadBase, offset uint32, value []byte) []expr.Any {
	return []expr.Any{
		&expr.Immediate{Register: firstRegister, Data: value},
		&expr.Payload{OperationType: expr.PayloadWrite, SourceRegister: firstRegister, Base: base, Offset: offset, Len: uint32(len(value))},
	}
}

// matchAddress matches the IP packets that have ip at that offset.
func matchAddress(ip netip.Addr, offset uint32) []expr.Any {
	etherType := binary.BigEndian.AppendUint16(nil, familyOf(ip).etherType)
	return slices.Concat(matchMeta(expr.MetaKeyPROTOCOL, etherType...), matchPayload(expr.PayloadBaseNetworkHeader, offset, ip.AsSlice()...))
}

func matchProtocol(protocol byte) []expr.Any { return matchMeta(expr.MetaKeyL4PROTO, protocol) }

// matchSYN matches the first packet that arrives of a TCP connection, whichever end has opened it.
func matchSYN() []expr.Any {
	const flagsOffset, syn = 13, 0x02
	return append(matchProtocol(unix.IPPROTO_TCP),
		&expr.Payload{DestRegister: firstRegister, Base: expr.PayloadBaseTransportHeader, Offset: flagsOffset, Len: 1},
		&expr.Bitwise{SourceRegister: firstRegister, DestRegister: firstRegister, Len: 1, Mask: []byte{syn}, Xor: []byte{0}},
		equals(syn))
}

// keyType is the type of a connection in a set: the client's address, its port, and the server's port.
func keyType(f *family) nftables.SetDatatype {
	address := nftables.TypeIPAddr
	if f == &ipv6 {
		address = nftables.TypeIP6Addr
	}
	return nftables.MustConcatSetType(address, nftables.TypeInetService, nftables.TypeInetService)
}

// keyOf returns a value of keyType, in which each port fills a register.
func keyOf(c tcp.Connection) []byte {
	key := c.Remote.Addr().AsSlice()
	key = binary.BigEndian.AppendUint32(key, uint32(c.Remote.Port())<<16)
	return binary.BigEndian.AppendUint32(key, uint32(c.Local.Port())<<16)
}

// loadConnection loads the keyOf a TCP packet to ip.
func loadConnection(ip netip.Addr) []expr.Any {
	size := uint32(ip.BitLen() / 8)
	ports := firstRegister + size/registerSize
	return []expr.Any{
		&expr.Payload{DestRegister: firstRegister, Base: expr.PayloadBaseNetworkHeader, Offset: familyOf(ip).source, Len: size},
		&expr.Payload{DestRegister: ports, Base: expr.PayloadBaseTransportHeader, Offset: 0, Len: 2},
		&expr.Payload{DestRegister: ports + 1, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2},
	}
}

// addTo adds the loaded value to a set. The rule ends here if the set is full.
func addTo(set *nftables.Set) []expr.Any {
	return []expr.Any{&expr.Dynset{SrcRegKey: firstRegister, SetID: set.ID, SetName: set.Name, Operation: unix.NFT_DYNSET_OP_ADD}}
}

func matchIn(set *nftables.Set) []expr.Any {
	return []expr.Any{&expr.Lookup{SourceRegister: firstRegister, SetID: set.ID, SetName: set.Name}}
}

func matchNotIn(set *nftables.Set) []expr.Any {
	return []expr.Any{&expr.Lookup{SourceRegister: firstRegister, SetID: set.ID, SetName: set.Name, Invert: true}}
}

// sendCopy sends a copy of the frame on the link with that index.
func sendCopy(index int) []expr.Any {
	return []expr.Any{
		&expr.Immediate{Register: firstRegister, Data: binary.NativeEndian.AppendUint32(nil, uint32(index))},
		&expr.Dup{RegDev: firstRegister, IsRegDevSet: true},
	}
}

// verdict needs a chain only for a jump or a goto.
func verdict(kind expr.VerdictKind, to *nftables.Chain) []expr.Any {
	v := &expr.Verdict{Kind: kind}
	if to != nil {
		v.Chain = to.Name
	}
	return []expr.Any{v}
}
