package director

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"haven/config"
	"haven/internal/network"
)

// FirstInterface returns the interface of this machine that has the node's first address.
func FirstInterface(c *config.Cluster, node string) (string, error) {
	n, _ := c.Node(node)
	if len(n.Addresses) == 0 {
		return "", errors.New("this node has no address in the configuration")
	}
	want, err := netip.ParseAddr(n.Addresses[0])
	if err != nil {
		return "", err
	}
	v, err := network.Current()
	if err != nil {
		return "", err
	}
	if on := v.InterfacesWith(want); len(on) > 0 {
		return on[0].Name, nil
	}
	return "", fmt.Errorf("no interface has this node's first address %s", want)
}

// Present returns a test for whether this machine has an address. An address on lo does not count: a real server has
// the virtual address on lo.
func Present() (func(netip.Addr) bool, error) {
	v, err := network.Current()
	return func(a netip.Addr) bool {
		return slices.ContainsFunc(v.InterfacesWith(a), func(i *network.Interface) bool { return !i.Loopback() })
	}, err
}
