// Package doctor checks a machine for common causes of outages: a firewall, a program that removes
// addresses, a second cluster manager. It reads files and runs queries, and changes nothing.
// Only [Machine.TryChecks] and [Machine.ProbeResources] run the operator's own programs.
package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"haven/agents"
	"haven/config"
	"haven/control"
	"haven/problem"
)

// check is one thing that can be wrong with a machine.
type check struct {
	name    string
	level   problem.Level // Crit: a failover, or the next boot, takes a service down
	symptom string        // what people see when it goes wrong
	// find returns what is wrong on a machine, with a fix for its system. It reports nothing that
	// it cannot determine.
	find func(ctx context.Context, m *Machine) []finding
}

// finding is what a check contributes to a control.Finding.
type finding struct {
	headline, cause, fix string

	// If set, these replace the level and the symptom of the check.
	level   problem.Level
	symptom string
}

// String returns the headline and the cause in one line.
func (f finding) String() string {
	if f.cause == "" {
		return f.headline
	}
	return f.headline + ": " + f.cause
}

// oneFinding returns a single finding whose headline says it all.
func oneFinding(fix, format string, a ...any) []finding {
	return []finding{{headline: fmt.Sprintf(format, a...), fix: fix}}
}

const configurationCheck = "configuration"

const falseFailure = "late heartbeats can get a healthy node declared dead, causing a needless failover"

// checks are ordered by how many outages they would have prevented.
var checks = []check{
	{"links", problem.Warn, "nodes cannot reach each other, risking split brain or quorum loss", checkLinks},
	{"firewall", problem.Crit, "nodes cannot reach each other, now or after the next boot", checkFirewall},
	{"replication", problem.Crit, "no other node can copy or replicate the database from this one", checkReplicationPort},
	{"networkd", problem.Warn, "virtual IPs disappear briefly whenever systemd-networkd is updated or restarted",
		checkNetworkd},
	{"networkmanager", problem.Warn, "virtual IPs are lost after the link has been down for a few seconds",
		checkNetworkManager},
	{"nm-cloud-setup", problem.Warn, "virtual IPs disappear intermittently", checkCloudSetup},
	{configurationCheck, problem.Warn, "a group may fail to start on this node, or not run as intended", checkConfiguration},
	{"scripts", problem.Crit, "a check fails, or a hook does nothing", checkScripts},
	{"checks", problem.Warn, "a group avoids this node", checkTrials},
	{"database", problem.Warn, "a database may not fail over as intended", checkDatabases},
	{"managers", problem.Crit, "two cluster managers claim the same virtual IP, or stop each other's services",
		checkOtherManagers},
	{"cloud", problem.Warn, "clients cannot reach a virtual IP after it has moved", checkCloud},
	{control.DaemonCheck, problem.Crit, "this node is not in the cluster, so no group can fail over to it", checkDaemon},
	{"confinement", problem.Warn, "a service may fail to start on this node although it starts on others", checkConfinement},
	{"hostname", problem.Crit, "a new node cannot find itself in [nodes], and DRBD cannot find its resources",
		checkHostname},
	{"names", problem.Warn, "a fence device or mail server is unreachable when it is needed", checkNameResolution},
	{"filter", problem.Crit, "the second link receives nothing, so there is no redundancy", checkRPFilter},
	{"neighbours", problem.Warn, "only some clients can reach a virtual IP", checkARPFlux},
	{"source", problem.Crit, "when a group moves away, the node loses routes and may become unreachable", checkSourceRoutes},
	{"masquerade", problem.Warn, "connections through this firewall break when its virtual IP moves", checkMasquerade},
	{"iscsi", problem.Crit, "initiators find the target on the wrong node, or without its disks, and get I/O errors",
		checkISCSI},
	{"containers", problem.Crit, "the container engine starts the container itself, on both nodes after a reboot",
		checkRestartPolicies},
	{"shutdown", problem.Warn, "the container exits before its group is stopped, and clients get errors", checkShutdownOrder},
	{"dns", problem.Warn, "clients that query the virtual IP discard the responses", checkDNSSource},
	{"kubelet", problem.Warn, "pods on this node lose connectivity when the virtual IP moves", checkKubelet},
	{"cable", problem.Warn, "both links fail at the same time", checkSharedNIC},
	{"bridges", problem.Warn, isolatedAtBoot, checkBridgeSTP},
	{"pauses", problem.Warn, falseFailure, checkPauses},
	{"steal", problem.Warn, falseFailure, checkStealTime},
	{"quota", problem.Warn, falseFailure, checkCPUQuota},
	{"swap", problem.Warn, falseFailure, checkSwap},
	{"disk", problem.Warn, "commands and failovers are slow", checkDiskLatency},
	{"upgrade", problem.Warn, "the new version will first start at an unplanned time, such as the next boot", checkUpgrade},
	{"watchdog", problem.Warn, "havend cannot arm the watchdog, so a hung node is not reset", checkWatchdog},
	{"clock", problem.Warn, "log timestamps cannot be compared, and certificate checks may fail", checkClock},
	{"silence", problem.Warn, "a failure goes unnoticed until a second one takes the service down", checkMonitoring},
}

// runChecks carries out every check.
func runChecks(ctx context.Context, m *Machine) []control.Finding {
	found := []control.Finding{}
	for _, c := range checks {
		if c.name == configurationCheck && m.Cluster != nil && m.Cluster.IsWitness(m.Node) {
			c.symptom = "the witness may expose secrets, or not work as intended" // it runs no groups
		}
		for _, f := range c.find(ctx, m) {
			found = append(found, control.Finding{Check: c.name, Level: cmp.Or(f.level, c.level), Headline: f.headline, Cause: f.cause,
				Symptom: cmp.Or(f.symptom, c.symptom), Fix: f.fix})
		}
	}
	if ctx.Err() != nil {
		found = append(found, control.Finding{Check: "time", Level: problem.Warn, Symptom: "some checks were not run on this node",
			Headline: "the checks timed out on this node", Fix: "check the load with uptime, then run haven doctor again"})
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
	var problems problem.List
	if !errors.As(err, &problems) {
		problems = problem.List{{Headline: err.Error()}}
	}
	for _, p := range problems {
		p.Code = config.Invalid
		m.Problems = append(m.Problems, p)
	}
}

// checkDatabases reports what the daemon has found in this node's running database servers.
func checkDatabases(_ context.Context, m *Machine) (found []finding) {
	for _, p := range m.DatabaseProblems {
		found = append(found, finding{headline: p.Headline, cause: strings.TrimSpace(p.Cause + "\n" + string(p.Output)), fix: p.Fix})
	}
	return found
}

// checkConfiguration reports the errors and warnings from reading the configuration.
func checkConfiguration(_ context.Context, m *Machine) (found []finding) {
	for _, p := range m.Observed {
		found = append(found, finding{headline: p.Headline, cause: strings.TrimSpace(p.Cause + "\n" + string(p.Output)), fix: p.Fix})
	}
	for _, p := range m.Problems {
		if p.Code == config.Consequence {
			continue
		}
		f := configurationFinding(p)
		blocking := p.Code == config.Invalid || p.Code == config.Unusable || p.Code == agents.MissingPrerequisite
		if blocking && m.Daemon == nil { // a running cluster already keeps the groups on other nodes
			f.level = problem.Crit
		}
		found = append(found, f)
	}
	return found
}

// configurationFinding converts a problem that verify reports. Its text can have any length, because agents and other
// programs contribute to it. If it is too long for a headline, all of it is the cause.
func configurationFinding(p problem.Problem) finding {
	f := finding{
		headline: strings.Join(strings.Fields(p.Headline), " "),
		fix:      cmp.Or(p.Fix, "run haven configure verify to see the file and line"),
	}
	place := "the configuration"
	if p.File != "" && p.Line > 0 {
		place = fmt.Sprintf("%s:%d", p.File, p.Line)
		f.cause = "see " + place
	}
	if len(f.headline) > problem.MaxHeadline {
		f.cause = f.headline
		f.headline = "there is a problem in " + place
	}
	return f
}

// checkLinks finds links that lose some or all packets.
func checkLinks(_ context.Context, m *Machine) (found []finding) {
	for _, l := range m.Links {
		state := "is down"
		if l.Up {
			state = "has packet loss"
		}
		if what, fix := l.Explain(); what != "" {
			headline := fmt.Sprintf("link %d to %s (%s - %s) %s", l.Link, l.Peer, l.Local, l.Remote, state)
			found = append(found, finding{headline: headline, cause: what, fix: fix})
		}
	}
	return found
}

// checkMonitoring finds a cluster without alerts and metrics.
func checkMonitoring(_ context.Context, m *Machine) []finding {
	if m.Cluster == nil || m.Cluster.IsWitness(m.Node) { // a witness does not know the alerts
		return nil
	}
	if m.Replaces != "" { // it has no bearing on a migration, and its fix needs a running daemon
		return nil
	}
	if len(m.Cluster.Alerts) > 0 || m.Cluster.Metrics != "" {
		return nil
	}
	return []finding{{
		headline: "failures are not reported",
		cause:    "there are no [alerts] and no metrics",
		fix:      `add [alerts.me] with email = ["YOU@example.org"] to haven.toml, then run haven alerts test`,
	}}
}
