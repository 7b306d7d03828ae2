package pacemaker

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"haven/config"
	"haven/convert/changeover"
	"haven/internal/phrase"
	"haven/problem"
)

var hostName = regexp.MustCompile(`^\w[\w.-]*$`)

// convertNodes initializes the cluster with its name, nodes and timeouts.
func (c *converter) convertNodes() problem.List {
	totem := c.corosync.first("totem").pairs()
	clusterName := cmp.Or(c.options.get("cluster-name"), totem.get("cluster_name"), "pacemaker")
	c.Cluster = changeover.Defaults(config.SanitizeName(clusterName))
	totem.find("cluster_name")

	members := c.corosync.first("nodelist").peek("node")
	nodes := c.cib.first("nodes").all("node")
	if max(len(nodes), len(members)) > maxNodes {
		return problem.List{{Place: c.cib.Place, Headline: fmt.Sprintf("the cluster has more than %d nodes", maxNodes)}}
	}
	for _, e := range nodes {
		name := cmp.Or(e.get("uname"), e.get("id"))
		if c.nodeNamed(name) != "" || e.get("type") == "remote" {
			c.dropElement(e, fmt.Sprintf("node %s is a remote node, or listed twice", name),
				"if it should run groups, install Haven there and add it to [nodes]")
			continue
		}
		if !hostName.MatchString(name) { // the name goes into the commands of the plan
			return problem.List{{
				Place:    e.Place,
				Headline: fmt.Sprintf("%q is not a host name", name),
				Fix:      "use the node's uname -n, in a copy of the CIB",
			}}
		}
		n := config.Node{Name: name, Votes: 1, Witness: e.get("type") == "ping"}
		if i := slices.IndexFunc(members, func(m *element) bool { return isMember(m, e) }); i >= 0 {
			c.readCorosyncNode(&n, members[i])
		}
		c.Cluster.Nodes = append(c.Cluster.Nodes, n)
		c.attributes[name] = e.settings("instance_attributes")
		c.convertNodeState(name)
	}
	for _, m := range members {
		if !m.consumed {
			c.dropElement(m, "this node of corosync.conf is not in the CIB", "if it only provides a quorum vote, add it to [nodes] as a witness")
		}
	}
	if len(c.resourceNodes()) == 0 {
		return problem.List{{
			Place:    c.cib.Place,
			Headline: "the CIB has no nodes",
			Fix:      "run cibadmin --query > cib.xml on a node of the running cluster",
		}}
	}

	// Pacemaker decides between equal nodes by their names, and Haven by their order.
	slices.SortStableFunc(c.Cluster.Nodes, func(a, b config.Node) int { return cmp.Compare(a.Name, b.Name) })
	c.convertQuorumDevice()
	for i := config.MaxVoters; i < len(c.Cluster.Nodes); i++ {
		c.Cluster.Nodes[i].Votes = 0
		c.warn(nil, "only the first seven nodes vote", "to choose which nodes do not vote, set votes = 0 for them in [nodes]")
	}
	c.setDeadtime(totem)
	if pair := c.options.find("maintenance-mode"); pair.flag("value", false) {
		c.warn(pair, "Pacemaker is in maintenance mode; Haven will manage the groups",
			"to prevent that, run haven node maintenance --all")
	}
	return nil
}

// nodeNamed returns the cluster's spelling of a node's name, or "". Pacemaker compares these names without case.
func (c *converter) nodeNamed(name string) string {
	for _, n := range c.Cluster.Nodes {
		if strings.EqualFold(n.Name, name) {
			return n.Name
		}
	}
	return ""
}

// isMember reports whether a node of corosync.conf is this node of the CIB.
func isMember(member, node *element) bool {
	return slices.ContainsFunc(member.pairs(), func(pair *element) bool {
		switch pair.attrs["name"] {
		case "name", "ring0_addr":
			return strings.EqualFold(pair.attrs["value"], node.attrs["uname"])
		case "nodeid":
			return pair.attrs["value"] == node.attrs["id"]
		}
		return false
	})
}

// readCorosyncNode reads a node's entry in corosync.conf.
func (c *converter) readCorosyncNode(n *config.Node, e *element) {
	e.consumed = true
	s := e.pairs()
	s.find("name")
	for ring := range config.MaxLinks {
		if pair := s.find(fmt.Sprintf("ring%d_addr", ring)); pair != nil {
			n.Addresses = append(n.Addresses, c.address(pair, n.Name))
		}
	}
}

// address returns the address in a setting, or "" for a host name.
func (c *converter) address(pair *element, node string) string {
	host := pair.get("value")
	if a, err := netip.ParseAddr(host); err == nil {
		return a.String()
	}
	if !strings.EqualFold(host, node) {
		c.warn(pair, fmt.Sprintf("Haven needs the address of %s, not its name", host), "check that [nodes] has that address for "+node)
	}
	return ""
}

// convertNodeState carries over a node's standby and maintenance modes.
func (c *converter) convertNodeState(node string) {
	for _, state := range []string{"standby", "maintenance"} {
		if pair := c.attributes[node].find(state); pair.flag("value", false) {
			c.addFollowUp(pair, fmt.Sprintf("node %s is in %s", node, state),
				followUp{phrase.Shell("haven", "node", state, node), state == "maintenance"})
		}
	}
}

// followUp is a command that must be given once Haven runs.
type followUp struct {
	command   string
	unmanages bool // the command stops Haven from managing a node or a group
}

// addFollowUp adds a command to the plan, and warns about it.
func (c *converter) addFollowUp(e *element, what string, o followUp) {
	if !slices.Contains(c.followUps, o) {
		c.followUps = append(c.followUps, o)
		c.warn(e, what+", which Haven sets with a command, not in the file", "once Haven is running, run "+o.command)
	}
}

// resourceNodes returns the nodes that can run groups.
func (c *converter) resourceNodes() []string {
	return slices.DeleteFunc(changeover.NodeNames(&c.Cluster), c.Cluster.IsWitness)
}

// convertQuorumDevice turns the quorum device into a witness.
func (c *converter) convertQuorumDevice() {
	device := c.corosync.first("quorum").first("device")
	host := device.first("net").pairs().find("host")
	if host == nil {
		return
	}
	device.pairs().find("model", "votes", "timeout", "sync_timeout")
	device.first("net").consume()
	n := config.Node{Name: host.get("value"), Witness: true, Votes: 1}
	n.Addresses = []string{c.address(host, n.Name)}
	if n.Addresses[0] != "" {
		n.Name = "witness"
	}
	c.Cluster.Nodes = append(c.Cluster.Nodes, n)
	c.warn(host, fmt.Sprintf("the quorum device becomes the witness %q, with one vote", n.Name),
		"install Haven on that machine, and write its uname -n into [nodes] (/usr/share/doc/haven/how-to/nodes.md)")
}

// setDeadtime sets the deadtime to Corosync's token timeout.
func (c *converter) setDeadtime(totem settings) {
	if stack := c.options.find("cluster-infrastructure"); strings.EqualFold(stack.get("value"), "heartbeat") {
		c.warn(stack, "this Pacemaker runs on Heartbeat: the nodes' addresses and deadtime of ha.cf are not read, and the plan is for Corosync",
			"copy deadtime from ha.cf. Where the plan stops or starts pacemaker and corosync, stop or start heartbeat instead, on all nodes at once")
	} else if c.corosync == nil {
		c.warn(nil, "without corosync.conf, the nodes' addresses, a quorum device and the token timeout are unknown, "+
			"and two nodes are assumed to have two_node: 1",
			"run haven convert pacemaker CIB /etc/corosync/corosync.conf")
	}
	if c.corosync == nil {
		return
	}
	token := cmp.Or(totem.milliseconds(0, "token"), 3*time.Second) // Corosync takes 0 for its default too
	more := time.Duration(max(len(c.resourceNodes())-2, 0))
	changeover.SetDeadtime(&c.Cluster, token+more*totem.milliseconds(650*time.Millisecond, "token_coefficient"))
}

// convertQuorum sets what a node does without quorum. Fence devices and groups must be converted first.
func (c *converter) convertQuorum() {
	k := &c.Cluster
	votes := c.corosync.first("quorum").pairs()
	pair := c.options.find("no-quorum-policy")
	policy := cmp.Or(pair.choice("value", "stop", "freeze", "ignore", "demote", "fence", "suicide"), "stop")
	k.TwoNode = config.DefaultTwoNode(k)
	k.FenceDelay = config.DefaultFenceDelay(k)

	if len(k.Voters()) < 2 {
		return
	}
	if len(k.Voters()) == 2 {
		c.convertTwoNode(votes, policy)
		return
	}

	if votes.flag(false, "last_man_standing") {
		c.warn(pair, "last_man_standing: in Haven the votes are fixed, so a majority of all voters must stay online",
			"after the loss of the majority, see /usr/share/doc/haven/how-to/nodes.md")
	}
	// A group that requires fencing is as safe without quorum as it was under stop, and keeps running as under freeze.
	isEquivalent := policy == "stop" || policy == "freeze" && len(k.Fencing) > 0 && !c.sbd
	if !isEquivalent {
		c.warn(pair, fmt.Sprintf("no-quorum-policy=%s: in Haven %s", policy, withoutQuorum),
			"see requires in /usr/share/doc/haven/reference/configuration.md")
	}
}

// convertTwoNode sets whether one of two nodes continues without its peer at boot. At any other time a node continues
// without its peer.
func (c *converter) convertTwoNode(votes settings, policy string) {
	twoNode := votes.flag(c.corosync == nil, "two_node")
	waits := votes.flag(true, "wait_for_all")
	if !twoNode && policy != "ignore" {
		c.convertPairWithoutFailover()
		return
	}
	if policy == "ignore" || !waits {
		c.Cluster.BootAlone = config.BootTakeover
		if len(c.Cluster.Fencing) > 0 {
			c.Cluster.BootAlone = config.BootFence
		}
	}
}

// convertPairWithoutFailover converts two nodes of which neither has quorum alone. So they never had a split brain, and
// must not get one: in Haven a node continues only once its peer is known to be off.
func (c *converter) convertPairWithoutFailover() {
	const finding = "without two_node: 1, a node that loses its peer has no quorum; in Haven it keeps its groups, and "
	const witness = "add a witness to [nodes] (/usr/share/doc/haven/how-to/nodes.md)"
	k := &c.Cluster
	if len(k.Fencing) > 0 {
		c.warn(nil, finding+"takes over after it has fenced the peer", "if only a majority should take over, "+witness)
		return
	}

	changeover.AddManualFencing(k, k.Voters())
	for i := range k.Groups {
		k.Groups[i].Requires = config.RequiresFencing
	}
	c.warn(nil, finding+"takes over only after haven node confirm-fenced",
		"for automatic failover, remove [fencing."+fallbackDevice+"] and requires, and "+witness)
}
