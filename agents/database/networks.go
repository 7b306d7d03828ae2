package database

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"

	"haven/agents/database/internal/portfilter"
	"haven/config"
	"haven/internal/diag"
)

// A server cannot listen on a virtual IP that another node has, so Prepare makes it listen on all addresses. That would
// open it to every network, which on a rented machine includes the internet. So Prepare first writes a setting for Haven
// into the server's files. While that setting exists, a packet filter admits only the networks that the cluster needs,
// and those that the setting lists. A server that already listens where the cluster needs it stays as it is.

// Listener is a Server that Prepare may have to open to the network.
type Listener interface {
	// Listening reads the server's files. It needs no running server.
	Listening(ctx context.Context) (Listening, error)
}

// Listening says where a server accepts connections.
type Listening struct {
	Ports []uint16
	// Hosts has the addresses, names and wildcards that the server is set to listen on.
	Hosts []string
	// IsLimited means that the server has the setting for its networks, and Networks is its value: addresses and
	// networks, separated by commas or spaces.
	IsLimited bool
	Networks  string
	// Limit returns the File and the Line that give the server this setting.
	Limit func(networks string) Setting
}

// NetworksComment explains the setting for a server's networks, at the end of its line.
const NetworksComment = "# Haven admits connections only in the cluster's networks, and at the local addresses listed here"

// Firewall is the machine's packet filter; see portfilter.Kernel.
type Firewall interface {
	Install(f portfilter.Filter) error
	Remove(port uint16) error
}

// KernelFirewall is the Firewall of this machine.
var KernelFirewall Firewall = portfilter.Kernel{}

// maxNetworks limits the entries of Listening.Networks.
const maxNetworks = 100

// firstUnprivilegedPort keeps the server's user, who can set the server's port, from having the port of sshd or havend filtered.
const firstUnprivilegedPort = 1024

// filteredPorts returns the ports that get a filter.
func (l Listening) filteredPorts() []uint16 {
	return slices.DeleteFunc(slices.Clone(l.Ports), func(port uint16) bool { return port < firstUnprivilegedPort })
}

// clusterNetworks returns the local addresses at which the other nodes and the clients of a group reach a node's server.
// Those of the other groups do not count, unless they read the database, because they may well be public.
func clusterNetworks(c *config.Cluster, group, node string) (networks []netip.Prefix) {
	for _, p := range peers(c, group) {
		for _, a := range p.Addresses {
			if p.Node == node {
				networks = append(networks, hostNetwork(a))
			}
		}
	}
	for i := range c.Groups {
		if g := &c.Groups[i]; g.Name == group || slices.Contains(c.FollowedDatabases(g), group) {
			networks = append(networks, virtualNetworks(g)...)
		}
	}
	return networks
}

// virtualNetworks returns the network of each virtual IP of a group, or the address itself if its line names no network.
func virtualNetworks(g *config.Group) (networks []netip.Prefix) {
	for i := range g.Resources {
		r := &g.Resources[i]
		address, isVirtualIP := r.ServiceAddress()
		subnet, _ := r.SubnetAndInterface()
		ip, _ := r.Param("ip")
		routed, err := netip.ParseAddr(ip)
		switch {
		case isVirtualIP && subnet.IsValid():
			networks = append(networks, subnet.Masked())
		case isVirtualIP:
			networks = append(networks, hostNetwork(address))
		case err == nil: // the agent of a cloud, such as aws-vpc-move-ip
			networks = append(networks, hostNetwork(routed))
		}
	}
	return networks
}

// hostNetwork returns the network that has only one address. For a wildcard, it has all addresses of that family.
func hostNetwork(a netip.Addr) netip.Prefix {
	a = a.Unmap().WithZone("")
	if a.IsUnspecified() {
		return netip.PrefixFrom(a, 0)
	}
	return netip.PrefixFrom(a, a.BitLen())
}

// parseNetworks returns the valid entries of Listening.Networks, and an error for the first other one.
func parseNetworks(value string) (networks []netip.Prefix, err error) {
	for word := range strings.FieldsSeq(strings.ReplaceAll(value, ",", " ")) {
		address, addressErr := netip.ParseAddr(word)
		network, networkErr := netip.ParsePrefix(word)
		switch {
		case len(networks) == maxNetworks:
			return networks, diag.Errorf("the server's setting networks has more than %d entries", maxNetworks)
		case addressErr == nil:
			networks = append(networks, hostNetwork(address))
		case networkErr == nil:
			networks = append(networks, network.Masked())
		case err == nil:
			err = diag.Errorf("the server's setting networks has %q, but needs IP addresses or networks, such as 192.0.2.0/24", diag.Own(word))
		}
	}
	return networks, err
}

// installFilter puts the filter for this node's server of a group into force.
func (a *Agent) installFilter(c *config.Cluster, group string, l Listening) error {
	networks, parseErr := parseNetworks(l.Networks)
	networks = append(networks, clusterNetworks(c, group, a.Node)...)
	slices.SortFunc(networks, netip.Prefix.Compare)
	networks = slices.Compact(networks)
	for _, port := range l.filteredPorts() {
		if err := a.Firewall.Install(portfilter.Filter{Port: port, Networks: networks}); err != nil {
			return diag.Errorf("cannot filter the server's port: %w", err)
		}
	}
	return parseErr
}

// limitNetworks puts the filter into force before Prepare opens a server. It returns the setting that keeps the filter in
// force. ok is false if the server has that setting, or is not going to be opened.
func (a *Agent) limitNetworks(ctx context.Context, c *config.Cluster, group, unit string, server Server, dryRun bool) (limit Setting,
	ok bool, err error) {
	listener, isListener := server.(Listener)
	if !isListener || a.Firewall == nil {
		return limit, false, nil
	}
	settings, err := server.Settings(ctx)
	if err != nil {
		return limit, false, diag.Errorf("read the settings of %s: %w", unit, err)
	}
	if !slices.ContainsFunc(fixableSettings(settings), func(s Setting) bool { return s.Opens }) {
		return limit, false, nil
	}
	l, err := listener.Listening(ctx)
	if err != nil {
		return limit, false, err
	}

	if !l.IsLimited {
		l.Networks = formerAddresses(ctx, l.Hosts)
		limit = l.Limit(l.Networks)
		limit.Reason = "the server would be open to all networks"
	}
	if dryRun {
		return limit, !l.IsLimited, nil
	}
	if err := a.installFilter(c, group, l); err != nil {
		return limit, false, diag.Errorf("%s was not changed, because Haven cannot keep it closed to other networks: %w; "+
			"correct that, or protect the port with your own firewall, and make the server listen on all addresses yourself", unit, err)
	}
	return limit, !l.IsLimited, nil
}

// formerAddresses returns the Listening.Networks that keep a server reachable wherever it has listened so far.
func formerAddresses(ctx context.Context, hosts []string) string {
	var networks []string
	for _, host := range hosts {
		addresses, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host) // the server cannot listen on an unknown name either
		if host == "*" {
			addresses = []netip.Addr{netip.IPv4Unspecified(), netip.IPv6Unspecified()}
		}
		for _, a := range addresses {
			if !a.IsLoopback() {
				networks = append(networks, hostNetwork(a).String())
			}
		}
	}
	return strings.Join(networks, ", ")
}
