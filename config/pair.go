package config

import (
	"fmt"
	"slices"

	"haven/internal/phrase"
)

// The rules in this file decide whether a running cluster may shrink its quorum to two voters, so changing
// one changes quorum decisions. Validation applies the same rules to a file with two voters.

// Pair returns a valid configuration as if only these two nodes voted, for use when the others are
// lost. Its BootAlone is BootWait. reason says why the two cannot form a cluster, or is "".
func (c *Cluster) Pair(one, other string) (pair *Cluster, reason string) {
	two := *c
	two.BootAlone = BootWait
	two.Nodes = slices.Clone(c.Nodes)
	for i := range two.Nodes {
		if n := &two.Nodes[i]; n.Name != one && n.Name != other {
			n.Votes = 0
		}
	}

	if !c.TwoNode.ContinuesAlone() {
		return &two, fmt.Sprintf("two_node = %q", c.TwoNode)
	}
	if reason := twoVoterConflict(&two); reason != "" {
		return &two, reason
	}
	for i := range two.Groups {
		// Each of the last two nodes would let its own primary continue.
		if g := &two.Groups[i]; TwoPrimaries(&two, g) != "" {
			return &two, fmt.Sprintf("without quorum, the database of group %q could end up with two primaries", g.Name)
		}
	}

	hasWitness := c.IsWitness(one) || c.IsWitness(other)
	if hasWitness {
		// A witness decides nothing. It can only let the third voter continue in its place.
		voters := len(c.Voters())
		witnesses := voters - len(slices.DeleteFunc(c.Voters(), c.IsWitness))
		if c.TwoNode != Takeover || voters > 3 || witnesses > 1 {
			return &two, "a witness cannot continue alone"
		}
	}
	return &two, ""
}

// twoVoterConflict describes the first setting that is unsafe because exactly two nodes vote, or returns "".
func twoVoterConflict(c *Cluster) string {
	if reason := VoterFencingConflict(c); reason != "" {
		return reason
	}
	for i := range c.Groups {
		if reason := NonVoterFencingConflict(c, &c.Groups[i]); reason != "" {
			return reason
		}
	}
	for i := range c.Groups {
		if reason := TakeoverConflict(c, &c.Groups[i]); reason != "" {
			return reason
		}
	}
	for i := range c.Fencing {
		if reason := WatchdogConflict(c, &c.Fencing[i]); reason != "" {
			return reason
		}
	}
	return ""
}

// VoterFencingConflict returns a reason if two voters rely on fencing each other and one of them has
// no fence device; otherwise "".
func VoterFencingConflict(c *Cluster) string {
	unfenceable := c.Unfenceable(c.Voters())
	if !c.UsesTwoNodeFencing() || len(unfenceable) == 0 {
		return ""
	}
	what := `two_node = "fence" lets a node continue alone after it has fenced the other one`
	if len(c.Fencing) > 0 {
		what += ", and is the default with [fencing]"
	}
	return fmt.Sprintf("%s; there is no fence device for %s", what, phrase.QuotedAnd(unfenceable))
}

// NonVoterFencingConflict returns a reason if two voters rely on fencing and g can run on a non-voter without
// a fence device; otherwise "". Losing contact does not stop the groups there, so a failover must fence it too.
func NonVoterFencingConflict(c *Cluster, g *Group) string {
	// A group that requires fencing needs a device for each of its nodes, whoever votes.
	if !c.UsesTwoNodeFencing() || g.Requires == RequiresFencing {
		return ""
	}
	unfenceable := c.Unfenceable(c.NonVoters(g.Nodes))
	if len(unfenceable) == 0 {
		return ""
	}
	return fmt.Sprintf(`group %q can run on %s, which no fence device can fence: `+
		`with two_node = "fence", no group fails over until its node has been fenced, whatever the group requires`,
		g.Name, phrase.QuotedAnd(unfenceable))
}

// TakeoverConflict returns a reason if each of two voters may continue alone, although g requires
// quorum or fencing; otherwise "".
func TakeoverConflict(c *Cluster, g *Group) string {
	if len(c.Voters()) != 2 || c.TwoNode != Takeover {
		return ""
	}
	switch g.Requires {
	case RequiresQuorum:
		return fmt.Sprintf(`group %q requires quorum, so a node may not continue alone as with two_node = "takeover"`,
			g.Name)
	case RequiresFencing:
		return fmt.Sprintf(`group %q requires fencing, but two_node = "takeover" lets both nodes continue in a network partition: `+
			`they would fence each other`, g.Name)
	}
	return ""
}

// WatchdogConflict returns a reason if d fences by watchdog and there are two voters; otherwise "".
func WatchdogConflict(c *Cluster, d *FenceDevice) string {
	if len(c.Voters()) != 2 || d.Agent != FenceWatchdog {
		return ""
	}
	return fmt.Sprintf("fence device %q is the watchdog, but there are only two votes: in a network partition neither node has quorum, "+
		"so both watchdogs reset and neither can rely on it", d.Name)
}

// TwoPrimaries says why a partition could leave a group's database with two primaries for as long as it lasts; or "".
func TwoPrimaries(c *Cluster, g *Group) string {
	r, ok := g.Database()
	switch {
	case !ok || g.SplitBrain || g.Requires != RequiresNothing || len(g.Nodes) < 2:
	case len(c.Voters()) == 2 && c.TwoNode == Takeover:
		return fmt.Sprintf("the database of group %q needs a third vote: two nodes cannot distinguish a dead peer from a network partition, "+
			"so both could become primary and accept conflicting writes", g.Name)
	case r.Replication == Asynchronous && c.NoQuorum == QuorumIgnore && len(c.Voters()) > 2:
		return fmt.Sprintf(`the database of group %q is asynchronous, and no_quorum = "ignore" keeps an isolated primary running: `+
			"it could accept writes alongside the new primary", g.Name)
	}
	return ""
}
