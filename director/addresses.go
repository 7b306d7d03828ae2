package director

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"

	"haven/config"
)

// FirstInterface is the interface of this machine that has the node's first address.
func FirstInterface(c *config.Cluster, node string) (string, error) {
	n, _ := c.Node(node)
	if len(n.Addresses) == 0 {
		return "", errors.New("this node has no address in the configuration")
	}
	want, err := netip.ParseAddr(n.Addresses[0])
	if err != nil {
		return "", err
	}
	// Called every second if connections are synchronised, so list all interfaces
	// at once.
	addresses, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil {
		return "", fmt.Errorf("list the addresses: %w", err)
	}
	for _, a := range addresses {
		if got, ok := netip.AddrFromSlice(a.IP); ok && got.Unmap() == want {
			l, err := netlink.LinkByIndex(a.LinkIndex)
			if err != nil {
				return "", fmt.Errorf("find the interface of %s: %w", want, err)
			}
			return l.Attrs().Name, nil
		}
	}
	return "", fmt.Errorf("no interface has this node's first address %s", want)
}

// Present returns this machine's addresses, except those on lo.
func Present() (map[netip.Addr]bool, error) {
	all, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil {
		return nil, fmt.Errorf("list the addresses: %w", err)
	}
	return reachable(all), nil
}

// loopback is the index of lo, in every network namespace.
const loopback = 1

// reachable filters out the addresses on lo, where a real server has the
// virtual one. The scope does not tell them apart: it is global for IPv6, and
// with ifconfig lo:0.
func reachable(all []netlink.Addr) map[netip.Addr]bool {
	found := make(map[netip.Addr]bool, len(all))
	for _, a := range all {
		if got, ok := netip.AddrFromSlice(a.IP); ok && a.LinkIndex != loopback {
			found[got.Unmap()] = true
		}
	}
	return found
}
