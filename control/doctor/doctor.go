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

const falseFailure = "late heartbeats can get a healthy node declared dead, causing a needless failover"

// checks are ordered by how many outages they would have prevented.
var checks = []check{
	{"links", health.Warn, "nodes cannot reach each other, risking split brain or quorum loss", checkLinks},
	{"firewall", health.Crit, "nodes cannot reach each other, now or after the next boot", checkFirewall},
	{"networkd", health.Warn, "virtual IPs disappear briefly whenever systemd-networkd is updated or restarted",
		checkNetworkd},
	{"networkmanager", health.Warn, "virtual IPs are lost after the link has been down for a few seconds",
		checkNetworkManager},
	{"nm-cloud-setup", health.Warn, "virtual IPs disappear intermittently", checkCloudSetup},
	{"configuration", health.Warn, "a group may fail to start on this node, or not run as intended", checkConfiguration},
	{"managers", health.Crit, "two cluster managers claim the same virtual IP, or stop each other's services",
		checkOtherManagers},
	{"cloud", health.Warn, "clients cannot reach a virtual IP after it has moved", checkCloud},
	{control.DaemonCheck, health.Crit, "this node is not in the cluster, so no group can fail over to it", checkDaemon},
	{"confinement", health.Warn, "a service may fail to start on this node although it starts on others", checkConfinement},
	{"hostname", health.Crit, "a new node cannot find itself in [nodes], and DRBD cannot find its resources",
		checkHostname},
	{"names", health.Warn, "a fence device or mail server is unreachable when it is needed", checkNameResolution},
	{"filter", health.Crit, "the second link receives nothing, so there is no redundancy", checkRPFilter},
	{"neighbours", health.Warn, "only some clients can reach a virtual IP", checkARPFlux},
	{"source", health.Crit, "when a group moves away, the node loses routes and may become unreachable", checkSourceRoutes},
	{"masquerade", health.Warn, "connections through this firewall break when its virtual IP moves", checkMasquerade},
	{"iscsi", health.Crit, "initiators find the target on the wrong node, or without its disks, and get I/O errors",
		checkISCSI},
	{"containers", health.Crit, "the container engine starts the container itself, on both nodes after a reboot",
		checkRestartPolicies},
	{"shutdown", health.Warn, "the container exits before its group is stopped, and clients get errors", checkShutdownOrder},
	{"dns", health.Warn, "clients that query the virtual IP discard the responses", checkDNSSource},
	{"kubelet", health.Warn, "pods on this node lose connectivity when the virtual IP moves", checkKubelet},
	{"cable", health.Warn, "both links fail at the same time", checkSharedNIC},
	{"bridges", health.Warn, isolatedAtBoot, checkBridgeSTP},
	{"pauses", health.Warn, falseFailure, checkPauses},
	{"steal", health.Warn, falseFailure, checkStealTime},
	{"quota", health.Warn, falseFailure, checkCPUQuota},
	{"swap", health.Warn, falseFailure, checkSwap},
	{"disk", health.Warn, "commands and failovers are slow", checkDiskLatency},
	{"upgrade", health.Warn, "the new version will first start at an unplanned time, such as the next boot", checkUpgrade},
	{"watchdog", health.Warn, "havend cannot arm the watchdog, so a hung node is not reset", checkWatchdog},
	{"clock", health.Warn, "log timestamps cannot be compared, and certificate checks may fail", checkClock},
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
		found = append(found, control.Finding{Check: "time", Level: health.Warn, Symptom: "some checks were not run on this node",
			Cause: "the checks timed out on this node", Fix: "check the load with uptime, then run haven doctor again"})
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
			fix = "run haven configure verify to see the file and line"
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
	return oneCause(`add [alerts.me] with email = ["YOU@example.org"] to haven.toml, then run haven alerts test`,
		"failures are not reported: there are no [alerts] and no metrics")
}
