// Package realserver makes a machine a real server of a director that forwards by direct routing: it gives the machine
// the virtual address on its loopback interface and keeps the kernel from announcing that address by ARP.
//
// The address on lo lets the kernel take packets that the director passes on with their destination unchanged. Linux
// would answer ARP for that address on every interface, and the real server would draw the clients' packets away from
// the director; arp_ignore = 1 makes an interface answer only for its own addresses. arp_announce = 2 keeps the address
// out of the ARP requests that the machine sends while it answers a client. The kernel uses the larger of the values of
// "all" and of the interface, so that raising "all" is enough; "lo" is raised too, for administrators who check that
// interface. IPv6 needs neither setting: its neighbour discovery answers only for addresses of the interface that was
// asked.
//
// While the machine is the director itself the address is taken off lo and
// put on an interface by package agents/address. Both settings stay as they
// are meanwhile: an interface keeps answering for its own addresses, and
// Haven sends gratuitous ARP itself.
package realserver

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"haven/config"
	"haven/internal/network"
)

// Host manages lo in the network namespace of the
// process. Its changes are recorded in Dir until the next boot, so that
// another process can undo them. Its methods are safe for concurrent use,
// also by several processes: each waits at most three seconds for the others.
type Host struct {
	Dir string
}

// Suspend takes the addresses off lo, whoever has added them, while this machine is the director. Only the same owner
// can put them back.
func (h *Host) Suspend(owner string, addrs ...netip.Addr) (changed []string, err error) {
	changed, err = h.transact(func(c *transaction) error {
		for _, a := range addrs {
			x, err := c.claim(a)
			if err != nil {
				return err
			}
			if x.SuspendedBy != "" && x.SuspendedBy != owner {
				return fmt.Errorf("%s has already removed %s from lo: two resources manage the same address",
					x.SuspendedBy, a)
			}
			x.add(owner)
			x.SuspendedBy = owner
		}
		return c.commit()
	})
	return changed, wrap(err, "remove %s from lo", joinAddresses(addrs))
}

// Release drops an owner's claims. An address without owners is removed from lo, unless the address was on lo before
// the first claim. The ARP settings are restored with the last IPv4 address.
func (h *Host) Release(owner string) (changed []string, err error) {
	if exists, err := h.file().Exists(); !exists && err == nil {
		return nil, nil // there are no claims
	}
	changed, err = h.transact(func(c *transaction) error {
		for _, x := range c.state.Addresses {
			x.release(owner)
		}
		return c.commit()
	})
	return changed, wrap(err, "release the addresses of %s on lo", owner)
}

// Set has the owner claim exactly these addresses, and adds them to lo until Release. An address that another owner
// has suspended is added when that owner puts it back. Set returns a description of each change.
//
// No address is added while the kernel would answer ARP for it.
func (h *Host) Set(owner string, addrs ...netip.Addr) (changed []string, err error) {
	changed, err = h.transact(func(c *transaction) error {
		for a, x := range c.state.Addresses {
			if !slices.Contains(addrs, a) {
				x.release(owner)
			}
		}
		for _, a := range addrs {
			x, err := c.claim(a)
			if err != nil {
				return err
			}
			x.add(owner)
		}
		return c.commit()
	})
	return changed, wrap(err, "keep %s on lo", joinAddresses(addrs))
}

// Suspended returns the addresses that owner has suspended, sorted. It changes
// nothing.
func (h *Host) Suspended(owner string) (addrs []netip.Addr, err error) {
	s, err := h.load() // not locked: the file is replaced as a whole
	if err != nil {
		return nil, err
	}
	for _, a := range sorted(s.Addresses) {
		if s.Addresses[a].SuspendedBy == owner {
			addrs = append(addrs, a)
		}
	}
	return addrs, nil
}

// Interfaces returns the names of the interfaces that have the address, including lo, sorted.
func Interfaces(a netip.Addr) (names []string, err error) {
	v, err := network.Current()
	if err != nil {
		return nil, fmt.Errorf("look for %s: %w", a, err)
	}
	for _, i := range v.InterfacesWith(a) {
		names = append(names, i.Name)
	}
	slices.Sort(names)
	return names, nil
}

// OnLoopback reports whether lo has the address now.
func OnLoopback(a netip.Addr) (bool, error) {
	names, err := Interfaces(a)
	return slices.Contains(names, loopback), err
}

// transaction is the context of one call of Host.
type transaction struct {
	host      *Host
	state     *state
	kernel    kernel
	kernelErr error // why the kernel cannot be changed; the request is still recorded
	messages  []string
}

// transact opens the state and the kernel for one call. It returns the changes made, also with an error.
func (h *Host) transact(f func(*transaction) error) ([]string, error) {
	unlock, err := h.lock()
	if err != nil {
		return nil, err
	}
	defer unlock()
	c := &transaction{host: h}
	c.state, err = h.load()
	if err != nil {
		return nil, err
	}
	c.kernel, c.kernelErr = openKernel()
	err = f(c)
	return c.messages, err
}

func (c *transaction) report(format string, a ...any) {
	c.messages = append(c.messages, fmt.Sprintf(format, a...))
}

// claim returns the claim for an address, creating it if necessary.
func (c *transaction) claim(a netip.Addr) (*claim, error) {
	if err := config.CheckLoopbackAddress(a); err != nil {
		return nil, err
	}
	x := c.state.Addresses[a]
	if x == nil {
		x = &claim{Found: len(c.kernel.onLoopback(a)) > 0}
		c.state.Addresses[a] = x
	}
	return x, nil
}

// commit makes the kernel match the state. The state is saved first, so that
// the changes can be undone after a crash.
func (c *transaction) commit() error {
	var gone []netip.Addr
	// The ARP settings are raised for addresses on lo. The settings stay raised while an address is suspended: the
	// address will come back, and the settings do not harm a director.
	var suppressARP, keepSettings bool
	for a, x := range c.state.Addresses {
		if len(x.Owners) == 0 {
			gone = append(gone, a)
			continue
		}
		keepSettings = keepSettings || a.Is4()
		suppressARP = suppressARP || a.Is4() && x.SuspendedBy == ""
	}
	if err := c.prepare(suppressARP); err != nil {
		return err
	}
	for _, a := range sorted(c.state.Addresses) {
		x := c.state.Addresses[a]
		wanted := x.SuspendedBy == "" && (len(x.Owners) > 0 || x.Found)
		if err := c.syncAddress(a, wanted); err != nil {
			return err
		}
	}
	for _, a := range gone {
		delete(c.state.Addresses, a)
	}
	if !keepSettings {
		if err := c.restore(); err != nil {
			return err
		}
	}
	return c.host.save(c.state)
}

// prepare saves the state and then, if suppressARP is set, raises the ARP settings.
func (c *transaction) prepare(suppressARP bool) error {
	var tooLow []setting
	kernelErr := c.kernelErr
	if suppressARP && kernelErr == nil {
		tooLow, kernelErr = settingsToRaise()
		for _, s := range tooLow {
			if _, known := c.state.Settings[s.name]; !known {
				c.state.Settings[s.name] = s.value
			}
		}
	}
	if err := c.host.save(c.state); err != nil {
		return err
	}
	if kernelErr != nil {
		return kernelErr
	}
	for _, s := range tooLow {
		if err := s.write(s.minimum); err != nil {
			return err
		}
		c.report("%s: %d, was %d", s.sysctl(), s.minimum, s.value)
	}
	return nil
}

// syncAddress puts one address on lo or takes it away.
func (c *transaction) syncAddress(a netip.Addr, wanted bool) error {
	there := c.kernel.onLoopback(a)
	switch {
	case wanted && len(there) == 0:
		if err := c.kernel.add(a); err != nil {
			return err
		}
		c.report("%s: added to lo", prefix(a))
	case !wanted:
		for _, x := range there {
			if err := c.kernel.remove(x); err != nil {
				return err
			}
			c.report("%s/%d: removed from lo", x.IP, x.Bits)
		}
	}
	return nil
}

// restore resets the ARP settings to their original values, except those
// changed externally since.
func (c *transaction) restore() error {
	for _, s := range settings {
		found, ours := c.state.Settings[s.name]
		if !ours {
			continue
		}
		now, err := s.read()
		if err != nil {
			return err
		}
		if now == s.minimum {
			if err := s.write(found); err != nil {
				return err
			}
			c.report("%s: %d again", s.sysctl(), found)
		}
		delete(c.state.Settings, s.name)
	}
	return nil
}

func prefix(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()) }

func joinAddresses(addrs []netip.Addr) string {
	var words []string
	for _, a := range addrs {
		words = append(words, a.String())
	}
	return strings.Join(words, ", ")
}

func wrap(err error, format string, a ...any) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf(format+": %w", append(a, err)...)
}
