package main

import (
	"context"
	"time"

	"haven/cluster/api"
	"haven/control/health"
	"haven/membership/rpc"
)

// announceExit sends a fatal error to the other nodes. Their status would otherwise show only that
// this node is offline or restarting.
func (d *daemon) announceExit(err error) {
	for _, n := range d.inForce.Load().config.Nodes {
		switch {
		case n.Name == d.source.Node:
		case n.Witness: // the error may quote the configuration
			d.rpc.Notify(n.Name, methodEnded, "the details are in its journal")
		default:
			d.rpc.Notify(n.Name, methodEnded, err.Error())
		}
	}
}

// maxExitText is how many bytes of another daemon's error are looked at. A witness could send megabytes.
const maxExitText = 8 << 10

// handleEnded records another daemon's fatal error. A repeated error is recorded once.
func (d *daemon) handleEnded(_ context.Context, r rpc.Request) rpc.Reply {
	node := r.From
	why := d.censor.clean(r.Arg[:min(len(r.Arg), maxExitText)])
	d.mu.Lock()
	news := d.ended[node] != why
	d.ended[node] = why
	d.mu.Unlock()
	if !news || r.Untrusted { // a witness could fill the history
		return rpc.Reply{}
	}
	d.journal.Append(api.Notice{
		Timestamp: time.Now().UnixMilli(), Level: api.LevelError, Kind: api.NoticeEnded, Node: node,
		Text: "the daemon of " + node + " has ended: " + why,
	})
	d.announceChange()
	return rpc.Reply{}
}

// forgetExits drops the fatal errors of daemons that are in contact again.
func (d *daemon) forgetExits(s *api.Status) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range s.Nodes {
		if health.Present(n) {
			delete(d.ended, n.Name)
		}
	}
}
