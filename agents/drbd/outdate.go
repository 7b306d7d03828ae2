package drbd

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// Answer is what a fence-peer handler tells DRBD: its exit code (drbd.conf(5),
// fence-peer) and why.
type Answer struct {
	Code int    `json:"code"`
	Text string `json:"text"`
}

// What DRBD understands from a fence-peer handler.
const (
	PeerInconsistent = 3 // its data cannot be used
	PeerOutdated     = 4 // it has been outdated: it will not become Primary
	PeerDown         = 5 // it cannot be reached, and does not run
	PeerPrimary      = 6 // it is Primary: the node that asks is the one to give up
	PeerFenced       = 7 // it has been fenced
	PeerUnknown      = 1 // any other code: nothing is known; DRBD does not go on
)

// Outdate marks this node's copy of a resource as outdated, for a peer that is
// Primary without it. The kernel refuses where this node is Primary itself, and
// where the two are connected.
func (k *Kernel) Outdate(ctx context.Context, resource string) Answer {
	if !isName(resource) {
		return Answer{PeerUnknown, fmt.Sprintf("%q is no name of a DRBD resource", resource)}
	}
	if idle, _ := k.idle(); !idle { // it has to be quick: the peer's writes wait
		before, err := k.Status(ctx, resource)
		if err != nil {
			return Answer{PeerUnknown, err.Error()}
		}
		if before[0].Primary() {
			return Answer{PeerPrimary, fmt.Sprintf("%s is Primary here: %s", resource, before[0].String())}
		}
	}
	_, err := k.run(ctx, false, "drbdadm", "outdate", resource)
	var no *refusal
	if errors.As(err, &no) && no.exit == 5 { // drbdmeta's and drbdsetup's word for "not even consistent"
		return Answer{PeerInconsistent, fmt.Sprintf("the copy of %s here is inconsistent", resource)}
	}
	if no != nil && no.exit == 10 { // drbd.conf has an error somewhere, which the kernel does not mind
		if up, _ := k.Status(ctx, resource); len(up) > 0 && up[0].Configured {
			for _, d := range up[0].Volumes {
				_, err = k.run(ctx, false, "drbdsetup", "outdate", strconv.Itoa(d.Minor))
			}
		}
	}
	if err != nil && no == nil {
		return Answer{PeerUnknown, err.Error()}
	}
	return k.confirmOutdated(ctx, resource, err)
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
	case s.Configured && s.disk() == outdated, !s.Configured && err == nil:
		return Answer{PeerOutdated, fmt.Sprintf("the copy of %s here is outdated now", resource)}
	case s.Configured && badness(s.disk()) >= badness(inconsistent):
		return Answer{PeerInconsistent, fmt.Sprintf("the copy of %s here is %s", resource, s.disk())}
	case !s.Configured && k.nothingPrimary(s):
		// Its disk is gone, or has no metadata yet: the cluster's log has to remember what it cannot.
		return Answer{PeerDown, fmt.Sprintf("%s is down here, and its disk cannot be marked: %v", resource, err)}
	case err != nil:
		return Answer{PeerUnknown, fmt.Sprintf("it could not be outdated here: %v", err)}
	default:
		return Answer{PeerUnknown, fmt.Sprintf("drbdadm outdate had no complaint, but the copy of %s is %s", resource, s.disk())}
	}
}

// nothingPrimary reports whether a resource that is not up is surely not Primary either.
// With DRBD 8 its minors are drbd.conf's word, which may have changed since it came up.
func (k *Kernel) nothingPrimary(s *Status) bool {
	idle, _ := k.idle()
	return idle || s.Version != "" && !strings.HasPrefix(s.Version, "8.")
}
