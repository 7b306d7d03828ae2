package keepalived

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"haven/convert/changeover"
	"haven/problem"
)

// While an instance that does not accept packets is the master, keepalived drops all packets to its virtual IPs, with
// nftables or with iptables. Haven has no such filter, so only the user may decide to do without it.

// readFilter finds out whether keepalived filters the addresses of an instance. It refuses a filter that was asked for.
//
// A filter that only follows from the strict mode is left to the plan. keepalived's sample file has vrrp_strict, and
// those who keep that line in front of a service have removed the rules, or have a build without a firewall.
func (r *reader) readFilter(s *statement, i *instance) {
	mode := s.last("accept", "no_accept")
	version := cmp.Or(s.last("version").word(1), r.vrrpVersion, "2")
	switch {
	case i.priority == addressOwner, len(i.addresses) == 0: // the owner of the addresses always accepts
	case mode.word(0) == "no_accept":
		r.refuseFilter(mode.place, i.name)
	case r.isStrict(s):
		// In the strict mode, VRRP version 2 cannot accept. IPv6 always has version 3.
		i.mayFilter = mode == nil || version == "2" && !i.is6()
	}
	if i.mayFilter {
		r.warn(cmp.Or(s.last("strict_mode"), r.strictLine).place,
			"in the strict mode keepalived may drop packets to the virtual IPs, which Haven does not do",
			"the plan tests that, and stops if packets are dropped")
	}
}

// refuseFilter reports the no_accept of an instance, once for all nodes.
func (r *reader) refuseFilter(place problem.Place, name string) {
	p := problem.Problem{
		Place:    place,
		Headline: fmt.Sprintf("keepalived drops packets to the virtual IPs of %s; with Haven clients could reach every port of the node there", name),
		Fix: "to keep that protection, add a permanent rule that drops those packets to the firewall of every node\n" +
			"then replace no_accept by accept on every node, reload keepalived, and convert again",
	}
	if !slices.ContainsFunc(r.losses, func(known problem.Problem) bool { return known.Headline == p.Headline }) {
		r.losses = append(r.losses, p)
	}
}

// filteredAddresses returns the virtual IPs that the strict mode may filter on some node.
func filteredAddresses(nodes []*node) (all []string) {
	for _, n := range nodes {
		for _, i := range n.instances {
			for _, a := range i.addresses {
				if i.mayFilter && !slices.Contains(all, a.ip.String()) {
					all = append(all, a.ip.String())
				}
			}
		}
	}
	return all
}

// testFilter returns the step that fails on a node that drops packets to one of its virtual IPs, or a step without commands.
// It tries a connection, because the rules could be in any table or chain, and the tool that lists them may be missing. A
// node without a filter refuses or accepts the connection at once.
func (h *planner) testFilter() changeover.Step {
	s := changeover.Step{
		Description: "Check that keepalived does not drop packets to the virtual IPs. If this step fails, a failover or a reboot under " +
			"Haven would end that protection. To keep it, add a permanent rule to the firewall of every node. " +
			"Only then, or if clients should reach those addresses, remove keepalived's rules from nftables or iptables, and continue.",
		Nodes: changeover.NodeNames(h.Cluster),
	}
	if len(h.filtered) == 0 {
		return s
	}
	const connect = `case $ip in fe80:*) ip=$ip%$dev;; esac; echo "testing whether packets to $ip are dropped"; ` +
		`said=$(LC_ALL=C timeout 3 bash -c ": </dev/tcp/$ip/9" 2>&1) || echo "$said" | grep -q refused`
	s.Commands = []string{
		changeover.Script(fmt.Sprintf("for ip in %s; do %s; done", strings.Join(h.filtered, " "), changeover.ForAddress("$ip", connect))),
	}
	return s
}
