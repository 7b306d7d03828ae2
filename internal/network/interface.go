package network

import (
	"bytes"
	"maps"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"haven/internal/rawnetlink"
)

// Interface is a network interface at one moment. It must not be modified. The index identifies the interface: a
// renamed interface keeps its index, and one that is made again usually gets another.
type Interface struct {
	Index    int
	Name     string
	AltNames []string
	MAC      net.HardwareAddr // empty if the interface has none
	MTU      int
	Flags    uint32 // IFF_UP and the others of netdevice(7)
}

// Up reports whether the interface is administratively up.
func (i *Interface) Up() bool { return i.Flags&unix.IFF_UP != 0 }

// Running reports whether the interface is up and has a carrier.
func (i *Interface) Running() bool { return i.Flags&unix.IFF_RUNNING != 0 }

// Problem says why the interface cannot carry traffic, or returns "". i is nil for one that has been removed.
func (i *Interface) Problem() string {
	switch {
	case i == nil:
		return "its interface has just been removed"
	case !i.Up():
		return "interface " + i.Name + " is down"
	case !i.Running():
		return "interface " + i.Name + " has no carrier"
	}
	return ""
}

// Loopback reports whether the interface is lo.
func (i *Interface) Loopback() bool { return i.Flags&unix.IFF_LOOPBACK != 0 }

// HasName reports whether that is the interface's name, or one of its alternative names.
func (i *Interface) HasName(name string) bool {
	return i.Name == name || slices.Contains(i.AltNames, name)
}

// Interface returns the interface with that index, or nil.
func (v *View) Interface(index int) *Interface {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.interfaces[index]
}

// Settled is like Interface, but first asks the kernel about an interface that is up without a carrier. The kernel
// takes up to a second to put a new carrier to use and report it. From Linux 6.8 on, the query ends that delay.
func (v *View) Settled(index int) *Interface {
	if i := v.Interface(index); i == nil || !i.Up() || i.Running() {
		return i
	}
	return v.queryInterface(index)
}

// Unchanged reports whether the interface has stayed as it was when i was looked up, not even going down and up again.
// It waits for a change that the kernel has begun. So an answer that the kernel gave in between was about this state.
func (v *View) Unchanged(i *Interface) bool { return v.queryInterface(i.Index) == i }

// queryInterface asks the kernel about an interface, and returns the interface's state after all events up to that
// moment.
func (v *View) queryInterface(index int) *Interface {
	// Any change arrives as an event, even if the query fails.
	_ = v.library.do(func(h *netlink.Handle) error {
		_, err := h.LinkByIndex(index)
		return err
	})
	_ = v.Sync()
	return v.Interface(index)
}

// InterfaceByName returns the interface with that name or alternative name, or nil.
func (v *View) InterfaceByName(name string) *Interface {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.names[name]
}

// InterfacesWith returns the interfaces that have the IP, including lo.
func (v *View) InterfacesWith(ip netip.Addr) (found []*Interface) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, a := range v.addresses[ip.Unmap().WithZone("")] {
		if i := v.interfaces[a.Index]; i != nil && !slices.Contains(found, i) {
			found = append(found, i)
		}
	}
	return found
}

// Interfaces returns all interfaces, ordered by index.
func (v *View) Interfaces() []*Interface {
	v.mu.Lock()
	defer v.mu.Unlock()
	return slices.SortedFunc(maps.Values(v.interfaces), func(a, b *Interface) int { return a.Index - b.Index })
}

func (i *Interface) allNames() []string { return append([]string{i.Name}, i.AltNames...) }

func (i *Interface) equal(o *Interface) bool {
	sameNames := i.Name == o.Name && slices.Equal(i.AltNames, o.AltNames)
	sameLink := i.Flags == o.Flags && i.MTU == o.MTU && bytes.Equal(i.MAC, o.MAC)
	return sameNames && sameLink
}

// parseInterface reads a struct ifinfomsg. It returns nil for the messages of bridges and of wireless
// drivers, which have the same type: a port that leaves its bridge is not a removed interface.
func parseInterface(b []byte) *Interface {
	if len(b) < unix.SizeofIfInfomsg || b[0] != unix.AF_UNSPEC {
		return nil
	}
	attributes, err := rawnetlink.Attributes(b[unix.SizeofIfInfomsg:])
	if _, wireless := attributes[unix.IFLA_WIRELESS]; wireless || err != nil {
		return nil
	}
	link, err := netlink.LinkDeserialize(nil, b)
	if err != nil {
		return nil
	}
	a := link.Attrs()
	return &Interface{
		Index: a.Index, Name: a.Name, AltNames: a.AltNames, MTU: a.MTU, Flags: a.RawFlags,
		MAC: bytes.Clone(a.HardwareAddr), // b is reused
	}
}
