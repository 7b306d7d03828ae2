package lab

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
)

// Topology describes the nodes and links of a lab.
type Topology struct {
	Nodes []NodeSpec
	// Links are the networks that all nodes share; the client is on the first.
	// None means one link with the default prefixes.
	Links []LinkSpec
	// Dir holds the nodes' directories. Empty: a MemoryDir, removed by Close.
	Dir string
}

// NodeSpec is one host.
type NodeSpec struct {
	Name string
	// Host is the host number in every link's prefix; zero means 11 and up, in
	// order.
	Host int
	// Etc are files put over the host's /etc, by path below it: "hosts",
	// "ha.d/haresources". Scripts (#!) become executable.
	Etc map[string]string
	// EmptyDirs and OverlayDirs are the node's private directories. Those in EmptyDirs start empty;
	// those in OverlayDirs start with symlinks to all of the host's files. Writes
	// survive reboots of the node and never reach the host.
	EmptyDirs, OverlayDirs []string
	// Watchdog gives the node a fake hardware watchdog with this default timeout;
	// see Node.Watchdog. Zero: none.
	Watchdog time.Duration
}

// LinkSpec is one network. Zero prefixes are replaced by 10.77.N.0/24 and
// fd77:N::/64, N counting links from 1.
type LinkSpec struct {
	IPv4 netip.Prefix
	IPv6 netip.Prefix
}

// Links returns n links with the default prefixes.
func Links(n int) []LinkSpec { return make([]LinkSpec, n) }

// ClientHost is the client's host number on the first link.
const ClientHost = 200

// Lab is a running network. Its methods may be called from any goroutine, but
// calls that change the same node or link must not overlap.
type Lab struct {
	dir    string
	remove func() error // removes dir; nil: it is the caller's
	links  []*link
	nodes  []*Node
	client *Client
	power  *Power

	closeOnce sync.Once
	closeErr  error
}

// link is one bridge in a network namespace of its own.
type link struct {
	spec    LinkSpec
	ns      netns.NsHandle
	netlink *netlink.Handle
	bridge  netlink.Link
}

// New builds the network and starts its nodes, which run nothing yet.
func New(topology Topology) (_ *Lab, err error) {
	if err := Available(); err != nil {
		return nil, err
	}
	if len(topology.Links) == 0 {
		topology.Links = Links(1)
	}
	l := &Lab{dir: topology.Dir}
	defer func() {
		if err != nil {
			l.Close()
		}
	}()
	if l.dir == "" {
		l.dir, l.remove, err = MemoryDir()
		if err != nil {
			return nil, err
		}
	}

	for i, spec := range topology.Links {
		if !spec.IPv4.IsValid() {
			spec.IPv4 = netip.MustParsePrefix(fmt.Sprintf("10.77.%d.0/24", i+1))
		}
		if !spec.IPv6.IsValid() {
			spec.IPv6 = netip.MustParsePrefix(fmt.Sprintf("fd77:%d::/64", i+1))
		}
		lk, err := newLink(spec)
		if err != nil {
			return nil, fmt.Errorf("build link %d: %w", i, err)
		}
		l.links = append(l.links, lk)
	}

	l.client, err = newClient(l)
	if err != nil {
		return nil, fmt.Errorf("build client: %w", err)
	}

	for i, spec := range topology.Nodes {
		if spec.Host == 0 {
			spec.Host = 11 + i
		}
		n := &Node{lab: l, spec: spec, dir: filepath.Join(l.dir, spec.Name), resets: make(chan time.Time, 16)}
		if err := os.MkdirAll(n.dir, 0o755); err != nil {
			return nil, err
		}
		l.nodes = append(l.nodes, n)
		if err := n.PowerOn(); err != nil {
			return nil, err
		}
	}

	l.power, err = newPower(l)
	if err != nil {
		return nil, err
	}
	return l, nil
}

// Node returns the named node. It panics for a name that is not in the topology.
func (l *Lab) Node(name string) *Node {
	for _, n := range l.nodes {
		if n.spec.Name == name {
			return n
		}
	}
	panic("lab: no node " + name)
}

// Nodes returns all nodes in the topology's order.
func (l *Lab) Nodes() []*Node { return l.nodes }

// Client returns the host the observers run on.
func (l *Lab) Client() *Client { return l.client }

// Dir is the directory that holds the nodes' directories.
func (l *Lab) Dir() string { return l.dir }

// Address is host number host on link i.
func (l *Lab) Address(i, host int) netip.Addr { return hostAddress(l.links[i].spec.IPv4, host) }

// Address6 is host number host on link i, in IPv6.
func (l *Lab) Address6(i, host int) netip.Addr { return hostAddress(l.links[i].spec.IPv6, host) }

// Prefix is the IPv4 prefix of link i.
func (l *Lab) Prefix(i int) netip.Prefix { return l.links[i].spec.IPv4 }

// Close ends every process of the lab and removes what New made.
func (l *Lab) Close() error {
	l.closeOnce.Do(func() {
		var failures []error
		if l.power != nil {
			l.power.close() // first, so that no node is powered on again
		}
		for _, n := range l.nodes {
			n.PowerCut()
		}
		if l.client != nil {
			l.client.close()
		}
		for _, lk := range l.links {
			lk.netlink.Close()
			lk.ns.Close()
		}
		if l.remove != nil {
			failures = append(failures, l.remove())
		}
		l.closeErr = errors.Join(failures...)
	})
	return l.closeErr
}

func newLink(spec LinkSpec) (*link, error) {
	ns, err := newNetwork()
	if err != nil {
		return nil, err
	}
	h, err := netlink.NewHandleAt(ns)
	if err != nil {
		ns.Close()
		return nil, fmt.Errorf("open netlink: %w", err)
	}

	snooping := false // there is no querier: let the bridge flood multicast
	attributes := netlink.NewLinkAttrs()
	attributes.Name = "switch"
	bridge := &netlink.Bridge{LinkAttrs: attributes, MulticastSnooping: &snooping}
	if err := h.LinkAdd(bridge); err != nil {
		return nil, fmt.Errorf("add bridge: %w", err)
	}
	if err := h.LinkSetUp(bridge); err != nil {
		return nil, fmt.Errorf("set bridge up: %w", err)
	}

	// An unused veth pair ensures that no port gets the same interface index as
	// its peer. The kernel defers link events of such a pair: the carrier returns
	// up to a second late when links change in any other namespace.
	attributes = netlink.NewLinkAttrs()
	attributes.Name = "spare"
	if err := h.LinkAdd(&netlink.Veth{LinkAttrs: attributes, PeerName: "spare-end"}); err != nil {
		return nil, fmt.Errorf("add spare cable: %w", err)
	}
	return &link{spec: spec, ns: ns, netlink: h, bridge: bridge}, nil
}

// plug connects a network namespace to the link: port on the bridge's side,
// name on the host's.
func (lk *link) plug(port string, host netns.NsHandle, name string, mac net.HardwareAddr) error {
	attributes := netlink.NewLinkAttrs()
	attributes.Name = port
	attributes.MasterIndex = lk.bridge.Attrs().Index
	veth := &netlink.Veth{
		LinkAttrs: attributes, PeerName: name,
		PeerHardwareAddr: mac, PeerNamespace: netlink.NsFd(host),
	}
	if err := lk.netlink.LinkAdd(veth); err != nil {
		return fmt.Errorf("add port %s: %w", port, err)
	}
	return lk.setPort(port, true)
}

func (lk *link) setPort(port string, up bool) error {
	dev, err := lk.netlink.LinkByName(port)
	if err != nil {
		return fmt.Errorf("find port %s: %w", port, err)
	}
	set := lk.netlink.LinkSetDown
	if up {
		set = lk.netlink.LinkSetUp
	}
	if err := set(dev); err != nil {
		return fmt.Errorf("set port %s: %w", port, err)
	}
	return nil
}

// setBridged attaches a port to the bridge, or detaches it.
func (lk *link) setBridged(port string, attached bool) error {
	dev, err := lk.netlink.LinkByName(port)
	if err != nil {
		return fmt.Errorf("find port %s: %w", port, err)
	}
	if attached {
		return lk.netlink.LinkSetMaster(dev, lk.bridge)
	}
	return lk.netlink.LinkSetNoMaster(dev)
}

// unplug removes the port, and with it the host's end.
func (lk *link) unplug(port string) {
	if dev, err := lk.netlink.LinkByName(port); err == nil {
		_ = lk.netlink.LinkDel(dev)
	}
}

// hostAddress is host number n of the prefix.
func hostAddress(p netip.Prefix, n int) netip.Addr {
	b := p.Masked().Addr().AsSlice()
	b[len(b)-1] += byte(n)
	b[len(b)-2] += byte(n >> 8)
	a, _ := netip.AddrFromSlice(b)
	return a
}

// InterfaceName is the name of a host's interface on link i: eth0, eth1, …
func InterfaceName(i int) string { return "eth" + strconv.Itoa(i) }
