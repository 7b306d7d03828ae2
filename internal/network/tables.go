package network

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// tables holds interfaces and addresses. Lookups hand out its values, so they are replaced, never modified.
type tables struct {
	interfaces map[int]*Interface
	names      map[string]*Interface
	addresses  map[netip.Addr][]Address
	subnets    map[netip.Prefix][]Address // without host addresses
	lengths    [129]bool                  // the prefix lengths that subnets has had
}

func newTables() tables {
	return tables{
		interfaces: map[int]*Interface{}, names: map[string]*Interface{},
		addresses: map[netip.Addr][]Address{}, subnets: map[netip.Prefix][]Address{},
	}
}

// apply applies an event or an entry of a dump, and reports whether anything changed. The kernel reports the
// removal of an interface's addresses before that of the interface.
func (t *tables) apply(kind uint16, body []byte) (c Change, changed bool) {
	removed := kind == unix.RTM_DELLINK || kind == unix.RTM_DELADDR || kind == unix.RTM_DELROUTE
	switch kind {
	case unix.RTM_NEWLINK, unix.RTM_DELLINK:
		if i := parseInterface(body); i != nil {
			return Change{Kind: InterfaceChanged, Index: i.Index, Removed: removed}, t.setInterface(i, removed)
		}
	case unix.RTM_NEWADDR, unix.RTM_DELADDR:
		if a := parseAddress(body); a.IP.IsValid() {
			return a.change(removed), t.setAddress(a, removed)
		}
	case unix.RTM_NEWROUTE, unix.RTM_DELROUTE:
		if r := parseRoute(body); r.To.IsValid() {
			return Change{Kind: RouteChanged, Index: r.Index, Prefix: r.To, Removed: removed}, true
		}
	}
	return Change{}, false
}

func (t *tables) setInterface(i *Interface, removed bool) (changed bool) {
	old := t.interfaces[i.Index]
	if old != nil {
		if !removed && old.equal(i) {
			return false
		}
		for _, name := range old.allNames() {
			if t.names[name] == old {
				delete(t.names, name)
			}
		}
	}
	if removed {
		delete(t.interfaces, i.Index)
		return old != nil
	}
	t.interfaces[i.Index] = i
	for _, name := range i.allNames() {
		t.names[name] = i
	}
	return true
}

func (t *tables) setAddress(a Address, removed bool) (changed bool) {
	at := slices.IndexFunc(t.addresses[a.IP], a.same)
	exists := at >= 0
	if removed && !exists {
		return false
	}
	if !removed && exists && t.addresses[a.IP][at] == a {
		return false
	}

	if exists {
		old := t.addresses[a.IP][at]
		deleteAddress(t.addresses, old.IP, old)
		deleteAddress(t.subnets, old.Subnet(), old)
	}
	if !removed {
		t.addresses[a.IP] = append(slices.Clip(t.addresses[a.IP]), a)
		if subnet := a.Subnet(); !subnet.IsSingleIP() {
			t.subnets[subnet] = append(slices.Clip(t.subnets[subnet]), a)
			t.lengths[a.Bits] = true
		}
	}
	return true
}

// deleteAddress removes an address from a copy of m[key], because callers may still hold the old slice.
func deleteAddress[K comparable](m map[K][]Address, key K, a Address) {
	m[key] = slices.DeleteFunc(slices.Clone(m[key]), a.same)
	if len(m[key]) == 0 {
		delete(m, key)
	}
}
