package consistency

import (
	"fmt"

	"haven/config"
	"haven/internal/phrase"
)

// voterFencingConflict returns a reason if two voters rely on fencing each other and one of them has
// no fence device; otherwise "".
func voterFencingConflict(c *config.Cluster) string {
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

// takeoverConflict returns a reason if each of two voters may continue alone, although g requires
// quorum or fencing; otherwise "".
func takeoverConflict(c *config.Cluster, g *config.Group) string {
	if len(c.Voters()) != 2 || c.TwoNode != config.Takeover {
		return ""
	}
	switch g.Requires {
	case config.RequiresQuorum:
		return fmt.Sprintf(`group %q requires quorum, so a node may not continue alone as with two_node = "takeover"`,
			g.Name)
	case config.RequiresFencing:
		return fmt.Sprintf(`group %q requires fencing, but two_node = "takeover" lets both nodes continue in a network partition: `+
			`they would fence each other`, g.Name)
	}
	return ""
}

// watchdogConflict returns a reason if d fences by watchdog and there are two voters; otherwise "".
func watchdogConflict(c *config.Cluster, d *config.FenceDevice) string {
	if len(c.Voters()) != 2 || d.Agent != config.FenceWatchdog {
		return ""
	}
	return fmt.Sprintf("fence device %q is the watchdog, but there are only two votes: in a network partition neither node has quorum, "+
		"so both watchdogs reset their nodes, and neither node can take over", d.Name)
}

// databaseConflict returns a reason if each of two voters may continue alone, and promote its server of g's database;
// otherwise "". takeoverConflict covers the groups that require more than nothing.
func databaseConflict(c *config.Cluster, g *config.Group) string {
	eachContinuesAlone := len(c.Voters()) == 2 && c.TwoNode == config.Takeover
	if !eachContinuesAlone || g.Requires != config.RequiresNothing || len(g.Nodes) < 2 {
		return ""
	}
	return fmt.Sprintf("the database of group %q needs a third vote or fencing: two nodes cannot distinguish a dead peer from a network partition, "+
		"so both could become primary and accept conflicting writes", g.Name)
}
