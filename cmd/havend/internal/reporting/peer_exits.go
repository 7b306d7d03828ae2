package reporting

import (
	"context"
	"sync"
	"time"

	"haven/cluster/api"
	"haven/cmd/havend/internal/eventloop"
	"haven/membership/peers"
	"haven/membership/published"
	"haven/resources/censor"
)

// MethodEnded reports the caller's fatal error, which is the argument. Unlike after a goodbye, the caller's resources
// keep running.
const MethodEnded peers.Method[string, peers.Nothing] = peers.NameEnded

// PeerExits exchanges fatal errors with the other daemons. It is safe for concurrent use. All exported fields are required.
type PeerExits struct {
	Node      string
	Censor    *censor.Censor
	Published *published.State
	Notify    func(to, method, arg string) // see rpc.Endpoint.Notify
	Record    func(api.Notice)             // adds a notice to the history

	mu      sync.Mutex
	reasons map[string]string // by node
}

// Announce sends a fatal error to the other nodes. Their status would otherwise show only that
// this node is offline or restarting.
func (e *PeerExits) Announce(err error) {
	for _, n := range e.Published.Active().Config.Nodes {
		switch {
		case n.Name == e.Node:
		case n.Witness: // the error may quote the configuration
			MethodEnded.Notify(e.Notify, n.Name, "see its journal for details")
		default:
			MethodEnded.Notify(e.Notify, n.Name, err.Error())
		}
	}
}

// maxExitText limits another daemon's error, in bytes. A witness could send megabytes.
const maxExitText = 8 << 10

// HandleEnded records another daemon's fatal error. A repeated error is recorded once.
func (e *PeerExits) HandleEnded(_ context.Context, r peers.Request[string]) (peers.Nothing, error) {
	node := r.From
	reason := e.Censor.Clean(r.Arg[:min(len(r.Arg), maxExitText)])
	e.mu.Lock()
	if e.reasons == nil {
		e.reasons = map[string]string{}
	}
	isNew := e.reasons[node] != reason
	e.reasons[node] = reason
	e.mu.Unlock()
	if !isNew || r.Untrusted { // a witness could fill the history
		return peers.Nothing{}, nil
	}
	e.Record(api.Notice{
		Timestamp: time.Now().UnixMilli(), Level: api.LevelError, Kind: api.NoticeEnded, Node: node,
		Text: "havend on " + node + " has exited", Output: api.Output(reason),
	})
	e.Published.NotifyChange()
	return peers.Nothing{}, nil
}

// reason returns the fatal error of a node's daemon, or "".
func (e *PeerExits) reason(node string) string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.reasons[node]
}

// handle drops the fatal errors of daemons that are online again.
func (e *PeerExits) handle(update eventloop.Update) {
	if update.Snapshot == nil {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, n := range update.Snapshot.Status.Nodes {
		if n.IsPresent() {
			delete(e.reasons, n.Name)
		}
	}
}
