package daemon

import (
	"context"
	"sync"
	"time"

	"haven/cluster/api"
	"haven/control/censor"
	"haven/membership/peers"
	"haven/membership/published"
	"haven/membership/rpc"
)

// peerExits exchanges fatal errors with the other daemons. It is safe for concurrent use.
type peerExits struct {
	self      *identity
	censor    *censor.Censor
	published *published.State
	peers     *peers.Client
	reporter  *reporter

	mu      sync.Mutex
	reasons map[string]string // by node
}

// announce sends a fatal error to the other nodes. Their status would otherwise show only that
// this node is offline or restarting.
func (e *peerExits) announce(err error) {
	for _, n := range e.published.Active().Config.Nodes {
		switch {
		case n.Name == e.self.node:
		case n.Witness: // the error may quote the configuration
			e.peers.Endpoint.Notify(n.Name, peers.MethodEnded, "see its journal for details")
		default:
			e.peers.Endpoint.Notify(n.Name, peers.MethodEnded, err.Error())
		}
	}
}

// maxExitText limits another daemon's error, in bytes. A witness could send megabytes.
const maxExitText = 8 << 10

// handleEnded records another daemon's fatal error. A repeated error is recorded once.
func (e *peerExits) handleEnded(_ context.Context, r rpc.Request) rpc.Reply {
	node := r.From
	reason := e.censor.Clean(r.Arg[:min(len(r.Arg), maxExitText)])
	e.mu.Lock()
	isNew := e.reasons[node] != reason
	e.reasons[node] = reason
	e.mu.Unlock()
	if !isNew || r.Untrusted { // a witness could fill the history
		return rpc.Reply{}
	}
	e.reporter.journal.Append(api.Notice{
		Timestamp: time.Now().UnixMilli(), Level: api.LevelError, Kind: api.NoticeEnded, Node: node,
		Text: "havend on " + node + " has exited", Output: api.Output(reason),
	})
	e.published.NotifyChange()
	return rpc.Reply{}
}

// reason returns the fatal error of a node's daemon, or "".
func (e *peerExits) reason(node string) string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.reasons[node]
}

// clearOnline drops the fatal errors of daemons that are online again.
func (e *peerExits) clearOnline(s *api.Status) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, n := range s.Nodes {
		if n.IsPresent() {
			delete(e.reasons, n.Name)
		}
	}
}
