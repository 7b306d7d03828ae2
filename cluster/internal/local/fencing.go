package local

import (
	"maps"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/consensus"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
)

// fencer carries out the fencing that the log assigns to this node.
type fencer struct {
	local        *Node
	attempts     map[string]*fenceAttempt                       // by target
	permits      map[string]fencePermit                         // by target
	checks       map[protocol.DeviceTarget]protocol.FenceHealth // the newest results
	warnedFenced bool                                           // this daemon has logged that the node survived fencing
}

// fenceAttempt is an attempt of this node to fence another node. The attempt waits for a permit, calls the devices, and
// keeps the result until the result is in the log.
type fenceAttempt struct {
	index       uint64        // the index of the log entry that assigns the attempt to this node
	targetBoot  string        // the boot that the entry wants fenced
	requestedAt clock.Instant // when this node began to ask for permission
	op          uint64        // ID of the running Fence effect, or 0
	done        bool
	result      protocol.FenceReport

	cancelled bool // the running Fence has been cancelled
}

// waiting reports whether the attempt has not begun.
func (c *fenceAttempt) waiting() bool { return c.op == 0 && !c.done }

// stale reports whether the log no longer asks for the attempt. A running attempt is never stale. target may be nil.
func (c *fenceAttempt) stale(target *state.Node) bool {
	if c.op != 0 {
		return false
	}
	return target == nil || target.Fencing == nil || target.Fencing.Index != c.index
}

// fencePermit is the newest fencing entry that a coordinator has confirmed, and the send time of
// the request.
type fencePermit struct {
	index uint64
	sent  clock.Instant
}

// run begins the attempts that the log assigns to this node. Like a start, an attempt needs a permit: an echo that
// names the attempt's log entry, and answers a message sent after this node applied the entry. So a node that was
// paused, or follows a deposed coordinator, does not fence.
func (x *fencer) run() {
	ln := x.local
	if !ln.consensus.Log.HasState() {
		return
	}
	s := ln.consensus.Log.State
	x.dropStaleAttempts(s)
	for _, target := range ln.consensus.NodeNames() {
		ns := s.Nodes[target]
		if ns == nil || ns.Fencing == nil || ns.Fencing.Executor != ln.Self {
			continue
		}

		attempt := x.attempts[target]
		if attempt == nil {
			attempt = &fenceAttempt{index: ns.Fencing.Index, targetBoot: ns.Fencing.Boot, requestedAt: ln.Now}
			x.attempts[target] = attempt
			ln.consensus.ContactNow(true)
		}
		if !attempt.waiting() || !x.mayFence() {
			continue
		}
		if p := x.permits[target]; p.index != attempt.index || p.sent.Boot < attempt.requestedAt.Boot {
			ln.consensus.ContactNow(false)
			continue
		}

		if x.needsIntent(target) {
			intent := protocol.FenceIntent{Target: target, TargetBoot: ns.Fencing.Boot, Boot: ln.Options.Boot}
			ln.consensus.StoreFenceIntent(intent)
			return
		}
		x.begin(attempt, target, ns)
	}
}

// mayFence reports whether this node is in a state to begin an attempt.
func (x *fencer) mayFence() bool {
	ln := x.local
	if ln.consensus.FencingPeer() {
		return false
	}
	return !ln.leaseExpired && !ln.Leaving && ln.hasJoined()
}

// needsIntent reports whether the intent to fence the target has yet to be stored. With two nodes, a restarted daemon
// could not ask any other node for the result.
func (x *fencer) needsIntent(target string) bool {
	cfg := x.local.consensus.Config()
	isPeer := cfg.UsesTwoNodeFencing() && slices.Contains(cfg.Voters(), target)
	return isPeer && x.local.consensus.FenceIntent().Target != target
}

// begin has the driver call the target's fence devices.
func (x *fencer) begin(attempt *fenceAttempt, target string, ns *state.Node) {
	ln := x.local
	devices := ln.consensus.Log.State.DevicesOf(target)
	devices = slices.DeleteFunc(devices, func(d config.FenceDevice) bool { return !state.HasFenceAgent(d) })

	ln.OpSeq++
	attempt.op = ln.OpSeq
	ln.Emit(protocol.Fence{
		ID:      attempt.op,
		Target:  target,
		Devices: devices,
		Before:  ln.nodeLease,
		Reason:  ns.Fencing.Cause,
		Group:   ns.Fencing.Group,
	})
	ln.Note(api.LevelWarn, api.NoticeFencing, "", "", "fencing %s: %s", target, ns.Fencing.Cause)
}

// targets returns the nodes for which there is an attempt, sorted.
func (x *fencer) targets() []string {
	if len(x.attempts) == 0 {
		return nil // this runs for each heartbeat, and sorting allocates even for an empty map
	}
	return slices.Sorted(maps.Keys(x.attempts))
}

// dropStaleAttempts forgets the attempts that the log no longer asks for, except for running attempts. A running
// attempt is canceled if the target is back in the cluster.
func (x *fencer) dropStaleAttempts(s *state.State) {
	for _, target := range x.targets() {
		attempt := x.attempts[target]
		if ns := s.Node(target); attempt.op != 0 && !attempt.cancelled && ns.Joined && ns.Fencing == nil {
			attempt.cancelled = true
			x.local.Emit(protocol.Cancel{ID: attempt.op})
		}
		if attempt.stale(s.Nodes[target]) {
			delete(x.attempts, target)
			x.local.Invalidate()
		}
	}
}

// recordPermits records the permissions to fence that came with an echo; see Node.Contacted.
func (x *fencer) recordPermits(sent clock.Instant, index func(protocol.Permission) (uint64, bool)) {
	for target, attempt := range x.attempts {
		if !attempt.waiting() {
			continue
		}
		if i, ok := index(protocol.Permission{Fence: target}); ok && sent.Boot >= x.permits[target].sent.Boot {
			x.permits[target] = fencePermit{index: i, sent: sent}
			x.local.Stale = true
		}
	}
}

// handleResult records the result of a Fence effect.
func (x *fencer) handleResult(ev protocol.FenceResult) {
	ln := x.local
	for _, attempt := range x.attempts {
		if attempt.op == ev.ID {
			attempt.op = 0
			attempt.done = true
			attempt.result = protocol.FenceReport{Index: attempt.index, Off: ev.Off, Reason: ev.Reason, Output: ev.Output}
			if ln.consensus.Lead == nil {
				ln.consensus.ContactNow(true) // report the result at once
			}
			ln.Invalidate()
			return
		}
	}
}

// fenceReports returns this node's finished attempts, for the coordinator.
func (x *fencer) fenceReports() []protocol.FenceReport {
	var out []protocol.FenceReport
	for _, target := range x.targets() {
		if attempt := x.attempts[target]; attempt.done {
			out = append(out, attempt.result)
		}
	}
	return out
}

// SurvivedFencing reports whether the log counts this node as fenced in its current boot.
// Other nodes may then be running its groups.
func (ln *Node) SurvivedFencing() bool {
	if ln.consensus.Log == nil {
		return false
	}
	ns := ln.consensus.Log.State.Nodes[ln.Self]
	return ns != nil && ns.FencedBoot != "" && ns.FencedBoot == ln.Options.Boot
}

// StopIfFenced stops all groups on a node that counts as fenced but is still running.
func (ln *Node) StopIfFenced() {
	if !ln.SurvivedFencing() {
		ln.fencer.warnedFenced = false
		return
	}
	if !ln.fencer.warnedFenced {
		ln.fencer.warnedFenced = true
		ln.Note(api.LevelError, api.NoticeFencing, "", "",
			"this node was reported as fenced but is still running: stopping all its groups; check the fence devices of %s", ln.Self)
		ln.Invalidate()
	}
	for lg := range ln.index.active.all() {
		if !lg.leaseExpired {
			lg.leaseExpired = true
			ln.Invalidate()
		}
	}
}

// FenceAttempt returns this node's attempt to fence the target, as assigned by the log, or nil.
func (ln *Node) FenceAttempt(target string) *consensus.FenceAttempt {
	attempt := ln.fencer.attempts[target]
	if attempt == nil {
		return nil
	}
	return &consensus.FenceAttempt{
		TargetBoot: attempt.targetBoot,
		Running:    attempt.op != 0,
		Succeeded:  attempt.done && attempt.result.Off,
		Reason:     attempt.result.Reason,
	}
}
