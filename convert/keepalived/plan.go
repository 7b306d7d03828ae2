package keepalived

import (
	"fmt"
	"slices"
	"strings"

	"haven/config"
	"haven/convert/changeover"
	"haven/internal/network"
)

// planner plans the migration from keepalived.
type planner struct {
	*config.Cluster
	files     statement // the files of all nodes, concatenated
	addresses []string  // of all groups
	markers   []string  // one address of each group that has any
	filtered  []string  // the addresses to which keepalived may drop packets
}

func buildPlan(c *config.Cluster, nodes []*node) changeover.Plan {
	h := planner{Cluster: c, filtered: filteredAddresses(nodes)}
	for _, n := range nodes {
		h.files.block = append(h.files.block, n.top.block...)
	}
	for i := range c.Groups {
		for k, a := range changeover.VirtualIPs(&c.Groups[i]) {
			h.addresses = append(h.addresses, a.IP.String())
			if k == 0 {
				h.markers = append(h.markers, a.IP.String())
			}
		}
	}
	return changeover.Plan{
		Steps:    slices.Concat([]changeover.Step{h.testFilter()}, h.stopKeepalived(), changeover.AdoptionSteps(c), h.removeLeftovers()),
		Rollback: append(changeover.StopHaven(c), h.startKeepalived()...),
	}
}

func (h *planner) has(keywords ...string) bool { return len(findNested(&h.files, keywords...)) > 0 }

// hasSingleMaster reports whether at most one node is a master, and can tell so by an address.
func (h *planner) hasSingleMaster() bool { return len(h.Groups) == 1 && len(h.markers) == 1 }

const dropIn = "/etc/systemd/system/keepalived.service.d/haven.conf"

// dropInContent is the content of dropIn. On SIGTERM keepalived removes addresses, routes and virtual servers, and runs
// its scripts, so keepalived gets SIGKILL instead. Its children are killed first, because they would get SIGTERM when
// the parent dies; the parent is frozen meanwhile, so that it cannot respawn them.
//
// Services that a script has started are in keepalived's cgroup and have become its children, but survive
// because they have other process groups. RefuseManualStart keeps old scripts from restarting keepalived.
const dropInContent = `[Unit]\nRefuseManualStart=yes\n[Service]\nExecStop=\nExecStop=-/bin/kill -STOP $MAINPID\n` +
	`ExecStop=-/usr/bin/pkill -KILL -P $MAINPID -g $MAINPID\nKillMode=process\nKillSignal=SIGKILL\nSuccessExitStatus=SIGKILL\n`

// stopKeepalived returns the steps that end keepalived. A backup must not outlive its master: the backup would add the
// addresses too.
func (h *planner) stopKeepalived() []changeover.Step {
	all := changeover.NodeNames(h.Cluster)
	stop := "systemctl stop keepalived"
	first := changeover.Step{
		Description: "Disable keepalived, and make systemd stop it with SIGKILL, so that it removes no virtual IP and runs no script.",
		Nodes:       all,
		Commands: []string{"systemctl disable keepalived",
			"mkdir -p /etc/systemd/system/keepalived.service.d && printf '" + dropInContent + "' >" + dropIn},
		Impact: "There is no failover from here until Haven has adopted the groups.",
	}
	last := changeover.OnAllNodes(h.Cluster,
		"Stop keepalived on all nodes at once, because each node may be the master of a group. The virtual IPs stay up.", stop)
	if h.hasSingleMaster() {
		// Until the reload, a script that stops the master's keepalived still hands the addresses over.
		stop = "systemctl daemon-reload && " + stop
		last = changeover.Step{
			Description: "Stop keepalived on the master too. The virtual IPs stay up.",
			Nodes:       all,
			Commands:    []string{stop},
		}
	} else {
		first.Commands = append(first.Commands, "systemctl daemon-reload")
	}
	if len(h.markers) == len(h.Groups) && len(h.Groups) > 0 {
		first.Description += " The last command stops keepalived if this node is a backup."
		first.Commands = append(first.Commands,
			fmt.Sprintf(`all=$(ip -o address) && if ! echo "$all" | grep -v ': lo ' | grep -F -e ' %s/'; then %s; fi`,
				strings.Join(h.markers, "/' -e ' "), stop))
	}
	return []changeover.Step{first, last}
}

// removeLeftovers returns the step that removes what keepalived would have removed, and Haven has not adopted. It leaves
// the firewall alone: see testFilter.
func (h *planner) removeLeftovers() []changeover.Step {
	s := changeover.Step{
		Description: "Remove the interfaces and routes that keepalived has left behind. Haven does not need them.",
		Nodes:       changeover.NodeNames(h.Cluster),
	}
	if h.has("use_vmac", "use_vmac_addr") { // Haven has added the addresses to the real interfaces
		s.Commands = append(s.Commands,
			changeover.Script(`ip -br link | while read -r dev _ mac _; do case $mac in 00:00:5e:00:0[12]:*) ip link delete ${dev%@*};; esac; done`))
	}
	for _, r := range h.routes() {
		for _, protocol := range keepalivedProtocols {
			s.Commands = append(s.Commands,
				fmt.Sprintf("ip%s route flush table all exact %s proto %d", changeover.FamilyFlag(r.To.Addr()), r.To, protocol))
		}
	}
	return []changeover.Step{s}
}

// routes returns the routes of all groups.
func (h *planner) routes() []config.Route {
	var all []config.Route
	for i := range h.Groups {
		for _, r := range h.Groups[i].Resources {
			if route, err := config.ParseRoute(r, nil); r.Agent == config.RouteAgent && err == nil {
				all = append(all, route)
			}
		}
	}
	return all
}

// parkedAddressesFile exists on a node that had addresses when Haven stopped, and lists those that are now on lo.
const parkedAddressesFile = "/run/keepalived.parked"

// startKeepalived returns the rollback. keepalived removes its addresses when it starts, and adds them when it has
// won the election. Meanwhile lo receives their packets. The owners start first, so that they win.
func (h *planner) startKeepalived() []changeover.Step {
	all := changeover.NodeNames(h.Cluster)
	steps := []changeover.Step{{Description: "Restore keepalived's normal start and stop behavior.", Nodes: all,
		Commands: []string{"rm -f " + dropIn + " " + parkedAddressesFile, "systemctl daemon-reload"}}}
	last := changeover.Step{
		Description: "Start and enable keepalived on all nodes.",
		Nodes:       all,
		Commands:    []string{"systemctl enable --now keepalived"},
	}
	if len(h.routes()) > 0 {
		last.Description += " Remove Haven's routes."
		last.Commands = append(last.Commands,
			fmt.Sprintf("ip route flush table all proto %[1]d && ip -6 route flush table all proto %[1]d", network.Protocol))
	}
	if names := changeover.GroupNames(h.Cluster, func(g *config.Group) bool { return g.AutoFailback }); names != "" {
		last.Impact = "In a group without nopreempt (" + names + "), the virtual IPs move to the node with the highest priority, unless they are already there."
	}
	if len(h.addresses) == 0 {
		return append(steps, last)
	}

	// A node that is also a real server has the address on lo already, and must keep it.
	const park = `onlo=$(ip address show dev lo to $ip); if [ -z "$onlo" ]; then ip address add $ip dev lo; echo $ip; fi >>` +
		parkedAddressesFile + "; ip address del $a dev $dev"
	start := changeover.Script(fmt.Sprintf("for ip in %s; do %s; done; [ ! -e %s ] || systemctl start keepalived",
		strings.Join(h.addresses, " "), changeover.ForAddress("$ip", park), parkedAddressesFile))
	const description = "Start keepalived on the nodes that hold the virtual IPs. " +
		"The command first moves those addresses to lo, so that they keep working until keepalived takes over."
	owners := changeover.Step{Description: description, Nodes: all, Commands: []string{start}}
	if !h.hasSingleMaster() {
		owners = changeover.OnAllNodes(h.Cluster, description, start)
	}
	owners.Impact = h.electionImpact()
	return append(steps, owners, changeover.Step{
		Description: "Wait until keepalived holds the virtual IPs, then remove them from lo.",
		Nodes:       all,
		Commands: []string{
			changeover.Script(fmt.Sprintf(`[ ! -e %[1]s ] || while read -r ip; do `+
				`timeout 60 sh -c "until ip -o address show to $ip | grep -vw lo; do sleep 0.5; done"; `+
				"ip address flush dev lo to $ip; done <%[1]s", parkedAddressesFile)),
		},
	}, last)
}

// electionImpact says what clients may notice while keepalived starts.
func (h *planner) electionImpact() string {
	cost := "The VRRP election takes 3 to 4 times advert_int. With IPv6, use_vmac or arp_ignore, " +
		"clients that have not cached the MAC address must wait until it is over."
	if h.has("notify", "notify_backup", "notify_master") {
		cost += " keepalived runs its notify scripts, first for BACKUP and then for MASTER. If they stop or restart the service, its connections break."
	}
	if !h.hasSingleMaster() {
		cost += " If several nodes hold virtual IPs, the priorities decide where each address goes. An address that moves is on two nodes until the next step."
	}
	return cost
}
