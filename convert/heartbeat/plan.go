package heartbeat

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"haven/config"
	"haven/config/heartbeat"
	"haven/convert/changeover"
	"haven/internal/phrase"
)

// Heartbeat rereads haresources for each start and stop. With an empty file Heartbeat therefore shuts down cleanly and
// releases nothing: it closes its watchdog and notifies the peer, which then does not fence the node. SIGKILL would
// risk both a watchdog reset and fencing.
const (
	resourcesFile    = "/etc/ha.d/haresources"
	hideResources    = "mv -n " + resourcesFile + " " + resourcesFile + ".hidden && touch " + resourcesFile
	restoreResources = "[ ! -e " + resourcesFile + ".hidden ] || mv " + resourcesFile + ".hidden " + resourcesFile
)

const killLdirectord = `for f in /run/ldirectord.*.pid; do [ -e "$f" ] || continue; pid=$(cat "$f"); kill -KILL "$pid"; rm "$f"; done`

// buildPlan returns the steps from a running Heartbeat to Haven, and the rollback.
func buildPlan(source *heartbeat.Partial, c *config.Cluster) changeover.Plan {
	all := changeover.NodeNames(c)
	stop := changeover.Step{Description: "Stop Heartbeat; the resources keep running. Then restore its haresources.", Nodes: all,
		Commands: []string{"systemctl stop heartbeat", restoreResources}}
	steps := []changeover.Step{{
		Description: "Make sure that systemd does not kill the services when Heartbeat stops. If this fails, " +
			"set KillMode=process with systemctl edit heartbeat.",
		Nodes:    all,
		Commands: []string{"systemctl show --property KillMode heartbeat | grep -E '=(process|none)$'"},
	}, {
		Description: "Give Heartbeat an empty haresources, so that it no longer starts or stops anything.", Nodes: all,
		Commands: []string{"systemctl disable heartbeat", hideResources}, Impact: "There is no failover until Haven is running.",
	}, stop}
	if changeover.UsesAgent(c, "ldirectord") {
		steps = append(steps, changeover.Step{
			Description: "Kill ldirectord so that its IPVS table stays in the kernel for Haven to adopt.",
			Nodes:       all,
			Commands:    []string{changeover.Script(killLdirectord)},
			Impact:      "The real servers are not checked until Haven is running.",
		})
	}
	start, end := respawnSteps(source.Nodes, all)
	steps = slices.Concat(steps, start, adoptionSteps(c))
	if source.RunsDopd && changeover.UsesAgent(c, "drbddisk") {
		steps = append(steps, changeover.Step{
			Nodes: all,
			Description: "dopd has stopped together with Heartbeat. Replace drbd-peer-outdater in drbd.conf with " +
				heartbeat.DRBDHandler + ". The first command fails until you have done so.",
			Commands: []string{`all=$(drbdadm dump all) && ! echo "$all" | grep peer-outdater`, "drbdadm adjust all"},
		})
	}
	return changeover.Plan{Steps: steps, Rollback: rollbackSteps(c, end)}
}

// adoptionSteps returns the steps that start Haven. After hb_standby, Heartbeat left a group on the other node despite
// auto_failback, until the preferred node rejoined. A move does the same, but is only possible after the adoption.
func adoptionSteps(c *config.Cluster) []changeover.Step {
	if len(c.Groups) == 0 || !c.Groups[0].AutoFailback { // all groups have the same setting
		return changeover.AdoptionSteps(c)
	}

	const file = changeover.ConfigFile
	const backup = file + ".failback"
	withoutFailback := *c
	all := changeover.NodeNames(c)
	withoutFailback.Groups = slices.Clone(c.Groups)
	enableFailback := changeover.Step{
		Nodes: changeover.FirstNode(c),
		Description: "Enable auto_failback. A group that is not on its preferred node is pinned where it runs, " +
			"until the preferred node rejoins or you run haven resource clear GROUP.",
	}
	for i, g := range c.Groups {
		withoutFailback.Groups[i].AutoFailback = false
		for _, node := range g.Nodes[1:] {
			enableFailback.Commands = append(enableFailback.Commands,
				fmt.Sprintf(`at=$(haven resource locate %s) && if [ "${at##* }" = %s ]; then haven resource move %[1]s %[2]s; fi`,
					phrase.Shell(g.Name), phrase.Shell(node)))
		}
	}
	enableFailback.Commands = append(enableFailback.Commands, "haven configure apply --force "+backup)

	disableFailback := changeover.Step{
		Description: "Disable auto_failback temporarily, so that no group moves when Haven starts.",
		Nodes:       all,
		Commands: []string{"cp -pn " + file + " " + backup,
			"sed -i 's/auto_failback = true/auto_failback = false/' " + file},
	}
	removeBackup := changeover.Step{Description: "Remove the temporary copy of haven.toml.", Nodes: all, Commands: []string{"rm " + backup}}

	steps := []changeover.Step{disableFailback}
	steps = append(steps, changeover.AdoptionSteps(&withoutFailback)...)
	return append(steps, enableFailback, removeBackup)
}

// rollbackSteps returns the steps from Haven back to Heartbeat. When all its nodes start together, Heartbeat starts
// each group on its preferred node without probing the others, so the group must be on that node already.
func rollbackSteps(c *config.Cluster, endUnits []changeover.Step) []changeover.Step {
	failback := changeover.Step{
		Description: "Move each group to its preferred node, or Heartbeat will start the group a second time. If Haven is not running, " +
			"skip the commands. If neither Haven nor Heartbeat is running, manually stop any group that is not on its preferred node.",
		Nodes:  changeover.FirstNode(c),
		Impact: "A group that is not on its preferred node moves there, which breaks its connections.",
	}
	var directors []changeover.Step
	aliases := false
	for _, g := range c.Groups {
		aliases = aliases || slices.ContainsFunc(strings.Fields(g.Text)[1:], isIPaddr)
		failback.Commands = append(failback.Commands,
			fmt.Sprintf("haven resource move %s %s", phrase.Shell(g.Name), phrase.Shell(g.Nodes[0])))
		for _, r := range g.Resources {
			if r.Agent == "ldirectord" {
				directors = append(directors,
					changeover.Step{
						Description: "Start ldirectord yourself, because Heartbeat starts nothing in a group that is already running.",
						Nodes:       g.Nodes[:1],
						Commands: []string{phrase.Shell(slices.Concat([]string{"/etc/ha.d/resource.d/ldirectord"},
							r.Args, []string{"start"})...)},
					})
			}
		}
	}
	return slices.Concat([]changeover.Step{failback}, changeover.ReleaseSteps(c, aliases), endUnits, directors, []changeover.Step{
		{
			Description: "Make sure that Heartbeat's haresources is restored.",
			Nodes:       changeover.NodeNames(c),
			Commands:    []string{restoreResources},
		},
		changeover.OnAllNodes(c, "Start Heartbeat on all nodes at once, because a node that cannot reach its peer would start the groups a second time. "+
			"Heartbeat adopts the running resources.", "systemctl enable --now heartbeat"),
	})
}

// isIPaddr reports whether Heartbeat gives a word to its script IPaddr, as it does a bare address.
func isIPaddr(word string) bool {
	r, _ := config.ParseWord(word)
	return r.Agent == "IPaddr" || r.Agent == "IPaddr2" && !strings.HasPrefix(word, "IPaddr2")
}

// respawnSteps returns the steps that start and stop a systemd unit for each respawn line. The steps are for the nodes
// that have the line; a node without files of its own uses the files of the first node.
func respawnSteps(files []heartbeat.NodeFiles, all []string) (start, end []changeover.Step) {
	var respawns []heartbeat.Respawn
	for _, f := range files {
		for _, r := range f.Respawns {
			if !slices.ContainsFunc(respawns, r.Equal) {
				respawns = append(respawns, r)
			}
		}
	}
	for i, r := range respawns {
		nodes := slices.DeleteFunc(slices.Clone(all), func(node string) bool {
			own := slices.IndexFunc(files, func(f heartbeat.NodeFiles) bool { return f.Node == node })
			return !slices.ContainsFunc(files[max(own, 0)].Respawns, r.Equal)
		})
		name := fmt.Sprintf("respawn-%d-%s.service", i+1, config.SanitizeName(path.Base(r.Command[0])))
		start = append(start, changeover.Step{
			Description: "Let systemd keep " + r.Command[0] + " running, as Heartbeat did.",
			Nodes:       nodes,
			Commands: []string{`printf '%s\n' ` + phrase.Shell(r.Unit()...) + " >/etc/systemd/system/" + phrase.Shell(name),
				"systemctl enable --now " + phrase.Shell(name)},
			Impact: "The program has stopped together with Heartbeat, and this step starts it again.",
		})
		end = append(end, changeover.Step{Description: "Hand " + r.Command[0] + " back to Heartbeat.", Nodes: nodes,
			Commands: []string{"systemctl disable --now " + phrase.Shell(name)}})
	}
	return start, end
}
