package services

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"haven/config"
)

// Endpoint is where clients may reach a service.
type Endpoint struct {
	Protocol string // tcp, udp or sctp
	Address  netip.AddrPort
}

// Endpoints returns where clients probably reach a group: the virtual services of its directors, and the ports of its
// resources and checks on its first virtual IP of each family. A service may be configured for other ports, or
// listen on loopback alone.
func Endpoints(c *config.Cluster, g *config.Group) []Endpoint {
	f := endpointFinder{group: g, addresses: firstOfEachFamily(g.Addresses())}
	for i := range g.Resources {
		r := &g.Resources[i]
		if r.Check != nil {
			f.addCheck(&r.Check.HealthCheck)
		}
		if name, ok := r.DirectorName(); ok {
			f.addDirector(c, name)
		}
		if r.Replication != "" {
			r = databaseServer(r)
		}
		for _, port := range portsOf(g, r) {
			f.addPort(protocolOf(r, port), port)
		}
	}
	for _, need := range g.Needs {
		if check, ok := c.ServiceCheck(need.Check); ok {
			f.addCheck(&check.HealthCheck)
		}
	}
	return f.found
}

func firstOfEachFamily(all []netip.Addr) (first []netip.Addr) {
	for _, a := range all {
		if !slices.ContainsFunc(first, func(b netip.Addr) bool { return a.Is4() == b.Is4() }) {
			first = append(first, a.WithZone(""))
		}
	}
	return first
}

// databaseServer returns the server of a replicated database as a resource of its own: postgresql for postgresql@15-main,
// and for postgresql-17.
func databaseServer(r *config.Resource) *config.Resource {
	name, _, _ := strings.Cut(r.DatabaseUnit(), "@")
	name = strings.TrimRight(name, "-0123456789")
	return &config.Resource{Agent: name, Check: r.Check}
}

const dnsPort = 53

// protocolOf returns the protocol of one of the resource's ports.
func protocolOf(r *config.Resource, port int) string {
	switch {
	case r.Check != nil && LocalPort(&r.Check.HealthCheck) == port:
		return r.Check.Protocol()
	case port == dnsPort:
		return "udp"
	}
	return "tcp"
}

// endpointFinder collects the endpoints of a group, each once.
type endpointFinder struct {
	group     *config.Group
	addresses []netip.Addr
	found     []Endpoint
}

func (f *endpointFinder) add(e Endpoint) {
	if e.Address.Port() != 0 && !slices.Contains(f.found, e) {
		f.found = append(f.found, e)
	}
}

func (f *endpointFinder) addPort(protocol string, port int) {
	for _, a := range f.addresses {
		f.add(Endpoint{protocol, netip.AddrPortFrom(a, uint16(port))})
	}
}

// addCheck adds the port of a check that probes this node, or one of the group's virtual IPs.
func (f *endpointFinder) addCheck(c *config.HealthCheck) {
	if !slices.Contains(f.group.Addresses(), c.Address) {
		f.addPort(c.Protocol(), LocalPort(c))
		return
	}
	port := cmp.Or(uint16(c.Port), c.Type.Port())
	f.add(Endpoint{c.Protocol(), netip.AddrPortFrom(c.Address, port)})
}

// addDirector adds a director's virtual services. IPVS gets their packets only after the input filter.
func (f *endpointFinder) addDirector(c *config.Cluster, name string) {
	for _, d := range c.Directors {
		if d.Name != name {
			continue
		}
		for _, v := range d.Virtual {
			f.add(Endpoint{v.Protocol, v.Address})
		}
	}
}
