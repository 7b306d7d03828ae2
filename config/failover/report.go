package failover

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/config"
	"haven/internal/phrase"
)

// describeDatabase says when the group's database fails over, and what that can lose.
func (t Estimate) describeDatabase() []string {
	switch {
	case t.Replication == "" || t.CutOff.Never != "":
		return nil
	case t.Replication == config.Asynchronous:
		return []string{"fails over only to a replica within max_lag; writes that it has not received are lost"}
	case t.Endless:
		return []string{"fails over only to a replica that is in sync; after a network partition, the writes of one side are lost"}
	case t.Replication == config.Strict:
		return []string{"no acknowledged write is lost, and only one server acknowledges writes; without a replica, writes block"}
	}
	return []string{
		"no acknowledged write is lost, and only one server acknowledges writes",
		"without an in-sync replica, the primary continues alone and cannot fail over",
	}
}

// describeOverlap describes how long both sides may run the group; empty: never.
func (t Estimate) describeOverlap() string {
	both := "both sides run it"
	if t.Replication != "" {
		both = "both sides can accept writes"
	}
	switch {
	case t.Endless:
		return both + " until the partition ends"
	case t.Overlap > 0:
		return fmt.Sprintf("%s for up to %s, plus the time that the previous owner takes to stop it", both,
			config.RoundedDuration(t.Overlap-t.Stop))
	}
	return ""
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

// Report describes the failover times of all groups and their assumptions. It is empty without
// groups.
func Report(c *config.Cluster) string {
	times := Estimates(c)
	if len(times) == 0 {
		return ""
	}
	var b strings.Builder
	b.WriteString("failover time when the owner fails or is isolated:\n")
	times = mergeEqual(times)
	width := 0
	for _, t := range times {
		width = max(width, len([]rune(t.Group)))
	}
	for _, t := range times {
		fmt.Fprintf(&b, "  %-*s  %s\n", width, t.Group, t.CutOff)
		for _, line := range t.describeDatabase() {
			fmt.Fprintf(&b, "  %-*s  %s\n", width, "", line)
		}
		if both := t.describeOverlap(); both != "" {
			fmt.Fprintf(&b, "  %-*s  in a network partition, %s\n", width, "", both)
		}
		if t.After != nil {
			fmt.Fprintf(&b, "  %-*s  %s\n", width, "", t.After)
		}
	}
	if c.UsesTwoNodeFencing() {
		fmt.Fprintf(&b,
			"  fence_delay %s is included: once if the second in [nodes] survives, twice if the first does and runs fewer groups\n",
			config.FormatDuration(c.FenceDelay))
		if slow := slowDevices(c); len(slow) > 0 {
			limit := c.FenceDelay - c.Deadtime
			fmt.Fprintf(&b,
				"  fencing must finish within %s (fence_delay minus deadtime), or both nodes may be powered off; the timeout of %s is longer: "+
					"check the log for the actual time\n", config.FormatDuration(limit),
				phrase.QuotedAnd(slow))
		}
	}
	if c.Watchdog.Enabled() {
		fmt.Fprintf(&b,
			"  an isolated node feeds its watchdog for another %s (stop_time); if stopping then exceeds the watchdog timeout, the node is reset\n",
			config.FormatDuration(c.Watchdog.EffectiveStopTime()))
	}
	if c.Watchdog.Enabled() && slices.ContainsFunc(c.Groups, mayFenceItself) {
		b.WriteString("  a group whose storage fences itself does not wait for the watchdog; haven status --why says whether it does\n")
	}
	if voters := len(c.Voters()); voters > 2 {
		fmt.Fprintf(&b, "  %d of the %d voters must be online for a failover\n", voters/2+1, voters)
	}
	fmt.Fprintf(&b, "  this assumes a one-way latency of at most %s between nodes\n",
		config.FormatDuration(delayLimit(c).Truncate(time.Millisecond)))
	if risks := twoOwnerRisks(c); len(risks) > 0 {
		b.WriteString("a group can also run on two nodes at once (split brain):\n  " + strings.Join(risks, "\n  ") + "\n")
	}
	return b.String()
}

// mayFenceItself reports whether a group may fail over sooner than estimated. Only its running resources can tell.
func mayFenceItself(g config.Group) bool {
	return g.Requires == config.RequiresQuorum && slices.ContainsFunc(g.Resources, func(r config.Resource) bool { return r.SelfFencing })
}

// mergeEqual merges groups with identical descriptions into one entry, if there are more than five of them.
func mergeEqual(times []Estimate) (folded []Estimate) {
	key := func(t Estimate) string {
		return t.CutOff.String() + "\n" + t.describeOverlap() + "\n" + t.After.String() + "\n" + string(t.Replication)
	}
	count := map[string]int{}
	for _, t := range times {
		count[key(t)]++
	}
	for _, t := range times {
		n := count[key(t)]
		if n > 5 {
			count[key(t)] = 0 // skip the others
			t.Group = fmt.Sprintf("%s and %d more", t.Group, n-1)
		}
		if n > 0 {
			folded = append(folded, t)
		}
	}
	return folded
}

// twoOwnerRisks returns the known limits that apply to a configuration and end with two owners, beyond
// those of a cut network. docs/known-limits.md explains them.
func twoOwnerRisks(c *config.Cluster) (risks []string) {
	some := func(holds func(*config.Group) bool) bool {
		return slices.ContainsFunc(c.Groups, func(g config.Group) bool { return len(g.Nodes) > 1 && holds(&g) })
	}
	if !c.UsesTwoNodeFencing() && some(func(g *config.Group) bool { return g.Requires == config.RequiresNothing && outlivesDaemon(g) }) {
		risks = append(risks,
			`with requires = "nothing", if havend stays down on the owner while the host is up: its services keep running`)
	}
	if !c.UsesTwoNodeFencing() && some(func(g *config.Group) bool { return g.Requires == config.RequiresQuorum }) {
		risks = append(risks,
			`with requires = "quorum", if the owner is a virtual machine that resumes after a pause; only fencing prevents that`)
	}
	keptWithoutQuorum := func(g *config.Group) bool { return g.Requires == config.RequiresNothing && !g.RisksTwoPrimaries() }
	if len(c.Voters()) > 2 && some(keptWithoutQuorum) {
		risks = append(risks,
			`with requires = "nothing", if the owner is isolated while another voter is off, and that one returns on the other side`)
	}
	if len(c.Voters()) == 2 && c.BootAlone == config.BootTakeover {
		risks = append(risks,
			`if a node boots and cannot reach its peer (boot_alone = "takeover"), even after a failed stop on the peer`)
	}
	if some(func(g *config.Group) bool { return g.Requires != config.RequiresNothing || c.UsesTwoNodeFencing() }) {
		risks = append(risks,
			"if a restored, cloned or removed node boots during a network partition: empty its state directory first")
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
