// Package checks runs health checks against real servers.
//
// An Engine probes a set of targets, spread over their intervals, many at
// once and each within its own timeout, counts failures and successes in a
// row, and reports when a server is up or down. It knows nothing of IPVS:
// package director acts on the results. Use [Prepare] for a single probe.
package checks

import (
	"encoding/json"
	"net/netip"
	"time"

	"haven/config"
	"haven/internal/diag"
)

// Target is one server under one check. Services that have the same server
// with the same check share one target, and one probe.
type Target struct {
	// Server is the server's address and port: the virtual service's port where the server has none of its own, zero
	// for the service of a firewall mark.
	Server netip.AddrPort
	// Virtual is the service that is passed to the program of an exec check. It is left
	// empty for every other type, so that services can share the target.
	Virtual config.Virtual
	Check   config.HealthCheck
	// Subject is the object of a check on the node itself
	// (config.NodeCheckTypes).
	Subject string `json:",omitempty"`
	// Local lists addresses of this node. An Engine probes the first at which something
	// listens, instead of Server.
	Local []netip.Addr `json:",omitempty"`
}

// Key identifies a target. Equal targets have equal keys.
func (t Target) Key() string {
	b, err := json.Marshal(t)
	if err != nil {
		panic("checks: a Target is always marshallable: " + err.Error())
	}
	return string(b)
}

// Health is the current result for a target.
type Health struct {
	// Known is set once the target has been found up or down. Until then Up is
	// false.
	Known bool
	Up    bool
	Since time.Time // of the last change of Up, or of the beginning
	// Passed is when the last good probe began, or when the target was assumed to be up.
	Passed time.Time
	// Unable is why the last probe could not begin, or "".
	Unable string
	// Reason is why the server is down or, if it is up, why its last probe
	// failed.
	Reason string
	Cause  string // the part of Reason that Haven has written itself
	// Detail is the Result.Reason of the last good probe, usually empty.
	Detail string
	// Weight is the weight requested by an exec check, or NoWeight.
	Weight int
	Probes uint64 // probes so far
}

// Failure returns Reason, divided into Haven's own words and the server's output.
func (h Health) Failure() diag.Message { return diag.Split(h.Reason, h.Cause).Or("the probe failed") }
