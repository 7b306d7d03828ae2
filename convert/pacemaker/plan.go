package pacemaker

import (
	"fmt"
	"slices"

	"haven/convert/changeover"
)

// buildPlan returns the handover from Pacemaker, and the rollback.
//
// In maintenance mode Pacemaker neither starts nor stops anything, also when it ends. Its unit has KillMode=process, so
// services that its agents have started keep running in its control group. The drop-ins that Pacemaker has written for
// units are below /run. They set Restart=no, as Haven's do, and the rollback needs them. So the drop-ins stay until the
// next boot.
func (c *converter) buildPlan() changeover.Plan {
	nodes := c.resourceNodes()
	drbdHandover, drbdRollback := c.drbdSteps()
	return changeover.Plan{
		Steps:    slices.Concat(c.stopPacemaker(nodes), drbdHandover, c.adoptionSteps()),
		Rollback: slices.Concat(changeover.ReleaseSteps(&c.Cluster, false), drbdRollback, c.startPacemaker(nodes)),
	}
}

const (
	setMaintenanceMode = "crm_attribute --type crm_config --name maintenance-mode --update "
	waitForIdle        = "crm_resource --wait --timeout 10min"
)

// stopPacemaker returns the steps that end the cluster. Corosync ends last: no Pacemaker may see a loss of quorum,
// which makes Pacemaker fence, and makes sbd reset the node.
func (c *converter) stopPacemaker(nodes []string) []changeover.Step {
	release := changeover.Step{
		Description: "Wait for Pacemaker to settle, then put it in maintenance mode. The resources keep running.",
		Nodes:       changeover.FirstNode(&c.Cluster),
		Commands:    []string{waitForIdle, setMaintenanceMode + "true", waitForIdle},
		Impact:      "There is no failover from here until Haven has adopted the groups.",
	}
	if len(c.Unsupported) > 0 {
		release.Impact += " A resource that was not converted keeps running, but is neither monitored nor moved."
	}
	pacemaker := changeover.Step{
		Description: "Stop and disable Pacemaker. Corosync maintains quorum meanwhile.",
		Nodes:       nodes,
		Commands:    []string{"systemctl disable --now pacemaker"},
	}
	corosync := changeover.Step{
		Description: "Stop and disable Corosync.",
		Nodes:       nodes,
		Commands:    []string{"systemctl disable --now " + corosyncUnits(c.corosync)},
	}
	if c.sbd {
		pacemaker.Impact = "An sbd from before July 2019 resets a node whose Pacemaker stops while resources are running: upgrade it first."
		corosync.Description += " sbd stops with it, and releases the watchdog for Haven."
		corosync.Commands = append(corosync.Commands, "systemctl disable sbd",
			changeover.WaitCommand("! systemctl is-active sbd"))
	}
	return []changeover.Step{release, pacemaker, corosync}
}

func corosyncUnits(corosync *element) string {
	if corosync.first("quorum").first("device") != nil {
		return "corosync corosync-qdevice"
	}
	return "corosync"
}

// drbdSteps returns the steps that give DRBD to Haven, and back. drbdadm reads the handlers each time
// that it calls one.
func (c *converter) drbdSteps() (steps, rollback []changeover.Step) {
	nodes := slices.DeleteFunc(c.resourceNodes(), func(node string) bool {
		return !slices.ContainsFunc(c.primitivesUsedAs(asGroupMember), func(p *primitive) bool {
			return p.resource.Agent == "drbddisk" && slices.Contains(p.havenGroup.Nodes, node)
		})
	})
	if len(nodes) == 0 {
		return nil, nil
	}
	const handlers = `'crm-(un)?fence-peer|stonith_admin-fence-peer'`
	const replace = `find -L /etc/drbd.conf /etc/drbd.d -type f ! -name '*.pacemaker' -exec grep -qE ` + handlers + ` {} \; -exec sed -E -i.pacemaker ` +
		`-e "s,[^\"[:space:]]*crm-unfence-peer[^\";]*,$(command -v haven) drbd unfence-peer," ` +
		`-e "s,[^\"[:space:]]*(crm|stonith_admin)-fence-peer[^\";]*,$(command -v haven) drbd fence-peer," {} +`
	const confirm = `all=$(drbdadm dump) && ! echo "$all" | grep -E ` + handlers
	const restore = `(for f in /etc/drbd.conf.pacemaker /etc/drbd.d/*.pacemaker; do [ ! -e "$f" ] || mv "$f" "${f%.pacemaker}" || exit; done)`
	steps = []changeover.Step{{Description: "Switch DRBD's fence handlers from Pacemaker to Haven.", Nodes: nodes,
		Commands: []string{replace, confirm}}}
	rollback = []changeover.Step{{
		Description: "Switch DRBD's fence handlers back to Pacemaker.",
		Nodes:       nodes,
		Commands:    []string{restore},
	}}
	return steps, rollback
}

// adoptionSteps returns changeover.AdoptionSteps with the follow-up commands. Commands that keep something from running
// come as early as possible. The others come last, because they make the status a warning.
func (c *converter) adoptionSteps() []changeover.Step {
	first := changeover.FirstNode(&c.Cluster)
	early := changeover.Step{
		Description: "Put the nodes that were in standby under Pacemaker into standby again. Do this immediately after the previous step.",
		Nodes:       first,
		Impact:      "A group may briefly move to a node that was in standby.",
	}
	late := changeover.Step{Description: "Tell Haven not to manage the nodes and groups that were unmanaged or in maintenance under Pacemaker.", Nodes: first}
	for _, o := range c.followUps {
		if o.unmanages {
			late.Commands = append(late.Commands, o.command)
		} else {
			early.Commands = append(early.Commands, changeover.WaitCommand(o.command))
		}
	}

	adoption := changeover.AdoptionSteps(&c.Cluster)
	if len(early.Commands) > 0 {
		changeover.AllowNoFailover(adoption)
	}
	return append(slices.Insert(adoption, 1, early), late) // the first starts Haven
}

// startPacemaker returns the rollback. The stored CIB is still in maintenance mode, so Pacemaker only probes.
func (c *converter) startPacemaker(nodes []string) []changeover.Step {
	corosync := changeover.Step{
		Description: "Start Corosync first, because Pacemaker fences any node that Corosync does not see.",
		Nodes:       nodes,
		Commands:    []string{"systemctl enable --now " + corosyncUnits(c.corosync)},
	}
	if c.sbd {
		corosync.Commands = slices.Insert(corosync.Commands, 0, "systemctl enable sbd")
	}
	manage := changeover.Step{
		Description: "When all nodes have joined and have probed their resources, let Pacemaker manage the resources again.",
		Nodes:       changeover.FirstNode(&c.Cluster),
		Impact:      "Pacemaker moves a group if its scores prefer another node.",
	}
	for _, n := range nodes {
		joined := fmt.Sprintf(`cibadmin --query | grep " uname=.%s. " | grep -q " join=.member"`, n)
		manage.Commands = append(manage.Commands, changeover.WaitCommand(joined))
	}
	manage.Commands = append(manage.Commands, waitForIdle, setMaintenanceMode+"false", waitForIdle, "crm_mon --one-shot")
	return []changeover.Step{corosync,
		{
			Description: "Start Pacemaker. It is still in maintenance mode.",
			Nodes:       nodes,
			Commands:    []string{"systemctl enable --now pacemaker"},
		}, manage}
}
