// Package address gives a node an IP address and takes it away again, through
// the kernel's netlink interface (rtnetlink(7)).
//
// An address is added with a kernel lifetime that has to be renewed, so that a
// node whose daemon has died loses it by itself.
//
// An IPv4 address is added with the mask /32, whatever mask it is written
// with: so it never is the primary address of a net, whose removal would take
// other addresses with it, nor a secondary one, which would go with its
// primary. An IPv6 address keeps its mask but adds no route by itself, and is
// not chosen as source of the node's own connections where there is another.
//
// As long as the interface has no other address in the net, there is a route to
// the net beside it. The node's own addresses may come and go, and its net may move
// to another interface: whenever the node changes, all that was chosen from its
// state is compared with what would be chosen now.
package address

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"haven/agents"
	"haven/config"
	"haven/director/realserver"
)

// patience is the deadline of one answer of the kernel.
const patience = 3 * time.Second

// Agent is the address agent. It works in the network namespace of the process.
type Agent struct {
	// Loopback has the addresses with lvs_support on lo while they do not run;
	// nil: they cannot be used. It is set before the first call.
	Loopback *realserver.Host

	mu sync.Mutex
	// places are where addresses belonged when they were looked for last, whether they
	// were here or not: a net may have no other address on this node for a while.
	places map[netip.Addr]place
	voice  *wire // opened for the first announcement

	turns    chan struct{} // held by each conversation with the kernel
	listings listings
}

// talks is how many conversations with the kernel there are at a time. Hundreds at once,
// when as many addresses start, would keep the daemon from hearing the other nodes.
const talks = 16

// New makes the agent.
func New() *Agent { return &Agent{places: map[netip.Addr]place{}, turns: make(chan struct{}, talks)} }

// openKernel waits for its turn.
func (a *Agent) openKernel() (*kernel, error) {
	a.turns <- struct{}{}
	k, err := openKernel()
	if err != nil {
		<-a.turns
		return nil, err
	}
	k.listings, k.ended = &a.listings, func() { <-a.turns }
	return k, nil
}

var (
	_ agents.Agent  = (*Agent)(nil)
	_ agents.Needer = (*Agent)(nil)
	_ agents.Holder = (*Agent)(nil)
)

// Metadata describes the agent.
func (*Agent) Metadata(config.Resource) agents.Metadata {
	return agents.Metadata{
		Name:    "IPaddr2",
		Aliases: []string{"IPaddr", "IPv6addr"},
		Summary: "an IPv4 or IPv6 address that moves with its group",
		Usage:   "addr[/bits[/iface[:label]][/broadcast]]",
		Params: []agents.Param{
			{Name: "ip", Required: true, Doc: "the address; ipv6addr is accepted too"},
			{Name: "cidr_netmask", Doc: "bits of the net, or an IPv4 mask; left out: of the most specific connected route, or all bits when nic is given"},
			{Name: "nic", Doc: "the interface, or interface:label; left out: of the most specific connected route"},
			{Name: "broadcast", Doc: "IPv4 broadcast address; left out: none"},
			{Name: "label", Doc: "IPv4 label after the interface's name, as ifconfig shows; iflabel is accepted too"},
			{Name: "lvs_support", Default: "false", Doc: "true: where the address does not run it is on lo, silent, so that the node is a real server of its own director"},
		},
		Timing:  agents.Timing{Start: 5 * time.Second, Stop: 5 * time.Second, Monitor: 5 * time.Second, Interval: 5 * time.Second},
		Address: true,
	}
}

// Check says what is wrong with the address as written.
func (*Agent) Check(r config.Resource) error {
	_, err := FromResource(r)
	return err
}

// Lacks says that the interface that is written does not exist: most likely it is mistyped.
// One that is down comes back.
func (*Agent) Lacks(_ context.Context, c *agents.Call) string {
	s, err := FromResource(c.Resource)
	if err != nil || s.Interface == "" {
		return ""
	}
	k, err := openKernel()
	if err != nil {
		return ""
	}
	defer k.close()
	_, err = k.named(s.Interface)
	var l lack
	errors.As(err, &l)
	return string(l)
}

// Start adds the address and announces it. It fails when it is on another
// interface of this node or there with another mask, and is contested when
// somebody else on the link answers for it.
func (a *Agent) Start(ctx context.Context, c *agents.Call) agents.Report {
	s, err := FromResource(c.Resource)
	if err != nil {
		return agents.Fail("%w", err)
	}
	k, err := a.openKernel()
	if err != nil {
		return agents.Fail("start address %s: %w", s, err)
	}
	defer k.close()
	ours, others, err := k.find(s)
	switch {
	case err != nil:
		return agents.Fail("start address %s: %w", s, err)
	case len(others) > 0:
		return agents.Fail("start address %s: this node already has %s; remove it there or correct the definition", s, k.describe(others))
	case len(ours) == 0:
		p, err := a.place(k, s, nil)
		var other net.HardwareAddr
		if err == nil && !c.Uncontested {
			other, err = duplicate(ctx, p.link, s.Addr)
		}
		if err != nil {
			return a.unstarted(s, err)
		}
		if other != nil {
			return agents.Report{Outcome: agents.Contested, Reason: fmt.Sprintf("start address %s: %s answers for it on %s; find out which machine that is and take the address from it", s, other, p.link.Attrs().Name)}
		}
	}
	if ctx.Err() != nil {
		return agents.Fail("start address %s: %w", s, context.Cause(ctx))
	}
	if _, err := a.hold(k, s, ours, c.Lifetime); err != nil {
		return a.unstarted(s, err)
	}
	return a.lifted(c, s, a.announced(s))
}

// unstarted says why a start has not come true. An interface may have gone in the middle
// of it, so the node is looked at again: what it lacks is no failure.
func (a *Agent) unstarted(s Spec, err error) agents.Report {
	var l lack
	if !errors.As(err, &l) {
		if k, again := openKernel(); again == nil {
			defer k.close()
			_, again = a.place(k, s, nil)
			errors.As(again, &l)
		}
	}
	if l != "" {
		return agents.Report{Outcome: agents.Unable, Reason: string(l)}
	}
	return agents.Fail("start address %s: %w", s, err)
}

// announced announces a started address. Not being able to is no failure: the
// address works, and neighbours find it when their entries time out.
func (a *Agent) announced(s Spec) agents.Report {
	if err := a.announce(a.last(s).link, s.Addr); err != nil {
		return agents.Report{Outcome: agents.Running, Reason: "not announced: " + err.Error()}
	}
	return agents.Report{Outcome: agents.Running}
}

// Stop removes exactly that address.
func (a *Agent) Stop(_ context.Context, c *agents.Call) agents.Report {
	s, err := FromResource(c.Resource)
	if err != nil {
		return agents.Fail("%w", err)
	}
	k, err := a.openKernel()
	if err != nil {
		return agents.Fail("stop address %s: %w", s, err)
	}
	defer k.close()
	ours, others, err := k.find(s)
	if err != nil {
		return agents.Fail("stop address %s: %w", s, err)
	}
	for _, x := range ours {
		if err := k.remove(s, x); err != nil {
			return agents.Fail("stop address %s: %w", s, err)
		}
	}
	if len(others) > 0 {
		return agents.Fail("stop address %s: this node has %s, which this definition does not describe and so is not removed", s, k.describe(others))
	}
	return a.lowered(c, s)
}

// Monitor looks whether the address is there and its link works.
func (a *Agent) Monitor(_ context.Context, c *agents.Call) agents.Report {
	s, err := FromResource(c.Resource)
	if err != nil {
		return agents.Fail("%w", err)
	}
	k, err := a.openKernel()
	if err != nil {
		return agents.Fail("monitor address %s: %w", s, err)
	}
	defer k.close()
	ours, others, err := k.find(s)
	switch {
	case err != nil:
		return agents.Fail("monitor address %s: %w", s, err)
	case len(others) > 0:
		return agents.Fail("monitor address %s: this node has %s instead", s, k.describe(others))
	case len(ours) == 0:
		// Whether it could work here decides whether another node, whose link is
		// down, should give it away.
		p, err := a.place(k, s, nil)
		var l lack
		switch {
		case errors.As(err, &l):
			return agents.Report{Outcome: agents.Unable, Reason: string(l)}
		case err != nil:
			return agents.Report{Outcome: agents.Stopped, Reason: err.Error()}
		}
		return agents.Report{Outcome: agents.Stopped, Reason: deadLink(p.link)}
	}
	l, err := k.link(ours[0].LinkIndex)
	if err != nil {
		return agents.Fail("monitor address %s: %w", s, err)
	}
	if why := deadLink(l); why != "" {
		return agents.Report{Outcome: agents.Soft, Reason: why}
	}
	return agents.Report{Outcome: agents.Running}
}

// deadLink says why nothing can pass an interface; empty: something can.
func deadLink(l netlink.Link) string {
	switch {
	case l.Attrs().Flags&net.FlagUp == 0:
		return fmt.Sprintf("interface %s is down", l.Attrs().Name)
	case l.Attrs().RawFlags&unix.IFF_RUNNING == 0:
		return fmt.Sprintf("interface %s has no carrier", l.Attrs().Name)
	}
	return ""
}

// Announce tells the neighbours where the addresses are; all are looked up in one listing.
func (a *Agent) Announce(_ context.Context, resources ...config.Resource) error {
	k, err := a.openKernel()
	if err != nil {
		return err
	}
	defer k.close()
	var errs []error
	for _, r := range resources {
		if err := a.announceFound(k, r); err != nil {
			errs = append(errs, fmt.Errorf("announce %s: %w", r.Name, err))
		}
	}
	return errors.Join(errs...)
}

func (a *Agent) announceFound(k *kernel, r config.Resource) error {
	s, err := FromResource(r)
	if err != nil {
		return err
	}
	ours, _, err := k.find(s)
	if err != nil {
		return err
	}
	for _, x := range ours {
		l, err := k.link(x.LinkIndex)
		if err != nil {
			return err
		}
		if err := a.announce(l, s.Addr); err != nil {
			return err
		}
	}
	return nil
}
