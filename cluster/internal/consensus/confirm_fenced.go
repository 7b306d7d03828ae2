package consensus

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
)

// ConfirmFenced handles confirm-fenced without a coordinator: it refuses the request, forms a cluster without the
// node, or lets one of two nodes continue without its peer. If it returns true, it has called reply or will do
// so. Otherwise ConfirmLost may apply. It must not be called while DiskBusy.
func (m *Member) ConfirmFenced(req *api.Request, reply func(api.RequestResult)) bool {
	node := req.Node
	switch {
	case node == m.Self:
		reply(api.RequestResult{Code: api.CodeUnsafe, Text: node + " is this node, so it is not powered off"})
	case !m.HasNode(node):
		reply(api.RequestResult{Code: api.CodeNoSuch, Text: fmt.Sprintf("unknown node %q", node)})
	case m.Hears(node) && !slices.Contains(m.recovery.lostVoters(), node):
		reply(api.RequestResult{Code: api.CodeUnsafe, Text: node + " is reachable, so it is not powered off"})
	case m.Log != nil:
		return m.forkOnConfirmation(req, reply)
	case m.identity.Lineage == "":
		reply(m.formWithout(node))
	default:
		return false // the first state of a lineage is being stored
	}
	return true
}

// forkOnConfirmation continues without the peer if this is one of two nodes, and reports whether this node has forked.
func (m *Member) forkOnConfirmation(req *api.Request, reply func(api.RequestResult)) bool {
	peer := req.Node
	s := m.Log.State
	if !slices.Contains(m.Config().Voters(), peer) && !s.IsVoter(s.Node(peer).RaftID) {
		return false // a learner is not the peer, and a fork would end the wait for the real peer (BootedAlone)
	}
	ofTwo := m.Log.isRetiring(m.Self, peer) || m.isOneOfTwoVoters()
	if !ofTwo || m.Hears(peer) {
		return false
	}
	reason := fmt.Sprintf("%s confirmed that %s is powered off: this node continues without it", req.By, peer)
	forked := m.fork(peer, m.Now.Add(-m.LongestDeadtime()), reason, true)
	if !forked {
		return false
	}
	confirmedAt := m.Now
	m.disk.storeThen(protocol.Store{}, func() { // reply only once the fork is stored
		if m.hasReturnedAlone(peer, confirmedAt) {
			reply(*state.Refuse(api.CodeUnsafe, "%s has returned before %s could store the confirmation", peer, m.Self))
			return
		}
		reply(api.RequestResult{
			Text:  fmt.Sprintf("confirmed: %s continues without its peer; start %s again only when the two can reach each other", m.Self, peer),
			Alone: true,
		})
	})
	return true
}

// formWithout lets a cluster be formed without a node that is off.
func (m *Member) formWithout(node string) api.RequestResult {
	m.formation.confirmedOff[node] = m.Now
	voters := m.formation.founders()
	m.formation.tryCreate()
	switch {
	case m.identity.Lineage != "":
		return api.RequestResult{Text: "the cluster was formed without " + node}
	case len(voters) > 0 && voters[0] != m.Self:
		return api.RequestResult{Code: api.CodeAgain, Text: fmt.Sprintf("%s is the node that forms the cluster: "+
			"run this command on that node too", voters[0])}
	}
	reason, _ := m.ObstacleToQuorum()
	return api.RequestResult{Text: "the cluster will be formed without " + node + " if the other nodes are up within ten minutes: " + reason}
}
