package simulation

import (
	"time"

	"haven/agents/drbd"
	"haven/cluster/api"
	"haven/cmd/haven/fencepeer"
	"haven/control"
)

// fencePeerCall is one run of DRBD's fence-peer handler. fencepeer.Decide chooses its steps. Each takes at least a
// tick, so a fault can come between any two.
type fencePeerCall struct {
	c         *volumeCopy
	began     time.Duration
	next      func()
	dueAt     time.Duration
	hasFenced bool
}

func (c *volumeCopy) callHandler() {
	if c.handler == nil {
		c.handler = &fencePeerCall{c: c, began: c.v.w.now}
		c.handler.next = c.handler.poll
	}
}

func (f *fencePeerCall) overdue() bool { return f.c.v.w.now-f.began > fencepeer.DefaultTimeout }

// step takes the next step. Unless that names its successor, the handler polls again.
func (f *fencePeerCall) step() {
	now := f.c.v.w.now
	if f.overdue() && !f.c.frozen() {
		f.c.handler = nil
		return
	}
	if now < f.dueAt || !f.c.n.responsive() {
		return
	}
	next := f.next
	f.next = f.poll
	f.dueAt = now + 300*time.Millisecond
	if f.overdue() {
		f.dueAt = now + time.Second
	}
	next()
}

func (f *fencePeerCall) then(next func()) {
	f.next = next
	f.dueAt = 0
}

func (f *fencePeerCall) poll() {
	c := f.c
	report := control.Report{Status: *c.n.daemon.status()}
	call := fencepeer.Call{Resource: c.v.name, Peer: c.peer.n.name, Supplied: !c.v.handlers}
	switch d := fencepeer.Decide(report, c.n.activeConfig(), call, !f.hasFenced && !f.overdue()); d.Next {
	case fencepeer.StepAnswer:
		if d.Answer.Code == drbd.NotManaged {
			c.supplied = false
			f.then(f.allowWrites)
			return
		}
		applies := c.primary || !d.OnlyIfPrimary
		if applies && d.Answer.Code != drbd.PeerUnknown {
			f.then(f.recordNewest)
		}
	case fencepeer.StepFence:
		f.hasFenced = true
		f.request(api.Request{Verb: api.RequestFence, Node: call.Peer})
	}
}

// request gives a request that, unlike an operator's, excuses no stop.
func (f *fencePeerCall) request(req api.Request) *issuedRequest {
	w := f.c.v.w
	return w.request(f.c.n, req)
}

// recordNewest has the cluster record that this copy is written alone, and allows writes if it agrees.
func (f *fencePeerCall) recordNewest() {
	n := f.c.n
	_, r, found := drbd.GroupOf(n.activeConfig(), f.c.v.name)
	if !found {
		f.then(f.allowWrites)
		return
	}
	issued := f.request(api.Request{Verb: api.RequestNewest, Storage: r.StorageName(), Node: n.name})
	f.await(issued)
}

func (f *fencePeerCall) await(issued *issuedRequest) {
	daemonRestarted := f.c.n.startedAt > issued.at
	switch {
	case issued.succeeded():
		f.then(f.allowWrites)
	case issued.answered:
		f.dueAt += time.Second
	case !daemonRestarted:
		f.then(func() { f.await(issued) })
	}
}

// allowWrites is an exit code that tells the kernel that the peer will not become Primary.
func (f *fencePeerCall) allowWrites() {
	f.c.peerDisk = diskOutdated
	f.c.handler = nil
}
