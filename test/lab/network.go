package lab

import (
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Cut takes the node's port on link i (from 0) down: no carrier, no traffic.
func (n *Node) Cut(i int) error { return n.setPort(i, false) }

// Join undoes Cut.
func (n *Node) Join(i int) error { return n.setPort(i, true) }

func (n *Node) setPort(i int, up bool) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.isInterfaceRemoved(i) {
		return nil
	}
	return n.lab.links[i].setPort(n.spec.Name, up)
}

// CutUplink drops all traffic of the node on link i but keeps its carrier, as
// when its switch loses the uplink.
func (n *Node) CutUplink(i int) error { return n.lab.links[i].setBridged(n.spec.Name, false) }

// JoinUplink undoes CutUplink.
func (n *Node) JoinUplink(i int) error { return n.lab.links[i].setBridged(n.spec.Name, true) }

// CutPath silently drops everything this node sends to the other's addresses on
// link i. The other direction is not touched.
func (n *Node) CutPath(to *Node, i int) error {
	return n.changeNeighbours(to, i, (*netlink.Handle).NeighSet)
}

// JoinPath undoes CutPath.
func (n *Node) JoinPath(to *Node, i int) error {
	return n.changeNeighbours(to, i, func(h *netlink.Handle, entry *netlink.Neigh) error {
		err := h.NeighDel(entry)
		if errors.Is(err, unix.ENOENT) { // a reboot has removed it
			return nil
		}
		return err
	})
}

func (n *Node) changeNeighbours(to *Node, i int, change func(*netlink.Handle, *netlink.Neigh) error) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.netlink == nil {
		return fmt.Errorf("node %s is off", n.spec.Name)
	}
	if n.isInterfaceRemoved(i) {
		return nil
	}
	dev, err := n.netlink.LinkByName(n.interfaceNames[i])
	if err != nil {
		return err

	}
	for _, a := range []netip.Addr{to.Address(i), to.Address6(i)} {
		entry := &netlink.Neigh{
			LinkIndex: dev.Attrs().Index, State: netlink.NUD_PERMANENT, IP: a.AsSlice(),
			HardwareAddr: net.HardwareAddr{0x02, 0x77, 0xde, 0xad, byte(i), byte(to.spec.Host)},
		}
		if err := change(n.netlink, entry); err != nil {
			return fmt.Errorf("change neighbour entry of %s for %s: %w", n.spec.Name, a, err)
		}
	}
	return nil
}

// StopNetwork takes the interface on link i down and removes all its addresses,
// as a restart of the network service does.
func (n *Node) StopNetwork(i int) error {
	return n.changeInterface(i, func(l netlink.Link) error {
		if err := n.netlink.LinkSetDown(l); err != nil {
			return err
		}
		all, err := n.netlink.AddrList(l, netlink.FAMILY_ALL)
		for _, a := range all {
			if err := n.netlink.AddrDel(l, &a); err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) {
				return err
			}
		}
		return err
	})
}

// StartNetwork undoes StopNetwork. It restores only the node's own addresses.
func (n *Node) StartNetwork(i int) error {
	return n.changeInterface(i, func(l netlink.Link) error { return n.configureInterface(i) })
}

// changeInterface changes an interface of a node that is on, unless it is removed.
func (n *Node) changeInterface(i int, change func(netlink.Link) error) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.netlink == nil || n.isInterfaceRemoved(i) {
		return nil
	}
	l, err := n.netlink.LinkByName(n.interfaceNames[i])
	if err == nil {
		err = change(l)
	}
	if err != nil {
		return fmt.Errorf("network %d of %s: %w", i, n.spec.Name, err)
	}
	return nil
}

// Addresses lists the addresses the node's kernel has, its own included,
// loopback and link-local ones left out.
func (n *Node) Addresses() ([]netlink.Addr, error) {
	n.mu.Lock()
	h := n.netlink
	n.mu.Unlock()
	if h == nil {
		return nil, nil
	}
	all, err := h.AddrList(nil, netlink.FAMILY_ALL)
	for range 10 {
		// Addresses changed while they were listed: some may be missing.
		if !errors.Is(err, netlink.ErrDumpInterrupted) {
			break
		}
		all, err = h.AddrList(nil, netlink.FAMILY_ALL)
	}
	if err != nil {
		return nil, fmt.Errorf("list addresses of %s: %w", n.spec.Name, err)
	}
	var list []netlink.Addr
	for _, a := range all {
		if !a.IP.IsLoopback() && !a.IP.IsLinkLocalUnicast() {
			list = append(list, a)
		}
	}
	return list, nil
}

// HasAddress reports whether the node's kernel has the address. A node that is
// off has none.
func (n *Node) HasAddress(address netip.Addr) bool {
	list, err := n.Addresses()
	if err != nil {
		return false
	}
	for _, a := range list {
		if got, ok := netip.AddrFromSlice(a.IP); ok && got.Unmap() == address {
			return true
		}
	}
	return false
}

// AddAddress puts an address on the node's interface on link i.
func (n *Node) AddAddress(i int, p netip.Prefix) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.netlink == nil {
		return fmt.Errorf("node %s is off", n.spec.Name)
	}
	return addAddress(n.netlink, n.interfaceNames[i], p)
}

// RemoveAddress takes an address away, as a careless administrator does.
func (n *Node) RemoveAddress(address netip.Addr) error {
	list, err := n.Addresses()
	if err != nil {
		return err
	}
	for _, a := range list {
		if got, ok := netip.AddrFromSlice(a.IP); ok && got.Unmap() == address {
			dev, err := n.netlink.LinkByIndex(a.LinkIndex)
			if err != nil {
				return err
			}
			return n.netlink.AddrDel(dev, &netlink.Addr{IPNet: a.IPNet, Label: a.Label})
		}
	}
	return fmt.Errorf("node %s does not have %s", n.spec.Name, address)
}

func setLinkUp(h *netlink.Handle, name string) error {
	dev, err := h.LinkByName(name)
	if err != nil {
		return fmt.Errorf("find interface %s: %w", name, err)
	}
	if err := h.LinkSetUp(dev); err != nil {
		return fmt.Errorf("set interface %s up: %w", name, err)
	}
	return nil
}

func addAddress(h *netlink.Handle, name string, p netip.Prefix) error {
	dev, err := h.LinkByName(name)
	if err != nil {
		return fmt.Errorf("find interface %s: %w", name, err)
	}
	address := &netlink.Addr{IPNet: &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}}
	if p.Addr().Is6() {
		address.Flags = unix.IFA_F_NODAD
	}
	if err := h.AddrAdd(dev, address); err != nil {
		return fmt.Errorf("add %s to %s: %w", p, name, err)
	}
	return nil
}
