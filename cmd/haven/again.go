package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"syscall"

	"haven/cluster/api"
	"haven/config"
	"haven/control"
	"haven/control/health"
	"haven/membership/invitation"
)

// init and join can be run again: after they have succeeded, and after they were cut off.

// lockUnfinished opens the instance's Unfinished file with more flags, and locks it until it is closed.
func (c *cli) lockUnfinished(flags int) (*os.File, error) {
	f, err := os.OpenFile(c.instance.Unfinished(), os.O_WRONLY|flags, 0o600)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		_ = f.Close()
		return nil, fmt.Errorf("another haven init or haven join is running on this machine (lock %s: %w)", f.Name(), err)
	}
	return f, nil
}

// member is a machine that is part of a cluster.
type member struct {
	config.Cluster             // in force
	own            config.Node // this machine
	resumed        bool        // this command has finished the work of one that was cut off
}

// findMember returns this machine as a part of its cluster, or nil if it is free to become a node.
func (c *cli) findMember(ctx context.Context) (*member, error) {
	resumed, err := c.resume(ctx)
	if err != nil {
		return nil, fail(api.CodeError, "%v", err)
	}
	client := c.client()
	defer client.Close()
	r, err := client.Status(ctx)
	if err != nil {
		return nil, c.checkNotANode(ctx)
	}
	now, err := client.Configuration(ctx)
	if err != nil {
		return nil, err
	}
	own, named := now.InForce.Node(r.Node)
	if !named || r.LogID == "" {
		return nil, fail(api.CodeError, "havend runs here with a configuration of %s, but this machine is no part of that cluster now: "+
			"nothing has been changed; haven status says why", r.Cluster)
	}
	return &member{now.InForce, own, resumed}, nil
}

// resume deals with the files of an init or join that was cut off. If they make this machine a node,
// it reports that. Otherwise it removes them, unless the daemon has a cluster's log: the other nodes
// may count on its vote.
func (c *cli) resume(ctx context.Context) (isNode bool, err error) {
	mark, err := c.lockUnfinished(0)
	if errors.Is(err, os.ErrNotExist) || errors.Is(err, os.ErrPermission) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	defer mark.Close()
	if _, err := config.Load(c.instance.Config()); err == nil && c.removed() == "" { // it is written last
		r, err := c.settle(ctx)
		switch {
		case c.removed() != "":
		case err != nil:
			return false, fmt.Errorf("an earlier attempt was cut off, and its daemon does not start: %w", err)
		case takesPart(r):
			return true, os.Remove(mark.Name())
		case r.LogID != "":
			return false, fmt.Errorf("an earlier attempt has made this machine a part of %s, but it is not online: haven status says why; then try again",
				r.Cluster)
		}
	}
	if err := c.disableDaemon(ctx); err != nil {
		return false, err
	}
	return false, c.removeNode()
}

// settle starts the daemon, and returns the status when this machine takes part in a cluster, or after settleTime.
func (c *cli) settle(ctx context.Context) (control.Report, error) {
	if err := c.startDaemon(ctx); err != nil {
		return control.Report{}, err
	}
	client := c.client()
	defer client.Close()
	c.awaitReport(ctx, takesPart)
	return client.Status(ctx)
}

func takesPart(r control.Report) bool {
	return r.Quorum && r.Pending == "" && slices.ContainsFunc(r.Nodes, func(n api.NodeStatus) bool { return n.Name == r.Node && health.Present(n) })
}

// differsFromInit says how a member is not what init would make, or returns "". first is the
// configuration that init would write. Its timing counts only if the operator has chosen it.
func (m *member) differsFromInit(first *config.Cluster, timing bool) string {
	if timing && m.Deadtime != first.Deadtime {
		return "its deadtime is " + config.FormatDuration(m.Deadtime)
	}
	if m.Name != first.Name {
		return "the cluster is not called " + first.Name
	}
	for _, want := range first.Groups {
		service := want.Resources[0]
		if !slices.ContainsFunc(m.Groups, func(g config.Group) bool {
			return slices.ContainsFunc(g.Resources, func(r config.Resource) bool { return r.Agent == service.Agent && slices.Equal(r.Args, service.Args) })
		}) {
			return "no group has " + strings.Join(service.Args, " ")
		}
	}
	return m.differsFrom(false, first.Nodes[0].Addresses)
}

// differsFromJoin says how a member is not what a guest would get from the node at address, or returns "".
func (m *member) differsFromJoin(ctx context.Context, g *invitation.Guest, address string) string {
	if host, _, err := net.SplitHostPort(address); err == nil {
		address = host
	}
	found, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", address) // a name that does not resolve may still be a node's
	if !slices.ContainsFunc(m.Nodes, func(n config.Node) bool {
		return n.Name == address || slices.ContainsFunc(found, func(a netip.Addr) bool { return slices.Contains(n.Addresses, a.Unmap().String()) })
	}) {
		return address + " is no node of that cluster"
	}
	return m.differsFrom(g.Witness, g.Addresses)
}

func (m *member) differsFrom(witness bool, addresses []string) string {
	switch {
	case m.own.Witness && !witness:
		return "it is a witness"
	case witness && !m.own.Witness:
		return "it is no witness"
	case len(addresses) > 0 && !slices.Equal(addresses, m.own.Addresses):
		return "its addresses are " + strings.Join(m.own.Addresses, ", ")
	}
	return ""
}

// printMember is the result of init or join on a machine that is a node already. difference says how
// it is not what was asked for.
func (c *cli) printMember(m *member, difference string) error {
	switch {
	case difference != "":
		return fail(api.CodeError, "this machine is a node of %s already, but %s: nothing has been changed; "+
			"haven configure apply changes addresses, groups and timing; for anything else, run haven leave first", m.Name, difference)
	case c.json:
		c.printJSON(joinResult{Cluster: m.Name, Node: m.own.Name, Changed: m.resumed})
	case m.resumed:
		c.printf("%s is a node of %s: the attempt that was cut off is finished\n", m.own.Name, m.Name)
	default:
		c.printf("nothing has changed: %s is a node of %s already; haven invite makes a token for another machine\n", m.own.Name, m.Name)
	}
	return nil
}
