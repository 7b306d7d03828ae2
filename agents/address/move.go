package address

import (
	"slices"

	"haven/agents"
	"haven/config"
	"haven/internal/forwarding"
	"haven/internal/network"
)

// In a planned move, the connections of an address stay on its former owner for Call.Drain; see package forwarding.

// moving describes an address for the Forwarder. ok is false if its connections are not to be forwarded, or if its link
// cannot carry them. Without an address of its own in the subnet, a former owner could not reach the clients.
func (k kernel) moving(c *agents.Call, s Spec, l *network.Interface) (_ forwarding.Address, ok bool) {
	if c.Drain == 0 || l == nil || !hasNeighbours(l) || !l.Running() {
		return forwarding.Address{}, false
	}
	if s.RealServer || config.IsIPv6LinkLocal(s.Addr) {
		return forwarding.Address{}, false
	}
	covering := k.Covering(s.Addr)
	i := slices.IndexFunc(covering, func(own network.Address) bool { return own.Index == l.Index && own.IP != s.Addr })
	if i < 0 {
		return forwarding.Address{}, false
	}
	return forwarding.Address{Group: c.Group, IP: s.Addr, Link: l, Own: covering[i].IP, Limit: c.Drain, Log: c.Log}, true
}

// takeOver adds the address. This node's own connections from before its last move survive that in any case.
func (a *Agent) takeOver(k kernel, c *agents.Call, x *address) (err error) {
	add := func() { _, err = k.ensure(x, c.Lifetime) }
	var p placement
	if c.Drain > 0 { // a failover must not wait for a second lookup of the route
		p, _ = k.place(x) // ensure reports the error
	}
	moving, ok := k.moving(c, x.Spec, p.link)
	if !ok {
		add()
		a.Forwarder.End(x.Addr)
		return err
	}
	if cause := a.Forwarder.Forward(moving, add); cause != nil {
		c.Log.Warn("cannot forward the connections of a virtual IP to its former owner; they are reset", "address", x.Addr, "error", cause)
	}
	return err
}

// giveUp removes the address, and keeps or resets its connections. ours lists the instances of the address.
func (a *Agent) giveUp(k kernel, c *agents.Call, x *address, ours []network.Address) (err error) {
	remove := func() { err = k.withdraw(x, ours) }
	if a.BeforeRemoving != nil && !c.Urgent {
		a.BeforeRemoving(c.Log, x.Addr)
	}
	if len(ours) == 1 && !k.isOnOtherInterface(ours[0]) {
		x.update(func(m *addressState) { m.hasLocalRoute = false })
		if isRemoved := a.drain(k, c, x.Spec, ours[0], remove); isRemoved {
			return err
		}
		a.resetConnections(c, x.Spec, ours[0].Index)
	}
	remove()
	a.Forwarder.EndForwarding(x.Addr)
	return err
}

// drain tries to keep the connections of an address, and reports whether it has called remove.
func (a *Agent) drain(k kernel, c *agents.Call, s Spec, found network.Address, remove func()) (isRemoved bool) {
	moving, ok := k.moving(c, s, k.Interface(found.Index))
	if !ok {
		return false
	}
	isRemoved, err := a.Forwarder.Drain(moving, remove)
	if err != nil {
		c.Log.Warn("cannot keep the connections of a virtual IP that moves; they are reset", "address", s.Addr, "error", err)
	}
	return isRemoved
}
