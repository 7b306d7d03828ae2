package realserver

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"haven/internal/network"
)

// The name and the index of lo, in every network namespace.
const (
	loopback      = "lo"
	loopbackIndex = 1
)

// kernel is the node's network, as one call uses it.
type kernel struct{ *network.View }

// openKernel returns the current view. It fails if lo is down.
func openKernel() (kernel, error) {
	v, err := network.Current()
	if err != nil {
		return kernel{}, err
	}
	if lo := v.Interface(loopbackIndex); lo == nil || !lo.Up() {
		return kernel{}, errors.New("interface lo is down: ip link set lo up")
	}
	return kernel{v}, nil
}

// onLoopback returns the instances of an address on lo. The zero kernel has none.
func (k kernel) onLoopback(a netip.Addr) []network.Address {
	if k.View == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(k.Find(a)), func(x network.Address) bool { return x.Index != loopbackIndex })
}

// add puts a permanent address on lo. Host scope keeps the kernel from choosing the address as the source of new
// connections. IPv6 has no host scope; that the address is deprecated has the same effect.
func (k kernel) add(a netip.Addr) error {
	x := network.Address{IP: a, Bits: a.BitLen(), Index: loopbackIndex}
	if a.Is4() {
		x.Scope = unix.RT_SCOPE_HOST
	}
	err := k.AddAddress(x, func() (time.Duration, error) { return network.Forever, nil })
	return explainPermission(wrap(err, "add %s", prefix(a)))
}

func (k kernel) remove(x network.Address) error {
	return explainPermission(wrap(k.RemoveAddress(x), "remove %s/%d", x.IP, x.Bits))
}

// explainPermission adds the required privilege to a permission error.
func explainPermission(err error) error {
	if errors.Is(err, unix.EPERM) || errors.Is(err, unix.EACCES) {
		return fmt.Errorf("%w (it needs root, or CAP_NET_ADMIN)", err)
	}
	return err
}
