package network

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"github.com/vishvananda/netns"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"haven/internal/rawnetlink"
)

// Change is a change of the node's network.
type Change struct {
	Kind    Kind
	Index   int          // of the interface; 0 for a route without one
	Prefix  netip.Prefix // the address with its prefix length, or the route's destination
	Removed bool
	Own     bool // this view has added or removed the address
}

// Kind says what has changed.
type Kind int

const (
	// Anything may have changed, because events were lost.
	Anything Kind = iota
	// InterfaceChanged means that an interface has come or gone, or that a field of Interface has changed.
	InterfaceChanged
	// AddressChanged means that an address has come or gone, or that a field of Address has changed.
	AddressChanged
	// RouteChanged means that another program has added or removed a connected route or one with Protocol.
	// Other routes are not reported. The kernel also says nothing when it removes IPv4 routes together
	// with their interface or source address.
	RouteChanged
)

// Subscribe calls changed after each change, until cancel is called; one call may still follow. The view
// already shows the change. changed must return at once, and may only use the view's lookups.
func (v *View) Subscribe(changed func(Change)) (cancel func()) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.subscribers = append(slices.Clip(v.subscribers), &changed)
	return func() {
		v.mu.Lock()
		defer v.mu.Unlock()
		v.subscribers = slices.DeleteFunc(slices.Clone(v.subscribers), func(f *func(Change)) bool { return f == &changed })
	}
}

func (v *View) publish(c Change) {
	v.mu.Lock()
	subscribers := v.subscribers
	v.mu.Unlock()
	for _, changed := range subscribers {
		(*changed)(c)
	}
}

// eventQueueSize is the size of the kernel's queue of events, in bytes. The queue holds the events of about 5,000
// addresses, and takes memory only while events wait.
const eventQueueSize = 2 << 20

// openEvents opens the socket that receives events.
//
// This package opens the socket itself, because the subscriptions of package netlink take no filter, so each renewal
// and each route of a routing daemon would wake the process. The subscriptions also deliver through channels, so Sync
// could not tell when it has all events.
func (v *View) openEvents() (err error) {
	v.events, err = rawnetlink.Open(unix.NETLINK_ROUTE, netns.None())
	if err != nil {
		return err
	}
	v.poller, err = v.events.Poller()
	if err != nil {
		return err
	}
	v.events.SetQueueSize(eventQueueSize)
	return v.events.Subscribe(eventFilter(v.changes.Port()), unix.RTNLGRP_LINK,
		unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR, unix.RTNLGRP_IPV4_ROUTE, unix.RTNLGRP_IPV6_ROUTE)
}

// program is classic BPF, which the kernel runs for each event before queuing the event (socket(7), SO_ATTACH_FILTER).
type program = []bpf.Instruction

var (
	keep = program{bpf.RetConstant{Val: 1<<32 - 1}}
	drop = program{bpf.RetConstant{}}
)

// eventFilter drops frequent events that the view does not need: renewals, and the routes of routing daemons.
// own is the port of the socket that renews addresses and changes routes.
func eventFilter(own uint32) program {
	const body = unix.SizeofNlMsghdr
	// BPF loads in network byte order, and netlink writes in the machine's.
	native := binary.NativeEndian
	kind := func(t uint16) uint32 { return uint32(binary.BigEndian.Uint16(native.AppendUint16(nil, t))) }
	ownPort := binary.BigEndian.Uint32(native.AppendUint32(nil, own))
	dropOwn := slices.Concat(load(12, 4), when(bpf.JumpEqual, ownPort, drop)) // nlmsg_pid

	// A renewal adds the address again if it has just vanished, and the view must learn of that. Such an
	// address was updated when it was created (struct ifa_cacheinfo). IPv6 events name no sender, so
	// renewals are known by the flags that Renew sets.
	const renewed = unix.IFA_F_NODAD | unix.IFA_F_DEPRECATED
	address := slices.Concat(
		findAttribute(body+unix.SizeofIfAddrmsg, unix.IFA_CACHEINFO), when(bpf.JumpEqual, 0, keep),
		program{
			bpf.TAX{},
			bpf.LoadIndirect{Off: 12, Size: 4}, // cstamp
			bpf.StoreScratch{Src: bpf.RegA},
			bpf.LoadIndirect{Off: 16, Size: 4}, // tstamp
			bpf.LoadScratch{Dst: bpf.RegX},
			bpf.ALUOpX{Op: bpf.ALUOpSub},
		}, when(bpf.JumpEqual, 0, keep),
		dropOwn,
		load(body, 1), when(bpf.JumpNotEqual, unix.AF_INET6, keep),
		load(body+2, 1), program{bpf.ALUOpConstant{Op: bpf.ALUOpAnd, Val: renewed}}, when(bpf.JumpEqual, renewed, drop),
		keep)

	var connected program
	for _, hop := range []uint32{unix.RTA_GATEWAY, unix.RTA_VIA, unix.RTA_MULTIPATH, rtaNexthopID} {
		connected = slices.Concat(connected, findAttribute(body+unix.SizeofRtMsg, hop), when(bpf.JumpNotEqual, 0, drop))
	}
	dropUnlessAutoconfigured := when(bpf.JumpNotEqual, unix.RTPROT_RA, when(bpf.JumpNotEqual, unix.RTPROT_DHCP, drop))
	route := slices.Concat(
		dropOwn,
		load(body+5, 1), // rtm_protocol
		when(bpf.JumpEqual, Protocol, keep),
		when(bpf.JumpGreaterThan, unix.RTPROT_STATIC, dropUnlessAutoconfigured),
		load(body+7, 1), // rtm_type
		when(bpf.JumpNotEqual, unix.RTN_UNICAST, drop),
		connected, keep)

	return slices.Concat(load(4, 2),
		when(bpf.JumpEqual, kind(unix.RTM_NEWADDR), address),
		when(bpf.JumpNotEqual, kind(unix.RTM_NEWROUTE), when(bpf.JumpNotEqual, kind(unix.RTM_DELROUTE), keep)),
		route)
}

func load(offset uint32, size int) program { return program{bpf.LoadAbsolute{Off: offset, Size: size}} }

// findAttribute loads the offset of an attribute, or 0.
func findAttribute(first, kind uint32) program {
	return program{
		bpf.LoadConstant{Dst: bpf.RegA, Val: first},
		bpf.LoadConstant{Dst: bpf.RegX, Val: kind},
		bpf.LoadExtension{Num: bpf.ExtNetlinkAttr},
	}
}

// when runs then if the loaded value passes the test.
func when(test bpf.JumpTest, value uint32, then program) program {
	return append(program{bpf.JumpIf{Cond: test, Val: value, SkipFalse: uint8(len(then))}}, then...)
}
