package agents

import (
	"context"
	"path/filepath"
	"slices"
	"strings"

	"haven/config"
)

// ConformanceChecker is an agent that calls a foreign program, and hides some of that program's faults from the
// cluster.
type ConformanceChecker interface {
	// CheckConformance returns the rules of the program's own interface that the program violates. The command haven
	// agent test calls the method once while the resource is stopped and once while the resource is running. The method
	// must leave the resource in the same state.
	CheckConformance(ctx context.Context, c *Call, running bool) []string
}

// Resembling returns a resource of the cluster, as GROUP/RESOURCE, that may control the same thing as r; or a node
// whose address r would take; or "". It prefers a false match: a probe sees only this node, and only instances of the
// same name. The traits of r must be filled in.
func Resembling(reg *Registry, c *config.Cluster, r config.Resource) string {
	address := takenAddress(r)
	for _, n := range c.Nodes {
		if address != "" && slices.Contains(n.Addresses, address) {
			return "node " + n.Name
		}
	}
	for _, g := range c.Groups {
		for _, other := range g.Resources {
			if resembles(reg, r, other) {
				return g.Name + "/" + other.Name
			}
		}
	}
	return ""
}

// takenAddress returns the IP address that a resource adds to the node, or "". OCF agents call that parameter ip.
func takenAddress(r config.Resource) string {
	if address, ok := r.ServiceAddress(); ok {
		return address.String()
	}
	ip := r.Params["ip"]
	for _, arg := range r.Args {
		if value, ok := strings.CutPrefix(arg, "ip="); ok {
			ip = value
		}
	}
	ip, _, _ = strings.Cut(ip, "/")
	return ip
}

func resembles(reg *Registry, r, other config.Resource) bool {
	otherAddress, isAddress := other.ServiceAddress()
	if address, ok := r.ServiceAddress(); ok {
		return address.WithZone("") == otherAddress.WithZone("")
	}
	values := definitionValues(r)
	if isAddress {
		return slices.Contains(values, otherAddress.String())
	}

	otherValues := definitionValues(other)
	sharesPath := slices.ContainsFunc(values, func(v string) bool { return filepath.IsAbs(v) && slices.Contains(otherValues, v) })
	if other.Exclusive && sharesPath {
		return true
	}
	if what := reg.singleton(r); what != "" && what == reg.singleton(other) {
		return true
	}
	usesDefaults := len(values) == 0 || len(otherValues) == 0 // a bare drbddisk means all DRBD resources
	if len(r.Claims) > 0 && len(other.Claims) > 0 && (!usesDefaults || r.Agent != other.Agent) {
		return intersects(r.Claims, other.Claims)
	}

	found, err := reg.Find(r.Agent)
	if err != nil {
		return false
	}
	sameAgent := r.Agent == other.Agent || found.Kind != Native && reg.agentIdentity(r.Agent) == reg.agentIdentity(other.Agent)
	takesNoValues := found.Kind == LSB || found.Kind == Systemd
	return sameAgent && (usesDefaults || takesNoValues || intersects(values, otherValues))
}

// definitionValues returns the arguments and parameters of a resource, without the parameters' names. A path
// is listed with its links resolved too, because a disk has several names.
func definitionValues(r config.Resource) []string {
	var values []string
	for _, arg := range r.Args {
		if _, value, ok := strings.Cut(arg, "="); ok {
			arg = value
		}
		values = append(values, filepath.Clean(arg))
	}
	for _, value := range r.Params {
		values = append(values, filepath.Clean(value))
	}
	for _, value := range values { // the range does not see what is appended
		if filepath.IsAbs(value) {
			values = append(values, ResolveLinks(value))
		}
	}
	return values
}
