package doctor

import (
	"context"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"haven/problem"
)

// checkSourceRoutes finds routes of the node that the kernel deletes together with a group's address. It leaves out the
// routes of routing daemons, which are many and are added again.
func checkSourceRoutes(_ context.Context, m *Machine) (found []problem.Problem) {
	vips := m.virtualIPs()
	if len(vips) == 0 {
		return nil
	}
	for _, r := range m.system.routesFrom(vips) {
		if r.Protocol != unix.RTPROT_KERNEL || servesOwnAddress(m, r, vips) {
			source := r.Source.String()
			found = append(found, problem.Problem{
				Part:     r.destination(),
				Headline: "a route is deleted when the virtual IP " + source + " moves",
				Cause:    "the route has the virtual IP as its source address: " + r.describe(),
				Fix:      "remove src from that route; add IPsrcaddr::" + source + " or route::TO::VIA to the group's line instead",
			})
		}
	}
	return found
}

// destination returns the destination of a route as ip-route(8) shows it.
func (r route) destination() string {
	switch {
	case r.To.Bits() == 0:
		return "default"
	case r.To.IsSingleIP():
		return r.To.Addr().String()
	}
	return r.To.String()
}

// describe returns a route that has a source in the syntax of ip-route(8).
func (r route) describe() string {
	text := r.destination()
	if r.Via.IsValid() {
		text += " via " + r.Via.String()
	}
	if r.device != "" {
		text += " dev " + r.device
	}
	return text + " src " + r.Source.String()
}

// servesOwnAddress reports whether a connected route is also the route of one of the node's own addresses. Otherwise
// the route has come with an adopted virtual IP, and is meant to go with that address.
func servesOwnAddress(m *Machine, r route, vips []netip.Addr) bool {
	for _, i := range m.Interfaces {
		for _, p := range i.Prefixes {
			isItsRoute := r.To == p.Masked() && r.device == i.Name
			if isItsRoute && !slices.Contains(vips, p.Addr()) {
				return true
			}
		}
	}
	return false
}

// checkMasquerade finds a firewall that copies its connections to its peer, but gives the connections an address that
// does not move.
func checkMasquerade(ctx context.Context, m *Machine) (found []problem.Problem) {
	vips := m.virtualIPs()
	if len(vips) == 0 || !strings.Contains(m.read("/etc/conntrackd/conntrackd.conf"), "Sync") {
		return nil
	}
	rules, _ := m.Run(ctx, "nft", "--terse", "list", "ruleset") // without the elements of sets
	for _, i := range m.interfacesFor(vips) {
		own := slices.ContainsFunc(i.Prefixes, func(p netip.Prefix) bool {
			return p.Addr().Is4() && !slices.Contains(vips, p.Addr())
		})
		if own && regexp.MustCompile(`oif(name)? "`+regexp.QuoteMeta(i.Name)+`".*(?i:masquerade)`).MatchString(rules) {
			found = append(found, problem.Problem{
				Part:     i.Name,
				Headline: "masquerade on " + i.Name + " uses this node's own address, which does not fail over",
				Fix:      "use snat to the virtual IP instead; see /usr/share/doc/haven/how-to/dns-and-firewall.md",
			})
		}
	}
	return found
}
