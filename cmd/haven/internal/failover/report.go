// Package failover says from a configuration alone what its failovers assume, and when a group could run on two nodes.
// haven configure verify prints its [Report]. Only the coordinator predicts how long a failover takes.
package failover

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/config"
	"haven/internal/phrase"
)

// Report describes the assumptions and the risks. It is empty without groups. Call it after agents.Complete and
// consistency.DefaultRequires.
func Report(c *config.Cluster) string {
	if len(c.Groups) == 0 {
		return ""
	}
	var b strings.Builder
	fmt.Fprintf(&b, "the timing settings assume a one-way network latency of at most %s; for the failover times, see haven what-if\n",
		config.FormatDuration(delayLimit(c).Truncate(time.Millisecond)))
	slow := slowDevices(c)
	if c.UsesTwoNodeFencing() && len(slow) > 0 {
		fmt.Fprintf(&b, "fencing must finish within %s (fence_delay minus deadtime), or both nodes may be powered off; "+
			"the timeout of %s is longer, so check in the log how long fencing really takes\n",
			config.FormatDuration(c.FenceDelay-c.Deadtime), phrase.QuotedAnd(slow))
	}
	risks := append(partitionRisks(c), twoOwnerRisks(c)...)
	if len(risks) > 0 {
		b.WriteString("a group can run on two nodes at once (split brain):\n  " + strings.Join(risks, "\n  ") + "\n")
	}
	return b.String()
}

// delayLimit returns the longest one-way delay d between two nodes with which the death of a
// coordinator stops no groups: 2k + 2ρ + 10 ms + 7d + 3F ≤ 3p + E, with ρ = p/4 and F = E/4; and d
// ≤ ρ, or two nodes stand for election at once. Here k is keepalive, p is Pace, and E is Slack.
func delayLimit(c *config.Cluster) time.Duration {
	p := c.Timing().Pace()
	return min(p/4, (3*p-2*c.Keepalive-p/2+config.Slack-10*time.Millisecond-3*config.Slack/4)/7)
}

// slowDevices returns the fence devices whose timeout exceeds the head start in a fence race.
func slowDevices(c *config.Cluster) []string {
	var slow []string
	for i := range c.Fencing {
		if d := &c.Fencing[i]; d.Agent != config.FenceManual && c.Deadtime+d.Timeout > c.FenceDelay {
			slow = append(slow, d.Name)
		}
	}
	return slow
}

// maxNames limits a list of groups, in characters.
const maxNames = 60

// partitionRisks names the groups that an isolated owner and its successor may both run, and says for how long.
func partitionRisks(c *config.Cluster) (risks []string) {
	isPair := len(c.Voters()) == 2
	if c.UsesTwoNodeFencing() {
		return nil
	}
	var endless, brief []string
	for _, g := range c.Groups {
		database, _ := g.Database()
		// With a single voter, a majority remains only if the isolated owner has no vote.
		hasSuccessor := len(c.Voters()) > 2 || len(c.NonVoters(g.Nodes)) > 0
		switch {
		case len(g.Nodes) < 2, g.Requires != config.RequiresNothing:
		case isPair && c.TwoNode == config.Takeover:
			endless = append(endless, g.Name)
		case !hasSuccessor, c.RunsOnce(&g):
		case database.Replication.WaitsForReplica(): // its replicas have detached, so the old primary acknowledges nothing
		default:
			brief = append(brief, g.Name)
		}
	}
	if len(endless) > 0 {
		risks = append(risks, "in a network partition, until the partition ends: "+phrase.Shorten(phrase.And(endless), maxNames))
	}
	if len(brief) > 0 {
		risks = append(risks, "in a network partition, until the isolated node has stopped the group: "+phrase.Shorten(phrase.And(brief), maxNames))
	}
	return risks
}

// twoOwnerRisks returns the known limits that apply to a configuration and end with two owners, beyond
// those of a cut network. docs/promises.md#where-a-group-can-run-twice lists them.
func twoOwnerRisks(c *config.Cluster) (risks []string) {
	some := func(holds func(*config.Group) bool) bool {
		return slices.ContainsFunc(c.Groups, func(g config.Group) bool { return len(g.Nodes) > 1 && holds(&g) })
	}
	if !c.UsesTwoNodeFencing() && some(func(g *config.Group) bool { return g.Requires == config.RequiresNothing && outlivesDaemon(g) }) {
		risks = append(risks,
			`with requires = "nothing", if havend stays down on the active node while the machine is up, because its services keep running`)
	}
	if !c.UsesTwoNodeFencing() && some(func(g *config.Group) bool { return g.Requires == config.RequiresQuorum }) {
		risks = append(risks,
			`with requires = "quorum", if the active node is a virtual machine that resumes after a pause; only fencing prevents that`)
	}
	keptWithoutQuorum := func(g *config.Group) bool {
		return g.Requires == config.RequiresNothing && !g.RisksTwoPrimaries() && !c.RunsOnce(g)
	}
	if len(c.Voters()) > 2 && some(keptWithoutQuorum) {
		risks = append(risks,
			`with requires = "nothing", if the active node is isolated while another voting node is off, `+
				`and that node returns on the other side of the partition`)
	}
	if len(c.Voters()) == 2 && c.BootAlone == config.BootTakeover {
		risks = append(risks,
			`if a node boots and cannot reach its peer (boot_alone = "takeover"), even after a failed stop on the peer`)
	}
	if some(func(g *config.Group) bool { return g.Requires != config.RequiresNothing || c.UsesTwoNodeFencing() }) {
		risks = append(risks,
			"if a restored, cloned or removed node boots during a network partition; to prevent that, empty its state directory first")
	}
	switchesPower := func(d config.FenceDevice) bool {
		return d.Agent != config.FenceManual && d.Agent != config.FenceWatchdog
	}
	if slices.ContainsFunc(c.Fencing, switchesPower) {
		risks = append(risks, "if a node moves to another machine while its fence device still controls the previous one")
	}
	return risks
}

// outlivesDaemon reports whether part of the group keeps serving after a failover, on a node whose daemon is dead.
func outlivesDaemon(g *config.Group) bool {
	synchronous := func(r config.Resource) bool { return r.Replication.WaitsForReplica() }
	rest := config.Group{Resources: slices.DeleteFunc(slices.Clone(g.Resources), synchronous)}
	return len(rest.Resources) > 0 && !rest.AddressesOnly()
}
