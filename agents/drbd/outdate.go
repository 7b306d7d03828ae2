package drbd

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// Answer is the result of a fence-peer handler: its exit code (drbd.conf(5), fence-peer) and
// the reason.
type Answer struct {
	Code int    `json:"code"`
	Text string `json:"text"`
}

// Exit codes of a fence-peer handler.
const (
	PeerInconsistent = 3 // its data cannot be used
	PeerOutdated     = 4 // it has been outdated: it will not become Primary
	PeerDown         = 5 // it cannot be reached, and does not run
	PeerPrimary      = 6 // it is Primary; the handler then waits, and never exits with this
	PeerFenced       = 7 // it has been fenced
	PeerUnknown      = 1 // like any other code: state unknown; DRBD does not proceed
)

// Exit codes of drbdadm outdate.
const (
	exitInconsistent = 5  // from drbdmeta and drbdsetup: the disk is inconsistent
	exitConfigError  = 10 // an error in drbd.conf
)

// Outdate marks this node's copy as outdated on behalf of a disconnected Primary. The kernel
// refuses if this node is Primary or the two are connected.
func (k *Kernel) Outdate(ctx context.Context, resource string) Answer {
	if !isValidName(resource) {
		return Answer{PeerUnknown, fmt.Sprintf("%q is not a valid DRBD resource name", resource)}
	}
	if idle, _ := k.isIdle(); !idle { // skip the slow query if possible: the peer's writes are blocked
		before, err := k.Status(ctx, resource)
		if err != nil {
			return Answer{PeerUnknown, err.Error()}
		}
		if before[0].Primary() {
			return Answer{PeerPrimary, fmt.Sprintf("%s is Primary here: %s", resource, before[0].String())}
		}
		if before[0].Configured {
			return k.confirmOutdated(ctx, resource, k.outdateVolumes(ctx, &before[0]))
		}
	}

	_, err := k.run(ctx, false, "drbdadm", "outdate", resource)
	if err == nil {
		return k.confirmOutdated(ctx, resource, nil)
	}
	var rejected *commandError
	if !errors.As(err, &rejected) {
		return Answer{PeerUnknown, err.Error()}
	}

	switch rejected.exit {
	case exitInconsistent:
		return Answer{PeerInconsistent, fmt.Sprintf("the local data of %s is inconsistent", resource)}
	case exitConfigError: // drbdsetup still works
		current, _ := k.Status(ctx, resource)
		if len(current) > 0 && current[0].Configured {
			err = k.outdateVolumes(ctx, &current[0])
		}
	}
	return k.confirmOutdated(ctx, resource, err)
}

// outdateVolumes outdates a resource that is up. With DRBD 9, drbdadm 9.22 cannot: it passes the wrong arguments.
func (k *Kernel) outdateVolumes(ctx context.Context, s *Status) error {
	for _, d := range s.Volumes {
		if diskStateRank(d.State) >= diskStateRank(Outdated) {
			continue
		}
		if _, err := k.run(ctx, false, "drbdsetup", "outdate", strconv.Itoa(d.Minor)); err != nil {
			return err
		}
	}
	return nil
}

// confirmOutdated derives the answer from the status after an attempt to outdate the
// resource. err is the error of that attempt.
func (k *Kernel) confirmOutdated(ctx context.Context, resource string, err error) Answer {
	after, readErr := k.Status(ctx, resource)
	if readErr != nil {
		return Answer{PeerUnknown, readErr.Error()}
	}
	switch s := &after[0]; {
	case s.Primary():
		return Answer{PeerPrimary, fmt.Sprintf("%s has become Primary here", resource)}
	case s.Configured && s.diskState() == Outdated, !s.Configured && err == nil:
		return Answer{PeerOutdated, fmt.Sprintf("the local data of %s is now outdated", resource)}
	case s.Configured && diskStateRank(s.diskState()) >= diskStateRank(Inconsistent):
		return Answer{PeerInconsistent, fmt.Sprintf("the local data of %s is %s", resource, s.diskState())}
	case !s.Configured && k.isCertainlyNotPrimary(s):
		// The disk is missing or has no metadata yet, so the cluster log must record that it is outdated.
		return Answer{PeerDown, fmt.Sprintf("%s is down here, and its disk cannot be marked as outdated: %v", resource, err)}
	case err != nil:
		return Answer{PeerUnknown, fmt.Sprintf("cannot outdate the local data: %v", err)}
	default:
		return Answer{PeerUnknown, fmt.Sprintf("outdating succeeded, but the local data of %s is %s", resource, s.diskState())}
	}
}

// isCertainlyNotPrimary reports whether a resource that appears down is certainly not Primary. With
// DRBD 8 the minors come from drbd.conf, which may have changed since the resource came up.
func (k *Kernel) isCertainlyNotPrimary(s *Status) bool {
	idle, _ := k.isIdle()
	return idle || s.Version != "" && !strings.HasPrefix(s.Version, "8.")
}
