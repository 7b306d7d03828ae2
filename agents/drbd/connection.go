package drbd

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"slices"

	"haven/agents"
	"haven/internal/diag"
	"haven/internal/nodefile"
)

// When two copies connect, DRBD resyncs them by its own records, and those go back in time with a restored machine. So a
// copy connects only with the cluster's permission; see agents.Connection.

// Hold says why Haven itself keeps a resource disconnected.
type Hold string

const (
	// NoHold means that the connection is up to DRBD and the operator.
	NoHold Hold = ""
	// HoldUntilJoin means that Haven has brought the resource up before the node had joined the cluster.
	HoldUntilJoin Hold = "join"
	// HoldMismatch means that the copies must stay apart until one of them has been discarded.
	HoldMismatch Hold = "mismatch"
)

// holdMarker is the file with a resource's Hold. It tells the next daemon, and the command line, that no operator has
// disconnected the resource. Like the connection, it ends with a reboot.
func (k *Kernel) holdMarker(resource string) nodefile.File {
	return nodefile.Volatile(k.path(filepath.Join(lockDir, resource+".hold"))).WithMode(0o644).WithDir(0o755)
}

func (k *Kernel) readHold(resource string) Hold {
	content, _ := k.holdMarker(resource).Read() // keepUp writes a marker again that it needs and cannot read
	return Hold(content)
}

func (k *Kernel) setHold(s *Status, hold Hold) error {
	var err error
	switch hold {
	case s.Hold:
	case NoHold:
		err = k.holdMarker(s.Resource).Remove()
	default:
		err = k.holdMarker(s.Resource).Write([]byte(hold))
	}
	if err != nil {
		return diag.Errorf("record why %s is disconnected: %w", diag.Own(s.Resource), err)
	}
	s.Hold = hold
	return nil
}

// isMismatch reports whether the cluster has found that the copies differ in ways that DRBD cannot see.
func isMismatch(c agents.Connection) bool {
	return c == agents.ConnectionForbidden || c == agents.ConnectionAfterDiscard
}

// mayConnect reports whether DRBD is connected to a peer, or is trying to connect.
func (s *Status) mayConnect() bool {
	return slices.ContainsFunc(s.Peers, func(p Peer) bool { return p.Connection != StandAlone })
}

// expectsConnection reports whether a start may wait for a peer. After the join, KeepCopies may be just about to connect.
func (s *Status) expectsConnection() bool { return s.mayConnect() || s.Hold == HoldUntilJoin }

// contradicts reports whether a resource that is up has to be connected or disconnected.
func (s *Status) contradicts(c agents.Connection) bool {
	if isMismatch(c) {
		return s.mayConnect()
	}
	return s.Configured && c == agents.ConnectionAllowed && s.Hold != NoHold
}

// followPermit disconnects or reconnects a kept copy. Unlike Standby and Monitor, it also runs in maintenance.
func (k *Kernel) followPermit(ctx context.Context, kept *agents.KeptCopy, s *Status) error {
	connection := kept.Permit.Connection()
	switch {
	case s.contradicts(connection):
		return k.keepUp(ctx, kept.Log, s, kept.Permit)
	case isMismatch(connection):
		return k.setHold(s, HoldMismatch)
	}
	return nil
}

// keepApart disconnects a resource whose copies have a mismatch.
func (k *Kernel) keepApart(ctx context.Context, log *slog.Logger, s *Status) error {
	holdErr := k.setHold(s, HoldMismatch)
	if !s.mayConnect() {
		return holdErr
	}
	if _, err := k.run(ctx, false, "drbdadm", "disconnect", s.Resource); err != nil {
		return diag.Errorf("%s must not be connected after a restore from a backup: %w", s.Resource, err)
	}
	log.Info("ran drbdadm disconnect", "resource", s.Resource, "reason", "a node was restored from a backup")
	return holdErr
}

// UpUnconnected takes the steps of drbdadm up, except for the last one, which would connect the resource.
func (k *Kernel) UpUnconnected(ctx context.Context, name string) error {
	steps := []string{"new-resource", "new-minor"}
	if version := k.loadModule(ctx); !IsVersion8(version) {
		steps = append(steps, "new-peer", "new-path", "peer-device-options")
	}
	// A step may fail because an earlier attempt has taken it. If the step is missing, attach or connect fails too.
	var errs []error
	for _, step := range steps {
		_, err := k.run(ctx, false, "drbdadm", step, name)
		errs = append(errs, err)
	}
	if _, err := k.run(ctx, false, "drbdadm", "attach", name); err != nil {
		return errors.Join(err, errors.Join(errs...))
	}
	return nil
}
