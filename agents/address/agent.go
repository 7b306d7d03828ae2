// Package address is the agent that adds and removes IP addresses, through package network.
//
// Each address has a kernel lifetime that must be renewed, so a node whose daemon has died loses the address
// automatically.
//
// An IPv4 address is added as /32, whatever its configured mask. It is therefore never a
// subnet's primary address, whose removal would delete the secondaries, nor a secondary,
// which would be deleted with its primary. An IPv6 address is added as /128 without a prefix
// route, and is not used as a source address if there is another.
//
// While the interface has no other address in the subnet, the agent adds a route to the subnet. The node's own
// addresses may change and the subnet may move to another interface, so the agent rechecks the interface and the route
// after each network change.
package address

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"haven/agents"
	"haven/agents/internal/realserver"
	"haven/config"
	"haven/internal/forwarding"
	"haven/internal/network"
	"haven/internal/process"
	"haven/problem"
)

// Agent is the address agent. It works in the network namespace of the process.
type Agent struct {
	// Loopback keeps stopped lvs_support addresses on lo. Nil disables lvs_support. Set it
	// before the first call.
	Loopback *realserver.Host
	// Forwarder keeps the connections of addresses that move. Set its callbacks before the first call.
	Forwarder forwarding.Forwarder
	// BeforeAdding, if not nil, is called when nothing speaks against a start, and the kernel does not accept the address's
	// packets yet. announce draws those packets to this node. Set it before the first call.
	BeforeAdding func(ctx context.Context, log *slog.Logger, ip netip.Addr, announce func())
	// BeforeRemoving, if not nil, is called before the address goes in a stop that is not urgent. It must be quick.
	BeforeRemoving func(log *slog.Logger, ip netip.Addr)

	definitions definitions
	armBuffers  armBuffers
	neighbours  neighbours
	resetter    resetter
}

// New returns an address agent.
func New() *Agent { return new(Agent) }

var (
	_ agents.Agent        = (*Agent)(nil)
	_ agents.Diagnoser    = (*Agent)(nil)
	_ agents.Expiring     = (*Agent)(nil)
	_ agents.ClaimWatcher = (*Agent)(nil)
)

// Metadata describes the agent.
func (*Agent) Metadata(config.Resource) agents.Metadata {
	return agents.Metadata{
		Name:     "IPaddr2",
		Aliases:  []string{"IPaddr", "IPv6addr"},
		Summary:  "a virtual IP (IPv4 or IPv6) that moves with its group",
		Usage:    "addr[/bits[/iface[:label]][/broadcast]]",
		Provides: config.ProvidesNothing,
		Params: []agents.Param{
			{Name: "ip", Required: true, Doc: "the IP address; alias: ipv6addr"},
			{Name: "cidr_netmask", Doc: "prefix length or IPv4 netmask; default: that of the most specific connected route, or a host address if nic is set"},
			{Name: "nic", Doc: "interface or interface:label; default: that of the most specific connected route"},
			{Name: "broadcast", Doc: "IPv4 broadcast address; default: none"},
			{Name: "label", Doc: "IPv4 label appended to the interface name, as shown by ifconfig; alias: iflabel"},
			{Name: "lvs_support", Default: "false", Doc: "if true, the other nodes keep the address on lo without ARP, so that they can be real servers"},
		},
		Timing:  agents.Timing{Start: 5 * time.Second, Stop: 5 * time.Second, Monitor: 5 * time.Second, Interval: 5 * time.Second},
		Address: true,
	}
}

// Check validates the address and its parameters.
func (a *Agent) Check(r config.Resource) error {
	_, err := a.definitions.parse(&r)
	return err
}

// Diagnose implements agents.Diagnoser.
func (a *Agent) Diagnose(ctx context.Context, c *agents.Call) []problem.Problem {
	found := agents.Finding(agents.MissingPrerequisite, a.missingPrerequisite(c))
	if c.Depth == agents.Review {
		found = append(found, a.review(c)...)
	}
	if c.Depth == agents.Trial {
		found = append(found, agents.Finding(agents.Unstartable, a.predictStart(c))...)
		found = append(found, a.findNodeAddress(c)...)
	}
	if c.Depth == agents.Trial && !c.Uncontested {
		found = append(found, agents.Finding(agents.Duplicate, a.findDuplicate(ctx, c.Resource))...)
	}
	return found
}

// missingPrerequisite reports a configured interface that does not exist, which is probably a typo. It
// ignores an interface that is only down, or that an earlier resource may create.
func (a *Agent) missingPrerequisite(c *agents.Call) string {
	x, err := a.definitions.parse(&c.Resource)
	if err != nil || x.Interface == "" {
		return ""
	}
	if !a.isInterfaceMissing(x.Interface) || a.isInterfacePending(c, x.Spec) {
		return ""
	}
	return "interface " + x.Interface + " does not exist"
}

// isInterfaceMissing reports whether the node is known to have no interface of that name.
func (*Agent) isInterfaceMissing(name string) bool {
	k, err := openKernel()
	return err == nil && k.InterfaceByName(name) == nil
}

// Start adds the address and announces it. It fails if this node has the address on another interface or with another
// mask. It returns Contested if another machine on the link answers for the address.
func (a *Agent) Start(ctx context.Context, c *agents.Call) agents.Report {
	x, err := a.definitions.parse(&c.Resource)
	if err != nil {
		return agents.Fail("%w", err)
	}
	s := x.Spec
	if err := a.awaitInterface(ctx, c, s); err != nil {
		return agents.Fail("start address %s: %w", s, err)
	}
	k, err := openKernel()
	if err != nil {
		return agents.Fail("start address %s: %w", s, err)
	}

	ours, others := k.find(x)
	switch {
	case len(others) > 0:
		return agents.Fail("start address %s: this node already has %s; remove that address or correct the definition", s, k.describe(others))
	case len(ours) == 0 && !c.Uncontested:
		p, err := k.place(x)
		if err != nil {
			return k.startFailed(x, err)
		}
		other, err := a.neighbours.findDuplicate(ctx, p.link, s.Addr)
		if err != nil {
			return k.startFailed(x, err)
		}
		if other != nil {
			// The other host may be a node that has taken over because it cannot hear this one, and is serving the clients.
			return agents.Report{
				Outcome: agents.Contested,
				Reason: fmt.Sprintf("start address %s: duplicate address, in use by %s on %s; "+
					"if that host is a node of the cluster, check the heartbeats; otherwise remove the address from it", s, other, p.link.Name),
			}
		}
	}
	if len(ours) == 0 {
		a.beforeAdding(ctx, k, c, x)
	}
	if ctx.Err() != nil {
		return agents.Fail("start address %s: %w", s, context.Cause(ctx))
	}

	if len(ours) > 0 {
		var renewErr error
		k.Renew(ours, c.Lifetime, func(_ int, err error) { renewErr = err })
		if renewErr != nil {
			return k.startFailed(x, fmt.Errorf("renew the lifetime: %w", renewErr))
		}
	}
	if err := a.takeOver(k, c, x); err != nil {
		return k.startFailed(x, err)
	}

	r := agents.Report{Outcome: agents.Running}
	// An error does not fail the start: the address works, and neighbours find the address when their cache entries
	// expire.
	if err := a.announce(k, x); err != nil {
		r.Reason = "not announced: " + err.Error()
	}
	return a.removeFromLoopback(c, s, r)
}

// beforeAdding gives BeforeAdding at most half of the start's time.
func (a *Agent) beforeAdding(ctx context.Context, k kernel, c *agents.Call, x *address) {
	if a.BeforeAdding == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, process.Remaining(ctx)/2)
	defer cancel()
	a.BeforeAdding(ctx, c.Log, x.Addr, func() {
		if p, err := k.place(x); err == nil {
			_ = a.neighbours.announce(p.link, x.Addr) // the start repeats that, and reports an error
		}
	})
}

// findDuplicate runs the same duplicate address detection as a start.
func (a *Agent) findDuplicate(ctx context.Context, r config.Resource) string {
	x, err := a.definitions.parse(&r)
	if err != nil {
		return ""
	}
	k, err := openKernel()
	if err != nil {
		return ""
	}
	p, err := k.place(x)
	if err != nil {
		return ""
	}
	other, _ := a.neighbours.findDuplicate(ctx, p.link, x.Addr)
	if other == nil {
		return ""
	}
	return fmt.Sprintf("duplicate address, in use by %s on %s", other, p.link.Name)
}

// startFailed reports an unsuccessful start. It checks the node again, because an interface
// that vanished during the start means Unable, not Failed.
func (k kernel) startFailed(x *address, err error) agents.Report {
	var linkErr interfaceError
	if errors.As(err, &linkErr) {
		return agents.Report{Outcome: agents.Unable, Reason: linkErr.Error()}
	}
	if syncErr := k.Sync(); syncErr == nil {
		_, placeErr := k.place(x)
		if errors.As(placeErr, &linkErr) {
			return agents.Report{Outcome: agents.Unable, Reason: linkErr.Error()}
		}
	}
	return agents.Fail("start address %s: %w", x.Spec, err)
}

// isOnOtherInterface reports whether the node has the address on another interface too, such as lo.
func (k kernel) isOnOtherInterface(x network.Address) bool {
	if config.IsIPv6LinkLocal(x.IP) {
		return false
	}
	return slices.ContainsFunc(k.Find(x.IP), func(y network.Address) bool { return y.Index != x.Index })
}

// Stop removes exactly that address. Its connections are reset, at once or after Call.Drain.
func (a *Agent) Stop(_ context.Context, c *agents.Call) agents.Report {
	x, err := a.definitions.parse(&c.Resource)
	if err != nil {
		return agents.Fail("%w", err)
	}
	s := x.Spec
	k, err := openKernel()
	if err != nil {
		return agents.Fail("stop address %s: %w", s, err)
	}

	ours, others := k.find(x)
	if err := a.giveUp(k, c, x, ours); err != nil {
		return agents.Fail("stop address %s: %w", s, err)
	}
	if len(others) > 0 {
		return agents.Fail("stop address %s: this node has %s, which does not match the definition, so it was not removed", s, k.describe(others))
	}
	return a.addToLoopback(c, s)
}

// Monitor checks that the address is present and its link is up.
func (a *Agent) Monitor(_ context.Context, c *agents.Call) agents.Report {
	x, err := a.definitions.parse(&c.Resource)
	if err != nil {
		return agents.Fail("%w", err)
	}
	s := x.Spec
	k, err := openKernel()
	if err != nil {
		return agents.Fail("monitor address %s: %w", s, err)
	}
	if c.Foreign {
		k.detectLoopbackCopy(x)
	}

	ours, others := k.find(x)
	switch {
	case len(others) > 0 && c.Purpose.IsIdle(): // this node answers for the address, so no start can succeed
		return agents.Report{Outcome: agents.Unable, Reason: fmt.Sprintf("this node has %s; "+
			"remove that address or correct the definition", k.describe(others))}
	case len(others) > 0:
		return agents.Fail("monitor address %s: this node has %s instead", s, k.describe(others))
	case len(ours) == 0:
		return a.monitorAbsent(k, c, x)
	}

	if reason := k.Settled(ours[0].Index).Problem(); reason != "" {
		return agents.Report{Outcome: agents.Soft, Reason: reason}
	}
	// The first Arm after a probe normally restores the route.
	if missing, _ := k.isLocalRouteMissing(x, ours); missing {
		return agents.Report{Outcome: agents.Soft, Reason: noLocalRoute}
	}
	return agents.Report{Outcome: agents.Running}
}

// monitorAbsent reports whether an address that this node does not have could work on this node. An owner whose link is
// down gives the address up only if the address could work on another node.
func (a *Agent) monitorAbsent(k kernel, c *agents.Call, x *address) agents.Report {
	if c.Purpose != agents.CheckHealth && a.isInterfacePending(c, x.Spec) {
		return agents.Report{Outcome: agents.Stopped}
	}
	p, err := k.place(x)
	var linkErr interfaceError
	switch {
	case errors.As(err, &linkErr):
		return agents.Report{Outcome: agents.Unable, Reason: linkErr.Error()}
	case err != nil:
		return agents.Report{Outcome: agents.Stopped, Reason: err.Error()}
	}
	return agents.Report{Outcome: agents.Stopped, Reason: p.link.Problem()}
}

// Announce announces the addresses to the neighbours.
func (a *Agent) Announce(_ context.Context, resources ...config.Resource) error {
	k, err := openKernel()
	if err != nil {
		return err
	}
	var errs []error
	for i := range resources {
		x, err := a.definitions.parse(&resources[i])
		if err == nil {
			err = a.announce(k, x)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("announce %s: %w", resources[i].Name, err))
		}
	}
	return errors.Join(errs...)
}

// announce announces each instance of the address, except for foreign copies (see foreign.go).
func (a *Agent) announce(k kernel, x *address) error {
	ours, _ := k.find(x)
	for _, found := range k.withoutForeignCopies(x, ours) {
		if l := k.Interface(found.Index); l != nil {
			if err := a.neighbours.announce(l, x.Addr); err != nil {
				return err
			}
		}
	}
	return nil
}
