package coordinator

import (
	"fmt"
	"strings"
	"time"

	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// inspectionTimeout is how long a new definition waits for the nodes to check that they can
// run it.
const inspectionTimeout = 5 * time.Second

// inspectionOf returns a node's result of inspecting the group's current definition:
// InspectionOK, what is missing, or "" if there is none yet.
func (pl *placer) inspectionOf(name, node string) string {
	c := pl.coordinator
	p := c.peers[node]
	if p == nil || p.report[name].InspectedDigest != c.log.State.Digest {
		return "" // a result for an earlier definition does not count
	}
	return p.report[name].Inspection
}

// noteNewGroup times a group that has never run. Until inspectionTimeout it is shown as
// starting, so that it raises no alert.
func (pl *placer) noteNewGroup(name string, g *state.Group) {
	c := pl.coordinator
	if _, known := pl.firstSeen[name]; g.Index > 0 {
		delete(pl.firstSeen, name)
	} else if !known {
		pl.firstSeen.Set(name, c.Now)
		pl.newGroups = append(pl.newGroups, name)
	}
}

// ageNewGroups ends the time that noteNewGroup has begun. Only the oldest group needs a timer, so the others can be settled.
func (pl *placer) ageNewGroups() {
	c := pl.coordinator
	for ; len(pl.newGroups) > 0; pl.newGroups = pl.newGroups[1:] {
		name := pl.newGroups[0]
		if since := pl.firstSeen[name]; !since.IsZero() {
			if !c.SurelyElapsed(since, inspectionTimeout) {
				return
			}
			pl.firstSeen.Set(name, clock.Instant{})
			c.InvalidateGroup(name)
		}
	}
}

// isNew reports whether a group has just been configured, and placement has chosen a node or
// waits for one.
func (pl *placer) isNew(name string, g *state.Group, p placement.Decision) bool {
	since, known := pl.firstSeen[name]
	placed := p.Node != "" || p.Wait != ""
	timedOut := known && since.IsZero()
	return g.Index == 0 && placed && !timedOut
}

// keepsOldDefinition returns why a group keeps running under its old definition, or "". It does so
// if no node can run the new one: a mistake in the file must not stop a service.
func (pl *placer) keepsOldDefinition(name string, g *state.Group) string {
	c := pl.coordinator
	if !g.Redefined() {
		return ""
	}
	// A node that has inspected before it had the log did not know which addresses are new. The owner did.
	if inspection := pl.inspectionOf(name, g.Owner); inspection != "" && c.peers[g.Owner].report[name].Taken {
		return g.Owner + ": " + inspection
	}
	var reasons []string
	for _, node := range g.Spec.Nodes {
		if c.presenceOf(node) != Present {
			continue
		}
		switch inspection := pl.inspectionOf(name, node); {
		case pl.awaitsInspection(name, node):
			reasons = append(reasons, node+" has not checked yet")
		case inspection == protocol.InspectionOK, inspection == "":
			return ""
		default:
			reasons = append(reasons, node+": "+inspection)
		}
	}
	return strings.Join(reasons, "; ")
}

// awaitsInspection reports whether a new definition still waits for the result of a present node. One
// that does not report must not hold up the change.
func (pl *placer) awaitsInspection(name, node string) bool {
	c := pl.coordinator
	if pl.inspectionOf(name, node) != "" {
		return false
	}
	// The timeout restarts with each daemon and each configuration.
	key := fmt.Sprintf("%s %d %s", name, c.log.State.ConfigIndex, c.peers[node].start)
	return !c.SurelyElapsed(pl.redefined.Start(key, c.Now), inspectionTimeout)
}
