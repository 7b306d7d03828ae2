package simulation

import (
	"encoding/json"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"haven/cluster/protocol"
	"haven/config"
)

// I32: a coordinator grants a group only when it has stopped on all other nodes. If it requires nothing, a node that
// is silent may still run it. A grant is judged when it is proposed, because a silent node may return before the commit.

// grantRecord is what the audit reads of a record in the log.
type grantRecord struct {
	Kind    string `json:"k"`
	Payload struct {
		Group     string `json:"g"`
		Node      string `json:"n"`
		Displaced string `json:"d"` // of a grant
		Off       bool   `json:"x"` // of a fencing: it has succeeded
	} `json:"p"`
}

// proposal is an entry that a coordinator has appended to its own log.
type proposal struct {
	index uint64
	at    time.Duration
}

// checkProposals checks the grants that a coordinator appends to its own log, and records the fencings.
func (r *rules) checkProposals(n *node, s *protocol.Store) {
	t := n.daemon.term
	if t == nil || t.lineage != n.lineageOfWrite(s) {
		return
	}
	for _, stored := range s.Entries {
		var e raftpb.Entry
		if err := proto.Unmarshal(stored.Data, &e); err != nil || e.GetTerm() != t.number {
			continue
		}
		var entry struct {
			Records []grantRecord `json:"rs"`
		}
		// Records of other kinds may not fit, and not every entry is JSON. The grants are read all the same.
		_ = json.Unmarshal(e.GetData(), &entry)
		for _, record := range entry.Records {
			if record.Kind == "grant" {
				r.checkDisplacement(n, r.group(record.Payload.Group), record.Payload.Displaced)
				r.checkGrant(n, r.group(record.Payload.Group), record.Payload.Node)
			}
			if record.Kind == "fenced" && record.Payload.Off {
				t.fenced[record.Payload.Node] = proposal{e.GetIndex(), r.w.now}
			}
		}
	}
	if len(s.Entries) > 0 {
		t.silentAtWrite = nil
	}
}

// trackSilenceAtWrite records the nodes whose silence justifies a grant while this coordinator waits for its disk. The
// audit sees such a grant only in the next write. By then the node may have answered, or have had its lease extended.
func (n *node) trackSilenceAtWrite() {
	t := n.daemon.term
	if t == nil {
		return
	}
	if len(n.disk.queue) == 0 || n.disk.reported != "" {
		t.silentAtWrite = nil // no proposal is waiting, because the core does not wait for a failed disk
		return
	}
	for _, other := range n.w.nodes {
		fellSilent := !t.answered[other.name].IsZero() && n.silenceOf(other) >= n.timing.Deadtime
		if fellSilent && !n.overlooksExtension(other) && !slices.Contains(t.silentAtWrite, other) {
			t.silentAtWrite = append(t.silentAtWrite, other)
		}
	}
}

// foundSilentAtWrite reports whether the other node was silent at some time while this coordinator waited for its
// previous write, and so at a time when the entries of the present write may have been decided.
func (n *node) foundSilentAtWrite(other *node) bool {
	return slices.Contains(n.daemon.term.silentAtWrite, other)
}

// lineageOfWrite returns the lineage to which the entries of a new write belong. A node that has joined another lineage
// still has the old one on its disk, and both lineages may have a term with the same number.
func (n *node) lineageOfWrite(s *protocol.Store) string {
	if s.Identity != nil {
		return s.Identity.Lineage
	}
	for _, queued := range slices.Backward(n.disk.queue) {
		if queued.Identity != nil {
			return queued.Identity.Lineage
		}
	}
	return n.lineage()
}

func (r *rules) checkGrant(coordinator *node, g *groupState, target string) {
	w := r.w
	for _, n := range w.nodes {
		if n.name == target || !n.powered || g.isDisplaced(n) {
			continue
		}
		if coordinator.overlooksFormerVoters(n, g.name) {
			w.violate("I32", "%s takes %s from %s within a grace after a change of voters, who may have extended its lease",
				coordinator.name, g.name, n.name)
			return
		}
		if coordinator.falselyOffAt > 0 && coordinator.recovered < n.recovered {
			continue // it was booted against the warning of a forced quorum, and has not heard of that yet
		}
		if r.whyMayRunAtGrant(n, g) != "" || !g.countsAsRunningOn(n) {
			continue
		}
		if r.forbidsOverlap(g) || n == coordinator {
			w.violate("I32", "%s grants %s to %s, though it runs on %s", coordinator.name, g.name, target, n.name)
			return
		}
		if coordinator.foundSilentAtWrite(n) {
			continue
		}
		if silence := coordinator.silenceOf(n); silence < coordinator.timing.Deadtime {
			w.violate("I32", "%s grants %s to %s, though it runs on %s, which has answered a heartbeat of %s ago",
				coordinator.name, g.name, target, n.name, silence)
			return
		}
		if coordinator.overlooksExtension(n) {
			w.violate("I32", "%s grants %s to %s, though it runs on %s, whose lease was extended within deadtime",
				coordinator.name, g.name, target, n.name)
			return
		}
	}
}

// whyMayRunAtGrant returns why the group may run on a node when another one gets it.
func (r *rules) whyMayRunAtGrant(n *node, g *groupState) exemption {
	w := r.w
	switch {
	case !slices.ContainsFunc(n.resources, func(p *resource) bool { return p.present() && !p.givenUp && p.groupInForce() == g.name }):
		return ""
	case n.falselyOffAt > 0:
		return "it was falsely reported as off"
	case g.requiresFencing:
		return ""
	case n.suspended || w.recent(n.wokeAt, g.def.StopBudget()+time.Second+n.watchdog.timeout):
		return "its machine was paused" // I1 limits the overlap
	}
	return ""
}

// silenceOf returns the age of this coordinator's newest heartbeat whose answer from the node has arrived. For the
// previous coordinator, which is replaced before deadtime, it is the age of the last heartbeat that this node has answered.
func (n *node) silenceOf(other *node) time.Duration {
	answered := n.daemon.term.answered[other.name]
	if p := n.promise; answered.IsZero() && p.to != nil && p.to.node == other {
		return n.w.now - p.at
	}
	droppedInput := n.w.recent(n.resumedAt, n.timing.Deadtime) // answers that arrive during a pause do not count
	if answered.IsZero() || droppedInput {
		return n.timing.Deadtime
	}
	return n.clocks().Longest(answered)
}

// overlooksExtension reports whether a node that has followed this coordinator has had its lease extended within
// deadtime. A group that it loses now would run twice for longer than after any other silence.
func (n *node) overlooksExtension(other *node) bool {
	if other.daemon == nil || n.daemon.term.answered[other.name].IsZero() {
		return false
	}
	extended := other.daemon.lease.extension.last
	const clockTolerance = 20 // a twentieth
	least := n.timing.Deadtime - n.timing.Deadtime/clockTolerance
	return !extended.IsZero() && other.clocks().Longest(extended) < least
}

// trackVoters notices a change of voters on a coordinator.
func (n *node) trackVoters() {
	t := n.daemon.term
	if t == nil {
		return
	}
	voters := n.daemon.core.Voters()
	if t.voters != nil && !slices.Equal(voters, t.voters) {
		t.votersChangedAt = n.w.now
	}
	t.voters = voters
}

// overlooksFormerVoters reports whether this coordinator relies on the expiry of a silent owner's lease within a grace
// after a change of voters. It cannot know whether the former voters have extended that lease, so it does not matter
// whether they have.
func (n *node) overlooksFormerVoters(owner *node, group string) bool {
	t := n.daemon.term
	age := n.w.now - t.votersChangedAt
	decidedBefore := age < n.timing.Keepalive+n.disk.extraLatency // a grant is seen only when it goes to the disk
	if t.votersChangedAt == 0 || decidedBefore || age >= n.timing.Grace {
		return false
	}
	gs := n.groupStatus(group)
	if gs == nil || gs.Owner != owner.name || config.Requires(gs.Requires) != config.RequiresQuorum {
		return false
	}
	silence := n.silenceOf(owner)
	if t.answered[owner.name].IsZero() || silence <= n.timing.Deadtime {
		return false
	}
	sameDaemon := owner.daemon != nil && owner.daemon.startedAt < n.w.now-silence
	_, fenced := t.fenced[owner.name]
	return sameDaemon && !fenced && owner.falselyOffAt == 0 && len(n.activeConfig().Devices(owner.name)) == 0
}

// checkPermissions checks I29 for an echo that a coordinator sends, if it is one. It must permit no start on a node
// whose fencing is about to be committed, because another node then gets the group.
func (r *rules) checkPermissions(n *node, e *protocol.Echo) {
	t := n.daemon.term
	if e == nil || t == nil || len(t.fenced) == 0 {
		return
	}
	for _, g := range e.Grants {
		owner, _ := n.ownerOf(g.For.Start)
		entry := t.fenced[owner]
		pending := entry.index > n.daemon.status().Index && entry.at < r.w.now // one step may echo, and then propose
		if g.For.Start != "" && pending {
			r.w.violate("I29", "%s permits %s to start %s while entry %d, which records its fencing, is pending",
				n.name, owner, g.For.Start, entry.index)
		}
	}
}
