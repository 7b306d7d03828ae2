package drbd

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"haven/agents"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/network"
)

// interruptGrace is how long drbdadm may continue after an operation has interrupted Standby. After a boot that
// operation is often the start, which would only have to repeat the work.
const interruptGrace = 3 * time.Second

var _ agents.Standby = (*Agent)(nil)

// HasStandby returns true: a Secondary must stay connected too.
func (*Agent) HasStandby(config.Resource) bool { return true }

// Standby keeps this node's copy up, attached and connected, so that the copy receives the Primary's writes. It also
// discards a restored copy.
func (a *Agent) Standby(ctx context.Context, c *agents.Call) error {
	d, err := parseDefinition(c.Resource)
	if err != nil {
		return err
	}
	if _, reason := a.missingPrerequisite(ctx, c); reason != "" {
		return nil // the status reports the missing prerequisite
	}
	k := a.kernel(c)
	all, err := k.Status(ctx, d.names...)
	if err != nil {
		return err
	}

	graceful, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(interruptGrace, cancel) })
	defer stop()
	var errs []error
	mustDiscard := c.Permit.Connection() == agents.ConnectionAfterDiscard
	for i := range all {
		if !all[i].Configured || mustDiscard {
			a.comingUp.Add(1)
			defer a.comingUp.Add(-1)
		}
		errs = append(errs, k.keepUp(graceful, c.Log, &all[i], c.Permit))
		if mustDiscard {
			errs = append(errs, k.discardRestored(graceful, c, all[i].Resource))
		}
	}
	return errors.Join(errs...)
}

// Retire does nothing.
func (*Agent) Retire(context.Context, *agents.Call) error { return nil }

// keepUp repairs a resource that is down, Diskless or StandAlone, as far as the permit allows, and disconnects one that
// must not be connected. It does nothing while a command has locked the resource.
func (k *Kernel) keepUp(ctx context.Context, log *slog.Logger, s *Status, permit agents.Permit) error {
	if s.diskState() != Diskless && !s.isStandAlone() && !s.contradicts(permit.Connection()) {
		return nil
	}
	return k.whileLocked(ctx, s.Resource, func(s *Status) error {
		connection := permit.Connection()
		isAllowed := connection == agents.ConnectionAllowed
		var err error
		switch {
		case isMismatch(connection):
			err = k.keepApart(ctx, log, s)
		case isAllowed && s.mayConnect():
			err = k.setHold(s, NoHold)
		}
		if err != nil {
			return err
		}

		command, reason := s.repair(k.history(s), func(s *Status) bool { return k.hasAddress(ctx, s) })
		switch {
		case command == "" && isAllowed:
			return k.setHold(s, NoHold)
		case command == "", command == "connect" && !isAllowed:
			return nil
		case isAllowed:
			err = k.runRepair(ctx, s, command)
		default:
			command = "attach"
			err = k.upAndHold(ctx, s)
		}
		if err != nil {
			return diag.Errorf("%s %s: %w; see haven drbd status", s.Resource, diag.Own(reason), err)
		}
		log.Info("ran drbdadm "+command, "resource", s.Resource, "reason", "it "+reason)
		return nil
	})
}

// runRepair runs a command that repair has returned. Each of them connects the resource.
func (k *Kernel) runRepair(ctx context.Context, s *Status, command string) (err error) {
	if command == "up" {
		err = k.Up(ctx, s.Resource)
	} else {
		_, err = k.run(ctx, false, "drbdadm", command, s.Resource)
	}
	if err != nil {
		return err
	}
	return k.setHold(s, NoHold)
}

// upAndHold attaches a resource that may not connect yet. The cluster then knows the state of its disk before a grant.
func (k *Kernel) upAndHold(ctx context.Context, s *Status) error {
	if err := k.setHold(s, cmp.Or(s.Hold, HoldUntilJoin)); err != nil {
		return err
	}
	return k.UpUnconnected(ctx, s.Resource)
}

// repair returns the drbdadm command that the resource needs, if any, and why. A failed disk would fail again,
// a split brain needs a decision, and a manual detach or disconnect is deliberate: those are left to the operator.
func (s *Status) repair(h history, hasAddress func(*Status) bool) (command, reason string) {
	switch {
	case !s.Configured && h.diskFailed:
		return "", ""
	case !s.Configured:
		return "up", "was down"
	case h.cause == causeSplitBrain && s.Hold == NoHold:
		return "", ""
	case s.diskState() == Diskless && h.neverDetached && !h.diskFailed && !s.Primary():
		return "adjust", "came up without its disk" // unlike attach, adjust skips the volumes that have a disk
	case !s.isStandAlone():
		return "", ""
	case s.Hold != NoHold:
		return "connect", "had waited for the cluster's permission"
	case h.cause == causeNeverConnected:
		return "connect", "came up without a connection"
	case h.cause == causeRejected:
		return "connect", "was disconnected by a failed handshake"
	case h.cause == causeNoAddress && hasAddress(s):
		return "connect", "was disconnected because this node's address was missing"
	}
	return "", ""
}

// isStandAlone reports whether DRBD has stopped trying to connect to a peer.
func (s *Status) isStandAlone() bool {
	return slices.ContainsFunc(s.Peers, func(p Peer) bool { return p.Connection == StandAlone })
}

// hasAddress reports whether this node has the address that drbd.conf gives this node for the resource.
func (k *Kernel) hasAddress(ctx context.Context, s *Status) bool {
	conf, err := k.Conf(ctx)
	if err != nil {
		return false
	}
	r, _ := conf.Resource(s.Resource)
	section, _ := r.hostSection(s.host)
	return slices.ContainsFunc(section.Addresses, isLocal)
}

func isLocal(a netip.Addr) bool {
	local, _ := network.IsLocal(a)
	return local
}

// DisconnectSecondary disconnects the resources of a drbddisk definition that are Secondary on this node. Call it
// before the machine shuts down: the Primary then continues at once, instead of freezing its writes until a timeout.
func (k *Kernel) DisconnectSecondary(ctx context.Context, r config.Resource) error {
	d, err := parseDefinition(r)
	if err != nil {
		return err
	}
	all, err := k.Status(ctx, d.names...)
	if err != nil {
		return err
	}
	var errs []error
	for _, s := range all {
		if !s.Primary() && s.anyConnected() {
			_, err := k.run(ctx, false, "drbdadm", "disconnect", s.Resource)
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
