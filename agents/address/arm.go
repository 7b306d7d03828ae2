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

// renewal holds the slices that Arm reuses, so that it does not allocate.
type renewal struct {
	sync.Mutex
	results   []agents.Armed
	addresses []network.Address
	owners    []int // for each of addresses, the position of its resource
	doubtful  []int // positions of the resources that may need a repair
}

// Arm renews the lifetimes of the addresses. That is time-critical, so it comes first and for all
// of them together; repairs follow.
func (a *Agent) Arm(_ context.Context, resources []config.Resource, lifetime agents.Lifetime, recheck bool) []agents.Armed {
	n := &a.renewal
	n.Lock()
	defer n.Unlock()
	n.results = append(n.results[:0], make([]agents.Armed, len(resources))...)
	n.addresses = n.addresses[:0]
	n.owners = n.owners[:0]
	n.doubtful = n.doubtful[:0]

	k, stale := openKernel() // a stale view is good enough for renewals, but not for repairs
	for i := range resources {
		x, err := a.definitions.parse(&resources[i])
		if err != nil || k.View == nil {
			n.results[i].Err = errors.Join(err, stale)
			continue
		}
		ours, _ := k.find(x)
		for _, found := range ours {
			n.addresses = append(n.addresses, found)
			n.owners = append(n.owners, i)
		}
		if len(ours) == 0 || recheck {
			n.doubtful = append(n.doubtful, i)
		}
	}

	fail := func(i int, err error) {
		x, _ := a.definitions.parse(&resources[i])
		n.results[i].Err = fmt.Errorf("hold address %s: %w", x.Spec, err)
	}
	if len(n.addresses) > 0 {
		k.Renew(n.addresses, lifetime, func(i int, err error) {
			fail(n.owners[i], fmt.Errorf("renew the lifetime: %w", err))
		})
	}

	for _, i := range n.doubtful {
		if stale != nil {
			fail(i, stale)
			continue
		}
		x, _ := a.definitions.parse(&resources[i])
		before, _ := k.find(x)
		fixed, err := k.ensure(x, lifetime)
		n.results[i].Fixed = fixed
		n.results[i].Restored = len(before) == 0
		if err != nil {
			fail(i, err)
		}
	}
	return n.results
}

// ensure ensures that the address is on the right interface, with a route to its subnet. If it has to
// add the address, it uses this lifetime. It returns the problem it had to fix, if any.
func (k kernel) ensure(x *address, lifetime agents.Lifetime) (fixed string, err error) {
	all, others := k.find(x)
	if len(all) == 0 && len(others) > 0 {
		return "", fmt.Errorf("this node has %s instead", k.describe(others))
	}
	ours := k.inPlace(x, all)
	onlyCopies := len(ours) == 0 && len(all) > 0
	gone := x.followCopies(len(ours) < len(all))
	if onlyCopies && x.recall().on == 0 && forever(lifetime) {
		return "", nil
	}

	fixed, err = k.putInPlace(x, ours, lifetime)
	switch {
	case onlyCopies && errors.As(err, new(interfaceError)):
		return "", nil // keep using the foreign copy
	case onlyCopies && fixed != "":
		fixed = "it was only on " + k.name(all[0].Index)
	case gone && fixed == "":
		fixed = "its copy on another interface has gone"
	}
	return fixed, err
}

// putInPlace does the work of ensure for the instances of the address that are not foreign copies.
func (k kernel) putInPlace(x *address, ours []network.Address, lifetime agents.Lifetime) (fixed string, err error) {
	k.adopt(x, ours)
	before := x.recall().at
	p, err := k.place(x)
	if len(ours) > 0 && errors.As(err, new(interfaceError)) {
		return "", nil // the interface is down or renamed, and keeps its addresses
	}
	if err != nil {
		return "", err
	}

	lacks, err := k.lacksLocalRoute(x, ours)
	if err != nil {
		return "", err
	}
	if lacks { // the kernel creates the local route only when the address is added
		if err := k.remove(ours...); err != nil {
			return "", err
		}
		ours = nil
	}

	if !slices.ContainsFunc(ours, func(y network.Address) bool { return y.Index == p.link.Index }) {
		if err := k.AddAddress(x.host(p.link), lifetime); err != nil {
			return "", fmt.Errorf("add to %s: %w", p.link.Name, err)
		}
		x.remember(func(m *memory) { m.receives = true })
		fixed = "it had been removed"
		if lacks {
			fixed = noLocalRoute
		} else if len(ours) > 0 {
			fixed = "its subnet has moved to interface " + p.link.Name
		}
		if err := k.remove(ours...); err != nil { // after adding, to avoid a gap
			return fixed, err
		}
	} else if before.link != nil && !bytes.Equal(before.link.MAC, p.link.MAC) {
		fixed = fmt.Sprintf("interface %s has another hardware address", p.link.Name)
	}
	x.remember(func(m *memory) { m.on = p.link.Index })

	added, err := k.syncRoute(x, p)
	if err != nil && len(ours) == 0 {
		return "", errors.Join(err, k.remove(x.host(p.link))) // the address is useless without its route
	}
	if added && fixed == "" {
		fixed = "the route to its subnet was missing"
	}
	return fixed, err
}

// withdraw removes the address and its route. ours lists its instances.
func (k kernel) withdraw(x *address, ours []network.Address) (err error) {
	k.adopt(x, k.inPlace(x, ours))
	if l := k.Interface(x.recall().on); l != nil && len(ours) == 0 {
		// If a renewal has just brought an IPv6 address back, the kernel has not reported that yet.
		ours = []network.Address{x.host(l)}
	}
	if x.Addr.Is4() {
		err = k.releaseRoute(x) // first, or the kernel searches all its routes for this one
	}
	if err := k.remove(ours...); err != nil {
		return err
	}
	x.remember(func(m *memory) {
		m.on = 0
		m.parked = false
		m.copied = false
	})
	if err != nil {
		return err
	}
	return k.releaseRoute(x)
}
