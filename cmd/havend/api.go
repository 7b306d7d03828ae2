package main

import (
	"maps"
	"reflect"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/control"
	"haven/control/health"
	"haven/control/server"
	"haven/internal/clock/sysclock"
)

// controlAPI combines the components that answer requests on the control socket. Requests never touch the
// core: orders go in as events, and readers get copies.
type controlAPI struct {
	*daemon
	*view
	*orderQueue
	*configurator
	*admission
	*keyManager
	*agentService
}

// The server finds its optional interfaces by type assertion.
var _ interface {
	server.DatabaseManager
	server.Diagnoser
	server.Inviter
	server.KeyRotator
	server.Outdater
} = controlAPI{}

func (d *daemon) newControlAPI() controlAPI {
	return controlAPI{
		daemon:       d,
		view:         d.view,
		orderQueue:   d.orders,
		configurator: d.configurator,
		admission:    d.admission,
		keyManager:   d.keys,
		agentService: &agentService{self: d.self, view: d.view, manager: d.manager},
	}
}

// activeConfig is the configuration that is in force on this node.
type activeConfig struct {
	config config.Cluster
	digest string
}

// configure gives the parts the configuration in force. None of these calls waits.
func (d *daemon) configure() {
	d.view.newAddresses.Store(new(d.core.NewAddresses())) // first: a new configuration is inspected at once
	c := d.core.Config()
	digest := d.core.Digest()
	previous := d.view.active.Load()
	if previous != nil && previous.digest == digest && reflect.DeepEqual(previous.config, c) {
		return
	}

	d.view.active.Store(&activeConfig{config: c, digest: digest})
	d.databases.Configure(&c)
	if !d.self.witness { // its connectivity decides nothing, and it may lack the privilege
		d.pinger.Configure(c.Ping)
	}
	if d.fencer != nil {
		d.fencer.Configure(c)
		d.reporter.alerts.Configure(&c)
		d.metricsPort.Configure(d.settings.ServeAddress(c.Metrics))
		d.pagePort.Configure(d.settings.ServeAddress(c.Page))
	}
}

// setTiming passes the current keepalive, deadtime and grace to the parts. None of these calls blocks.
func (d *daemon) setTiming(t protocol.Timing) {
	d.view.deadtimeInUse.Store(int64(t.Deadtime))
	d.members.SetKeepalive(t.Keepalive)
	d.manager.SetGrace(t.Grace)
}

// frozenGroups returns a test for groups that must not be touched on a node: unmanaged groups, and
// those under group, node or cluster maintenance.
func frozenGroups(st *api.Status, node string) func(group string) bool {
	if st == nil {
		return func(string) bool { return false }
	}
	all := st.Maintenance || slices.ContainsFunc(st.Nodes, func(n api.NodeStatus) bool {
		return n.Name == node && n.Maintenance
	})
	return func(group string) bool {
		return all || slices.ContainsFunc(st.Groups, func(g api.GroupStatus) bool {
			return g.Name == group && (g.Maintenance || g.Unmanaged)
		})
	}
}

// Status returns a copy of the published status, completed with what only this daemon knows.
func (d *daemon) Status() api.Status {
	s := *d.view.status.Load()
	s.Unit = d.unit

	// The loop runs at least once per keepalive.
	lastStep := time.Duration(d.loopStats.lastStep.Load())
	idle := sysclock.Now().Boot - lastStep
	if lastStep > 0 && idle > max(d.view.deadtime(), 2*time.Second) {
		s.Stuck = idle.Milliseconds()
	}

	s.Nodes = slices.Clone(s.Nodes)
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if n.Name == d.self.node {
			n.File = d.file.status() // the coordinator's view may be older, or missing
		}
		if n.SilentSince > 0 {
			n.Silent = max(time.Now().UnixMilli()-n.SilentSince, 0)
		}
		if !health.Present(*n) {
			n.Ended = d.exits.reason(n.Name)
		}
	}
	return s
}

// Links returns the state of the heartbeat links to the other nodes.
func (d *daemon) Links() []health.Link {
	var out []health.Link
	nodes := d.view.status.Load().Nodes
	for _, l := range d.members.Links() {
		if !slices.ContainsFunc(nodes, func(n api.NodeStatus) bool { return n.Name == l.Peer }) {
			continue // a removed node that is being told so
		}
		link := health.Link{
			Peer: l.Peer, Link: l.Link, Local: l.Local, Remote: l.Remote, Up: l.Up, RTT: l.RTT, Sent: l.Sent,
			Lost: l.Lost, Port: l.Port, PathMTU: l.PathMTU, MTU: l.MTU, DownReason: string(l.DownReason),
		}
		if !l.LastHeard.IsZero() {
			link.LastHeard = l.LastHeard.UnixMilli()
		}
		out = append(out, link)
	}
	return out
}

// resourceToTest resolves the NAME of haven agent test: a configured resource, or else an agent.
// The call's arguments and parameters override the configured ones.
func resourceToTest(c *config.Cluster, name string, call control.AgentCall) (group string, r config.Resource) {
	group, r, ok := c.FindResource(name)
	if !ok {
		return "test", config.Resource{Name: name, Agent: name, Args: call.Args, Params: call.Params}
	}
	if len(call.Args) > 0 {
		r.Args = call.Args
	}
	r.Params = maps.Clone(r.Params)
	for k, v := range call.Params {
		if r.Params == nil {
			r.Params = map[string]string{}
		}
		r.Params[k] = v
	}
	return group, r
}
