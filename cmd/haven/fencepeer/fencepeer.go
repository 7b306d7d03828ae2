package fencepeer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"haven/agents/drbd"
	"haven/cluster/api"
	"haven/config"
	"haven/control"
	"haven/internal/process"
)

// DefaultTimeout is the usual limit for FencePeer. It is shorter than the timeout of the start that
// makes DRBD call the handler.
const DefaultTimeout = 25 * time.Second

const (
	pollInterval       = 100 * time.Millisecond
	frozenPollInterval = time.Second      // while writes stay frozen
	statusTimeout      = 10 * time.Second // of a query to DRBD
)

// FencePeer decides whether this node may continue without its peer. The answer's Code is the exit code for DRBD. If
// nothing is known within limit, the code is drbd.PeerUnknown; but while a Primary's writes are frozen, FencePeer waits
// until ctx ends.
func (h Handler) FencePeer(ctx context.Context, call Call, limit time.Duration) drbd.Answer {
	f := fencePeer{Handler: h, Call: call, mayFence: true}
	a := f.run(ctx, limit)
	h.Log(fmt.Sprintf("%s: fence-peer %s returns %d: %s", call.Resource, call.Peer, a.Code, a.Text))
	return a
}

// fencePeer handles one call of DRBD's fence-peer handler.
type fencePeer struct {
	Handler
	Call
	conf     drbd.ConfResource // empty until drbdadm has answered
	mayFence bool              // fencing has not been requested yet, and it is not too late for that
}

// loadConf asks drbdadm for the resource, unless that has succeeded before. Without its answer the handler requests no
// fencing, and knows the peer only by name.
func (f *fencePeer) loadConf(ctx context.Context) {
	if f.conf.Name != "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	conf, _ := f.Kernel.Conf(ctx) // the next poll tries again
	f.conf, _ = conf.Resource(f.Resource)
}

// run polls until there is an answer. Any doubt gives exit code 1: DRBD then keeps writes frozen until the peer is
// connected again, or does not promote. DRBD never calls the handler again, so run gives up only if no writes are
// frozen. If the peer has reconnected meanwhile, DRBD ignores the answer.
func (f *fencePeer) run(ctx context.Context, limit time.Duration) drbd.Answer {
	a := f.wait(ctx, limit)
	frozen := false
	for a.Code == drbd.PeerUnknown && ctx.Err() == nil && f.writesFrozen(ctx, frozen) {
		if !frozen {
			f.Log(fmt.Sprintf("%s: writes stay frozen until the state of %s is known: %s", f.Resource, f.Peer, a.Text))
		}
		// A peer that is silent long after it was lost is booting: the peer must not be fenced now.
		frozen = true
		f.mayFence = false
		if process.Pause(ctx, frozenPollInterval) != nil {
			break
		}
		if _, known, ok := f.poll(ctx); ok {
			a = known
		}
	}
	return a
}

// writesFrozen reports whether writes on this node wait for the answer. If DRBD cannot be queried, it
// returns before.
func (f *fencePeer) writesFrozen(ctx context.Context, before bool) bool {
	for range 3 {
		limited, cancel := context.WithTimeout(ctx, statusTimeout)
		all, err := f.Kernel.Status(limited, f.Resource)
		cancel()
		if err == nil {
			return all[0].Primary() && all[0].Suspended != ""
		}
	}
	return before
}

// reconnected reports whether DRBD has its peer back, and so will ignore the answer.
func (f *fencePeer) reconnected(ctx context.Context) bool {
	all, err := f.Kernel.Status(ctx, f.Resource)
	return err == nil && len(all[0].Peers) == 1 && all[0].Peers[0].Connected()
}

// isSecondary reports whether DRBD asks because this node is to become Primary.
func (f *fencePeer) isSecondary(ctx context.Context) bool {
	all, err := f.Kernel.Status(ctx, f.Resource)
	return err == nil && !all[0].Primary()
}

// wait polls until there is an answer or the limit has passed.
func (f *fencePeer) wait(ctx context.Context, limit time.Duration) drbd.Answer {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	last := "the cluster has not been queried yet"
	for {
		text, a, ok := f.poll(ctx)
		if ok {
			return a
		}
		if text != "" && ctx.Err() == nil {
			last = text
		}
		if process.Pause(ctx, pollInterval) != nil {
			return drbd.Answer{Code: drbd.PeerUnknown, Text: "timed out: " + last}
		}
	}
}

// poll asks once. If there is no answer yet, text explains why.
func (f *fencePeer) poll(ctx context.Context) (text string, a drbd.Answer, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, DefaultTimeout)
	defer cancel()
	f.loadConf(ctx)
	if f.reconnected(ctx) {
		// Continuing would outdate or fence a peer that has all writes.
		return "", drbd.Answer{Code: drbd.PeerUnknown, Text: "DRBD has reconnected, and needs no answer"}, true
	}
	if f.Supplied && f.Kernel.HasWithdrawn(ctx, f.Resource) {
		// After the removal of the package, no daemon will ever answer.
		return "", drbd.Answer{Code: drbd.NotManaged, Text: "Haven has withdrawn its settings from the resource"}, true
	}
	report, err := f.Client.Status(ctx)
	if err != nil {
		return "this node's havend: " + err.Error(), a, false
	}

	configuration, err := f.Client.Configuration(ctx)
	if err != nil {
		return "this node's havend: " + err.Error(), a, false
	}
	f.Peer = f.conf.NodeOf(&configuration.Active, f.Peer)
	freezesWrites := f.Supplied || f.conf.Fencing() == "resource-and-stonith"
	d := Decide(report, &configuration.Active, f.Call, f.mayFence && freezesWrites)
	switch d.Next {
	case StepAnswer:
		if d.Answer.Code == drbd.PeerUnknown || d.Answer.Code == drbd.NotManaged {
			return "", d.Answer, true
		}
		if d.OnlyIfPrimary && f.isSecondary(ctx) {
			return d.Text, a, false
		}
		return f.recordNewest(ctx, report.Node, &configuration.Active, d.Answer)
	case StepFence:
		f.mayFence = false
		f.Log(fmt.Sprintf("%s: %s is unresponsive, and the policy is resource-and-stonith: fencing it", f.Resource, f.Peer))
		result, err := f.Client.Request(ctx, api.Request{Verb: api.RequestFence, Node: f.Peer})
		var e *control.Error
		switch {
		case errors.As(err, &e):
			return "fence " + f.Peer + ": " + e.Text, a, false
		case result.Code != api.CodeOK:
			return "fence " + f.Peer + ": " + result.Text, a, false
		}
	}
	return d.Text, a, false
}

// recordNewest records in the cluster that only this node has the newest data, before the peer misses any write. Every
// answer that lets DRBD continue depends on that record: this node's status may be from before a pause, but the log
// accepts the record only from the latest owner. The record also keeps the peer from starting with its old copy.
func (f *fencePeer) recordNewest(ctx context.Context, node string, in *config.Cluster, known drbd.Answer) (text string,
	a drbd.Answer, ok bool) {
	_, r, found := drbd.GroupOf(in, f.Resource)
	if !found {
		return "", known, true
	}
	request := api.Request{Verb: api.RequestNewest, Storage: r.StorageName(), Node: node}
	result, err := f.Client.Request(ctx, request)
	switch {
	case err != nil:
		return "this node's havend: " + err.Error(), a, false
	case result.Code == api.CodeOK:
		if known.Code == drbd.PeerDown {
			// The log entry outdates the peer's copy. After exit code 5 DRBD promotes only an UpToDate disk,
			// not a Consistent one, which came up without its peer.
			known.Code = drbd.PeerOutdated
		}
		return "", known, true
	case result.Code == api.CodeNoQuorum || result.Code == api.CodeNoCoordinator:
		return result.Text, a, false
	case result.Code == api.CodeNoSuch: // the configuration has just changed, and the next poll reads the new one
		return result.Text, a, false
	}
	return "", drbd.Answer{Code: drbd.PeerUnknown, Text: result.Text}, true
}

// Step is the handler's next step.
type Step int

// The results of Decide.
const (
	StepWait   Step = iota // the cluster does not know yet
	StepAnswer             // there is an answer
	StepFence              // the peer is silent and not being fenced yet
)

// Decision is the next step with its details.
type Decision struct {
	Next   Step
	Answer drbd.Answer // for StepAnswer
	Text   string      // why the handler waits
	// OnlyIfPrimary means that the answer lets a Primary continue, for example while its group stops, but allows no
	// promotion. On a Secondary the handler waits.
	OnlyIfPrimary bool
}

// Decide derives the next step from the cluster's view of the peer. It is pure. The caller must succeed with
// api.RequestNewest before it lets DRBD continue.
func Decide(r control.Report, in *config.Cluster, p Call, mayFence bool) Decision {
	known := func(code int, format string, args ...any) Decision {
		return Decision{Next: StepAnswer, Answer: drbd.Answer{Code: code, Text: fmt.Sprintf(format, args...)}}
	}
	wait := func(format string, args ...any) Decision {
		return Decision{Text: fmt.Sprintf(format, args...)}
	}

	g, _, found := drbd.GroupOf(in, p.Resource)
	if reason := whyWithdrawn(r, in, p); reason != "" {
		return known(drbd.NotManaged, "%s", reason)
	}
	n, isNode := r.FindNode(p.Peer)
	if !isNode {
		return decideForNonMember(p.Peer, slices.Equal(g.Nodes, []string{r.Node}))
	}
	current := owner(r, g.Name) // empty while the last owner stops, which may still need to write
	switch {
	case !r.Quorum:
		return wait("there is no coordinator, so the state of %s is unknown; see haven status", p.Peer)
	case current != "" && current != r.Node:
		return wait("%s owns group %s, and its data may be newer", current, g.Name)
	case n.IsPresent() && !found:
		return wait("no group contains the DRBD resource %s, so it may be Primary on %s", p.Resource, p.Peer)
	case n.IsPresent():
		// The peer is not asked to mark its own disk, because that disk may be the reason why DRBD has dropped the peer.
		d := known(drbd.PeerOutdated, "the cluster has recorded that the data on %s is outdated", p.Peer)
		if current == "" {
			d.OnlyIfPrimary = true
			d.Text = fmt.Sprintf("this node does not own group %s, and the data on %s may be newer", g.Name, p.Peer)
		}
		return d
	case n.Fenced:
		return known(drbd.PeerFenced, "%s was fenced or confirmed powered off, and has not rejoined", p.Peer)
	case n.State == api.NodeLeft:
		return known(drbd.PeerDown,
			"%s shut down cleanly with all resources stopped, and starts nothing before it rejoins the cluster", p.Peer)
	case n.Fencing != nil:
		return wait("fencing of %s is pending (%s): %s", p.Peer, n.Fencing.State, n.Fencing.Why+failureSuffix(n.Fencing))
	case n.State != api.NodeOffline:
		return wait("%s is %s", p.Peer, n.State)
	case !found:
		return known(drbd.PeerUnknown,
			"%s is unresponsive, and no group in the cluster uses the DRBD resource %s, so it may be Primary there",
			p.Peer, p.Resource)
	case g.Requires == config.RequiresNothing:
		return known(drbd.PeerDown, "%s is unresponsive and is considered down, because group %s requires neither quorum nor fencing", p.Peer, g.Name)
	case g.Requires == config.RequiresQuorum:
		return known(drbd.PeerDown,
			"%s is unresponsive, and a quorum has assigned group %s to this node, so %s is no longer allowed to run it",
			p.Peer, g.Name, p.Peer)
	case !mayFence:
		return wait("%s is unresponsive and has not been fenced; group %s requires fencing. "+
			"After verifying that the node is powered off, run: haven node confirm-fenced %s",
			p.Peer, g.Name, p.Peer)
	case len(in.Devices(p.Peer)) == 0:
		return wait("%s is unresponsive, and there is no fence device for it. "+
			"After verifying that the node is powered off, run: haven node confirm-fenced %s", p.Peer, p.Peer)
	}
	return Decision{Next: StepFence, Text: fmt.Sprintf("%s is being fenced", p.Peer)}
}

// whyWithdrawn returns why the handler that Haven has supplied no longer applies to a resource, or "".
func whyWithdrawn(r control.Report, in *config.Cluster, p Call) string {
	if !p.Supplied {
		return ""
	}
	g, resource, found := drbd.GroupOf(in, p.Resource)
	needsProtection := found && drbd.NeedsProtection(&g, r.Node)
	switch {
	case len(in.Nodes) > 0 && !needsProtection:
		return "no group that requires quorum or fencing can take the resource to another node"
	case isLeftToOperator(r, g.Name, resource.Name):
		return fmt.Sprintf("group %s is unmanaged or in maintenance, and is not owned by this node", g.Name)
	}
	return ""
}

// isLeftToOperator reports whether the operator decides if this node writes to a resource of a group. The owner stays
// protected, or a failover after the group is managed again could lose what the owner has written alone.
func isLeftToOperator(r control.Report, group, resource string) bool {
	g, found := r.FindGroup(group)
	switch {
	case !found:
		return false
	case slices.Contains(g.Outdated, resource) && g.Newest[resource] != r.Node:
		return false // this may be a former owner, whose frozen writes must never be acknowledged
	case g.Owner == r.Node:
		return false
	case g.Unmanaged:
		return true
	case g.State == api.GroupStopping:
		return false
	}
	return r.InMaintenance(g, r.Node) || r.InMaintenance(g, g.Owner)
}

// decideForNonMember decides about a peer that the cluster does not know, such as a node that has been removed. If the
// group may run on another node, the peer may be that node under another name. Otherwise the cluster promotes no other
// copy, so a Primary may continue. A Secondary is never promoted, because the peer may be in use outside the cluster.
func decideForNonMember(peer string, runsOnlyHere bool) Decision {
	unknown := fmt.Sprintf("%s is not a node of the cluster: \"on %s\" in drbd.conf needs a node's name or address", peer, peer)
	if !runsOnlyHere {
		return Decision{Next: StepAnswer, Answer: drbd.Answer{Code: drbd.PeerUnknown, Text: unknown}}
	}
	answer := drbd.Answer{Code: drbd.PeerOutdated, Text: peer + " is not a node of the cluster, and no other node may use the resource"}
	return Decision{Next: StepAnswer, Answer: answer, Text: unknown, OnlyIfPrimary: true}
}

// failureSuffix returns the reason why fencing failed, as a suffix for a message.
func failureSuffix(s *api.FencingStatus) string {
	if s.Reason == "" {
		return ""
	}
	return "; " + s.Reason
}

// owner returns the node that runs a group, or is to run it.
func owner(r control.Report, group string) string {
	for _, g := range r.Groups {
		if g.Name == group {
			return g.Owner
		}
	}
	return ""
}
