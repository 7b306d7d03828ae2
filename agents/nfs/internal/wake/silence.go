package wake

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"sync"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"haven/internal/tcp"
)

// silence keeps the server from ending its connections at an address, which the next server needs for its calls. nfsd closes
// them when the address is removed, and IPv6 sends even from an address that the node has given up. The silence lasts until
// end is called or the process exits. end is never nil, and can be repeated.
func silence(ip netip.Addr) (end func(), err error) {
	if ip.Is4() {
		return func() {}, nil
	}
	conn, err := nftables.New(nftables.AsLasting())
	if err != nil {
		return func() {}, fmt.Errorf("connect to nftables: %w", err)
	}
	end = sync.OnceFunc(func() { _ = conn.CloseLasting() }) // the table belongs to the socket

	table := conn.AddTable(&nftables.Table{Family: nftables.TableFamilyIPv6, Name: fmt.Sprintf("haven-nfs-%x", ip.AsSlice()), Flags: nftables.TableFlagOwner})
	output := conn.AddChain(&nftables.Chain{
		Table: table, Name: "output",
		Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookOutput, Priority: nftables.ChainPriorityRaw,
	})
	const sourceOffset = 8
	conn.AddRule(&nftables.Rule{Table: table, Chain: output, Exprs: []expr.Any{
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: sourceOffset, Len: 16},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: ip.AsSlice()},
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{unix.IPPROTO_TCP}},
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: 0, Len: 2},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: binary.BigEndian.AppendUint16(nil, tcp.NFSPort)},
		&expr.Verdict{Kind: expr.VerdictDrop},
	}})
	if err := conn.Flush(); err != nil {
		return end, fmt.Errorf("create a table of nftables (needs Linux 5.13): %w", err)
	}
	return end, nil
}
