package realserver

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"haven/agents"
	"haven/agents/address"
	"haven/agents/internal/realserver"
	"haven/config"
	"haven/internal/diag"
	"haven/problem"
)

// maxAddresses is a sanity limit, higher than any director needs.
const maxAddresses = 256

// parseAddresses returns the sorted addresses of a definition, from its arguments
// (realserver::172.16.3.76) or from the parameter ip.
func parseAddresses(r config.Resource) ([]netip.Addr, error) {
	words := r.Args
	for _, name := range slices.Sorted(maps.Keys(r.Params)) {
		v := r.Params[name]
		if name != "ip" {
			return nil, diag.Errorf("realserver: unknown parameter %q; known: ip", name)
		}
		if len(words) > 0 {
			return nil, diag.Errorf("realserver: the addresses are given twice, in the line and as parameter ip = %q", v)
		}
		words = strings.FieldsFunc(v, func(c rune) bool { return c == ',' || c == ' ' || c == '\t' })
	}
	var addrs []netip.Addr
	for i := 0; i < len(words); i++ {
		a, err := realserver.ParseAddress(words[i])
		if err != nil && i+1 < len(words) && len(r.Args) > 0 {
			// Splitting the line into arguments has also split an IPv6 address at its "::".
			if joined, joinedErr := realserver.ParseAddress(words[i] + "::" + words[i+1]); joinedErr == nil {
				a = joined
				err = nil
				i++
			}
		}
		if err != nil {
			return nil, diag.Errorf("realserver: %w", err)
		}
		if slices.Contains(addrs, a) {
			return nil, diag.Errorf("realserver: %s is given twice", a)
		}
		addrs = append(addrs, a)
		if len(addrs) > maxAddresses {
			return nil, diag.Errorf("realserver: more than %d addresses", maxAddresses)
		}
	}
	if len(addrs) == 0 {
		return nil, diag.New("realserver: no address is given: " +
			"write realserver::10.0.0.100, the address of the IPaddr after it; a script of that name in init.d is lsb:realserver")
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	return addrs, nil
}

// Diagnose warns unless a later resource of the group adds each address that this one removes from lo.
func (*Agent) Diagnose(_ context.Context, c *agents.Call) (warnings []problem.Problem) {
	addrs, err := parseAddresses(c.Resource)
	if err != nil || c.Depth != agents.Review {
		return nil
	}
	g := c.Definition
	for _, a := range addrs {
		warnings = append(warnings, address.ForwardingLoops(c.Cluster, a)...)
		at := slices.IndexFunc(g.Resources, func(r config.Resource) bool {
			s, err := address.FromResource(r)
			return r.Address && err == nil && s.Addr == a
		})
		switch {
		case at < 0:
			warnings = append(warnings, agents.Warningf(a.String(),
				"%s is not a virtual IP of the group: the node that runs the group would have it neither on lo nor on an "+
					"interface; add IPaddr::%s after it", a, a))
		case at < len(c.Earlier):
			warnings = append(warnings, agents.Warningf(a.String(),
				"%s comes after %s in the line: for a moment the node has %s in both places; write realserver::%s before it",
				c.Resource.Name, g.Resources[at].Name, a, a))
		case address.HasLVSSupport(g.Resources[at]):
			warnings = append(warnings, agents.Warningf(a.String(),
				"%s has lvs_support for %s already: the two conflict; use only one", g.Resources[at].Name, a))
		}
	}
	return warnings
}
