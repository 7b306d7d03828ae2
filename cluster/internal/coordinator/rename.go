package coordinator

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/config"
)

// checkNodeNames refuses a configuration that would confuse two names of one machine.
func (c *Coordinator) checkNodeNames(o *api.Order) *api.OrderResult {
	s := c.Log.State
	if _, alias := s.Names(); s.Renaming != nil {
		if _, used := o.Config.Node(alias); used || o.Rename != nil {
			return state.Refuse(api.CodeAgain, "the rename of %s to %s is not over until every node has heard of it: try again when all are online",
				s.Renaming.Old, s.Renaming.New)
		}
	}
	if o.Rename != nil {
		return c.checkRename(o)
	}
	for _, old := range s.Config.Nodes {
		if _, stays := o.Config.Node(old.Name); stays || c.isOut(old.Name) {
			continue
		}
		for _, n := range o.Config.Nodes {
			if !c.consensus.Roster.Has(n.Name) && slices.ContainsFunc(n.Addresses, func(a string) bool { return slices.Contains(old.Addresses, a) }) {
				return state.Refuse(api.CodeBadConfig, "%s has the address of %s: nothing has been changed. To rename that machine: haven node rename %[2]s %[1]s; "+
					"if it is another one, take %[2]s out first", n.Name, old.Name)
			}
		}
	}
	return nil
}

// checkRename lets a rename begin only if it changes no other node, and all can learn of it.
func (c *Coordinator) checkRename(o *api.Order) *api.OrderResult {
	s, rn := c.Log.State, o.Rename
	same := slices.EqualFunc(s.Config.Nodes, o.Config.Nodes, func(a, b config.Node) bool {
		return rn.Of(a.Name) == b.Name && a.Votes == b.Votes && a.Witness == b.Witness
	})
	if _, ok := s.Config.Node(rn.Old); !ok || s.Nodes[rn.New] != nil || !same {
		return state.Refuse(api.CodeUsage, "the configuration does not rename %s to a name that is free, and leave the other nodes as they are", rn.Old)
	}
	if s.Pending != nil {
		return state.Refuse(api.CodeAgain, "configuration %s is pending: rename when it is in force", s.Pending.Digest)
	}
	for _, n := range c.consensus.Roster.Nodes() {
		if !c.dependable(n.Name) || n.Votes > 0 && !s.IsVoter(s.Node(n.Name).RaftID) {
			return state.Refuse(api.CodeAgain, "a node is renamed only while all are online and have their votes, and %s is not: haven status", n.Name)
		}
	}
	return nil
}

// decideRename takes a rename one entry further. If a node is lost before the second, it is cancelled.
func (ad *admission) decideRename() {
	c := ad.coordinator
	s := c.Log.State
	rn := s.Renaming
	if rn == nil {
		return
	}
	known, lost := true, ""
	for _, n := range c.consensus.Roster.Members() {
		p := c.PresenceOf(n)
		known = known && p == Present && c.knows(n, rn.Index) && s.Node(n).Fencing == nil
		if p == silent || p == Absent {
			lost = n
		}
	}
	switch name, _ := s.Names(); {
	case s.Renames() && lost != "":
		c.proposeOnce(aboutConfig, state.Record{Kind: state.RecordRenamed, Prev: rn.Index, Why: fmt.Sprintf("%s is not renamed, because %s is away", rn.Old, lost)})
	case !known:
	case !s.Renames():
		if name == "" || c.consensus.Renamer.CallsItself(name) == name {
			c.proposeOnce(aboutConfig, state.Record{Kind: state.RecordRenamed, Prev: rn.Index})
		}
	case len(c.proposed) == 0 && c.Log.Applied == c.Log.Last():
		c.proposeOnce(aboutConfig, state.Record{Kind: state.RecordActivate, Prev: rn.Index, Why: rn.Old + " is called " + rn.New + " from now on"})
	}
}

// knows reports whether a node that is present has applied an entry. A witness must have had a brief since.
func (c *Coordinator) knows(node string, index uint64) bool {
	p := c.Peers[node]
	return node == c.Self || p.applied >= index && (!c.consensus.IsWitness(node) || p.kept.Briefed >= index)
}

// awaitsRename reports whether a rename is on its way into the log. Nothing else may be proposed then: it
// could name the node by the name that it no longer has.
func (c *Coordinator) awaitsRename() bool { return c.Log.State.Renames() && c.pending(aboutConfig) }
