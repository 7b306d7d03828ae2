package wake

import (
	"fmt"
	"net/netip"
	"slices"
	"sync"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"haven/internal/nftrule"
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
	conn.AddRule(&nftables.Rule{Table: table, Chain: output, Exprs: slices.Concat(
		nftrule.MatchPayload(expr.PayloadBaseNetworkHeader, sourceOffset, ip.AsSlice()...),
		nftrule.MatchTCPPort(nftrule.SourcePort, tcp.NFSPort),
		[]expr.Any{&expr.Verdict{Kind: expr.VerdictDrop}},
	)})
	if err := conn.Flush(); err != nil {
		return end, fmt.Errorf("create a table of nftables (needs Linux 5.13): %w", err)
	}
	return end, nil
}
