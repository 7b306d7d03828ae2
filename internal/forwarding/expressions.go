package forwarding

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"haven/internal/nftrule"
	"haven/internal/tcp"
)

// These are the parts of the filter's rules that package nftrule does not have.

// matchAddress matches the IP packets that have ip at that offset.
func matchAddress(ip netip.Addr, offset uint32) []expr.Any {
	etherType := binary.BigEndian.AppendUint16(nil, familyOf(ip).etherType)
	return slices.Concat(nftrule.MatchMeta(expr.MetaKeyPROTOCOL, etherType...), nftrule.MatchPayload(expr.PayloadBaseNetworkHeader, offset, ip.AsSlice()...))
}

// matchSYN matches the first packet that arrives of a TCP connection, whichever end has opened it.
func matchSYN() []expr.Any {
	const flagsOffset, syn = 13, 0x02
	return append(nftrule.MatchProtocol(unix.IPPROTO_TCP), nftrule.MatchMasked(expr.PayloadBaseTransportHeader, flagsOffset, []byte{syn}, []byte{syn})...)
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
	ports := nftrule.Register + size/nftrule.RegisterSize
	return []expr.Any{
		&expr.Payload{DestRegister: nftrule.Register, Base: expr.PayloadBaseNetworkHeader, Offset: familyOf(ip).source, Len: size},
		&expr.Payload{DestRegister: ports, Base: expr.PayloadBaseTransportHeader, Offset: nftrule.SourcePort, Len: 2},
		&expr.Payload{DestRegister: ports + 1, Base: expr.PayloadBaseTransportHeader, Offset: nftrule.DestinationPort, Len: 2},
	}
}

// addTo adds the loaded value to a set. The rule ends here if the set is full.
func addTo(set *nftables.Set) []expr.Any {
	return []expr.Any{&expr.Dynset{SrcRegKey: nftrule.Register, SetID: set.ID, SetName: set.Name, Operation: unix.NFT_DYNSET_OP_ADD}}
}

func matchIn(set *nftables.Set) []expr.Any {
	return []expr.Any{&expr.Lookup{SourceRegister: nftrule.Register, SetID: set.ID, SetName: set.Name}}
}

func matchNotIn(set *nftables.Set) []expr.Any {
	return []expr.Any{&expr.Lookup{SourceRegister: nftrule.Register, SetID: set.ID, SetName: set.Name, Invert: true}}
}

// sendCopy sends a copy of the frame on the link with that index.
func sendCopy(index int) []expr.Any {
	return []expr.Any{
		&expr.Immediate{Register: nftrule.Register, Data: binary.NativeEndian.AppendUint32(nil, uint32(index))},
		&expr.Dup{RegDev: nftrule.Register, IsRegDevSet: true},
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
