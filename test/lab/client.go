package lab

import (
	"fmt"
	"net"
	"net/netip"
	"os"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
)

// Client is the host that observes a lab. It is on the first link.
type Client struct {
	lab     *Lab
	ns      netns.NsHandle
	netlink *netlink.Handle
	device  netlink.Link
	mac     net.HardwareAddr
	address netip.Addr
}

func newClient(l *Lab) (*Client, error) {
	ns, err := newNetwork()
	if err != nil {
		return nil, err
	}
	c := &Client{
		lab:     l,
		ns:      ns,
		mac:     net.HardwareAddr{0x02, 0x77, 0, 0, 0, ClientHost},
		address: l.Address(0, ClientHost),
	}
	c.netlink, err = netlink.NewHandleAt(ns)
	if err != nil {
		return nil, err
	}
	if err := setLinkUp(c.netlink, "lo"); err != nil {
		return nil, err
	}

	name := InterfaceName(0)
	if err := l.links[0].plug("client", ns, name, c.mac); err != nil {
		return nil, err
	}
	if err := setLinkUp(c.netlink, name); err != nil {
		return nil, err
	}
	for _, p := range []netip.Prefix{
		netip.PrefixFrom(c.address, l.links[0].spec.IPv4.Bits()),
		netip.PrefixFrom(l.Address6(0, ClientHost), l.links[0].spec.IPv6.Bits()),
	} {
		if err := addAddress(c.netlink, name, p); err != nil {
			return nil, err
		}
	}
	c.device, err = c.netlink.LinkByName(name)
	return c, err
}

// Namespace is a path to the client's network namespace, for
// `nsenter --net=PATH`.
func (c *Client) Namespace() string { return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), int(c.ns)) }

// Do runs f on a thread in the client's network. Sockets that f opens on its
// own goroutine stay there.
func (c *Client) Do(f func() error) error { return inNetwork(c.ns, f) }

func (c *Client) close() {
	c.netlink.Close()
	c.ns.Close()
}
