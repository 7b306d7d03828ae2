package doctor

import (
	"context"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"haven/problem"
)

var routeSource = regexp.MustCompile(`(?m)^.* src (\S+)`)

// checkSourceRoutes finds routes of the node that the kernel deletes together with a group's address. It leaves out
// those of routing daemons, which are many and are added again.
func checkSourceRoutes(ctx context.Context, m *Machine) (found []problem.Problem) {
	vips := m.virtualIPs()
	if len(vips) == 0 {
		return nil
	}
	for _, protocol := range []string{"kernel", "boot", "static"} {
		text, _ := m.Run(ctx, "ip", "-4", "route", "show", "proto", protocol)
		for _, r := range routeSource.FindAllStringSubmatch(text, -1) {
			source, _ := netip.ParseAddr(r[1])
			if slices.Contains(vips, source) && (protocol != "kernel" || servesOwnAddress(m, r[0], vips)) {
				found = append(found, problem.Problem{
					Subject:  problem.Subject{Part: strings.Fields(r[0])[0]},
					Headline: "a route is deleted when the virtual IP " + r[1] + " moves",
					Cause:    "the route uses it as its source: " + r[0],
					Fix:      "remove src from that route; add IPsrcaddr::" + r[1] + " or route::TO::VIA to the group's line instead",
				})
			}
		}
	}
	return found
}

// servesOwnAddress reports whether a connected route is also that of one of the node's own addresses. Otherwise it has
// come with an adopted virtual IP, and is meant to go with it.
func servesOwnAddress(m *Machine, route string, vips []netip.Addr) bool {
	for _, i := range m.Interfaces {
		for _, p := range i.Prefixes {
			isItsRoute := strings.HasPrefix(route, p.Masked().String()+" dev "+i.Name+" ")
			if isItsRoute && !slices.Contains(vips, p.Addr()) {
				return true
			}
		}
	}
	return false
}

// checkMasquerade finds a firewall that copies its connections to its peer, but gives them an address that does
// not move.
func checkMasquerade(ctx context.Context, m *Machine) (found []problem.Problem) {
	vips := m.virtualIPs()
	if len(vips) == 0 || !strings.Contains(m.read("/etc/conntrackd/conntrackd.conf"), "Sync") {
		return nil
	}
	rules, _ := m.Run(ctx, "nft", "list", "ruleset")
	for _, i := range m.interfacesFor(vips) {
		own := slices.ContainsFunc(i.Prefixes, func(p netip.Prefix) bool {
			return p.Addr().Is4() && !slices.Contains(vips, p.Addr())
		})
		if own && regexp.MustCompile(`oif(name)? "`+regexp.QuoteMeta(i.Name)+`".*(?i:masquerade)`).MatchString(rules) {
			found = append(found, problem.Problem{
				Subject:  problem.Subject{Part: i.Name},
				Headline: "masquerade on " + i.Name + " uses this node's own address, which does not fail over",
				Fix:      "use snat to the virtual IP instead; see /usr/share/doc/haven/how-to/firewall.md",
			})
		}
	}
	return found
}
