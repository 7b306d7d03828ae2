package daemon

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cmd/havend/internal/instances"
	"haven/cmd/havend/internal/keys"
	"haven/control/health"
	"haven/internal/clock/sysclock"
	"haven/readiness/filecompare"
	"haven/readiness/rehearsal/scheduler"
)

// controlAPI combines the components that answer requests on the control socket. Requests never touch the core: changes
// are submitted as events, and readers get copies of the status.
type controlAPI struct {
	*daemon
	*requestQueue
	*configurator
	*admission
	*keys.Manager
	*filecompare.Service
	*instances.Supervisor
	*agentService
	*scheduler.Scheduler

	inspect func()
}

func (d *daemon) newControlAPI() controlAPI {
	return controlAPI{
		daemon:       d,
		requestQueue: d.requests,
		configurator: d.configurator,
		admission:    d.admission,
		Manager:      d.keys,
		Scheduler:    d.rehearsals,
		Service:      d.files,
		Supervisor:   d.instances,
		agentService: &agentService{self: d.self, published: d.published, manager: d.manager},
		inspect:      onDemand(func() { inspectIdentity(d) }),
	}
}

// Status inspects the hostname and the key file before it returns the status, because an operator who has just changed
// either will look at the status next.
func (c controlAPI) Status() api.Status {
	c.inspect()
	return c.daemon.Status()
}

// Status returns a copy of the published status, completed with what only this daemon knows.
func (d *daemon) Status() api.Status {
	s := *d.published.Status()
	s.Unit = d.unit
	s.Timestamp = time.Now().UnixMilli()

	// The loop runs at least once per keepalive.
	lastStep := time.Duration(d.loopStats.lastStep.Load())
	idle := sysclock.Now().Boot - lastStep
	if lastStep > 0 && idle > max(d.published.Deadtime(), 2*time.Second) {
		s.Stuck = idle.Milliseconds()
	}

	s.Nodes = slices.Clone(s.Nodes)
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if n.Name == d.self.node {
			n.Problems = d.problems.List() // the core may not have received the newest problems yet
		}
		if n.SilentSince > 0 {
			n.Silent = max(time.Now().UnixMilli()-n.SilentSince, 0)
		}
		if !n.IsPresent() {
			n.Ended = api.Output(d.exits.reason(n.Name))
		}
	}
	return s
}

// Changed returns a channel that is closed at the next change of the status or a link.
func (d *daemon) Changed() <-chan struct{} { return d.published.Changed() }

// Links returns the state of the heartbeat links to the other nodes.
func (d *daemon) Links() []health.Link {
	var out []health.Link
	nodes := d.published.Status().Nodes
	for _, l := range d.members.Links() {
		if !slices.ContainsFunc(nodes, func(n api.NodeStatus) bool { return n.Name == l.Peer }) {
			continue // the link remains only to tell a removed node of its removal
		}
		link := health.Link{
			Peer: l.Peer, Link: l.Link, Local: l.Local, Remote: l.Remote, Up: l.Up, RTT: l.RTT, Sent: l.Sent,
			Lost: l.Lost, Loss: l.Loss, Port: l.Port, PathMTU: l.PathMTU, MTU: l.MTU,
			DownReason: string(l.DownReason),
		}
		if !l.LastHeard.IsZero() {
			link.LastHeard = l.LastHeard.UnixMilli()
		}
		out = append(out, link)
	}
	return out
}
