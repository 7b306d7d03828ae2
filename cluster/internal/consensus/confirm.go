package consensus

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/cluster/protocol"
)

// ConfirmFenced handles confirm-fenced without a coordinator: it refuses the order, forms a cluster without the
// node, or lets one of two nodes continue without its peer. If it returns true, it has called reply or will do
// so. Otherwise ConfirmLost may apply. It must not be called while DiskBusy.
func (r *Member) ConfirmFenced(o *api.Order, reply func(api.OrderResult)) bool {
	node := o.Node
	switch {
	case node == r.Self:
		reply(api.OrderResult{Code: api.CodeUnsafe, Text: node + " is this node, and it is not off"})
	case !r.HasNode(node):
		reply(api.OrderResult{Code: api.CodeNoSuch, Text: fmt.Sprintf("there is no node %q", node)})
	case r.Hears(node) && !slices.Contains(r.Recovery.LostVoters(), node):
		reply(api.OrderResult{Code: api.CodeUnsafe, Text: node + " answers: it is not off"})
	case r.Log != nil:
		return r.forkOnConfirmation(o, reply)
	case r.ID.Lineage == "":
		reply(r.formWithout(node))
	default:
		return false // the first state of a lineage is being stored
	}
	return true
}

// forkOnConfirmation continues without the peer if this is one of two nodes, and reports whether it does.
func (r *Member) forkOnConfirmation(o *api.Order, reply func(api.OrderResult)) bool {
	peer := o.Node
	ofTwo := r.Log.Retiring(r.Self, peer) || r.isOneOfTwoVoters()
	if !ofTwo || r.Hears(peer) {
		return false
	}
	reason := fmt.Sprintf("%s says that %s is off: this node goes on alone", o.By, peer)
	forked := r.Fork(peer, r.Now.Add(-r.LongestDeadtime()), reason, true)
	if !forked {
		return false
	}
	r.Disk.After(protocol.Store{}, func() { // reply only once the fork is stored
		reply(api.OrderResult{
			Text:  fmt.Sprintf("confirmed: %s goes on alone; start %s again only when the two can hear each other", r.Self, peer),
			Alone: true,
		})
	})
	return true
}

// formWithout lets a cluster be formed without a node that is off.
func (r *Member) formWithout(node string) api.OrderResult {
	r.Formation.ConfirmOff(node)
	voters := r.Formation.Founders()
	r.Formation.TryCreate()
	switch {
	case r.ID.Lineage != "":
		return api.OrderResult{Text: "the cluster is formed without " + node}
	case len(voters) > 0 && voters[0] != r.Self:
		return api.OrderResult{Code: api.CodeAgain, Text: fmt.Sprintf("%s forms the cluster: give this order there too", voters[0])}
	}
	reason, _ := r.ObstacleToQuorum()
	return api.OrderResult{Text: "the cluster will be formed without " + node + " as soon as the other nodes are up: " + reason}
}
