package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/test/lab"
)

// interfaceFaults change a node's interfaces under its daemon. Most hit link 0, which has the groups' addresses.
func (d generator) interfaceFaults(target func(*harness) string, hold time.Duration) []weightedFault {
	fault := func(kind string, play func(*harness, port, logFunc) error) action {
		link := d.IntN(d.c.links) * d.IntN(2)
		return action{kind: kind, play: func(r *harness, logf logFunc) error {
			n := target(r)
			r.mu.Lock()
			r.changedNodes = append(r.changedNodes, n)
			r.mu.Unlock()
			return play(r, port{n, link}, logf)
		}}
	}
	return []weightedFault{
		{2, func() action {
			name := fmt.Sprintf("lan%d", d.Uint32())
			return fault("interface renamed", func(r *harness, p port, logf logFunc) error {
				logf("the interface of %s on link %d is renamed to %s", p.node, p.link, name)
				return errors.Join(r.lab.Node(p.node).RenameInterface(p.link, name), r.reapplyCuts(p.node))
			})
		}},
		{3, func() action {
			return fault("interface removed", func(r *harness, p port, logf logFunc) error {
				logf("the interface of %s on link %d is removed, and made again after %v", p.node, p.link, hold)
				return r.recreateInterface(p, hold)
			})
		}},
		{3, func() action { return fault("events lost", (*harness).loseEvents) }},
	}
}

// recreateInterface removes an interface, and creates it again after a delay. Meanwhile its port counts as unplugged.
func (r *harness) recreateInterface(p port, after time.Duration) error {
	n := r.lab.Node(p.node)
	if err := errors.Join(n.RemoveInterface(p.link), r.net.unplug(p)); err != nil {
		return err
	}
	time.Sleep(after)
	return errors.Join(n.MakeInterface(p.link), r.net.plug(p), r.reapplyCuts(p.node))
}

// reapplyCuts restores the cuts that a node has lost with an interface.
func (r *harness) reapplyCuts(node string) error {
	if err := r.net.reapplyCuts(node); err != nil && r.lab.Node(node).PID() != 0 {
		return err
	}
	return nil
}

// loseEvents replaces an interface while the kernel drops the daemon's events. A daemon that does not
// notice the loss goes on using an index that no longer exists.
func (r *harness) loseEvents(p port, logf logFunc) error {
	daemon := r.cluster.Daemon(p.node)
	begin := time.Now()
	r.pauseDaemon(p.node)
	defer r.resumeDaemon(p.node)
	lost, err := r.lab.Node(p.node).OverflowEvents()
	if err != nil {
		return err
	}
	// Another fault may have ended the daemon, or started one that does not listen yet.
	_, audited := r.baselineFiles[daemon.PID()]
	listening := audited && daemon.Running() && r.lab.Node(p.node).PID() != 0
	if listening && !lost {
		return fmt.Errorf("the events of havend on %s do not overflow", p.node)
	}
	logf("the daemon of %s is paused, and its events overflow after %v: %v; then its interface on link %d is replaced",
		p.node, time.Since(begin).Round(time.Millisecond), lost, p.link)
	return r.recreateInterface(p, 0)
}

// auditInterfaces moves a group to each node whose interfaces have changed. A node that can no longer
// hold an address would otherwise go unnoticed, because the others run its groups.
func (r *harness) auditInterfaces(ctx context.Context) error {
	changed := r.changedNodes
	r.changedNodes = nil
	for _, n := range changed {
		i := slices.IndexFunc(r.groups, func(g group) bool {
			return slices.Contains(r.model.eligibleNodes(g.name, r.nodes), n)
		})
		if i < 0 || r.ownerOf(r.groups[i]) == n {
			continue
		}
		g := r.groups[i]
		r.cleanup(r.log.Printf)
		// The node may still be finding out that its interface is back.
		err := lab.Eventually(convergeTimeout, func() error {
			r.sendRequest(api.Request{Verb: api.RequestMove, Group: g.name, Node: n}, n, r.log.Printf)
			return lab.Eventually(recoveryTimeout, func() error { return r.checkPlacement(g, []string{n}) })
		})
		if err != nil {
			return fmt.Errorf("%s does not take %s after its interface has changed: %w", n, g.name, err)
		}
		if _, violations, err := r.awaitConvergence(ctx); err != nil || len(violations) > 0 {
			return errors.Join(err, joinViolations(violations))
		}
	}
	return nil
}
