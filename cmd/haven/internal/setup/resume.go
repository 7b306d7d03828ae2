package setup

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
	"haven/cmd/haven/internal/cli"
	"haven/config"
	"haven/config/haventoml"
	"haven/control"
	"haven/membership/invitation"
)

// init and join are idempotent: they can be repeated after a success, and after an interruption.

// lockUnfinished opens the instance's setup marker with additional open flags, and takes a lock that lasts until the
// file is closed.
func lockUnfinished(env *cli.Env, flags int) (*os.File, error) {
	f, err := os.OpenFile(env.Instance.SetupMarker(), os.O_WRONLY|flags, 0o600)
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
	self           config.Node // this machine
	resumed        bool        // this command has completed an interrupted init or join
}

// findMember returns this machine as a part of its cluster, or nil if the machine is free to become a node.
func (inst *installer) findMember(ctx context.Context) (*member, error) {
	resumed, err := inst.resume(ctx)
	if err != nil {
		return nil, cli.Errorf(api.CodeError, "%v", err)
	}
	client := inst.env.Dial()
	r, err := client.Status(ctx)
	if err != nil {
		return nil, checkNotANode(ctx, inst.env)
	}
	now, err := client.Configuration(ctx)
	if err != nil {
		return nil, err
	}
	own, named := now.Active.Node(r.Node)
	if !named || r.LogID == "" {
		return nil, cli.Errorf(api.CodeError,
			"havend is running with a configuration of %s, but this machine is not currently a member of that cluster: "+
				"nothing has been changed; see haven status for the cause", r.Cluster)
	}
	return &member{now.Active, own, resumed}, nil
}

// resume handles the files of an interrupted init or join. It reports whether the files make this machine a node. If
// not, resume removes the files, unless the daemon has a cluster's log: the other nodes may count on this node's vote.
func (inst *installer) resume(ctx context.Context) (isNode bool, err error) {
	marker, err := lockUnfinished(inst.env, 0)
	if errors.Is(err, os.ErrNotExist) || errors.Is(err, os.ErrPermission) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer marker.Close()

	// The configuration file is written last.
	if _, err := haventoml.Load(inst.env.Instance.Config()); err == nil && inst.env.RemovalMessage() == "" {
		r, err := inst.startAndAwaitOnline(ctx)
		switch {
		case inst.env.RemovalMessage() != "": // the cluster has removed this node: clean up below
		case err != nil:
			return false, fmt.Errorf("an earlier attempt was interrupted, and its daemon fails to start: %w", err)
		case isOnline(r):
			return true, os.Remove(marker.Name())
		case r.LogID != "":
			return false, fmt.Errorf("an earlier attempt added this machine to %s, but it is not online: see haven status for the cause, then try again",
				r.Cluster)
		}
	}

	if err := disableDaemon(ctx, inst.env); err != nil {
		return false, err
	}
	return false, removeNodeFiles(inst.env)
}

// startAndAwaitOnline starts the daemon, and returns the status when this machine takes part in a cluster, or after
// joinTimeout.
func (inst *installer) startAndAwaitOnline(ctx context.Context) (control.Report, error) {
	if err := inst.startDaemon(ctx); err != nil {
		return control.Report{}, err
	}
	client := inst.env.Dial()
	awaitReport(ctx, inst.env, isOnline)
	return client.Status(ctx)
}

// isOnline reports whether this node is online in a cluster with quorum and no pending configuration.
func isOnline(r control.Report) bool {
	return r.Quorum && r.Pending == "" && r.IsPresent(r.Node)
}

// differsFromInit describes how a member differs from what init would create, or returns "". first is the configuration
// that init would write. The timing of first counts only if the operator has chosen a timing.
func (m *member) differsFromInit(first *config.Cluster, timing bool) string {
	if timing && m.Deadtime != first.Deadtime {
		return "its deadtime is " + config.FormatDuration(m.Deadtime)
	}
	if m.Name != first.Name {
		return "the cluster is not called " + first.Name
	}
	for _, want := range first.Groups {
		service := want.Resources[0]
		isService := func(r config.Resource) bool { return r.Agent == service.Agent && slices.Equal(r.Args, service.Args) }
		hasService := func(g config.Group) bool { return slices.ContainsFunc(g.Resources, isService) }
		if !slices.ContainsFunc(m.Groups, hasService) {
			return "no group has " + strings.Join(service.Args, " ")
		}
	}
	return m.differsFrom(false, first.Nodes[0].Addresses)
}

// differsFromJoin describes how a member differs from the result of joining the node at address, or returns "".
func (m *member) differsFromJoin(ctx context.Context, g *invitation.Guest, address string) string {
	if host, _, err := net.SplitHostPort(address); err == nil {
		address = host
	}
	found, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", address) // a name that does not resolve may still be a node's
	isTarget := func(n config.Node) bool {
		belongsToNode := func(a netip.Addr) bool { return slices.Contains(n.Addresses, a.Unmap().String()) }
		return n.Name == address || slices.ContainsFunc(found, belongsToNode)
	}
	if !slices.ContainsFunc(m.Nodes, isTarget) {
		return address + " is not a node of that cluster"
	}
	return m.differsFrom(g.Witness, g.Addresses)
}

func (m *member) differsFrom(witness bool, addresses []string) string {
	switch {
	case m.self.Witness && !witness:
		return "it is a witness"
	case witness && !m.self.Witness:
		return "it is not a witness"
	case len(addresses) > 0 && !slices.Equal(addresses, m.self.Addresses):
		return "its addresses are " + strings.Join(m.self.Addresses, ", ")
	}
	return ""
}

// printMember prints the result of init or join on a machine that is a node already. difference describes how the node
// differs from the request; if difference is not empty, the result is an error.
func printMember(env *cli.Env, m *member, difference string) error {
	switch {
	case difference != "":
		return cli.Errorf(api.CodeError, "this machine is already a member of %s, but %s: nothing has been changed; "+
			"use haven configure apply to change addresses, groups or timing; for anything else, run haven leave first",
			m.Name, difference)
	case env.JSON:
		env.PrintJSON(JoinResult{Cluster: m.Name, Node: m.self.Name, Changed: m.resumed})
	case m.resumed:
		env.Printf("%s is a %s of cluster %s: the interrupted attempt has been completed\n",
			m.self.Name, role(m.self.Witness), m.Name)
	default:
		env.Printf("nothing has changed: %s is already a %s of cluster %s; to add another node, run haven invite\n",
			m.self.Name, role(m.self.Witness), m.Name)
	}
	return nil
}
