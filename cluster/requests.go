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

// A request that moves groups, announces a restart or declares a node powered off, or a dry run of the end of a
// maintenance, is repeated after repeatInterval if the coordinator has answered with CodeAgain, for up to repeatTimeout.
// That is enough for the election of a database, which waits five seconds for a slow server, for the default deadtime, and
// for a short job.
const (
	repeatInterval = 50 * time.Millisecond
	repeatTimeout  = 6 * time.Second
)

// unansweredRequest is a request that was made on this node and has not been answered yet.
type unansweredRequest struct {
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
	c.unanswered[req.ID] = &unansweredRequest{request: req, since: c.step.Now}
}

func (c *Core) reply(id string, r api.RequestResult) {
	delete(c.unanswered, id)
	c.step.Emit(protocol.Reply{ID: id, Result: r})
}

// advanceRequests submits pending requests to the coordinator, retries them, and times them out.
func (c *Core) advanceRequests() {
	for _, id := range c.unansweredIDs() {
		unanswered := c.unanswered[id]
		if c.step.Leaving {
			c.reply(id, api.RequestResult{Code: api.CodeAgain, Text: c.step.Self + " is shutting down: run the command on another node"})
			continue
		}
		if unanswered.applied != nil {
			c.replyWhenPermanent(unanswered)
			continue
		}
		if unanswered.request.Verb == api.RequestConfirm && c.leader() == "" {
			handled := c.confirmWithoutCoordinator(id, unanswered)
			if handled {
				continue
			}
		}
		if c.step.SurelyElapsed(unanswered.since, requestTimeout) {
			c.reply(id, c.noCoordinator(unanswered.request.Verb))
			continue
		}
		interval := c.consensus.Deadtime()
		// Daemons often restart together, so the coordinator that has got an announcement may be gone the next moment.
		if unanswered.again || unanswered.request.Verb == api.RequestRenew {
			interval = repeatInterval
		}
		if unanswered.sent.IsZero() || c.step.SurelyElapsed(unanswered.sent, interval) {
			c.submit(unanswered)
		}
	}
}

// submit hands a request to the coordinator, if there is one.
func (c *Core) submit(unanswered *unansweredRequest) {
	if !c.consensus.Log.HasState() {
		return // the cluster version is not known yet
	}
	if res := c.consensus.Log.State.RejectNovelty(unanswered.request); res != nil {
		c.reply(unanswered.request.ID, *res)
		return
	}
	if c.consensus.Active() {
		unanswered.sent = c.step.Now
		unanswered.again = false
		if res := c.coordinator.Accept(unanswered.request); res != nil {
			c.handleResult(unanswered, *res)
		}
		c.consensus.ProcessReady()
		return
	}
	if leader := c.leader(); leader != "" && leader != c.step.Self {
		c.forward(unanswered, leader)
	}
}

// handleResult handles the coordinator's answer to a request that did not go into the log.
func (c *Core) handleResult(unanswered *unansweredRequest, res api.RequestResult) {
	// Without a coordinator, CodeAgain asks the operator to confirm further nodes, so a repetition would not help.
	req := &unanswered.request
	repeatable := req.Verb.Forceable() || req.Verb == api.RequestRenew || req.AsksAboutEndOfMaintenance() ||
		req.Verb.PowersOff() && c.leader() != ""
	if res.Code == api.CodeAgain && repeatable && c.step.Now.Longest(unanswered.since) < repeatTimeout {
		unanswered.sent = c.step.Now
		unanswered.again = true
		c.step.WakeIn(repeatInterval)
		return
	}
	c.reply(unanswered.request.ID, res)
}

func (c *Core) forward(unanswered *unansweredRequest, to string) {
	unanswered.sent = c.step.Now
	unanswered.again = false
	request := unanswered.request
	c.consensus.Send(to, protocol.Message{Forward: &request})
}

// replyWhenPermanent answers a committed maintenance, unmanage or renew request once the affected virtual IPs no longer
// expire, because the operator may stop the daemon next. After requestTimeout the request is answered with a warning.
func (c *Core) replyWhenPermanent(unanswered *unansweredRequest) {
	where, ok := c.addressesPermanent(&unanswered.request)
	if !ok && !c.step.SurelyElapsed(unanswered.since, requestTimeout) {
		return
	}
	res := *unanswered.applied
	res.NotPermanent = !ok
	if res.NotPermanent {
		res.Warn("; but the virtual IPs of " + where + " are not confirmed to be permanent: do not stop havend there yet")
	}
	c.reply(unanswered.request.ID, res)
}

// leader returns raft's leader as far as this node knows, or "".
func (c *Core) leader() string {
	if c.consensus.Log == nil {
		return ""
	}
	return c.consensus.Log.Leader()
}

// unansweredIDs returns the ids of the waiting requests, oldest first.
func (c *Core) unansweredIDs() []string {
	if len(c.unanswered) == 0 {
		return nil // the usual case; this runs in every Step
	}
	return slices.SortedFunc(maps.Keys(c.unanswered), func(a, b string) int {
		return cmp.Or(cmp.Compare(c.unanswered[a].since.Boot, c.unanswered[b].since.Boot), strings.Compare(a, b))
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
	if unanswered, ok := c.unanswered[m.Refusal.ID]; ok {
		c.handleResult(unanswered, m.Refusal.Result)
	}
}

// RequestApplied answers a committed request if the request was made on this node.
func (c observer) RequestApplied(req *api.Request) {
	unanswered, ok := c.unanswered[req.ID]
	if !ok {
		return
	}
	unanswered.request.Waived = req.Waived
	switch req.Verb {
	case api.RequestMaintenance, api.RequestUnmanage, api.RequestRenew:
		unanswered.applied = c.consensus.Log.RequestResult(req) // answered when addresses are permanent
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
	for _, unanswered := range c.unanswered {
		if unanswered.request.Verb == api.RequestConfig {
			return true
		}
	}
	return false
}

// confirmWithoutCoordinator handles confirm-fenced while there is no coordinator. The confirmation lets one of two nodes
// continue without its peer, lets a cluster form without the confirmed node, or recovers the cluster from quorum loss.
// The result is true if advanceRequests has nothing more to do for the request in this step.
func (c *Core) confirmWithoutCoordinator(id string, unanswered *unansweredRequest) bool {
	if c.consensus.DiskBehind() {
		text := c.status.WaitingFor()
		if c.consensus.Log == nil { // the failed write may be that of a forced quorum
			text += "; the confirmation may still take effect when the disk recovers"
		}
		c.reply(id, api.RequestResult{Code: api.CodeNoQuorum, Text: text})
		return true
	}
	if c.consensus.DiskBusy() {
		return true
	}
	accepted := c.consensus.ConfirmFenced(&unanswered.request, func(res api.RequestResult) { c.reply(id, res) })
	if !accepted {
		return c.confirmAfterQuorumLoss(id, unanswered)
	}
	delete(c.unanswered, id) // the reply may wait for the disk, and must not time out
	return true
}

// confirmAfterQuorumLoss handles confirm-fenced after quorum loss, and reports whether the request has been answered. If
// another survivor is to recover the log, the request is forwarded to that node.
func (c *Core) confirmAfterQuorumLoss(id string, unanswered *unansweredRequest) bool {
	to := c.consensus.ConfirmLost(&unanswered.request, func(res api.RequestResult) {
		if c.unanswered[id] != nil {
			c.reply(id, res)
		}
	})
	if to != "" && (unanswered.sent.IsZero() || c.step.SurelyElapsed(unanswered.sent, c.consensus.Keepalive())) {
		c.forward(unanswered, to)
	}
	return c.unanswered[id] == nil
}

// addressesPermanent reports whether the addresses of all groups that such a request covers are known
// to outlive their owners' daemons. If not, the string names a group for which this is unknown.
func (c *Core) addressesPermanent(req *api.Request) (string, bool) {
	if c.consensus.Log == nil {
		return "its groups", false
	}
	s := c.consensus.Log.State
	for _, g := range s.OrderedGroups() {
		name := g.Spec.Name
		otherGroup := req.Group != "" && req.Group != name
		otherNode := req.Node != "" && req.Node != g.Owner && !slices.Contains(req.Waived, g.Owner)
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
