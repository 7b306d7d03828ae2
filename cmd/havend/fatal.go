package main

import (
	"context"
	"sync"
	"time"

	"haven/cluster/api"
	"haven/control/health"
	"haven/membership/rpc"
)

// peerExits exchanges fatal errors with the other daemons. It is safe for concurrent use.
type peerExits struct {
	source   *source
	censor   *censor
	view     *view
	peers    *peerClient
	reporter *reporter

	mu    sync.Mutex
	ended map[string]string // by node
}

// announceExit sends a fatal error to the other nodes. Their status would otherwise show only that
// this node is offline or restarting.
func (e *peerExits) announceExit(err error) {
	for _, n := range e.view.inForce.Load().config.Nodes {
		switch {
		case n.Name == e.source.Node:
		case n.Witness: // the error may quote the configuration
			e.peers.rpc.Notify(n.Name, methodEnded, "the details are in its journal")
		default:
			e.peers.rpc.Notify(n.Name, methodEnded, err.Error())
		}
	}
}

// maxExitText limits another daemon's error, in bytes. A witness could send megabytes.
const maxExitText = 8 << 10

// handleEnded records another daemon's fatal error. A repeated error is recorded once.
func (e *peerExits) handleEnded(_ context.Context, r rpc.Request) rpc.Reply {
	node := r.From
	why := e.censor.clean(r.Arg[:min(len(r.Arg), maxExitText)])
	e.mu.Lock()
	news := e.ended[node] != why
	e.ended[node] = why
	e.mu.Unlock()
	if !news || r.Untrusted { // a witness could fill the history
		return rpc.Reply{}
	}
	e.reporter.journal.Append(api.Notice{
		Timestamp: time.Now().UnixMilli(), Level: api.LevelError, Kind: api.NoticeEnded, Node: node,
		Text: "the daemon of " + node + " has ended: " + why,
	})
	e.view.announceChange()
	return rpc.Reply{}
}

// exitReason returns the fatal error of a node's daemon, or "".
func (e *peerExits) exitReason(node string) string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.ended[node]
}

// forgetExits drops the fatal errors of daemons that are online again.
func (e *peerExits) forgetExits(s *api.Status) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, n := range s.Nodes {
		if health.Present(n) {
			delete(e.ended, n.Name)
		}
	}
}
