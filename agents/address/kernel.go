package address

import (
	"fmt"
	"net/netip"
	"strings"

	"golang.org/x/sys/unix"

	"haven/config"
	"haven/internal/network"
)

// kernel is the node's network, as one operation uses it.
type kernel struct{ *network.View }

// openKernel returns the shared view, refreshed. If only the refresh fails, it returns the stale view
// together with the error.
func openKernel() (kernel, error) {
	v, err := network.Current()
	return kernel{v}, err
}

// find splits the node's addresses with that IP into those that match the definition and others.
// The results must not be modified.
func (k kernel) find(x *address) (ours, others []network.Address) {
	all := k.Find(x.Addr)
	for i, found := range all {
		l := k.Interface(found.Index)
		if l == nil {
			continue
		}
		// An address stays ours if its interface is renamed.
		named := x.Interface != "" && (l.HasName(x.Interface) || l.Index == x.snapshot().ifIndex)
		wrongInterface := x.Interface != "" && !named
		wrongMask := x.Bits >= 0 && found.Bits != x.Bits && found.Bits != x.Addr.BitLen()
		switch {
		case x.isForeignCopy(l):
			ours = append(ours, found)
		case !named && k.isHiddenCopy(x, found, l):
		// The copy is another program's.
		case wrongInterface && config.IsIPv6LinkLocal(x.Addr):
		// The same link-local address on another link is unrelated.
		case wrongInterface || wrongMask:
			others = append(others, found)
		case ours == nil:
			ours = all[i : i+1 : i+1] // avoids an allocation on each renewal
		default:
			ours = append(ours, found)
		}
	}
	return ours, others
}

// describe formats addresses for a message.
func (k kernel) describe(addresses []network.Address) string {
	var parts []string
	for _, x := range addresses {
		parts = append(parts, fmt.Sprintf("%s on %s", netip.PrefixFrom(x.IP, x.Bits), k.interfaceName(x.Index)))
	}
	return strings.Join(parts, " and ")
}

func (k kernel) interfaceName(index int) string {
	if l := k.Interface(index); l != nil {
		return l.Name
	}
	return fmt.Sprintf("interface %d", index)
}

// hostAddress returns the address as Haven adds it to an interface.
func (s Spec) hostAddress(l *network.Interface) network.Address {
	x := network.Address{IP: s.Addr, Bits: s.Addr.BitLen(), Index: l.Index, Broadcast: s.Broadcast}
	if s.Addr.Is6() {
		x.Flags = unix.IFA_F_NOPREFIXROUTE
	}
	if s.Label != "" {
		x.Label = l.Name + ":" + s.Label
	}
	return x
}

func (k kernel) remove(addresses ...network.Address) error {
	for _, x := range addresses {
		if err := k.RemoveAddress(x); err != nil {
			return fmt.Errorf("remove from %s: %w", k.interfaceName(x.Index), err)
		}
	}
	return nil
}
