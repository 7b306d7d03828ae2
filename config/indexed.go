package config

import (
	"maps"
	"net/netip"
	"slices"
	"strconv"
)

// Indexed is a Cluster whose lookups take constant time. Use it in a loop over all groups, where the searches of
// Cluster would add up to quadratic time. The Cluster must not change meanwhile.
type Indexed struct {
	*Cluster
	groups    map[string]int
	directors map[string]int
	addresses map[netip.Addr]int
}

// Indexed returns c with an index. If a name or an address occurs twice, the first one counts.
func (c *Cluster) Indexed() Indexed {
	x := Indexed{Cluster: c, groups: make(map[string]int, len(c.Groups)), directors: map[string]int{}, addresses: map[netip.Addr]int{}}
	for i := range slices.Backward(c.Groups) {
		x.groups[c.Groups[i].Name] = i
		for j := range c.Groups[i].Resources {
			if a, ok := c.Groups[i].Resources[j].ServiceAddress(); ok {
				x.addresses[a] = i
			}
		}
	}
	for i := range slices.Backward(c.Directors) {
		x.directors[c.Directors[i].Name] = i
	}
	return x
}

// Group returns the named group.
func (x Indexed) Group(name string) (Group, bool) { return lookUp(x.Groups, x.groups, name) }

// Director returns the named director.
func (x Indexed) Director(name string) (Director, bool) {
	return lookUp(x.Directors, x.directors, name)
}

// GroupWithAddress returns the group that has a virtual IP.
func (x Indexed) GroupWithAddress(a netip.Addr) (Group, bool) {
	return lookUp(x.Groups, x.addresses, a)
}

func lookUp[K comparable, V any](values []V, positions map[K]int, key K) (value V, found bool) {
	i, found := positions[key]
	if found {
		value = values[i]
	}
	return value, found
}

// ServiceKey is the same for two resources exactly if they have the same agent, arguments and parameters. Their service
// then keeps running when one definition replaces the other. The name does not count, because it depends on the rest of
// the line.
func (r *Resource) ServiceKey() string {
	// Each word follows its length, so that it may contain any character. Every change of the configuration needs the
	// keys of all resources several times, for which fmt is too slow.
	key := make([]byte, 0, 64)
	add := func(word string) {
		key = strconv.AppendInt(key, int64(len(word)), 10)
		key = append(key, ':')
		key = append(key, word...)
	}
	add(r.Agent)
	for _, arg := range r.Args {
		add(arg)
	}
	if len(r.Params) > 0 {
		key = append(key, '=')
		for _, name := range slices.Sorted(maps.Keys(r.Params)) {
			add(name)
			add(r.Params[name])
		}
	}
	return string(key)
}
