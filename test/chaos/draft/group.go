package draft

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"haven/test/chaos/observer"
)

// Group is the number of a set of resources, from 1. The name of each resource shows its group. A group has a line of
// its own, except that the first two may share one.
type Group int

// Groups lists all groups that a file can have.
var Groups = []Group{1, 2, 3, 4, 5}

// Name is the first name of the group's line.
func (g Group) Name() string { return fmt.Sprintf("g%d", int(g)) }

// Address returns virtual IP number i of the group, from 0 to 8. Every group has number 0.
func (g Group) Address(i int) netip.Addr {
	return netip.AddrFrom4([4]byte{10, 77, 1, byte(100 + 10*int(g) + i)})
}

// Address6 returns the group's virtual IP in IPv6.
func (g Group) Address6() netip.Addr {
	return netip.AddrFrom16([16]byte{0: 0xfd, 1: 0x77, 3: 1, 15: byte(100 + 10*g)})
}

// Spare returns a virtual IP that edits add to the group and remove again.
func (g Group) Spare() string { return g.Address(9).String() }

// Service returns the name of the group's resource of the exec agent, which answers HTTP on Port.
func (g Group) Service() string { return g.Name() + "-service" }

// Port is the port of Service.
func (g Group) Port() uint16 { return uint16(8000 + g) }

// Unit returns the name of one of the group's resource scripts, from 1.
func (g Group) Unit(i int) string { return fmt.Sprintf("%s-unit%d", g.Name(), i) }

// Disk returns the name of the group's resource of the agent Filesystem.
func (g Group) Disk() string { return g.Name() + observer.DiskSuffix }

// GroupOf returns the group to which a resource belongs or after which a line is named, or 0.
func GroupOf(name string) (g Group) {
	if address, err := netip.ParseAddr(name); err == nil {
		return Group(address.As16()[15]-100) / 10
	}
	_, _ = fmt.Sscanf(name, "g%d", &g)
	return g
}

// IsAddress reports whether a resource is a virtual IP.
func IsAddress(resource string) bool {
	_, err := netip.ParseAddr(resource)
	return err == nil
}

// IsUnit reports whether a resource is a script.
func IsUnit(resource string) bool { return strings.Contains(resource, "-unit") }

// Line is what Haven calls a group. Its name begins with that of one of its groups.
type Line struct {
	Name      string
	Node      string // the preferred one
	Resources []string
}

// Group returns the group after which the line is named.
func (l Line) Group() Group { return GroupOf(l.Name) }

// Processes returns the resources that are neither virtual IPs nor disks.
func (l Line) Processes() []string {
	return slices.DeleteFunc(slices.Clone(l.Resources), func(r string) bool { return IsAddress(r) || r == GroupOf(r).Disk() })
}
