package cluster

import (
	"fmt"
	"strings"
	"time"
)

// inspectionTimeout is how long a new definition waits for the nodes to look whether they have
// what it needs.
const inspectionTimeout = 5 * time.Second

// inspectionOf is what a node found when it looked whether it has what a group needs as the
// configuration in force has it; empty: it has not looked yet.
func (c *coordinator) inspectionOf(name, node string) string {
	p := c.peers[node]
	if p == nil || p.report[name].Looked != c.log.state.Digest {
		return "" // what it said of an earlier definition says nothing of this one
	}
	return p.report[name].Look
}

// noteNewGroup notes when a group that has never run was seen first: until the nodes have looked
// at it, it is about to start, and nobody need be told that it does not run.
func (c *coordinator) noteNewGroup(name string, g *groupState) {
	since, known := c.timers.firstSeen[name]
	switch {
	case g.Index > 0:
		delete(c.timers.firstSeen, name)
	case !known:
		c.timers.firstSeen.set(name, c.now)
	case !since.IsZero() && c.surelyElapsed(since, inspectionTimeout):
		c.timers.firstSeen.set(name, Instant{})
		c.touchGroup(name)
	}
}

// isNew reports whether a group has just been configured, and has a place or waits for one.
func (c *coordinator) isNew(name string, g *groupState, p placement) bool {
	since, known := c.timers.firstSeen[name]
	return g.Index == 0 && (p.Node != "" || p.Wait != "") && (!known || !since.IsZero())
}

// staysAsItWas says why what runs of a group is not replaced by its new definition: that
// could run nowhere. A mistake in a file ends no service.
func (c *coordinator) staysAsItWas(name string, g *groupState) string {
	if !g.redefined() {
		return ""
	}
	var why []string
	for _, node := range g.Group.Nodes {
		if c.presenceOf(node) != present {
			continue
		}
		switch look := c.inspectionOf(name, node); look {
		case fitting:
			return ""
		case "":
			// Each daemon has to look anew, and so has each for a further configuration.
			key := fmt.Sprintf("%s %d %s", name, c.log.state.ConfigIndex, c.peers[node].start)
			since := c.timers.redefined.start(key, c.now)
			if c.surelyElapsed(since, inspectionTimeout) {
				return "" // it cannot say: an older version
			}
			why = append(why, node+" has not looked yet")
		default:
			why = append(why, node+": "+look)
		}
	}
	return strings.Join(why, "; ")
}
