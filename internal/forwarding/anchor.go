package forwarding

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"runtime"
	"strings"
	"sync"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"haven/internal/network"
)

// A node that drains has a local route to the address, and not the address itself. So neither Haven's monitors nor an
// administrator's scripts take it for the owner, and no routing daemon announces the address.
//
// An IPv4 route has no lifetime, and would draw the clients away after the daemon's death. The route therefore belongs to
// a veth whose other end is in a network namespace that only this process holds. The kernel removes all three together.

// anchor is the interface of a local route.
type anchor struct {
	handle *netlink.Handle
	link   netlink.Link
	route  *netlink.Route // nil: there is none
}

// private is the process's one namespace for the anchors' other ends.
var private struct {
	sync.Mutex
	namespace *netns.NsHandle // nil: not created yet
}

func privateNamespace() (netns.NsHandle, error) {
	private.Lock()
	defer private.Unlock()
	if private.namespace == nil {
		created, err := createNamespace()
		if err != nil {
			return netns.None(), err
		}
		private.namespace = &created
	}
	return *private.namespace, nil
}

func createNamespace() (netns.NsHandle, error) {
	runtime.LockOSThread()
	own, err := netns.Get()
	if err != nil {
		runtime.UnlockOSThread()
		return netns.None(), err
	}
	defer own.Close()
	created, err := netns.New()
	if returnErr := netns.Set(own); returnErr != nil {
		return netns.None(), errors.Join(err, returnErr) // the thread stays locked, and so ends with its goroutine
	}
	runtime.UnlockOSThread()
	return created, err
}

func newAnchor() (*anchor, error) {
	namespace, err := privateNamespace()
	if err != nil {
		return nil, fmt.Errorf("create a network namespace (needs CAP_SYS_ADMIN): %w", err)
	}
	handle, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, err
	}
	name := "haven-" + strings.ToLower(rand.Text()[:8])
	attributes := netlink.NewLinkAttrs()
	attributes.Name = name
	a := &anchor{
		handle: handle,
		link:   &netlink.Veth{LinkAttrs: attributes, PeerName: name, PeerNamespace: netlink.NsFd(namespace), PeerTxQLen: -1},
	}
	if err := handle.LinkAdd(a.link); err != nil {
		handle.Close()
		return nil, fmt.Errorf("create the veth %s: %w", name, err)
	}
	if err := handle.LinkSetUp(a.link); err != nil {
		a.close()
		return nil, fmt.Errorf("set %s up: %w", name, err)
	}
	return a, nil
}

func (a *anchor) addLocalRoute(ip netip.Addr) error {
	const behindTheKernels = 1024 // the metric; the address gets a route of its own if it returns
	route := &netlink.Route{
		Dst:       &net.IPNet{IP: ip.AsSlice(), Mask: net.CIDRMask(ip.BitLen(), ip.BitLen())},
		LinkIndex: a.link.Attrs().Index,
		Table:     unix.RT_TABLE_LOCAL,
		Type:      unix.RTN_LOCAL,
		Scope:     netlink.SCOPE_HOST,
		Protocol:  network.Protocol,
		Priority:  behindTheKernels,
	}
	if err := a.handle.RouteAppend(route); err != nil {
		return fmt.Errorf("add a local route: %w", err)
	}
	a.route = route
	return nil
}

// removeLocalRoute accepts nil.
func (a *anchor) removeLocalRoute() {
	if a != nil && a.route != nil {
		_ = a.handle.RouteDel(a.route) // otherwise the route goes with the interface
	}
}

// close returns at once, although the kernel needs tens of milliseconds for it. It accepts nil.
func (a *anchor) close() {
	if a != nil {
		go func() {
			defer a.handle.Close()
			_ = a.handle.LinkDel(a.link) // fails only if the interface is gone
		}()
	}
}
