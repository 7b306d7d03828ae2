package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/internal/phrase"
)

// Estimate is how long a group's failover takes, not counting the group's start.
type Estimate struct {
	Group    string   `json:"group"`
	Requires Requires `json:"requires"`
	PowerCut Wait     `json:"power_cut"` // the owner is dead
	CutOff   Wait     `json:"cut_off"`   // the owner is running but cut off from the others

	// Overlap is how long the group may run on both sides after the owner was cut
	// off, the longest orderly stop included; zero: not at all.
	Overlap time.Duration `json:"overlap,omitempty"`
	// Stop is the longest orderly stop, according to the timeouts. Most stops are much shorter.
	Stop time.Duration `json:"stop,omitempty"`
	// Endless is true if the overlap lasts as long as the partition.
	Endless bool `json:"endless,omitempty"`
	// Replication is set if the group has a database. Overlap and Endless are then about taking writes.
	Replication Replication `json:"replication,omitempty"`

	// After is set for a group that runs after others. It applies when one of their owners is lost.
	After *DependencyWait `json:"after,omitempty"`
}

// DependencyWait is how long a group waits for its prerequisites (after) when the owner of one of them is lost.
type DependencyWait struct {
	Groups []string      `json:"groups"` // those that it runs after, directly or through others
	Wait   Wait          `json:"wait"`   // until the last of them, and the group itself, may start
	Starts time.Duration `json:"starts"` // then the longest time for their starts, by the timeouts
}

// String describes the wait; a may be nil.
func (a *DependencyWait) String() string {
	switch {
	case a == nil:
		return ""
	case a.Wait.Never != "":
		return fmt.Sprintf("it stops with %s, and may not start again: %s", phrase.Or(a.Groups), a.Wait.Never)
	}
	return fmt.Sprintf("it stops with %s, and starts again: %s, plus the start of %s (at most %s)",
		phrase.Or(a.Groups), a.Wait, phrase.And(a.Groups), RoundedDuration(a.Starts))
}

// Wait is the time from a failure until the group may start elsewhere.
type Wait struct {
	Min time.Duration `json:"least,omitempty"`
	Max time.Duration `json:"most,omitempty"`
	// Fencing is the longest additional time for one attempt to fence the owner. Most devices answer
	// within seconds. Zero: no fencing.
	Fencing time.Duration `json:"fencing,omitempty"`
	// Watchdog is true if no watchdog timeout is configured, so the driver's default must be added.
	Watchdog bool `json:"watchdog,omitempty"`
	// Armed is true if the watchdog is optional and the wait ends only if the owner armed one.
	Armed bool `json:"armed,omitempty"`
	// Operator is true if the wait ends only with an operator's confirmation.
	Operator bool   `json:"operator,omitempty"`
	Never    string `json:"never,omitempty"` // why there is no failover; empty: there is one
}

// AddressExpiry is how long after the end of a node's lease its addresses are
// certainly gone, whatever its daemon does and however many they are. A lifetime of one second may be
// set until the lease ends, and the kernel checks lifetimes only once a second. The rest is for a busy machine.
const AddressExpiry = 3 * time.Second

// delayLimit is the longest one-way delay d between two nodes with which the death of a
// coordinator stops no groups: 2k + 2ρ + 10 ms + 7d + 3F ≤ 3p + E, with ρ = p/4 and F = E/4; and d
// ≤ ρ, or two nodes stand for election at once. Here k is keepalive, p is Pace, and E is Slack.
func delayLimit(c *Cluster) time.Duration {
	p := c.Timing().Pace()
	return min(p/4, (3*p-2*c.Keepalive-p/2+Slack-10*time.Millisecond-3*Slack/4)/7)
}

// Estimates returns the failover time of each group. Call it after agents.Complete and DefaultRequires,
// because it needs the stop timeouts.
func Estimates(c *Cluster) []Estimate {
	var times []Estimate
	for i := range c.Groups {
		g := &c.Groups[i]
		database, _ := g.Database()
		t := Estimate{Group: g.Name, Requires: g.Requires, Replication: database.Replication}
		for i, owner := range g.Nodes {
			w := waitForOwner(c, g, owner)
			if i == 0 {
				t.PowerCut = w
				continue
			}
			t.PowerCut = mergeWaits(t.PowerCut, w)
		}
		t.CutOff = t.PowerCut
		t.computeOverlap(c, g)
		times = append(times, t)
	}
	addDependencyWaits(c, times)
	return times
}

// addDependencyWaits fills in After. times has the groups in their order.
func addDependencyWaits(c *Cluster, times []Estimate) {
	position := c.GroupIndexes()
	starts := map[string]time.Duration{}
	var before func(g *Group) time.Duration // the longest chain of starts
	before = func(g *Group) time.Duration {
		if _, known := starts[g.Name]; !known {
			starts[g.Name] = 0
			for _, name := range g.After {
				first := &c.Groups[position[name]]
				starts[g.Name] = max(starts[g.Name], before(first)+first.StartBudget())
			}
		}
		return starts[g.Name]
	}
	for i := range c.Groups {
		g := &c.Groups[i]
		if len(g.After) == 0 {
			continue
		}
		a := &DependencyWait{Starts: before(g)}
		for j, first := range c.prerequisites(g, position) {
			w := times[position[first.Name]].CutOff
			if w.Never != "" {
				w.Never = fmt.Sprintf("%s does not fail over (%s)", first.Name, w.Never)
			}
			if j > 0 {
				w = mergeWaits(a.Wait, w)
			}
			a.Groups = append(a.Groups, first.Name)
			a.Wait = w
		}
		if own := times[i].CutOff; own.Never == "" { // it may have been on the same node
			a.Wait = mergeWaits(a.Wait, own)
		}
		times[i].After = a
	}
}

// mergeWaits combines the waits for two possible owners.
func mergeWaits(w, o Wait) Wait {
	if w.Never != "" || o.Never != "" {
		return Wait{Never: cmp.Or(w.Never, o.Never)}
	}
	return Wait{
		Min:      min(w.Min, o.Min),
		Max:      max(w.Max, o.Max),
		Fencing:  max(w.Fencing, o.Fencing),
		Watchdog: w.Watchdog || o.Watchdog,
		Armed:    w.Armed || o.Armed,
		Operator: w.Operator || o.Operator,
	}
}

// waitForOwner returns the failover time from one owner. It is the same whether the owner is dead
// or cut off, because the other nodes cannot distinguish the two.
func waitForOwner(c *Cluster, g *Group, owner string) Wait {
	voters := c.Voters()
	switch {
	case len(g.Nodes) < 2:
		return Wait{Never: "it has one node only"}
	case len(voters) == 1 && voters[0] == owner:
		return Wait{Never: fmt.Sprintf("%s alone votes", owner)}
	case len(voters) == 2 && c.TwoNode == StopAlone && slices.Contains(voters, owner):
		return Wait{Never: `two_node = "stop"`}
	}
	// Silence counts from the last answer. If the owner was the coordinator, an election follows: the
	// next node in the file stands p/4 after deadtime.
	election := time.Duration(0)
	if len(voters) > 2 && slices.Contains(voters, owner) {
		election = c.Timing().Pace() / 4
	}
	w := Wait{Min: c.Deadtime - c.Keepalive, Max: c.Deadtime + election}
	if c.UsesTwoNodeFencing() {
		if slices.Contains(voters, owner) {
			w.Max += 3 * c.FenceDelay
		}
		return withFencing(w, c, g, owner)
	}
	switch g.Requires {
	case RequiresQuorum:
		return withLeaseExpiry(w, c, g)
	case RequiresFencing:
		return withFencing(w, c, g, owner)
	}
	return w
}

// FencingTime returns the longest time for one attempt to fence a node with its devices. It is zero
// if none of them can switch the node off.
func FencingTime(devices []FenceDevice) (total time.Duration) {
	for _, d := range devices {
		if d.Agent != FenceManual && d.Agent != FenceWatchdog {
			// Every call but the last may fail just before its timeout, and confirming the power-off takes one
			// more call.
			total += time.Duration(d.Retries+2) * d.Timeout
		}
	}
	return total
}

// withFencing extends w until the owner has been fenced.
func withFencing(w Wait, c *Cluster, g *Group, owner string) Wait {
	w.Fencing = FencingTime(c.Devices(owner))
	w.Operator = w.Fencing == 0
	if !slices.ContainsFunc(c.Devices(owner), func(d FenceDevice) bool { return d.Agent == FenceWatchdog }) {
		return w
	}
	w.Operator = false
	l := withLeaseExpiry(w, c, g)
	if w.Fencing > 0 {
		l.Min = w.Min // whichever finishes first
	}
	l.Fencing = 0
	return l
}

// withLeaseExpiry extends w until the owner's lease has certainly expired. If the owner was the
// coordinator, it counts from the next election.
func withLeaseExpiry(w Wait, c *Cluster, g *Group) Wait {
	expiry := c.Timing().Grace(Slack)
	switch {
	case g.AddressesOnly() && g.Requires == RequiresQuorum:
		expiry += AddressExpiry
	case !c.Watchdog.Enabled():
		return Wait{Never: "without a watchdog other nodes cannot know that it has stopped"}
	default:
		expiry += c.Watchdog.EffectiveStopTime() + c.Watchdog.Timeout
		w.Watchdog = c.Watchdog.Timeout == 0
		w.Armed = c.Watchdog.Mode != WatchdogRequired
	}
	w.Min = expiry - c.Keepalive
	w.Max += expiry
	return w
}

// computeOverlap computes how long a cut-off owner and the new owner may both run the group.
func (t *Estimate) computeOverlap(c *Cluster, g *Group) {
	voters := c.Voters()
	if t.CutOff.Never != "" || g.Requires != RequiresNothing || c.UsesTwoNodeFencing() {
		return
	}
	switch {
	case len(voters) == 2 && c.TwoNode == Takeover:
		t.Endless = true
	case t.Replication.WaitsForReplica(): // its replicas have detached, so the old primary acknowledges nothing
	case c.NoQuorum == QuorumIgnore:
		t.Endless = true
	default:
		t.Stop = g.StopBudget()
		t.Overlap = c.Timing().Grace(Slack) - t.CutOff.Min + t.Stop
	}
}

// WaitsForReplica reports whether commits wait for a replica.
func (r Replication) WaitsForReplica() bool { return r == Synchronous || r == Strict }

// describeDatabase says when the group's database fails over, and what that can lose.
func (t Estimate) describeDatabase() []string {
	switch {
	case t.Replication == "" || t.CutOff.Never != "":
		return nil
	case t.Replication == Asynchronous:
		lines := []string{"only to a replica within max_lag; the writes that it has not received are lost"}
		if t.Overlap > 0 {
			lines = append(lines, "Redis and Valkey wait about 4s more, until the old primary refuses writes")
		}
		return lines
	case t.Endless:
		return []string{"only to a replica that is in sync; after a cut network, the writes of one side are lost"}
	case t.Replication == Strict:
		return []string{"no acknowledged write is lost, and only one server acknowledges writes; without a replica, writes wait"}
	}
	return []string{
		"no acknowledged write is lost, and only one server acknowledges writes",
		"without a replica in sync the primary goes on alone, and does not fail over",
	}
}

// String formats the wait, such as "1.5s to 2.2s".
func (w Wait) String() string {
	switch {
	case w.Never != "":
		return "never: " + w.Never
	case w.Operator:
		return "when an operator confirms it"
	}
	s := RoundedDuration(w.Min) + " to " + RoundedDuration(w.Max)
	if w.Fencing > 0 {
		s += fmt.Sprintf(", plus fencing (at most %s per attempt)", RoundedDuration(w.Fencing))
	}
	if w.Watchdog {
		s += ", and the watchdog's own timeout"
	}
	if w.Armed {
		s += ", if the owner has armed a watchdog; else never"
	}
	return s
}

// describeOverlap describes how long both sides may run the group; empty: never.
func (t Estimate) describeOverlap() string {
	both := "both sides run it"
	if t.Replication != "" {
		both = "both sides can take writes"
	}
	switch {
	case t.Endless:
		return both + " until the network is fixed"
	case t.Overlap > 0:
		if t.Replication != "" {
			both += " (not with Redis or Valkey)"
		}
		return fmt.Sprintf("%s for up to %s, and while the previous owner stops it", both, RoundedDuration(t.Overlap-t.Stop))
	}
	return ""
}

// RoundedDuration formats a duration for display, rounded up to 100 ms, or to 1 ms below a second.
func RoundedDuration(d time.Duration) string {
	unit := 100 * time.Millisecond
	if d < time.Second {
		unit = time.Millisecond
	}
	return FormatDuration((d + unit - 1).Truncate(unit))
}

// slowDevices returns the fence devices whose timeout exceeds the head start in a fence race.
func slowDevices(c *Cluster) []string {
	var slow []string
	for i := range c.Fencing {
		if d := &c.Fencing[i]; d.Agent != FenceManual && c.Deadtime+d.Timeout > c.FenceDelay {
			slow = append(slow, d.Name)
		}
	}
	return slow
}

// Report describes the failover times of all groups and their assumptions. It is empty without
// groups.
func Report(c *Cluster) string {
	times := Estimates(c)
	if len(times) == 0 {
		return ""
	}
	var b strings.Builder
	b.WriteString("when the owner dies or is cut off, its groups start elsewhere after:\n")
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
			fmt.Fprintf(&b, "  %-*s  where the network is cut, %s\n", width, "", both)
		}
		if t.After != nil {
			fmt.Fprintf(&b, "  %-*s  %s\n", width, "", t.After)
		}
	}
	if c.UsesTwoNodeFencing() {
		fmt.Fprintf(&b, "  fence_delay %s is included: twice if the surviving node runs fewer groups, and once more if it is not first in [nodes]\n",
			FormatDuration(c.FenceDelay))
		if slow := slowDevices(c); len(slow) > 0 {
			limit := c.FenceDelay - c.Deadtime
			fmt.Fprintf(&b, "  fencing must finish within %s (fence_delay minus deadtime), or both nodes may be switched off; "+
				"the timeout of %s allows more: check the log for the real time\n", FormatDuration(limit), QuotedAnd(slow))
		}
	}
	if c.Watchdog.Enabled() {
		fmt.Fprintf(&b, "  a node that is cut off feeds its watchdog for %s more (stop_time); if its stop then outlasts the watchdog's timeout, it is reset\n",
			FormatDuration(c.Watchdog.EffectiveStopTime()))
	}
	if last := describeLastNode(c); last != "" {
		b.WriteString("  " + last)
	}
	fmt.Fprintf(&b, "  this holds with a delay of at most %s from node to node\n", FormatDuration(delayLimit(c).Truncate(time.Millisecond)))
	if risks := twoOwnerRisks(c); len(risks) > 0 {
		b.WriteString("a group can also run twice:\n  " + strings.Join(risks, "\n  ") + "\n")
	}
	return b.String()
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
func twoOwnerRisks(c *Cluster) (risks []string) {
	some := func(holds func(*Group) bool) bool {
		return slices.ContainsFunc(c.Groups, func(g Group) bool { return len(g.Nodes) > 1 && holds(&g) })
	}
	if !c.UsesTwoNodeFencing() && some(func(g *Group) bool { return g.Requires == RequiresNothing && outlivesDaemon(g) }) {
		risks = append(risks, `if it requires nothing, and its owner's havend stays down while the machine is up: services keep running there`)
	}
	if !c.UsesTwoNodeFencing() && some(func(g *Group) bool { return g.Requires == RequiresQuorum }) {
		risks = append(risks, `if it requires quorum, and its owner is a virtual machine that resumes after a pause; only fencing prevents that`)
	}
	if len(c.Voters()) == 2 && c.BootAlone == BootTakeover {
		risks = append(risks, `if a node boots and does not hear the other one (boot_alone = "takeover"), even after a failed stop there`)
	}
	if some(func(g *Group) bool { return g.Requires != RequiresNothing || c.UsesTwoNodeFencing() }) {
		risks = append(risks, "if a restored, copied or removed node boots while the network is cut: empty its state directory first")
	}
	switchesPower := func(d FenceDevice) bool { return d.Agent != FenceManual && d.Agent != FenceWatchdog }
	if slices.ContainsFunc(c.Fencing, switchesPower) {
		risks = append(risks, "if a node moves to another machine, and its fence device still switches the previous one")
	}
	return risks
}

// outlivesDaemon reports whether part of the group keeps serving after a failover, on a node whose daemon is dead.
func outlivesDaemon(g *Group) bool {
	synchronous := func(r Resource) bool { return r.Replication.WaitsForReplica() }
	rest := Group{Resources: slices.DeleteFunc(slices.Clone(g.Resources), synchronous)}
	return len(rest.Resources) > 0 && !rest.AddressesOnly()
}
