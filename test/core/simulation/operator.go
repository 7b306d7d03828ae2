package simulation

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
)

// operators records the requests given and their results.
type operators struct {
	count       int
	requests    []*issuedRequest
	byID        map[string]*issuedRequest
	configs     map[string]config.Cluster // configurations by digest
	causedSplit bool                      // an operator has caused both of two nodes to run alone, see confirmedOff

	confirmed bool  // a node has been confirmed to be off
	recovered int64 // the newest Status.Recovered of any node

	directorsChangedAt time.Duration // when the directors in the file were changed last
}

// issuedRequest is a pending or answered request.
type issuedRequest struct {
	request  api.Request
	reload   bool
	storage  string // the group and the resource that had the request's storage when it was given
	node     string
	at       time.Duration
	answered bool
	result   api.RequestResult
	took     time.Duration
	failed   map[*node]bool // the failed stops that a cleanup clears

	lineage string // of the node's store when it got a confirmation, or acknowledged another request
	last    uint64 // the last entry of that store when it got a confirmation

	pending   bool  // its configuration was acknowledged as pending, and none has been activated since
	forgotten bool  // see rules.allowLossAfter
	recovered int64 // Status.Recovered of the node when it answered
}

// succeeded reports whether the request has been answered with success.
func (req *issuedRequest) succeeded() bool { return req.answered && req.result.Code == api.CodeOK }

// durable reports whether the request is durable: stored by a majority, or by a lone
// node that has made sure that the other is off.
func (req *issuedRequest) durable(w *World) bool {
	if !req.succeeded() || req.request.DryRun {
		return false
	}
	if req.forgotten || req.recovered < w.ops.recovered {
		return false
	}
	return !req.result.Alone || w.aloneImpliesFenced(req.at)
}

// aloneImpliesFenced reports whether a node that continues without its peer has always
// made sure that the peer is off, since some time.
func (w *World) aloneImpliesFenced(since time.Duration) bool {
	fencesFirst := w.configInForce().TwoNode == config.TwoNodeFence && !w.anyVoterBootsWith(config.BootTakeover, config.BootFence)
	changedAt := w.rules.policyChangedAt
	policyChanged := changedAt > 0 && changedAt > since-lookback || w.rules.policyIsChanging()
	return fencesFirst && !w.ops.causedSplit && !policyChanged
}

func (ops *operators) init() {
	ops.byID = map[string]*issuedRequest{}
	ops.configs = map[string]config.Cluster{}
}

// request gives a request at a node.
func (w *World) request(n *node, req api.Request) *issuedRequest {
	req.ID = w.nextRequestID()
	w.ops.count++
	req.By = "operator"
	issued := &issuedRequest{request: req, node: n.name, at: w.now}
	w.ops.requests = append(w.ops.requests, issued)
	w.ops.byID[req.ID] = issued
	if req.Verb == api.RequestCleanup {
		issued.failed = w.rules.clearFailedStops(req.Group, n)
	}
	switch req.Verb {
	case api.RequestNewest:
		issued.storage = req.Storage
		for _, g := range n.activeConfig().Groups {
			for _, r := range g.Resources {
				if r.Replicated && r.StorageName() == req.Storage && slices.Contains(g.Nodes, n.name) {
					issued.storage = g.Name + " " + r.Name
				}
			}
		}
	case api.RequestConfirm:
		w.ops.confirmed = true
		issued.lineage = n.lineage()
		_, issued.last = lastEntry(&n.disk.stored)
	case api.RequestMaintenance, api.RequestUnmanage:
		w.rules.maintenanceAt = w.now
	}
	n.deliver(protocol.Requested{Request: req})
	return issued
}

// reload gives the node's daemon its file again, as `haven configure reload` does.
func (w *World) reload(n *node, force bool) *issuedRequest {
	w.ops.count++
	id := fmt.Sprintf("reload-%d", w.ops.count)
	file := n.file
	digest := n.file.Digest()
	req := api.Request{
		ID:     id,
		By:     "operator",
		Verb:   api.RequestConfig,
		Config: &file,
		Digest: digest,
		Source: sourceOf(digest),
		Origin: n.name,
		Base:   n.fileBase,
	}
	if force {
		req.Base = n.daemon.configured
		req.Force = true
	}
	for i := range file.Groups {
		w.rules.reclaim(&file.Groups[i]) // the node's file may have resources that the operator's newest file has released
	}
	issued := &issuedRequest{request: req, reload: true, node: n.name, at: w.now}
	w.ops.configs[digest] = n.file
	w.ops.requests = append(w.ops.requests, issued)
	w.ops.byID[id] = issued
	n.deliver(protocol.Reload{Request: req})
	return issued
}

func (ops *operators) reply(w *World, n *node, id string, result api.RequestResult) {
	issued := ops.byID[id]
	if issued == nil || issued.node != n.name {
		w.violate("contract", "%s answers order %q, which it never received", n.name, id)
		return
	}
	if issued.answered {
		w.violate("contract", "%s answers order %s twice", n.name, id)
		return
	}
	issued.answered = true
	issued.result = result
	issued.pending = issued.request.Verb == api.RequestConfig && !result.Active
	issued.took = w.now - issued.at
	issued.recovered = n.daemon.core.Status().Recovered
	w.rules.onReply(n, issued)
	if w.opts.Trace != nil {
		text := fmt.Sprintf("%s answers %s: %d %s", n.name, issued.commandLine(), result.Code, result.Text)
		if result.Alone {
			text += " (alone)"
		}
		w.tracef("%s", strings.TrimSpace(text))
		for _, ch := range result.Changes {
			w.tracef("  %s", ch.Text)
			for _, step := range ch.Steps() {
				w.tracef("    %s", step)
			}
		}
	}
	if issued.durable(w) && result.Index > 0 {
		issued.lineage = n.lineage()
		w.rules.acked[issued.lineage] = max(w.rules.acked[issued.lineage], result.Index)
	}
}

// onReply withdraws the expectations that a request's result has invalidated.
func (r *rules) onReply(n *node, issued *issuedRequest) {
	ok := issued.result.Code == api.CodeOK
	switch {
	case issued.request.Verb == api.RequestCleanup && !ok && !r.w.isRequestStored(issued.request.ID):
		r.restoreFailedStops(issued.request.Group, issued.failed)
	case issued.request.Verb == api.RequestConfirm && ok && issued.result.Alone:
		r.w.ops.forgetRequestsOfPeer(issued)
		if n.disk.restored {
			r.allowLossAfter(issued.lineage, issued.last) // the operator has told it not to wait for the only node that knows more
		}
	}
}

// forgetRequestsOfPeer allows the loss of the requests that a node has acknowledged alone, if an operator has told its peer
// to continue without them. The command warns of that.
func (ops *operators) forgetRequestsOfPeer(confirmation *issuedRequest) {
	for _, req := range ops.requests {
		received := req.lineage == confirmation.lineage && req.result.Index <= confirmation.last
		if req.node == confirmation.request.Node && req.result.Alone && !received {
			req.forgotten = true
		}
	}
}

// recordActivation notes that no configuration from before an activation is pending any longer.
func (ops *operators) recordActivation(notice api.Notice) {
	for _, req := range ops.requests {
		if req.result.Index < notice.Index {
			req.pending = false
		}
	}
}

// forgetCanceled allows the loss of a configuration that the cluster has stored as pending, and then canceled. The same
// goes for the pending configurations that the canceled one had replaced.
func (ops *operators) forgetCanceled(notice api.Notice) {
	for _, req := range ops.requests {
		mayBeEarlier := !notice.Replayed
		if req.answered {
			mayBeEarlier = req.result.Index < notice.Index
		}
		if mayBeEarlier && (req.request.Digest == notice.Digest || req.pending) {
			req.forgotten = true
		}
	}
}

// confirmedOff reports whether an operator confirmed that n is off, so that its
// only peer continued alone, and n now boots while the two cannot communicate.
// The reply to that request warns against this.
func (ops *operators) confirmedOff(n *node) bool {
	return slices.ContainsFunc(ops.requests, func(issued *issuedRequest) bool {
		if issued.request.Verb != api.RequestConfirm || issued.request.Node != n.name || issued.at < n.endedAt {
			return false
		}
		withoutPeer := issued.result.Alone || issued.result.Index == 0 // index 0: the cluster is formed without n
		if !issued.succeeded() || !withoutPeer {
			return false
		}
		by := n.w.byName[issued.node]
		unresponsive := by.powered && !by.responsive()
		return !n.w.connected(n, by) || n.w.net.mtu > 0 || unresponsive
	})
}

// commandLine formats the request as a script command.
func (req *issuedRequest) commandLine() string {
	words := []string{string(req.request.Verb)}
	for _, word := range []string{req.request.Group, req.request.Resource, req.storage, req.request.Node, req.request.Server, req.request.Director} {
		if word != "" {
			words = append(words, word)
		}
	}
	for _, c := range req.request.Commands {
		words = append(words, strings.Fields(fmt.Sprintln(c.Verb, c.Group, c.Resource, c.Node))...)
	}
	if req.reload {
		words = []string{"reload"}
	}
	return strings.Join(words, " ")
}

// facts returns the lasting facts that a request establishes.
func (req *issuedRequest) facts(w *World) map[string]string {
	request := &req.request
	switch request.Verb {
	case api.RequestStart, api.RequestRestart, api.RequestMove:
		return map[string]string{"wanted " + request.Group: "true"}
	case api.RequestStop:
		return map[string]string{"wanted " + request.Group: "false"}
	case api.RequestStandby:
		if request.UntilReboot {
			return nil
		}
		return map[string]string{"standby " + request.Node: "true"}
	case api.RequestOnline:
		return map[string]string{"standby " + request.Node: "false"}
	case api.RequestBan:
		node := request.Node
		if node == "" {
			node = req.result.Node
		}
		if node == "" {
			// The node is unknown, so any may be banned.
			facts := map[string]string{}
			for _, n := range w.nodes {
				facts["banned "+request.Group+" "+n.name] = "true"
			}
			return facts
		}
		return map[string]string{"banned " + request.Group + " " + node: "true"}
	case api.RequestClear:
		facts := map[string]string{}
		for _, n := range w.nodes {
			if request.Node == "" || request.Node == n.name {
				facts["banned "+request.Group+" "+n.name] = "false"
			}
		}
		return facts
	case api.RequestMaintenance, api.RequestReady:
		return map[string]string{"maintenance " + request.Group + request.Node: fmt.Sprint(request.Verb == api.RequestMaintenance)}
	case api.RequestUnmanage, api.RequestManage:
		return map[string]string{"unmanaged " + request.Group: fmt.Sprint(request.Verb == api.RequestUnmanage)}
	case api.RequestDrain, api.RequestDisable, api.RequestEnable:
		return w.serverFacts(request, req.at+req.took)
	case api.RequestConfig:
		if request.DryRun {
			return nil
		}
		return map[string]string{"config": request.Digest}
	}
	return nil
}

// findLostRequest describes an acknowledged request that the status contradicts (I6), or returns "". Each fact must
// match the newest acknowledged request, a concurrent or later one, or one whose outcome is unknown.
//
// boot_alone = "takeover" or "fence" is the operator's explicit choice that can lose requests.
func (w *World) findLostRequest(s *api.Status) string {
	if w.anyVoterBootsWith(config.BootTakeover, config.BootFence) {
		return ""
	}
	type fact struct {
		last  *issuedRequest
		value string
	}
	facts := map[string]fact{}
	for _, issued := range w.ops.requests {
		if !issued.durable(w) || issued.result.Index == 0 {
			continue
		}
		for key, value := range issued.facts(w) {
			if f, ok := facts[key]; !ok || f.last.result.Index < issued.result.Index {
				facts[key] = fact{issued, value}
			}
		}
	}
	shown := statusFacts(s, w)
	for _, key := range slices.Sorted(maps.Keys(facts)) {
		f := facts[key]
		now, ok := shown[key]
		if !ok || now == f.value {
			continue
		}
		if req := f.last.request; req.Group != "" && f.last.at < w.rules.group(req.Group).removedAt {
			continue // requests are dropped with their group, even if the name is reused
		}
		if req := f.last.request; req.Group != "" && f.last.at < w.rules.group(req.Group).regroupedAt {
			continue // it may have taken over the requests of another group
		}
		excused := slices.ContainsFunc(w.ops.requests, func(issued *issuedRequest) bool {
			mayBeNewer := !issued.durable(w) || issued.result.Index == 0 || issued.at+issued.took >= f.last.at
			return mayBeNewer && issued.facts(w)[key] == now
		})
		if !excused {
			return fmt.Sprintf("%q, acknowledged by %s in entry %d, is lost: %s is %s",
				f.last.commandLine(), f.last.node, f.last.result.Index, key, now)
		}
	}
	return ""
}

// statusFacts reads the same facts from a status.
func statusFacts(s *api.Status, w *World) map[string]string {
	facts := map[string]string{"config": s.Digest, "maintenance ": fmt.Sprint(s.Maintenance)}
	for _, g := range s.Groups {
		facts["wanted "+g.Name] = fmt.Sprint(g.Wanted || g.Suspended)
		facts["maintenance "+g.Name] = fmt.Sprint(g.Maintenance)
		facts["unmanaged "+g.Name] = fmt.Sprint(g.Unmanaged)
		for _, n := range w.nodes {
			banned := slices.ContainsFunc(g.Bans, func(b api.Ban) bool { return b.Node == n.name })
			facts["banned "+g.Name+" "+n.name] = fmt.Sprint(banned)
		}
	}
	for _, n := range s.Nodes {
		if n.State == api.NodeOnline || n.State == api.NodeStandby {
			facts["standby "+n.Name] = fmt.Sprint(n.Standby)
			facts["maintenance "+n.Name] = fmt.Sprint(n.Maintenance)
		}
	}
	w.addServerFacts(s, facts)
	return facts
}

// storageName returns the name of the storage of GROUP/RESOURCE in the operator's file. Any other word is such a name.
func (w *World) storageName(word string) string {
	for _, g := range w.file.Groups {
		for _, r := range g.Resources {
			if g.Name+"/"+r.Name == word {
				return r.StorageName()
			}
		}
	}
	return word
}

func (w *World) nextRequestID() string { return fmt.Sprintf("order-%d", w.ops.count+1) }
