package coordinator

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/database"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// databases returns the rules for databases, applied to what this coordinator knows.
func (c *Coordinator) databases() database.Rules {
	return database.Rules{
		Context: c.Context, State: c.log.State, Nodes: databaseNodes{c}, Elections: c.placer.elections,
	}
}

// databaseNodes implements [database.Nodes].
type databaseNodes struct{ c *Coordinator }

func (n databaseNodes) Present(node string) bool { return n.c.presenceOf(node) == Present }

func (n databaseNodes) MayAnswer(node string) bool {
	presence := n.c.presenceOf(node)
	return presence == Present || presence == Awaited
}

func (n databaseNodes) Report(g *state.Group, node string) protocol.DatabaseReport {
	return n.c.databaseReport(g, node)
}

func (n databaseNodes) OwnerRuns(g *state.Group) bool {
	return n.c.ownersReport(g).State == api.GroupRunning
}

func (n databaseNodes) HasStopped(g *state.Group, node string) bool {
	stopped, confirmed := n.c.knownStopped(g.Spec.Name, g, node, "")
	return stopped && confirmed
}

func (n databaseNodes) WhyExcluded(g *state.Group, node string) api.Reason {
	return n.c.placer.whyExcluded(g, node)
}

// databaseReport returns what a node has reported about its database server. The report is zero unless the node is
// present or leaving.
func (c *Coordinator) databaseReport(g *state.Group, node string) protocol.DatabaseReport {
	r := c.peers.report(node, g.Spec.Name).Database
	if r != nil && (c.presenceOf(node) == Present || c.IsLeaving(node)) {
		return *r
	}
	return protocol.DatabaseReport{}
}

// decideDatabase records a promotion by hand, withdraws a failed promotion, or else keeps the recorded set of synchronous
// replicas up to date.
func (c *Coordinator) decideDatabase(name string, g *state.Group) {
	if r := c.databases().ManualPromotion(g); r != nil {
		c.proposeOnce(r)
		return
	}
	if r := c.databases().Withdrawal(g); r != nil {
		c.proposeOnce(r)
		return
	}
	record, losesLastReplica := c.databases().NextSynchronous(g)
	if losesLastReplica {
		if _, asked := c.losingReplicas[name]; !asked {
			c.losingReplicas.Set(name, c.Now)
			c.SendHeartbeats()
		}
		if !c.ownerReceives(g, c.losingReplicas[name]) {
			return
		}
	} else {
		delete(c.losingReplicas, name)
	}
	if record != nil {
		c.proposeOnce(record)
	}
}

// ownerReceives reports whether the owner has answered a heartbeat that was sent at or after asked. A primary that can
// send but not receive also loses its replicas. Recording such a primary as alone would only do harm: the primary would
// never receive the record, and no replica could take over afterwards.
func (c *Coordinator) ownerReceives(g *state.Group, asked clock.Instant) bool {
	if g.Owner == c.Self { // the others store this node's entries even if their answers do not arrive
		return c.lease.heardMajority().Boot >= asked.Boot
	}
	return c.peers[g.Owner].answered.Boot >= asked.Boot
}

// beginElection proposes that the servers of a group's database stop replicating, and report their positions.
func (c *Coordinator) beginElection(g *state.Group) {
	name := g.Spec.Name
	res, _ := g.Spec.Database()
	detach := &state.DetachRecord{Group: name, Resource: res.Name, Node: g.Owner, Prev: g.Index}
	if g.Owner != "" {
		detach.Reason = fmt.Sprintf("%s is no longer assigned to %s, and its replicas are electing a new primary: %s", name,
			g.Owner, c.failoverReason(g.Owner))
	}
	c.proposeOnce(detach)
}

// successorOf returns the node for which a group's primary must prepare before the placement p is carried out, or "".
func (c *Coordinator) successorOf(g *state.Group, p placement.Decision) string {
	if !g.HasDatabase() {
		return ""
	}
	// After maintenance, a silent owner does not count as failed. Such an owner cannot prepare a switchover either.
	return c.databases().Successor(g, p, c.isRecovering(g, p) || c.isSilent(g.Owner))
}

// decideStalledMove times a move whose target applies nothing, and cancels the move in the end.
func (c *Coordinator) decideStalledMove(g *state.Group) {
	if !c.databases().IsMoveStalled(g) {
		delete(c.stalledMoves, g.Spec.Name)
		return
	}
	since := c.stalledMoves.Start(g.Spec.Name, c.Now)
	if refusal := c.databases().RefuseStalledMove(g, since); refusal != nil {
		c.proposeOnce(refusal)
	}
}

// decideSwitchover begins or cancels the preparation for a planned move. The result reports whether the release must
// wait.
func (c *Coordinator) decideSwitchover(g *state.Group, p placement.Decision) (waits bool) {
	c.decideStalledMove(g)
	successor := c.successorOf(g, p)
	if successor != c.log.State.DatabaseOf(g).Successor {
		c.proposeOnce(&state.SwitchoverRecord{Group: g.Spec.Name, Prev: g.Index, Successor: successor})
	}
	return successor != "" && (successor != p.Node || !c.databases().ReadyFor(g, successor))
}

// otherPrimaries returns the nodes on which a database was found running as a primary, although the log names another
// primary. Someone has promoted those servers while the database was in no group. Starting the recorded primary would
// undo their writes.
func (c *Coordinator) otherPrimaries(g *state.Group, foundOn []string) []string {
	res, _ := g.Spec.Database()
	if c.log.State.DatabaseOf(g).Primary.IsZero() {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(foundOn), func(n string) bool {
		runs := func(x api.ResourceStatus) bool { return x.Name == res.Name && x.State == api.ResourceRunning }
		return c.log.State.DatabaseOf(g).Primary.Is(n) || !slices.ContainsFunc(c.peers[n].report[g.Spec.Name].Resources, runs)
	})
}
