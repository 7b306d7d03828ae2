// Package portfilter limits the local addresses at which a TCP port accepts connections, with a table of nftables. The
// effect is that of a server which listens only on those addresses. Unlike with such a server, an address need not exist
// yet, and can be added without a restart.
package portfilter

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"golang.org/x/sys/unix"

	"haven/internal/nftrule"
)

// Filter refuses connections to its port, unless they come from this machine, or go to an address in one of its networks.
type Filter struct {
	Port     uint16
	Networks []netip.Prefix
}

// tableOf returns the table of a port. The name leaves the server out, so that its successor on the port replaces the table.
func tableOf(port uint16) *nftables.Table {
	return &nftables.Table{Family: nftables.TableFamilyINet, Name: fmt.Sprint("haven-port-", port)}
}

// Kernel is the packet filter of this network namespace. Its methods need CAP_NET_ADMIN, and may block while another
// program loads its rules.
type Kernel struct{}

// Install puts a filter into force, in one transaction. It changes nothing if the kernel has that filter already.
func (Kernel) Install(f Filter) error {
	conn := new(nftables.Conn)
	table := tableOf(f.Port)
	input := &nftables.Chain{
		Table: table, Name: "input",
		Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookInput, Priority: nftables.ChainPriorityFilter,
	}
	version := fmt.Sprintf("maintained by Haven; version %.8x", sha256.Sum256(fmt.Append(nil, f)))
	if rules, _ := conn.GetRules(table, input); len(rules) > 0 { // the error of a missing table is no news
		if installed, _ := userdata.GetString(rules[0].UserData, userdata.TypeComment); installed == version {
			return nil
		}
	}

	conn.AddTable(table) // so that there is one to delete
	conn.DelTable(table)
	conn.AddTable(table)
	conn.AddChain(input)
	networks := conn.AddChain(&nftables.Chain{Table: table, Name: "networks"})
	for _, rule := range f.networkRules() {
		conn.AddRule(&nftables.Rule{Table: table, Chain: networks, Exprs: rule})
	}
	conn.AddRule(&nftables.Rule{
		Table: table, Chain: input,
		Exprs:    append(nftrule.MatchTCPPort(nftrule.DestinationPort, f.Port), &expr.Verdict{Kind: expr.VerdictGoto, Chain: networks.Name}),
		UserData: userdata.AppendString(nil, userdata.TypeComment, version),
	})
	if err := conn.Flush(); err != nil {
		return fmt.Errorf("create the nftables table inet %s: %w", table.Name, err)
	}
	return nil
}

// Remove deletes the filter of a port, if there is one.
func (Kernel) Remove(port uint16) error {
	conn := new(nftables.Conn)
	table := tableOf(port)
	if _, err := conn.ListTableOfFamily(table.Name, table.Family); err != nil {
		return nil // there is no such table, or no nftables at all
	}
	conn.DelTable(table)
	if err := conn.Flush(); err != nil && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("delete the nftables table inet %s: %w", table.Name, err)
	}
	return nil
}

// networkRules returns the rules for a packet to the port. Accepting it leaves the decision to the other tables.
func (f Filter) networkRules() [][]expr.Any {
	const loopbackIndex = 1
	accept := &expr.Verdict{Kind: expr.VerdictAccept}
	rules := [][]expr.Any{append(nftrule.MatchMeta(expr.MetaKeyIIF, binaryutil.NativeEndian.PutUint32(loopbackIndex)...), accept)}
	for _, network := range f.Networks {
		rules = append(rules, append(matchDestination(network), accept))
	}
	return append(rules, append(nftrule.MatchProtocol(unix.IPPROTO_TCP), &expr.Reject{Type: unix.NFT_REJECT_TCP_RST}))
}

func matchDestination(network netip.Prefix) []expr.Any {
	family, offset := byte(unix.NFPROTO_IPV4), uint32(16) // of the destination address
	if network.Addr().Is6() {
		family, offset = unix.NFPROTO_IPV6, 24
	}
	address := network.Masked().Addr().AsSlice()
	mask := net.CIDRMask(network.Bits(), network.Addr().BitLen())
	return append(nftrule.MatchMeta(expr.MetaKeyNFPROTO, family), nftrule.MatchMasked(expr.PayloadBaseNetworkHeader, offset, mask, address)...)
}
