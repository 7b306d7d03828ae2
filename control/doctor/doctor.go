// Package doctor checks a machine for common causes of outages: a firewall, a program that removes
// addresses, a second cluster manager. It reads files and runs queries, and changes nothing.
package doctor

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"haven/config"
	"haven/control"
	"haven/control/health"
)

// check is one thing that can be wrong with a machine.
type check struct {
	name    string
	level   health.Level // Crit: a failover, or the next boot, takes a service down
	symptom string       // what people see when it goes wrong
	// find returns the causes on a machine, each with a remedy for its system. It reports nothing that
	// it cannot determine.
	find func(ctx context.Context, m *Machine) []cause
}

type cause struct{ text, fix string }

// oneCause returns a single cause with its fix.
func oneCause(fix, format string, a ...any) []cause {
	return []cause{{fmt.Sprintf(format, a...), fix}}
}

const falseFailure = "heartbeats are late: a healthy node is declared dead and loses its groups"

// checks are ordered by how many outages they would have prevented.
var checks = []check{
	{"links", health.Warn, "nodes do not hear each other: two owners, or no quorum", checkLinks},
	{"firewall", health.Crit, "nodes do not hear each other, perhaps only after the next boot", checkFirewall},
	{"networkd", health.Warn, "a group's address disappears briefly at each update or restart of systemd-networkd",
		checkNetworkd},
	{"networkmanager", health.Warn, "a group's address is gone after its cable was out for some seconds",
		checkNetworkManager},
	{"nm-cloud-setup", health.Warn, "a group's address disappears from time to time", checkCloudSetup},
	{"configuration", health.Warn, "a group may not start here, or not run as intended", checkConfiguration},
	{"managers", health.Crit, "two cluster managers take the same address, or stop each other's services",
		checkOtherManagers},
	{"cloud", health.Warn, "clients do not find an address that has moved", checkCloud},
	{"daemon", health.Crit, "this node is not in the cluster, and takes nothing over", checkDaemon},
	{"confinement", health.Warn, "a service does not start here, although it does on the other node", checkConfinement},
	{"hostname", health.Crit, "a new node does not find itself in [nodes], and DRBD does not find its resources",
		checkHostname},
	{"names", health.Warn, "a fence device or mail server is unreachable when it is needed", checkNameResolution},
	{"filter", health.Crit, "the second link receives nothing, so there is no redundancy", checkRPFilter},
	{"neighbours", health.Warn, "some clients reach an address, some do not", checkARPFlux},
	{"source", health.Crit, "when a group leaves, the node loses routes and may be unreachable", checkSourceRoutes},
	{"masquerade", health.Warn, "connections through this firewall break when its address moves", checkMasquerade},
	{"iscsi", health.Crit, "initiators find the target on the wrong node, or without its disks, and get I/O errors",
		checkISCSI},
	{"containers", health.Crit, "the engine starts the container by itself, after a boot on both nodes",
		checkRestartPolicies},
	{"shutdown", health.Warn, "the container ends before its group is stopped, and clients get errors", checkShutdownOrder},
	{"dns", health.Warn, "clients that ask a group's address discard the answers", checkDNSSource},
	{"kubelet", health.Warn, "pods on this node are cut off when the address moves", checkKubelet},
	{"cable", health.Warn, "both links are lost at once", checkSharedNIC},
	{"bridges", health.Warn, isolatedAtBoot, checkBridgeSTP},
	{"pauses", health.Warn, falseFailure, checkPauses},
	{"steal", health.Warn, falseFailure, checkStealTime},
	{"quota", health.Warn, falseFailure, checkCPUQuota},
	{"swap", health.Warn, falseFailure, checkSwap},
	{"disk", health.Warn, "orders and failovers are slow", checkDiskLatency},
	{"upgrade", health.Warn, "the new version first starts unattended", checkUpgrade},
	{"watchdog", health.Warn, "havend cannot arm the watchdog: a node that hangs is not reset", checkWatchdog},
	{"clock", health.Warn, "logs cannot be compared, and certificates fail", checkClock},
	{"silence", health.Warn, "a failure goes unnoticed until a second one takes the service down", checkMonitoring},
}

// runChecks carries out every check.
func runChecks(ctx context.Context, m *Machine) []control.Finding {
	found := []control.Finding{}
	for _, c := range checks {
		for _, cause := range c.find(ctx, m) {
			found = append(found, control.Finding{Check: c.name, Level: c.level, Symptom: c.symptom, Cause: cause.text, Fix: cause.fix})
		}
	}
	if ctx.Err() != nil {
		found = append(found, control.Finding{Check: "time", Level: health.Warn, Symptom: "checks are missing here",
			Cause: "this machine did not answer in time", Fix: "check whether it is overloaded: uptime; then haven doctor again"})
	}
	return found
}

// Diagnose runs all checks on a machine. If files is set, it also collects the files for a bug report.
func Diagnose(ctx context.Context, m *Machine, version string, files bool) control.Diagnosis {
	e := control.Diagnosis{Node: m.Node, Version: version, Findings: runChecks(ctx, m), Facts: collectFacts(ctx, m)}
	if files {
		e.Files = collectFiles(ctx, m)
	}
	e.Timestamp = time.Now().UnixMilli() // last, because clocks are compared by it
	return e
}

// AddProblem records why the configuration cannot be used.
func (m *Machine) AddProblem(err error) {
	var problems config.Problems
	if !errors.As(err, &problems) {
		problems = config.Problems{{What: err.Error()}}
	}
	m.Problems = append(m.Problems, problems...)
}

// checkConfiguration reports the errors and warnings from reading the configuration.
func checkConfiguration(_ context.Context, m *Machine) (found []cause) {
	for _, p := range m.Problems {
		if p.Consequence {
			continue
		}
		where := ""
		if p.File != "" && p.Line > 0 {
			where = fmt.Sprintf("%s:%d: ", p.File, p.Line)
		}
		fix := p.Fix
		if fix == "" {
			fix = "haven configure verify shows the file and line"
		}
		found = append(found, cause{where + strings.Join(strings.Fields(p.What), " "), fix})
	}
	return found
}

// checkLinks finds links that lose some or all packets.
func checkLinks(_ context.Context, m *Machine) (found []cause) {
	for _, l := range m.Links {
		if what, fix := l.Explain(); what != "" {
			found = append(found, cause{fmt.Sprintf("link %d to %s (%s - %s): %s",
				l.Link, l.Peer, l.Local, l.Remote, what), fix})
		}
	}
	return found
}

// checkMonitoring finds a cluster without alerts and metrics.
func checkMonitoring(_ context.Context, m *Machine) []cause {
	if m.Cluster == nil || m.Cluster.IsWitness(m.Node) { // a witness does not know the alerts
		return nil
	}
	if len(m.Cluster.Alerts) > 0 || m.Cluster.Metrics != "" {
		return nil
	}
	return oneCause(`email = ["YOU@example.org"] in [alerts.me] of haven.toml; then haven alerts test`,
		"failures are not reported: there are no [alerts] and no metrics")
}
