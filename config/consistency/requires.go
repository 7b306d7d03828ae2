package consistency

import (
	"fmt"
	"slices"

	"haven/config"
	"haven/internal/phrase"
	"haven/problem"
)

// validateQuorumAndFencing checks the quorum settings, the fence devices and what the groups require against each other.
// DefaultRequires has the rules that depend on storage.
func (v *validator) validateQuorumAndFencing() {
	c := v.cluster
	if len(c.Voters()) == 2 {
		v.validateTwoNode()
	}
	if voters := len(c.Voters()); voters > 2 && c.TwoNode != "" {
		v.fail(v.at("quorum", "two_node"),
			fmt.Sprintf("two_node = %q applies only to two voters; with %d, a majority decides", c.TwoNode, voters),
			"remove the line")
	}
	for i := range c.Groups {
		g := &c.Groups[i]
		v.validateRequirement(g)
		for j := range g.Resources {
			if r := &g.Resources[j]; r.OnFailure == config.FailFence {
				if unfenceable := c.Unfenceable(g.Nodes); len(unfenceable) > 0 {
					v.fail(v.at("resources", r.Name, "on_failure"),
						fmt.Sprintf(`resource %q has on_failure = "fence", but there is no fence device for %s, where group %q can run`,
							r.Name, phrase.QuotedAnd(unfenceable), g.Name), suggestDevice(unfenceable[0]))
				}
			}
		}
	}
	v.validateDevices()
}

// validateTwoNode checks the rules for exactly two voters.
func (v *validator) validateTwoNode() {
	c := v.cluster
	device := []string{"fencing"}
	if len(c.Fencing) > 0 {
		device = append(device, c.Fencing[0].Name)
	}
	where := v.at.First([]string{"quorum", "two_node"}, device)
	unfenceable := c.Unfenceable(c.Voters())
	if conflict := voterFencingConflict(c); conflict != "" {
		v.fail(where, conflict,
			suggestDevice(unfenceable[0])+`, or set two_node = "takeover", or add a witness as a third vote`)
	}

	where = v.at("quorum", "boot_alone")
	switch {
	case c.TwoNode != config.TwoNodeFence && c.BootAlone == config.BootFence:
		v.fail(where,
			fmt.Sprintf(`boot_alone = "fence" and two_node = %q contradict each other: this two_node policy never fences`,
				c.TwoNode),
			`use two_node = "fence", or boot_alone = "wait"`)
	case c.TwoNode == config.TwoNodeFence && c.BootAlone == config.BootTakeover:
		v.fail(where, `boot_alone = "takeover" and two_node = "fence" contradict each other: `+
			"a node that boots and cannot reach its peer would start the peer's groups without fencing it",
			`use boot_alone = "wait" or "fence"`)
	}
}

// validateRequirement checks a group's requires against the quorum settings and fence devices.
func (v *validator) validateRequirement(g *config.Group) {
	c := v.cluster
	conflict := takeoverConflict(c, g)
	where := v.at("groups", g.Name, "requires")
	switch g.Requires {
	case config.RequiresQuorum:
		if conflict != "" {
			v.fail(where, conflict, v.suggestDecider()+"\n   or: if the group may run on both nodes in a network partition, use requires = \"nothing\"")
		}
	case config.RequiresFencing:
		if conflict != "" {
			v.fail(where, conflict, v.suggestDecider())
		}
		if unfenceable := c.Unfenceable(g.Nodes); len(unfenceable) > 0 {
			v.fail(where,
				fmt.Sprintf("group %q requires fencing, but there is no fence device for %s, where it can run: it could never fail over from there",
					g.Name, phrase.QuotedAnd(unfenceable)),
				suggestDevice(unfenceable[0])+", or exclude that node with nodes = […]")
		}
	}
}

// validateDevices checks the fence devices against the other settings, and warns about weak setups.
func (v *validator) validateDevices() {
	c := v.cluster
	if len(c.Fencing) == 0 {
		return
	}
	manual := true
	for i := range c.Fencing {
		d := &c.Fencing[i]
		manual = manual && d.Agent == config.FenceManual
		if d.Agent != config.FenceWatchdog {
			continue
		}
		where := v.at("fencing", d.Name, "agent")
		if conflict := watchdogConflict(c, d); conflict != "" {
			v.fail(where, conflict,
				"add a witness as a third vote, or use a power fencing agent such as fence_ipmilan")
		}
		if c.Watchdog.Mode != config.WatchdogRequired {
			v.fail(where, fmt.Sprintf("fence device %q relies on the watchdog of %s, but the watchdog is not required",
				d.Name, phrase.QuotedAnd(d.Targets)), "add [watchdog] (mode = \"required\", the default)")
		}
	}
	if manual {
		v.warn(v.at("fencing", c.Fencing[0].Name),
			"all fencing is manual: after every node failure, groups that require fencing wait until an operator confirms that the node is off",
			"add a power fencing device such as fence_ipmilan at level 1, and move the manual one to level 2")
	}
	v.validateLevels()
	v.warnSharedPower()
}

// warnSharedPower warns about nodes whose only fence device loses power together with the node.
func (v *validator) warnSharedPower() {
	c := v.cluster
	for i := range c.Fencing {
		d := &c.Fencing[i]
		if !d.UsesBMC() {
			continue
		}
		var alone []string
		for _, t := range d.Targets {
			if len(c.Devices(t)) == 1 {
				alone = append(alone, t)
			}
		}
		if len(alone) > 0 {
			v.warn(v.at("fencing", d.Name),
				fmt.Sprintf("fence device %q (%s) is the only one for %s and usually shares the node's power supply: on power loss, "+
					"fencing fails too, and groups that require it wait for an operator", d.Name, d.Agent,
					phrase.QuotedAnd(alone)),
				`add a second device at level = 2: a switched PDU (fence_apc, fence_eaton_snmp, …), `+
					`or agent = "manual" to confirm the fencing by hand in that case`)
		}
	}
}

// validateLevels rejects a manual or watchdog device on the same level as another device. All devices of a
// level must succeed, and these two never succeed through an agent call.
func (v *validator) validateLevels() {
	for i := range v.cluster.Fencing {
		d := &v.cluster.Fencing[i]
		if d.Agent != config.FenceManual && d.Agent != config.FenceWatchdog {
			continue
		}
		for _, t := range d.Targets {
			other := slices.IndexFunc(v.cluster.Fencing, func(o config.FenceDevice) bool {
				return o.Name != d.Name && o.Level == d.Level && slices.Contains(o.Targets, t)
			})
			if other >= 0 {
				v.fail(v.at("fencing", d.Name), fmt.Sprintf(
					"fence device %q (%s) is at level %d of %q together with %q: all devices of a level must succeed, and a level with %s never does",
					d.Name, d.Agent, d.Level, t, v.cluster.Fencing[other].Name, d.Agent),
					fmt.Sprintf("set level = %d for %s, so that it is tried if the others fail", min(d.Level+1, config.MaxFenceLevel), d.Name))
				break
			}
		}
	}
}

func suggestDevice(node string) string {
	return fmt.Sprintf("add [fencing.NAME] with targets = [%q]", node)
}

// suggestDecider says how a pair under two_node = "takeover" can let only one node continue in a network partition. The
// pair may also be the result of removing a member, which a replacement under the same name does not need.
func (v *validator) suggestDecider() string {
	voters := v.cluster.Voters()
	byFencing := "add a [fencing.NAME] for each node, so that the survivor powers off its peer first" +
		fmt.Sprintf("\n   or: for failover only after your confirmation, add [fencing.operator] with agent = \"manual\" and targets = [%q, %q]",
			voters[0], voters[1])
	if len(v.cluster.Fencing) > 0 {
		byFencing = `use two_node = "fence" in [quorum], so that the survivor powers off its peer first`
	}
	return "add a witness (any small third machine; it holds no data): run haven invite --witness here, " +
		"then haven join --witness ADDRESS there\n   or: " + byFencing +
		"\n   or: if you are replacing the third member, keep its line, and let the new machine join under the same name"
}

// DefaultRequires sets the default requires of groups with storage: fencing if there are fence devices, else
// quorum if there are at least three voters and a required watchdog. It then rejects storage that two nodes could
// write at once, unless the group has `split_brain = "accepted"`. A database requires fencing if there are fence
// devices, and is refused if it could get two primaries. It also calls Cluster.Relate.
//
// Call it after agents.Complete, which sets the resources' traits. It is idempotent.
func DefaultRequires(c *config.Cluster, at config.Locate) (errs, warnings problem.List) {
	c.Relate()
	v := validator{cluster: c, at: at}
	used := c.UsesTwoNodeFencing()
	for i := range c.Groups {
		g := &c.Groups[i]
		storage := slices.IndexFunc(g.Resources, func(r config.Resource) bool { return r.Exclusive })
		if g.HoldsData() && !g.RequiresExplicit {
			switch {
			case len(c.Fencing) > 0:
				g.Requires = config.RequiresFencing
			case storage >= 0 && len(c.Voters()) >= 3 && c.Watchdog.Mode == config.WatchdogRequired:
				g.Requires = config.RequiresQuorum
			}
			if g.Requires != config.RequiresNothing {
				v.validateRequirement(g)
			}
		}
		v.validateDrain(g)
		if storage >= 0 {
			v.validateStorage(g, &g.Resources[storage])
		}
		v.validateDatabase(g)
		v.warnWeakRequirement(g, storage >= 0)
		fencesOnFailure := slices.ContainsFunc(g.Resources,
			func(r config.Resource) bool { return r.OnFailure == config.FailFence })
		if g.Requires == config.RequiresFencing || fencesOnFailure {
			used = true
		}
	}
	if len(c.Fencing) > 0 && !used && len(c.Groups) > 0 {
		v.warn(v.at("fencing", c.Fencing[0].Name),
			"no group requires fencing: the devices are used only by haven node fence",
			`set requires = "fencing" in groups that must never run on two nodes at once`)
	}
	return v.errs, v.warnings
}

// warnWeakRequirement warns if a group may never fail over, or stops without need.
func (v *validator) warnWeakRequirement(g *config.Group, storage bool) {
	c := v.cluster
	needsWatchdog := g.Requires == config.RequiresQuorum && !g.AddressesOnly()
	alreadyRejected := storage && !g.SplitBrain
	if needsWatchdog && c.Watchdog.Mode != config.WatchdogRequired && !alreadyRejected {
		taken := "never fails over from such a node"
		if c.Watchdog.Enabled() {
			taken = "fails over only from a node that has armed a watchdog"
		}
		v.warn(v.at("groups", g.Name, "requires"),
			fmt.Sprintf("group %q requires quorum but no watchdog is required: "+
				"other nodes cannot verify that an unresponsive owner has stopped it, "+
				"so it %s (groups with only virtual IPs and their directors need no watchdog)", g.Name, taken),
			`add [watchdog], or set requires = "nothing" or "fencing"`)
	}
	if g.Requires == config.RequiresQuorum && c.UsesTwoNodeFencing() {
		v.warn(v.at("groups", g.Name, "requires"),
			fmt.Sprintf(`group %q requires quorum with two_node = "fence": when the other node dies, `+
				`the surviving node stops the group, and restarts it after fencing`,
				g.Name),
			`use requires = "fencing": the group then keeps running, because a failover needs fencing first`)
	}
}

// validateStorage rejects a group with a resource that two nodes could write at once.
func (v *validator) validateStorage(g *config.Group, r *config.Resource) {
	c := v.cluster
	where := v.at("groups", g.Name, "line").On(g.WordOf(r))
	name := r.Name
	if r.Agent != r.Name {
		name += ", " + r.Agent
	}
	const cutOff = "an isolated node could keep writing while another node takes over"
	accept := fmt.Sprintf(
		`to accept that both nodes may write at once, set split_brain = "accepted" in group %q (with Heartbeat's files: havend --split-brain accepted)`,
		g.Name)
	switch {
	case g.Requires == config.RequiresFencing && g.SplitBrain:
		v.warn(v.at("groups", g.Name, "split_brain"),
			fmt.Sprintf(`split_brain = "accepted" has no effect on group %q: it requires fencing`, g.Name),
			`remove it, or set requires = "nothing"`)
	case g.SplitBrain || g.Requires == config.RequiresFencing:
	case g.Requires == config.RequiresQuorum && c.Watchdog.Mode != config.WatchdogRequired:
		v.fail(where,
			fmt.Sprintf("group %q holds storage (%s) and requires quorum without a required watchdog: a stop could hang forever, and %s",
				g.Name, name, cutOff), `add [watchdog], or set requires = "fencing" and add a [fencing.NAME] for each of its nodes`)
	case g.Requires == config.RequiresQuorum:
	case g.RequiresExplicit && len(c.Fencing) > 0:
		v.fail(where, fmt.Sprintf(`group %q holds storage (%s) but has requires = "nothing": %s`, g.Name, name, cutOff),
			`use requires = "fencing"; or, `+accept)
	case g.RequiresExplicit && c.Watchdog.Mode == config.WatchdogRequired && len(c.Voters()) >= 3:
		v.fail(where, fmt.Sprintf(`group %q holds storage (%s) but has requires = "nothing": %s`, g.Name, name, cutOff),
			`use requires = "quorum"; or, `+accept)
	default:
		v.fail(where,
			fmt.Sprintf("group %q holds storage (%s) but has neither fencing nor a required watchdog with at least three votes: %s",
				g.Name, name, cutOff),
			"add a [fencing.NAME] for each of its nodes, or a witness and [watchdog]; or, "+accept)
	}
}
