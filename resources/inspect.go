package resources

import (
	"context"
	"net/netip"
	"path"
	"slices"
	"sync"
	"time"

	"haven/agents"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/process"
	"haven/problem"
)

const (
	// inspectTimeout limits the inspection of one group. An inspection that hangs, for example
	// on a dead file server, has no result.
	inspectTimeout = 2 * time.Second
	// inspectOverdue is how long an inspection may hang before the hang is reported.
	inspectOverdue = 90 * time.Second
	// inspectInterval is the normal interval.
	inspectInterval = 30 * time.Second
	// inspectRetryInterval applies while a prerequisite is missing, because a group may be waiting for it.
	inspectRetryInterval = time.Second
	// maxConcurrentInspections limits concurrent inspections, because each may run a program.
	maxConcurrentInspections = 16
	// inspectQueueLength is how many groups may wait for inspectNow; further ones wait for their interval.
	inspectQueueLength = 1000
)

// inspection is the state of the check of one group's prerequisites.
type inspection struct {
	group    config.Group
	due      time.Time
	reported bool
	resource string // the resource with a missing prerequisite, if any
	part     string // which prerequisite of that resource is missing
	reason   string
	pending  chan inspection // result of an inspection that is still running
	began    time.Time       // when the pending inspection began
	overdue  bool            // the pending inspection has been reported as overdue
}

// inspectGroups checks that this node has its groups' prerequisites, periodically and after
// each configuration change. It delivers the results until the context ends.
func (m *Manager) inspectGroups(ctx context.Context, v View) {
	var seen *config.Cluster
	var all []*inspection
	for ctx.Err() == nil {
		changed := v.Changed()
		c, digest := v.Config()
		if c != seen {
			seen = c
			all = m.planInspections(c, all)
		}
		m.inspectDue(ctx, all, digest)

		wait := inspectInterval
		now := time.Now()
		for _, x := range all {
			wait = min(wait, x.due.Sub(now))
		}
		select {
		case <-changed:
		case group := <-m.inspectRequests:
			requested := map[string]bool{group: true}
			for range len(m.inspectRequests) {
				requested[<-m.inspectRequests] = true
			}
			for _, x := range all {
				if requested[x.group.Name] && x.resource == "" {
					x.due = time.Time{}
				}
			}
		case <-time.After(wait):
		case <-ctx.Done():
		}
	}
}

// planInspections returns an inspection for each group that this node may run. The groups that are new or have another
// line than in the earlier inspections come first, because their starts wait for the result.
func (m *Manager) planInspections(c *config.Cluster, earlier []*inspection) []*inspection {
	lines := make(map[string]string, len(earlier))
	for _, x := range earlier {
		lines[x.group.Name] = x.group.Text
	}
	var changed, unchanged []*inspection
	for _, g := range c.Groups {
		if !slices.Contains(g.Nodes, m.options.Node) {
			continue
		}
		if line, known := lines[g.Name]; known && line == g.Text {
			unchanged = append(unchanged, &inspection{group: g})
		} else {
			changed = append(changed, &inspection{group: g})
		}
	}
	return append(changed, unchanged...)
}

// inspectDue inspects the groups that are due. Groups with a missing prerequisite are inspected
// concurrently, so that the timeouts of silent servers do not add up.
func (m *Manager) inspectDue(ctx context.Context, all []*inspection, digest string) {
	var running sync.WaitGroup
	slots := make(chan struct{}, maxConcurrentInspections)
	began := time.Now()
	for _, x := range all {
		switch {
		case began.Before(x.due):
		case x.resource == "":
			m.inspect(ctx, x, digest, began)
		default:
			slots <- struct{}{}
			running.Go(func() {
				m.inspect(ctx, x, digest, began)
				<-slots
			})
		}
	}
	running.Wait()
}

// inspectNow triggers an inspection of a group. While a prerequisite is missing, the inspection repeats every second,
// and so notices a repair quickly.
func (m *Manager) inspectNow(group string) {
	select {
	case m.inspectRequests <- group:
	default:
	}
}

// inspect checks one group and delivers the result if it changed. The next inspection is scheduled from the start of
// the round, so that the groups of a round stay due together.
func (m *Manager) inspect(ctx context.Context, x *inspection, digest string, round time.Time) {
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	if x.pending == nil {
		found := make(chan inspection, 1)
		x.pending = found
		x.began = time.Now()
		go func() { found <- m.findMissing(ctx, x.group) }()
	}
	x.due = time.Now().Add(inspectRetryInterval)

	var result inspection
	select {
	case <-ctx.Done():
		if !x.overdue && time.Since(x.began) >= inspectOverdue {
			x.overdue = true
			m.options.Deliver(x.event(digest))
		}
		return
	case result = <-x.pending:
	}

	unchanged := x.reported && !x.overdue && x.resource == result.resource && x.reason == result.reason
	x.pending = nil
	if !unchanged && process.CheckDescriptors() != nil {
		return // without a free descriptor the result is unreliable
	}
	if result.resource == "" {
		x.due = round.Add(inspectInterval)
	}
	if unchanged {
		return
	}

	previous := x.resource
	x.reported = true
	x.resource = result.resource
	x.part = result.part
	x.reason = result.reason
	x.overdue = false
	m.options.Deliver(x.event(digest))
	if previous != "" && previous != x.resource { // monitor that resource at once
		m.options.Deliver(protocol.MonitorNow{Group: x.group.Name, Resource: previous})
	}
}

// event returns the newest result for the core.
func (x *inspection) event(digest string) protocol.Inspected {
	ev := protocol.Inspected{Digest: digest, Group: x.group.Name, Overdue: x.overdue}
	if x.resource != "" {
		ev.Missing = x.resource + ": " + x.reason
		ev.Part = path.Join(x.resource, x.part)
	}
	return ev
}

// MissingPrerequisite returns what this node is missing to run a group, formatted as in protocol.Inspected, or "".
// The group need not be configured. It is safe for concurrent use.
func (m *Manager) MissingPrerequisite(ctx context.Context, g config.Group) string {
	if x := m.findMissing(ctx, g); x.resource != "" {
		return x.resource + ": " + x.reason
	}
	return ""
}

// PredictStart returns the problems that r would have on this node once the resources pending have started. It does
// not probe the network, and is safe for concurrent use.
func (m *Manager) PredictStart(ctx context.Context, group string, r config.Resource, pending []config.Resource) problem.List {
	return m.try(ctx, &agents.Call{Group: group, Resource: r, Earlier: pending, Uncontested: true})
}

// try diagnoses a resource that a change would add.
func (m *Manager) try(ctx context.Context, c *agents.Call) problem.List {
	c.Depth = agents.Trial
	c.Runner = transientRunner{Programs{Purpose: "inspection"}}
	c.Log = m.options.Log
	return agents.Diagnose(ctx, m.agent(c.Resource.Agent), c)
}

// Duplicates returns the virtual IPs that next adds to this node's groups, and that another machine uses.
// It probes the network, which takes a moment. It is safe for concurrent use.
func (m *Manager) Duplicates(ctx context.Context, old, next *config.Cluster) problem.List {
	known := map[netip.Addr]bool{}
	for i := range old.Groups {
		for _, a := range old.Groups[i].Addresses() {
			known[a] = true
		}
	}

	var added []*agents.Call
	for _, g := range next.Groups {
		for _, r := range g.Resources {
			if a, ok := r.ServiceAddress(); ok && !known[a] && slices.Contains(g.Nodes, m.options.Node) {
				added = append(added, &agents.Call{Group: g.Name, Resource: r})
			}
		}
	}

	var probing sync.WaitGroup
	found := make([]problem.List, len(added))
	for i, c := range added {
		probing.Go(func() { found[i] = m.try(ctx, c) })
	}
	probing.Wait()
	return slices.DeleteFunc(slices.Concat(found...), func(p problem.Problem) bool { return p.Code != agents.Duplicate })
}

// findMissing finds the first resource of a group that cannot run on this node as it is now.
func (m *Manager) findMissing(ctx context.Context, g config.Group) (x inspection) {
	runner := transientRunner{Programs{Purpose: "inspection"}}
	for i, r := range g.Resources {
		call := &agents.Call{Group: g.Name, Resource: r, Earlier: g.Resources[:i], Runner: runner, Log: m.options.Log}
		if part, reason := m.options.Registry.FirstMissing(ctx, call); reason != "" {
			return inspection{resource: r.Name, part: part, reason: reason}
		}
		if reason := missingCheckFile(r, g.Resources[:i+1]); reason != "" {
			return inspection{resource: r.Name, part: "check", reason: reason}
		}
	}
	return x
}
