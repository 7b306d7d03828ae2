package coordinator

import (
	"maps"
	"slices"
	"time"

	"haven/cluster/internal/state"
	"haven/cluster/internal/step"
	"haven/cluster/protocol"
	"haven/problem"
)

// Sandbox is a copy of the coordinator on which the real rules run without effect. A Sandbox has a separate clock,
// placer and fencer, and is valid for one Step.
type Sandbox struct{ Rules }

// assumption is what a Sandbox takes for granted. A real coordinator has the zero value.
type assumption struct {
	lost    string       // the node that counts as silent
	cutOff  []string     // the nodes that count as silent too, because lost is their only relay
	lostOff bool         // the lost node counts as fenced
	leaving string       // the node that is put in standby to simulate a shutdown
	actual  *Coordinator // the real coordinator, which says which other nodes are silent regardless of the sandbox's clock
}

// silences reports whether the assumption makes a node silent.
func (a assumption) silences(node string) bool {
	return a.lost != "" && node == a.lost || slices.Contains(a.cutOff, node)
}

// Without returns a sandbox in which node, unless empty, has lost its power just now.
func (r Rules) Without(node string) Sandbox { return Sandbox{r.c.copyWithout(node).Rules()} }

// copyWithout makes the coordinator of a sandbox. What it does not replace is shared with the live coordinator, and must
// be listed in TestSandboxCopiesOrSharesEveryField.
func (c *Coordinator) copyWithout(node string) *Coordinator {
	w := *c
	own := *c.Context
	lead := *c.lead
	w.Context = &own
	w.lead = &lead
	w.assumption = assumption{lost: node, actual: c}
	w.stopping = nil
	w.placer = c.placer.copyFor(&w)
	w.admission = admission{coordinator: &w}
	w.fencer = fencer{coordinator: &w, toFence: map[string]string{}}
	if p := c.peers[node]; p != nil {
		last := *p
		last.contact = c.Now
		w.peers = maps.Clone(c.peers)
		w.peers[node] = &last
	}
	if node == c.Self {
		own.Self = "" // another node decides
	}
	return &w
}

// WithState returns a sandbox in which the state is s, and the nodes know its configuration and have inspected all new or
// changed groups. missing lists the problems that those inspections have found.
func (r Rules) WithState(s *state.State, missing problem.List) Sandbox {
	c := r.c
	w := c.copyWithout("")
	log, member := *c.log, *c.consensus
	log.State = s
	member.Log = &log
	w.log = &log
	w.consensus = &member
	w.peers = peerSet{}
	for node, p := range c.peers {
		q := *p
		q.appliedInMemory = max(p.appliedInMemory, s.ConfigIndex)
		q.report = map[string]protocol.GroupReport{}
		maps.Copy(q.report, p.report)
		for name, g := range s.Groups {
			old := c.log.State.Groups[name]
			hadGroup := old != nil && slices.Contains(old.Spec.Nodes, node)
			if hadGroup && state.SameResources(old.Spec.Resources, g.Spec.Resources) {
				continue
			}
			rep := q.report[name]
			if id, ok := g.DatabaseID(); ok {
				if former := c.log.State.GroupWithDatabase(id); former != nil {
					rep.Database = p.report[former.Spec.Name].Database // the server is the same under any group
				}
			}
			rep.Missing = ""
			rep.MissingPart = ""
			rep.Inspection = protocol.InspectionOK
			rep.InspectedDigest = s.Digest
			applies := func(x problem.Problem) bool { return x.Group == name && x.Node == node }
			if i := slices.IndexFunc(missing, applies); i >= 0 {
				rep.Inspection = missing[i].Headline
			}
			q.report[name] = rep
		}
		w.peers[node] = &q
	}
	return Sandbox{w.Rules()}
}

// AdvanceUntil advances the sandbox's clock until a rule holds, and returns the elapsed time. The second result is
// false if waiting alone does not satisfy the rule.
func (s Sandbox) AdvanceUntil(rule func() bool) (time.Duration, bool) {
	c := s.c
	start := c.Now
	defer func() { c.Now = start }()
	for range 2 * len(c.log.State.Nodes) { // a rule waits for each node at most once
		var holds bool
		deadline := c.NextDeadline(func() { holds = rule() })
		if holds {
			return c.Now.Boot - start.Boot, true
		}
		if deadline == step.Never {
			break
		}
		c.Now = c.Now.Add(deadline)
	}
	return 0, false
}

// AssumeCutOff makes further nodes silent: those whose only relay is the lost node.
func (s Sandbox) AssumeCutOff(nodes []string) { s.c.cutOff = nodes }

// AssumeElection makes the coordinator one that has been elected just now.
func (s Sandbox) AssumeElection() { s.c.lead.ElectedAt = s.c.Now }

// AssumeFenced makes the lost node count as fenced.
func (s Sandbox) AssumeFenced() { s.c.lostOff = true }

// AssumeShutdown gives a shutdown as the reason for a node's standby.
func (s Sandbox) AssumeShutdown(node string) { s.c.leaving = node }

// AssumePoweredOff makes a node count as powered off. The sandbox's state must already record the node as off.
func (s Sandbox) AssumePoweredOff(node string) {
	if node == s.c.Self {
		s.c.Self = "" // another node decides
	}
	s.c.markOut(node)
}

// MarkForFencing assumes that a group cannot start until a silent node is fenced.
func (s Sandbox) MarkForFencing(node, group string) { s.c.fencer.markForFencing(node, group) }
