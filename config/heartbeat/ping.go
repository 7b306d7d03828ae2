package heartbeat

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"haven/config"
	"haven/problem"
)

// pingNode is what ipfail counts as one: a host of ping or ping6, or a whole ping_group.
type pingNode struct {
	name  string
	hosts []string
	ipv6  bool
	place problem.Place
}

// addPing returns the setter of ping and ping6.
func addPing(ipv6 bool) setter {
	return func(cf *haCF, args []string, p problem.Place) error {
		return cf.addPingNode(pingNode{args[0], args, ipv6, p})
	}
}

func (cf *haCF) addPingNode(n pingNode) error {
	if len(cf.pings) == maxNames || len(n.hosts) > maxNames {
		return fmt.Errorf("there are more than %d ping nodes", maxNames)
	}
	cf.pings = append(cf.pings, n)
	return nil
}

// addPingGroup is the setter of ping_group. One answer from the group is enough.
func addPingGroup(cf *haCF, args []string, p problem.Place) error {
	if len(args) < 2 {
		return fmt.Errorf("it needs a name and hosts")
	}
	return cf.addPingNode(pingNode{args[0], args[1:], false, p})
}

// configurePingChecks adds a check for each ping node, so that the groups can run where the most
// answer. The nodes' addresses must already be known.
func (cf *haCF) configurePingChecks(ctx context.Context, c *config.Cluster, network Network) {
	switch {
	case !cf.runsIpfail && len(cf.pings) == 0:
		return
	case len(cf.pings) == 0:
		cf.reportIgnored(cf.places["ipfail"], "ipfail", "there is no ping node")
		return
	case !cf.runsIpfail || cf.legacyFailback:
		for _, n := range cf.pings {
			cf.reportIgnored(n.place, "ping "+n.name,
				"as in Heartbeat, ping nodes move groups only with ipfail, and with auto_failback on or off")
		}
		return
	}
	for _, n := range cf.pings {
		addresses := cf.pingAddresses(ctx, c, n, network)
		if len(addresses) == 0 {
			continue
		}
		name := config.SanitizeName("ping-" + strings.ToLower(strings.ReplaceAll(n.name, ".", "-"))) // TOML would need quotes for a dot
		name = config.UniqueName(name, func(name string) bool {
			_, taken := c.ServiceCheck(name)
			return taken
		})
		check := config.ServiceCheck{Name: name, HealthCheck: cf.pingCheck(), Line: n.place.Line}
		if len(addresses) == 1 {
			check.Address = addresses[0]
		} else {
			check.Addresses = addresses
		}
		cf.places["checks "+check.Name] = n.place
		c.Checks = append(c.Checks, check)
	}
}

// pingCheck returns a check that fails after deadping without a reply. It probes once per keepalive,
// but not faster than a distant host can reply.
func (cf *haCF) pingCheck() config.HealthCheck {
	const maxFall = 1000
	deadping := cmp.Or(cf.deadping, cf.deadtime)

	interval := max(cf.keepalive, time.Second)
	interval = min(interval, deadping/2)
	interval = max(interval, deadping/maxFall, 100*time.Millisecond).Round(time.Millisecond)
	probes := int((deadping + interval - 1) / interval) // rounded up
	return config.HealthCheck{
		Type:     config.CheckPing,
		Interval: interval,
		Timeout:  min(interval*4/5, 5*time.Second).Round(time.Millisecond),
		Fall:     min(probes, maxFall),
		Rise:     1,
	}
}

// pingAddresses resolves the hosts of a ping node. It leaves out the addresses of the cluster itself, which say nothing
// about a node's connectivity to the clients.
func (cf *haCF) pingAddresses(ctx context.Context, c *config.Cluster, n pingNode, network Network) (all []netip.Addr) {
	for _, host := range n.hosts {
		place := n.place.On(host)
		addr, err := netip.ParseAddr(host)
		if err != nil {
			addr = lowestAddress(ctx, network, host, n.ipv6)
		}
		switch own := addressOwner(c, host, addr); {
		case own != "":
			cf.warn(place, fmt.Sprintf("ping: %s belongs to %s, so one node always reaches it: it is ignored", host, own),
				"use a host outside the cluster, such as the router or an essential server")
		case !addr.IsValid():
			cf.reportUnsupported(place, fmt.Sprintf("ping: the name %q has no address", host),
				"use an address instead of the name, or a line in /etc/hosts: ADDRESS "+host)
		case !slices.Contains(all, addr):
			all = append(all, addr)
		}
	}
	return all
}

// lowestAddress returns the lowest address of a name, so that all nodes pick the same; invalid if there is none.
func lowestAddress(ctx context.Context, network Network, name string, ipv6 bool) (low netip.Addr) {
	all, _ := network.Resolve(ctx, strings.ToLower(name)) // the caller reports a name without an address
	for _, a := range all {
		a = a.Unmap()
		if isUsable(a, ipv6) && (!low.IsValid() || a.Less(low)) {
			low = a
		}
	}
	return low
}

// addressOwner names the node or group that has a host name or address, or returns "".
func addressOwner(c *config.Cluster, host string, addr netip.Addr) string {
	for _, n := range c.Nodes {
		if strings.EqualFold(n.Name, host) || slices.Contains(n.Addresses, addr.String()) {
			return "the node " + n.Name
		}
	}
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			if a, ok := r.ServiceAddress(); ok && a == addr {
				return "the group " + g.Name
			}
		}
	}
	return ""
}
