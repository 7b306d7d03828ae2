package address

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"haven/agents"
	"haven/config"
	"haven/internal/network"
)

// armBuffers holds the slices that Arm reuses, so that it does not allocate.
type armBuffers struct {
	sync.Mutex
	results   []agents.Armed
	addresses []network.Address
	owners    []int // for each of addresses, the position of its resource
	toRepair  []int // positions of the resources that may need a repair
}

// Arm renews the lifetimes of the addresses. Renewal is time-critical, so Arm first renews all addresses together;
// repairs follow.
func (a *Agent) Arm(_ context.Context, resources []config.Resource, lifetime agents.Lifetime, recheck bool) []agents.Armed {
	buf := &a.armBuffers
	buf.Lock()
	defer buf.Unlock()
	buf.results = append(buf.results[:0], make([]agents.Armed, len(resources))...)
	buf.addresses = buf.addresses[:0]
	buf.owners = buf.owners[:0]
	buf.toRepair = buf.toRepair[:0]

	k, viewErr := openKernel() // a stale view is good enough for renewals, but not for repairs
	for i := range resources {
		x, err := a.definitions.parse(&resources[i])
		if err != nil || k.View == nil {
			buf.results[i].Err = errors.Join(err, viewErr)
			continue
		}
		ours, _ := k.find(x)
		for _, found := range ours {
			buf.addresses = append(buf.addresses, found)
			buf.owners = append(buf.owners, i)
		}
		if len(ours) == 0 || recheck {
			buf.toRepair = append(buf.toRepair, i)
		}
	}

	fail := func(i int, err error) {
		x, _ := a.definitions.parse(&resources[i])
		buf.results[i].Err = fmt.Errorf("hold address %s: %w", x.Spec, err)
	}
	if len(buf.addresses) > 0 {
		k.Renew(buf.addresses, lifetime, func(i int, err error) {
			fail(buf.owners[i], fmt.Errorf("renew the lifetime: %w", err))
		})
	}

	for _, i := range buf.toRepair {
		if viewErr != nil {
			fail(i, viewErr)
			continue
		}
		x, _ := a.definitions.parse(&resources[i])
		before, _ := k.find(x)
		fixed, err := k.ensure(x, lifetime)
		buf.results[i].Fixed = fixed
		buf.results[i].Restored = len(before) == 0
		if err != nil {
			fail(i, err)
		}
	}
	return buf.results
}

// IsRemoved implements agents.Removable.
func (a *Agent) IsRemoved(r config.Resource) bool {
	k, err := openKernel()
	if err != nil {
		return false
	}
	x, err := a.definitions.parse(&r)
	if err != nil {
		return false
	}
	ours, _ := k.find(x)
	return len(ours) == 0
}

// ensure ensures that the address is on the right interface, with a route to its subnet. An address that has to be
// added gets the given lifetime. The result describes the problem that was fixed, if any.
func (k kernel) ensure(x *address, lifetime agents.Lifetime) (fixed string, err error) {
	all, others := k.find(x)
	if len(all) == 0 && len(others) > 0 {
		return "", fmt.Errorf("this node has %s instead", k.describe(others))
	}
	ours := k.withoutForeignCopies(x, all)
	onlyCopies := len(ours) == 0 && len(all) > 0
	copyRemoved := x.trackForeignCopies(len(ours) < len(all))
	if onlyCopies && x.snapshot().ifIndex == 0 && isPermanent(lifetime) {
		return "", nil
	}

	fixed, err = k.ensurePlacement(x, ours, lifetime)
	switch {
	case onlyCopies && errors.As(err, new(interfaceError)):
		return "", nil // keep using the foreign copy
	case onlyCopies && fixed != "":
		fixed = "it was only on " + k.interfaceName(all[0].Index)
	case copyRemoved && fixed == "":
		fixed = "its duplicate on another interface was removed"
	}
	return fixed, err
}

// ensurePlacement does the work of ensure for the instances of the address that are not foreign copies.
func (k kernel) ensurePlacement(x *address, ours []network.Address, lifetime agents.Lifetime) (fixed string, err error) {
	k.adopt(x, ours)
	before := x.snapshot().placement
	p, err := k.place(x)
	if len(ours) > 0 && errors.As(err, new(interfaceError)) {
		return "", nil // the interface is down or renamed, and keeps its addresses
	}
	if err != nil {
		return "", err
	}

	localRouteMissing, err := k.isLocalRouteMissing(x, ours)
	if err != nil {
		return "", err
	}
	if localRouteMissing { // the kernel creates the local route only when the address is added
		if err := k.remove(ours...); err != nil {
			return "", err
		}
		ours = nil
	}

	if !slices.ContainsFunc(ours, func(y network.Address) bool { return y.Index == p.link.Index }) {
		if err := k.AddAddress(x.hostAddress(p.link), lifetime); err != nil {
			return "", fmt.Errorf("add to %s: %w", p.link.Name, err)
		}
		x.update(func(m *addressState) { m.hasLocalRoute = true })
		fixed = "it had been removed"
		if localRouteMissing {
			fixed = noLocalRoute
		} else if len(ours) > 0 {
			fixed = "its subnet has moved to interface " + p.link.Name
		}
		if err := k.remove(ours...); err != nil { // after adding, to avoid a gap
			return fixed, err
		}
	} else if before.link != nil && !bytes.Equal(before.link.MAC, p.link.MAC) {
		fixed = fmt.Sprintf("the MAC address of interface %s has changed", p.link.Name)
	}
	x.update(func(m *addressState) { m.ifIndex = p.link.Index })

	added, err := k.syncRoute(x, p)
	if err != nil && len(ours) == 0 {
		return "", errors.Join(err, k.remove(x.hostAddress(p.link))) // the address is useless without its route
	}
	if added && fixed == "" {
		fixed = "the route to its subnet was missing"
	}
	return fixed, err
}

// withdraw removes the address and its route. ours lists its instances.
func (k kernel) withdraw(x *address, ours []network.Address) (err error) {
	k.adopt(x, k.withoutForeignCopies(x, ours))
	if l := k.Interface(x.snapshot().ifIndex); l != nil && len(ours) == 0 {
		// If a renewal has just brought an IPv6 address back, the kernel has not reported that yet.
		ours = []network.Address{x.hostAddress(l)}
	}
	if x.Addr.Is4() {
		// The route goes first, because the kernel would otherwise search all its routes for it.
		err = k.releaseRoute(x)
	}
	if err := k.remove(ours...); err != nil {
		return err
	}
	x.update(func(m *addressState) {
		m.ifIndex = 0
		m.loopbackCopy = false
		m.hadForeignCopy = false
	})
	if err != nil {
		return err
	}
	return k.releaseRoute(x)
}
