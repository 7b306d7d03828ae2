package doctor

import (
	"cmp"
	"context"

	"haven/config"
	"haven/control"
	"haven/problem"
)

// kind is what the problems of one check or comparison have in common.
type kind struct {
	code   problem.Code
	level  problem.Level // Crit: a failover, or the next boot, takes a service down
	impact string        // what people see when the problem takes effect
}

// declared has the codes of this package.
var declared = map[problem.Code]bool{}

// warns declares a kind of problem that only haven doctor reports.
func warns(code problem.Code, meaning, impact string) kind {
	declared[code] = true
	return kind{problem.Declare(code, problem.Kind{Meaning: meaning}), problem.Warn, impact}
}

// endangers declares a kind of problem that may break a failover. The daemon looks for such problems too; see Surveyor.
func endangers(code problem.Code, level problem.Level, meaning, impact string) kind {
	declared[code] = true
	return kind{problem.Declare(code, problem.Kind{Meaning: meaning, EndangersFailover: true}), level, impact}
}

// complete returns p as a problem of a node. It keeps a code, a level or an impact that p has already.
func (k kind) complete(node string, p problem.Problem) problem.Problem {
	p.Node = node
	p.Code = cmp.Or(p.Code, k.code)
	p.Level = cmp.Or(p.Level, k.level)
	p.Impact = cmp.Or(p.Impact, k.impact)
	return p
}

// check is one thing that can be wrong with a machine.
type check struct {
	kind
	// find returns what is wrong on a machine, with a fix for its system. It reports nothing that it cannot determine.
	// Several problems must differ in their Subject.
	find func(ctx context.Context, m *Machine) []problem.Problem
	// affects selects the groups that the findings would harm. A Surveyor runs the check only for those groups, or for
	// all groups if affects is nil.
	affects func(m *Machine, g *config.Group) bool
	// cheap means that each survey can afford to run the check.
	cheap bool
	// readsFirewall means that the check depends on the answers of the firewallPrograms.
	readsFirewall bool
}

func (c check) run(ctx context.Context, m *Machine) (found []problem.Problem) {
	for _, p := range c.find(ctx, m) {
		found = append(found, c.complete(m.Node, p))
	}
	return found
}

const scriptFault problem.Code = "scripts"

var timedOut = endangers("time", problem.Warn, "The programs that check a node do not respond.", "some checks were not run on this node")

// checks are ordered by how many outages they would have prevented.
var checks = []check{
	{find: checkFirewall, readsFirewall: true, kind: endangers("firewall", problem.Crit, "Port 694 is closed, now or after a boot.",
		"nodes cannot reach each other, now or after the next boot")},
	{find: checkReplicationPort, readsFirewall: true, kind: endangers("replication", problem.Crit,
		"The port of a running database server is closed to another node of its group.",
		"no other node can copy or replicate the database from this one")},
	{find: checkNetworkd, kind: warns("networkd", "systemd-networkd or netplan removes addresses that it did not add.",
		"virtual IPs disappear briefly at netplan apply, and when systemd-networkd is restarted")},
	{find: checkNetworkManager, kind: warns("networkmanager", "NetworkManager removes addresses when the carrier is lost.",
		"virtual IPs are lost after the link has been down for a few seconds")},
	{find: checkConfiguration, kind: warns("configuration", "The configuration has an error or a warning on a node.",
		"a group may fail to start on this node, or not run as intended")},
	{find: checkScripts, kind: endangers(scriptFault, problem.Crit, "A check, hook or resource script cannot run, or depends on keepalived or Heartbeat.",
		"a check fails, or a hook does nothing")},
	{find: checkTrials, kind: warns("checks", "A health check fails on a machine without a daemon.",
		"a group avoids this node")},
	{find: checkOtherManagers, kind: endangers("managers", problem.Crit, "Pacemaker, Heartbeat, keepalived or the like is running or enabled.",
		"two cluster managers claim the same virtual IP, or stop each other's services")},
	{find: checkCloud, affects: usesNIC, kind: endangers("cloud", problem.Warn, "A virtual IP in a cloud, without a resource that moves it.",
		"clients cannot reach a virtual IP after it has moved")},
	{find: checkDaemon, kind: endangers(control.DaemonCheck, problem.Crit, "A havend that has failed, keeps restarting, or is not enabled.",
		"this node is not in the cluster, so no group can fail over to it")},
	{find: checkConfinement, kind: warns("confinement", "A service, or Haven itself, that SELinux or AppArmor has denied access in the last day.",
		"a service may fail to start on this node although it starts on others")},
	{find: checkSELinuxDomain, kind: warns("selinux", "SELinux is enforcing, and havend runs without Haven's policy module.",
		"SELinux may block DRBD, the NFS server or a monitoring agent, so that a failover can fail")},
	{find: checkHostname, kind: warns("hostname", "A host name that is not in [nodes], now or after a boot.",
		"a new node cannot find itself in [nodes], and DRBD cannot find its resources")},
	{find: checkNameResolution, kind: warns("names", "A fence device or mail server whose name does not resolve.",
		"a fence device or mail server is unreachable when it is needed")},
	{find: checkRPFilter, kind: endangers("filter", problem.Crit, "rp_filter drops what arrives on the second link.",
		"the second link receives nothing, so there is no redundancy")},
	{find: checkARPFlux, kind: warns("neighbours", "Two interfaces in one network answer ARP for each other.",
		"only some clients can reach a virtual IP")},
	{find: checkSourceRoutes, kind: endangers("source", problem.Crit, "A route of the node has a virtual IP as its source.",
		"when a group moves away, the node loses routes and may become unreachable")},
	{find: checkMasquerade, readsFirewall: true, kind: endangers("masquerade", problem.Warn,
		"masquerade with conntrackd, where it may pick the node's own address.",
		"connections through this firewall break when its virtual IP moves")},
	{find: checkRestartPolicies, kind: endangers("containers", problem.Crit, "A group's container has a restart policy.",
		"the container engine starts the container itself, on both nodes after a reboot")},
	{find: checkShutdownOrder, kind: warns("shutdown", "A group's container is stopped before its group at a shutdown.",
		"the container exits before its group is stopped, and clients get errors")},
	{find: checkSharedNIC, kind: warns("cable", "Two links on one NIC.",
		"both links fail at the same time")},
	{find: checkPauses, kind: warns("pauses", "A daemon that was stalled for half of deadtime in the last day, as by a snapshot.",
		"late heartbeats can get a healthy node declared dead, causing a needless failover")},
	{find: checkUpgrade, kind: warns("upgrade", "A daemon that is older than its executable on disk.",
		"the new version will first start at an unplanned time, such as the next boot")},
	{find: checkWatchdog, kind: warns("watchdog", "A watchdog that is missing, or used by systemd.",
		"havend cannot arm the watchdog, so a hung node is not reset")},
	{find: checkClock, kind: warns("clock", "No NTP service, or one that is not synchronized.",
		"log timestamps cannot be compared, and certificate checks may fail")},
	{find: checkMonitoring, kind: warns("silence", "Neither alerts nor metrics are configured.",
		"a failure goes unnoticed until a second one takes the service down")},
}
