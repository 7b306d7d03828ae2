package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync/atomic"
	"time"

	"haven/agents"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/control"
	"haven/control/health"
	"haven/internal/clock/sysclock"
	"haven/resources"
)

// This file implements control.Daemon. Requests never touch the core: orders go in as events, and
// readers get copies.

// inForce is the configuration in force on this node.
type inForce struct {
	config config.Cluster
	digest string
}

// publish makes the newest status available to readers. Called by the loop.
func (d *daemon) publish() {
	s := d.core.Status()
	d.status.Store(s)
	d.configure()
	d.backfillJournal(s.Index)
	d.forgetExits(s)
	d.alertStatus(s)
	if !s.Quorum || s.Version > 0 { // the first view may be older than what this node knows by itself
		d.record(d.outages.Observe(s, time.Now(), d.deadtime()))
	}
	d.announceChange()
}

// configure gives the parts the configuration in force. None of these calls waits.
func (d *daemon) configure() {
	d.newAddresses.Store(new(d.core.NewAddresses())) // first: a new configuration is inspected at once
	if f, c, digest := d.inForce.Load(), d.core.Config(), d.core.Digest(); f == nil || f.digest != digest || !reflect.DeepEqual(f.config, c) {
		d.inForce.Store(&inForce{config: c, digest: digest})
		d.databases.Configure(&c)
		if !d.source.witness { // what it reaches decides nothing, and it may lack the privilege
			d.pinger.Configure(c.Ping)
		}
		if d.fencer != nil {
			d.fencer.Configure(c)
			d.alerts.Configure(&c)
			d.scrapes.Configure(d.settings.served(c.Metrics))
			d.page.Configure(d.settings.served(c.Page))
		}
	}
}

// setTiming gives the parts the times in use. None of these calls waits.
func (d *daemon) setTiming(t protocol.Timing) {
	d.deadtimeInUse.Store(int64(t.Deadtime))
	d.members.SetKeepalive(t.Keepalive)
	d.manager.SetGrace(t.Grace)
}

// deadtime is the one in use, which differs from the configured one during a change. It is safe for concurrent use.
func (d *daemon) deadtime() time.Duration { return time.Duration(d.deadtimeInUse.Load()) }

// backfillJournal adds the decisions made while this node was away to the journal. Such decisions arrive
// without notices: in a snapshot, or from a returning node with orders of its own.
func (d *daemon) backfillJournal(index uint64) {
	if index == d.journaled {
		return
	}
	d.journaled = index
	if all := d.core.History(); len(all) > 0 && !d.journal.Has(all[len(all)-1]) {
		for _, n := range all {
			d.journal.Append(n)
		}
	}
}

// frozenGroups returns a test for groups that must not be touched on a node: unmanaged groups, and
// those under group, node or cluster maintenance.
func frozenGroups(st *api.Status, node string) func(group string) bool {
	if st == nil {
		return func(string) bool { return false }
	}
	all := st.Maintenance || slices.ContainsFunc(st.Nodes, func(n api.NodeStatus) bool { return n.Name == node && n.Maintenance })
	return func(group string) bool {
		return all || slices.ContainsFunc(st.Groups, func(g api.GroupStatus) bool { return g.Name == group && (g.Maintenance || g.Unmanaged) })
	}
}

// Config implements resources.View, together with NewAddresses, Frozen and Changed.
func (d *daemon) Config() (*config.Cluster, string) {
	if f := d.inForce.Load(); f != nil {
		return &f.config, f.digest
	}
	return nil, ""
}

func (d *daemon) NewAddresses(group string) []config.Resource { return (*d.newAddresses.Load())[group] }

func (d *daemon) Frozen(group string) bool {
	return frozenGroups(d.status.Load(), d.source.Node)(group)
}

func (d *daemon) announceChange() {
	d.mu.Lock()
	defer d.mu.Unlock()
	close(d.changed)
	d.changed = make(chan struct{})
}

func (d *daemon) Status() api.Status {
	s := *d.status.Load()
	s.Unit = d.unit
	// The loop runs at least once per keepalive.
	last := time.Duration(d.stepped.Load())
	if idle := sysclock.Now().Boot - last; last > 0 && idle > max(d.deadtime(), 2*time.Second) {
		s.Stuck = idle.Milliseconds()
	}
	s.Nodes = slices.Clone(s.Nodes)
	d.mu.Lock()
	defer d.mu.Unlock()
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if n.Name == d.source.Node {
			n.File = d.file.status() // the coordinator's view may be older, or missing
		}
		if n.SilentSince > 0 {
			n.Silent = max(time.Now().UnixMilli()-n.SilentSince, 0)
		}
		if !health.Present(*n) {
			n.Ended = d.ended[n.Name]
		}
	}
	return s
}

func (d *daemon) Changed() <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.changed
}

var orders atomic.Uint64

func (d *daemon) newID() string {
	return fmt.Sprintf("%s-%s-%d", d.source.Node, d.start, orders.Add(1))
}

func (d *daemon) Order(ctx context.Context, o api.Order) (api.OrderResult, error) {
	if o.ID == "" {
		o.ID = d.newID()
	}
	return d.submit(ctx, o.ID, protocol.Ordered{Order: o})
}

// submit gives the core an event that is answered with a Reply.
func (d *daemon) submit(ctx context.Context, id string, ev protocol.Event) (api.OrderResult, error) {
	ch := make(chan api.OrderResult, 1)
	d.mu.Lock()
	d.replies[id] = ch
	d.mu.Unlock()
	defer func() {
		d.mu.Lock()
		delete(d.replies, id)
		d.mu.Unlock()
	}()
	d.inbox.put(ev)
	select {
	case r := <-ch:
		return r, nil
	case <-ctx.Done():
		return api.OrderResult{}, ctx.Err()
	}
}

func (d *daemon) reply(id string, r api.OrderResult) {
	d.mu.Lock()
	ch := d.replies[id]
	d.mu.Unlock()
	select {
	case ch <- r:
	default: // the caller has given up
	}
}

func (d *daemon) Links() []health.Link {
	var out []health.Link
	nodes := d.status.Load().Nodes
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

func (d *daemon) Configuration(context.Context) (control.Configuration, error) {
	f := d.inForce.Load()
	c := control.Configuration{InForce: f.config, Digest: f.digest, Source: d.settings.config}
	in := d.file.inForce()
	if in.Public {
		c.Digest = in.Digest
	}
	if in.Digest == c.Digest {
		c.Text = in.Text
	}
	if d.settings.heartbeat != "" {
		c.Source = d.settings.heartbeat
		c.Heartbeat = true
	}
	if src, err := d.settings.load(nil); err != nil {
		c.FileError = err.Error()
	} else if c.File = &src.Loaded.Cluster; ownDigest(src.Loaded, d.source.Node) == c.Digest {
		c.File = &f.config // includes the defaults filled in when it was applied
	}
	return c, nil
}

func (d *daemon) Agents(context.Context) ([]control.AgentSummary, error) {
	var out []control.AgentSummary
	for _, name := range d.source.Registry.Names() {
		found, err := d.source.Registry.Find(name)
		if err != nil {
			continue // it was removed meanwhile
		}
		text := found.Path
		if found.Kind != agents.OCF { // an OCF summary needs a run of the agent, and there are a hundred
			text = found.Agent.Metadata(config.Resource{}).Summary
		}
		out = append(out, control.AgentSummary{Name: name, Kind: string(found.Kind), Text: text})
	}
	return out, nil
}

func (d *daemon) Agent(_ context.Context, name string) (control.AgentInfo, error) {
	info, err := d.source.Registry.Info(name)
	if err != nil {
		if errors.Is(err, agents.ErrNotFound) {
			err = control.NotFound("%v", err)
		}
		return control.AgentInfo{}, err
	}
	m := info.Metadata
	out := control.AgentInfo{Name: info.Name, Kind: string(info.Kind), Path: info.Path, Text: m.Summary, Usage: m.Usage,
		Address: m.Address, Exclusive: m.Exclusive, Interval: m.Timing.Interval.Milliseconds(),
		Timeouts: map[string]int64{"start": m.Timing.Start.Milliseconds(), "stop": m.Timing.Stop.Milliseconds(), "monitor": m.Timing.Monitor.Milliseconds()}}
	for _, p := range m.Params {
		out.Params = append(out.Params, control.AgentParam{Name: p.Name, Default: p.Default, Required: p.Required, Text: p.Doc})
	}
	return out, nil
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

func (d *daemon) TestAgent(ctx context.Context, name string, call control.AgentCall) (control.AgentRun, error) {
	group, r := resourceToTest(&d.inForce.Load().config, name, call)
	if _, err := d.Agent(ctx, r.Agent); err != nil {
		return control.AgentRun{}, err
	}
	began := time.Now()
	out, output, err := resources.TestAgent(ctx, d.source.Registry, group, r, call.Action)
	if runs := out == api.Running || out == api.Unmonitored; runs && r.Check != nil && call.Action != api.Probe {
		g, _ := d.inForce.Load().config.Group(group)
		i := slices.IndexFunc(g.Resources, func(x config.Resource) bool { return x.Name == r.Name })
		op := protocol.Operation{Action: call.Action, Group: group, Resource: r, Earlier: g.Resources[:max(i, 0)]}
		if err = d.manager.TestCheck(ctx, op); err != nil {
			out = api.Failed
		}
	}
	run := control.AgentRun{Outcome: out, Output: output, Took: time.Since(began)}
	if err != nil {
		run.Reason = err.Error()
	}
	return run, nil
}

// awaitStatus waits until the status fulfils a condition. If ctx ends first, it returns the cause.
func (d *daemon) awaitStatus(ctx context.Context, done func(*api.Status) bool) error {
	for changed := d.Changed(); !done(d.status.Load()); changed = d.Changed() {
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}
