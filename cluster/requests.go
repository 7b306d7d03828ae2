package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// requestTimeout is how long a request waits for a coordinator before it fails.
const requestTimeout = 8 * time.Second

// A forced move that the coordinator has answered with CodeAgain is repeated after forcedMoveInterval, for up to
// forcedMoveTimeout. That is enough for the election of a database, which waits five seconds for a slow server.
const (
	forcedMoveInterval = 50 * time.Millisecond
	forcedMoveTimeout  = 6 * time.Second
)

// pendingRequest is a request that was made on this node and has not been answered yet.
type pendingRequest struct {
	request api.Request
	since   clock.Instant
	sent    clock.Instant
	again   bool               // the coordinator has answered CodeAgain; sent is then the time of that answer
	applied *api.RequestResult // set while the request is in the log, and the reply waits for addresses to become permanent
}

// handleRequest accepts an operator's request. A successful reply comes when this node has applied the request, which
// implies that a majority has stored it. A request that reaches the log twice is carried out once.
func (c *Core) handleRequest(req api.Request) {
	if c.consensus.IsWitness(c.step.Self) {
		c.reply(req.ID, c.refuseOnWitness())
		return
	}
	c.pending[req.ID] = &pendingRequest{request: req, since: c.step.Now}
}

func (c *Core) reply(id string, r api.RequestResult) {
	delete(c.pending, id)
	c.step.Emit(protocol.Reply{ID: id, Result: r})
}

// advanceRequests submits pending requests to the coordinator, retries them, and times them out.
func (c *Core) advanceRequests() {
	for _, id := range c.pendingIDs() {
		pending := c.pending[id]
		if c.step.Leaving {
			c.reply(id, api.RequestResult{Code: api.CodeAgain, Text: c.step.Self + " is shutting down: run the command on another node"})
			continue
		}
		if pending.applied != nil {
			c.replyWhenPermanent(pending)
			continue
		}
		if pending.request.Verb == api.RequestConfirm && c.leader() == "" {
			handled := c.confirmWithoutCoordinator(id, pending)
			if handled {
				continue
			}
		}
		if c.step.SurelyElapsed(pending.since, requestTimeout) {
			c.reply(id, c.noCoordinator(pending.request.Verb))
			continue
		}
		interval := c.consensus.Deadtime()
		if pending.again {
			interval = forcedMoveInterval
		}
		if pending.sent.IsZero() || c.step.SurelyElapsed(pending.sent, interval) {
			c.submit(pending)
		}
	}
}

// submit hands a request to the coordinator, if there is one.
func (c *Core) submit(pending *pendingRequest) {
	if c.consensus.Active() {
		pending.sent = c.step.Now
		pending.again = false
		if res := c.coordinator.Accept(pending.request); res != nil {
			c.handleResult(pending, *res)
		}
		c.consensus.ProcessReady()
		return
	}
	if leader := c.leader(); leader != "" && leader != c.step.Self {
		c.forward(pending, leader)
	}
}

// handleResult handles the coordinator's answer to a request that did not go into the log.
func (c *Core) handleResult(pending *pendingRequest, res api.RequestResult) {
	if res.Code == api.CodeAgain && pending.request.IsForcedMove() && c.step.Now.Longest(pending.since) < forcedMoveTimeout {
		pending.sent = c.step.Now
		pending.again = true
		c.step.WakeIn(forcedMoveInterval)
		return
	}
	c.reply(pending.request.ID, res)
}

func (c *Core) forward(pending *pendingRequest, to string) {
	pending.sent = c.step.Now
	pending.again = false
	request := pending.request
	c.consensus.Send(to, protocol.Message{Forward: &request})
}

// replyWhenPermanent answers a committed maintenance or unmanage request once the affected virtual IPs no longer expire,
// because the operator may stop the daemon next. After requestTimeout the request is answered with a warning.
func (c *Core) replyWhenPermanent(pending *pendingRequest) {
	where, ok := c.addressesPermanent(&pending.request)
	if !ok && !c.step.SurelyElapsed(pending.since, requestTimeout) {
		return
	}
	res := *pending.applied
	res.NotPermanent = !ok
	if res.NotPermanent {
		res.Warn("; but the virtual IPs of " + where + " are not confirmed to be permanent: do not stop havend there yet")
	}
	c.reply(pending.request.ID, res)
}

// leader returns raft's leader as far as this node knows, or "".
func (c *Core) leader() string {
	if c.consensus.Log == nil {
		return ""
	}
	return c.consensus.Log.Leader()
}

// pendingIDs returns the ids of the waiting requests, oldest first.
func (c *Core) pendingIDs() []string {
	if len(c.pending) == 0 {
		return nil // the usual case; this runs in every Step
	}
	return slices.SortedFunc(maps.Keys(c.pending), func(a, b string) int {
		return cmp.Or(cmp.Compare(c.pending[a].since.Boot, c.pending[b].since.Boot), strings.Compare(a, b))
	})
}

func (c *Core) noCoordinator(verb api.Verb) api.RequestResult {
	if c.consensus.Log == nil {
		return api.RequestResult{Code: api.CodeNoCoordinator, Text: "the cluster has not formed yet: " + c.status.WaitingFor()}
	}
	text := "no response from a coordinator within " + requestTimeout.String() + ": " + c.status.WaitingFor()
	if verb != api.RequestWhatIf && verb != api.RequestDryRun {
		text += "; the command may still take effect if it was already stored (see `haven history`)"
	}
	return api.RequestResult{Code: api.CodeNoQuorum, Text: text}
}

// handleForward handles a request from another node. It replies only if the request does not go into
// the log.
func (c *Core) handleForward(m *protocol.Message, late bool) {
	if req := m.Forward; req.Verb == api.RequestConfirm && c.leader() == "" && !late {
		c.consensus.ConfirmLost(req, func(res api.RequestResult) {
			c.consensus.Send(m.From, protocol.Message{Refusal: &api.Refusal{ID: req.ID, Result: res}})
		})
	}
	if !c.consensus.Active() {
		return // the sender tries again
	}
	if late && c.consensus.Log.State.RequestedAfter(m.Applied.Index) {
		// The message may be a replay of a request that was lost long ago, and could undo a newer request. A sender that is
		// still waiting tries again.
		return
	}
	givesConsent := m.Forward.IsForcedMove() || m.Forward.Verb.PowersOff()
	if late && givesConsent && c.consensus.Log.Applied > m.Applied.Index {
		return // the cluster has changed since, so what the operator has accepted or confirmed may no longer be true
	}
	if res := c.coordinator.Accept(*m.Forward); res != nil {
		c.consensus.Send(m.From, protocol.Message{Refusal: &api.Refusal{ID: m.Forward.ID, Result: *res}})
	}
}

func (c *Core) handleRefusal(m *protocol.Message) {
	if pending, ok := c.pending[m.Refusal.ID]; ok {
		c.handleResult(pending, m.Refusal.Result)
	}
}

// RequestApplied answers a committed request if the request was made on this node.
func (c observer) RequestApplied(req *api.Request) {
	pending, ok := c.pending[req.ID]
	if !ok {
		return
	}
	switch req.Verb {
	case api.RequestMaintenance, api.RequestUnmanage:
		pending.applied = c.consensus.Log.RequestResult(req) // answered when addresses are permanent
	default:
		c.reply(req.ID, *c.consensus.Log.RequestResult(req))
	}
}

// reload offers this node's file as the configuration. An unchanged file needs no quorum.
func (c *Core) reload(req api.Request) {
	r := c.consensus
	r.Reload(&req)
	switch {
	case !r.Log.HasState():
		c.reply(req.ID, api.RequestResult{Text: "the file was loaded; the cluster has not formed yet"})
	case r.Log.OfWitness() && req.Config.Public().Digest() == r.Config().Digest():
		c.reply(req.ID, api.RequestResult{Text: "nothing has changed for this witness; change groups and other cluster settings on a node", Unchanged: true})
	case req.Digest == r.Log.State.Digest && !req.Force && !c.hasUnansweredConfig():
		c.reply(req.ID, *r.Log.State.RejectConfig(&req))
	default:
		c.handleRequest(req)
	}
}

// hasUnansweredConfig reports whether this node still awaits the answer to a request for another configuration.
func (c *Core) hasUnansweredConfig() bool {
	for _, pending := range c.pending {
		if pending.request.Verb == api.RequestConfig {
			return true
		}
	}
	return false
}

// confirmWithoutCoordinator handles confirm-fenced while there is no coordinator. The confirmation lets one of two nodes
// continue without its peer, lets a cluster form without the confirmed node, or recovers the cluster from quorum loss.
// The result is true if advanceRequests has nothing more to do for the request in this step.
func (c *Core) confirmWithoutCoordinator(id string, pending *pendingRequest) bool {
	if c.consensus.DiskBehind() {
		c.reply(id, api.RequestResult{Code: api.CodeNoQuorum, Text: c.status.WaitingFor()})
		return true
	}
	if c.consensus.DiskBusy() {
		return true
	}
	accepted := c.consensus.ConfirmFenced(&pending.request, func(res api.RequestResult) { c.reply(id, res) })
	if !accepted {
		return c.confirmAfterQuorumLoss(id, pending)
	}
	delete(c.pending, id) // the reply may wait for the disk, and must not time out
	return true
}

// confirmAfterQuorumLoss handles confirm-fenced after quorum loss, and reports whether the request has been answered. If
// another survivor is to recover the log, the request is forwarded to that node.
func (c *Core) confirmAfterQuorumLoss(id string, pending *pendingRequest) bool {
	to := c.consensus.ConfirmLost(&pending.request, func(res api.RequestResult) {
		if c.pending[id] != nil {
			c.reply(id, res)
		}
	})
	if to != "" && (pending.sent.IsZero() || c.step.SurelyElapsed(pending.sent, c.consensus.Keepalive())) {
		c.forward(pending, to)
	}
	return c.pending[id] == nil
}

// addressesPermanent reports whether the addresses of all groups that a maintenance or unmanage request covers are known
// to outlive their owners' daemons. If not, the string names a group for which this is unknown.
func (c *Core) addressesPermanent(req *api.Request) (string, bool) {
	if c.consensus.Log == nil {
		return "its groups", false
	}
	s := c.consensus.Log.State
	for _, g := range s.OrderedGroups() {
		name := g.Spec.Name
		otherGroup := req.Group != "" && req.Group != name
		otherNode := req.Node != "" && req.Node != g.Owner
		if g.Owner == "" || otherGroup || otherNode {
			continue
		}
		if !c.status.OutlivesDaemon(g) {
			return fmt.Sprintf("%s on %s", name, g.Owner), false
		}
	}
	return "", true
}

// refuseOnWitness returns the answer to every request that is given on a witness.
func (c *Core) refuseOnWitness() api.RequestResult {
	var nodes []string
	for _, n := range c.consensus.Config().Nodes {
		if !n.Witness {
			nodes = append(nodes, n.Name)
		}
	}
	return *state.Refuse(api.CodeNoPermission, "%s is a witness, which cannot run cluster commands or change the "+
		"configuration: run this command on %s",
		c.step.Self, strings.Join(nodes, " or "))
}
