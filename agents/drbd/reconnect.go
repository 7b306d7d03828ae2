package drbd

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"slices"

	"haven/agents"
	"haven/config"
	"haven/internal/network"
)

// If a node's address disappears briefly, as in a network restart, DRBD 8 fails to bind to
// it and disconnects permanently. Writes are then not replicated until the resource is
// reconnected.

var _ agents.Standby = (*Agent)(nil)

// HasStandby returns true: a Secondary must stay connected too.
func (*Agent) HasStandby(config.Resource) bool { return true }

// Standby reconnects a Secondary that had lost its address.
func (a *Agent) Standby(ctx context.Context, c *agents.Call) error {
	d, err := parseDefinition(c.Resource)
	if err != nil {
		return err
	}
	k := a.kernel(c)
	if version, _, err := k.version(); err != nil || version == "" {
		return err // a node without DRBD has nothing to connect
	}
	all, err := k.Status(ctx, d.names...)
	if err != nil {
		return err
	}
	for i := range all {
		if err := k.reconnect(ctx, c, &all[i]); err != nil {
			return err
		}
	}
	return nil
}

// Retire does nothing.
func (*Agent) Retire(context.Context, *agents.Call) error { return nil }

// reconnect connects a resource that went StandAlone because its address was missing, once
// the address is back. It leaves manual disconnects and split brains alone.
func (k *Kernel) reconnect(ctx context.Context, c *agents.Call, s *Status) error {
	isStandAlone := slices.ContainsFunc(s.Peers, func(p Peer) bool { return p.Connection == standAlone })
	if !isStandAlone || k.disconnectCause(s) != causeNoAddress || !k.hasAddress(s) {
		return nil
	}
	if _, err := k.run(ctx, false, "drbdadm", "connect", s.Resource); err != nil {
		return fmt.Errorf("connect %s again: %w", s.Resource, err)
	}
	c.Log.Warn("DRBD had disconnected because this node's address was missing: connected again",
		"group", c.Group, "resource", s.Resource)
	return nil
}

// hasAddress reports whether this node has the address that drbd.conf gives the resource here.
func (k *Kernel) hasAddress(s *Status) bool {
	conf, err := k.Conf()
	if err != nil {
		return false
	}
	host, _ := os.Hostname()
	r, _ := conf.Resource(s.Resource)
	isLocal := func(a netip.Addr) bool {
		local, _ := network.IsLocal(a)
		return local
	}
	return slices.ContainsFunc(r.Hosts, func(h ConfHost) bool {
		return slices.Contains(h.Names, host) && slices.ContainsFunc(h.Addresses, isLocal)
	})
}
