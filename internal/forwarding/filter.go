package forwarding

import (
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"haven/internal/nftrule"
	"haven/internal/tcp"
)

// maxOwnConnections limits the kernel's memory for one address to about 50 MB.
const maxOwnConnections = 500_000

// filter tells this node's connections to an address from all others, before the firewall sees them. A connection is this
// node's own if it has existed at the beginning, or if its SYN has arrived here. The packets of other connections go to
// the targets instead. In the syntax of nft, with one target:
//
//	chain ingress {
//		ip daddr VIP meta l4proto 253 meta pkttype set other
//		ip saddr VIP meta l4proto 253 meta pkttype set other
//		ip daddr VIP meta pkttype host goto sort
//	}
//	chain sort {
//		tcp flags & syn == syn add @own { ip saddr . tcp sport . tcp dport } accept
//		tcp flags & syn == syn add @overflow { meta l4proto } accept
//		meta l4proto @overflow accept
//		ip saddr . tcp sport . tcp dport != @own goto foreign
//		icmp type destination-unreachable jump copy
//	}
//	chain foreign { jump copy; drop }
//	chain copy { ether saddr set OWN ether daddr set TARGET dup to LINK }
//
// The tables belong to a netlink socket. So they outlast "flush ruleset", but not the process. That needs Linux 5.13.
type filter struct {
	Address
	conn    *nftables.Conn
	tables  []*nftables.Table
	copy    *nftables.Chain
	targets []hardwareAddress
}

// newFilter returns a filter without targets.
func newFilter(a Address) (*filter, error) {
	conn, err := nftables.New(nftables.AsLasting())
	if err != nil {
		return nil, fmt.Errorf("connect to nftables: %w", err)
	}
	f := &filter{Address: a, conn: conn}
	if err := f.install(); err != nil {
		f.close()
		return nil, fmt.Errorf("create a table of nftables (needs Linux 5.13): %w", err)
	}
	return f, nil
}

// install records the SYNs before it lists the connections, and diverts packets only then. So it misses no connection.
func (f *filter) install() error {
	family := familyOf(f.IP)
	table := f.addTable(nftables.TableFamilyNetdev)
	own := &nftables.Set{Table: table, Name: "own", KeyType: keyType(family), Dynamic: true, Size: maxOwnConnections}
	// Once own is full, a new connection would count as foreign. So all connections count as own from then on.
	overflow := &nftables.Set{Table: table, Name: "overflow", KeyType: nftables.TypeInetProto, Dynamic: true, Size: 1}
	for _, set := range []*nftables.Set{own, overflow} {
		if err := f.conn.AddSet(set, nil); err != nil {
			return err
		}
	}
	ingress := f.conn.AddChain(&nftables.Chain{
		Table: table, Name: "ingress", Device: f.Link.Name,
		Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookIngress, Priority: nftables.ChainPriorityFilter,
	})
	sort := f.conn.AddChain(&nftables.Chain{Table: table, Name: "sort"})
	foreign := f.conn.AddChain(&nftables.Chain{Table: table, Name: "foreign"})
	f.copy = f.conn.AddChain(&nftables.Chain{Table: table, Name: "copy"})

	// The kernel's IP layer ignores a packet for another host, but the beacon's socket gets it.
	for _, offset := range []uint32{family.destination, family.source} {
		f.addRule(ingress, matchAddress(f.IP, offset), nftrule.MatchProtocol(beaconProtocol), nftrule.SetMeta(expr.MetaKeyPKTTYPE, unix.PACKET_OTHERHOST))
	}
	f.addRule(ingress, matchAddress(f.IP, family.destination), nftrule.MatchMeta(expr.MetaKeyPKTTYPE, unix.PACKET_HOST), verdict(expr.VerdictGoto, sort))
	f.addRule(sort, matchSYN(), loadConnection(f.IP), addTo(own), verdict(expr.VerdictAccept, nil))
	f.addRule(sort, matchSYN(), nftrule.LoadMeta(expr.MetaKeyL4PROTO), addTo(overflow), verdict(expr.VerdictAccept, nil))
	f.addRule(sort, nftrule.LoadMeta(expr.MetaKeyL4PROTO), matchIn(overflow), verdict(expr.VerdictAccept, nil))
	f.addRule(foreign, verdict(expr.VerdictJump, f.copy))
	f.addRule(foreign, verdict(expr.VerdictDrop, nil))
	if err := f.conn.Flush(); err != nil {
		return err
	}

	if err := f.addExistingConnections(own); err != nil {
		return err
	}
	f.addRule(sort, nftrule.MatchProtocol(unix.IPPROTO_TCP), loadConnection(f.IP), matchNotIn(own), verdict(expr.VerdictGoto, foreign))
	// Each node gets the ICMP errors, and ignores those of the others. Path MTU discovery needs them.
	for _, icmpType := range family.icmpErrors {
		f.addRule(sort, nftrule.MatchProtocol(family.icmp), nftrule.MatchPayload(expr.PayloadBaseTransportHeader, 0, icmpType),
			verdict(expr.VerdictJump, f.copy))
	}
	return f.conn.Flush()
}

func (f *filter) addExistingConnections(own *nftables.Set) error {
	const perMessage = 1000 // a netlink attribute has at most 64 KiB
	existing, err := listConnections(f.IP, tcp.Open|tcp.Closing|tcp.HalfClosed)
	if err != nil {
		return err
	}
	for some := range slices.Chunk(existing, perMessage) {
		var elements []nftables.SetElement
		for _, c := range some {
			elements = append(elements, nftables.SetElement{Key: keyOf(c)})
		}
		if err := f.conn.SetAddElements(own, elements); err != nil {
			return err
		}
		if err := f.conn.Flush(); err != nil {
			return err
		}
	}
	return nil
}

// setTargets chooses the nodes that get the packets of foreign connections.
func (f *filter) setTargets(targets []hardwareAddress) error {
	if slices.Equal(targets, f.targets) {
		return nil
	}
	f.targets = targets
	f.conn.FlushChain(f.copy)
	for _, target := range targets {
		const destination, source = 0, 6
		f.addRule(f.copy,
			nftrule.SetPayload(expr.PayloadBaseLLHeader, source, f.Link.MAC),
			nftrule.SetPayload(expr.PayloadBaseLLHeader, destination, target[:]),
			sendCopy(f.Link.Index))
	}
	return f.conn.Flush()
}

// hideFromARP keeps the node from claiming an IPv4 address that only its local route has. The kernel would answer ARP for
// it, and name it as the sender when it asks for a client. IPv6 does neither.
func (f *filter) hideFromARP() error {
	if f.IP.Is6() {
		return nil
	}
	const (
		outputHook        = 1
		operation, sender = 6, 14 // offsets
		request           = 1
	)
	output := f.conn.AddChain(&nftables.Chain{
		Table: f.addTable(nftables.TableFamilyARP), Name: "output",
		Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookRef(outputHook), Priority: nftables.ChainPriorityFilter,
	})
	isFromAddress := nftrule.MatchPayload(expr.PayloadBaseNetworkHeader, sender, f.IP.AsSlice()...)
	isRequest := nftrule.MatchPayload(expr.PayloadBaseNetworkHeader, operation, binary.BigEndian.AppendUint16(nil, request)...)
	f.addRule(output, isFromAddress, isRequest, nftrule.SetPayload(expr.PayloadBaseNetworkHeader, sender, f.Own.AsSlice()), verdict(expr.VerdictAccept, nil))
	f.addRule(output, isFromAddress, verdict(expr.VerdictDrop, nil))
	if err := f.conn.Flush(); err != nil {
		return fmt.Errorf("create a table of nftables for ARP: %w", err)
	}
	return nil
}

// addTable gives each table a name of its own, because the filters of two roles overlap for a moment.
func (f *filter) addTable(family nftables.TableFamily) *nftables.Table {
	name := "haven-move-" + strings.ToLower(rand.Text()[:8])
	table := f.conn.AddTable(&nftables.Table{Family: family, Name: name, Flags: nftables.TableFlagOwner})
	f.tables = append(f.tables, table)
	return table
}

func (f *filter) addRule(chain *nftables.Chain, parts ...[]expr.Any) {
	f.conn.AddRule(&nftables.Rule{Table: chain.Table, Chain: chain, Exprs: slices.Concat(parts...)})
}

// close accepts nil. The end of the socket would remove the tables too, but takes tens of milliseconds.
func (f *filter) close() {
	if f == nil {
		return
	}
	for _, table := range f.tables {
		f.conn.DelTable(table)
	}
	_ = f.conn.Flush()
	go func() { _ = f.conn.CloseLasting() }()
}
