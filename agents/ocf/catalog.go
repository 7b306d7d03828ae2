package ocf

import (
	_ "embed"
	"strconv"
	"strings"
	"sync"
	"time"

	"haven/agents"
)

const heartbeatProvider = "heartbeat"

// catalogText has a line for each agent of resource-agents 4.16 that works
// without Pacemaker: provider:type, and the seconds that its meta-data suggests
// for start, stop, monitor, and between monitors; 0 where it suggests nothing.
//
//go:embed catalog.txt
var catalogText string

var catalog = sync.OnceValue(func() map[string]agents.Timing {
	all := map[string]agents.Timing{}
	for line := range strings.Lines(catalogText) {
		fields := strings.Fields(line)
		if len(fields) != 5 || fields[0] == "#" {
			continue
		}
		var d [4]time.Duration
		for i, f := range fields[1:] {
			n, err := strconv.Atoi(f)
			if err != nil {
				panic("ocf: catalog: " + line)
			}
			d[i] = time.Duration(n) * time.Second
		}
		all[fields[0]] = agents.Timing{Start: d[0], Stop: d[1], Monitor: d[2], Interval: d[3]}
	}
	return all
})

// Timing returns the default timing of "ocf:PROVIDER:TYPE", installed or not. ok is false if
// the agent is not in the catalog.
func Timing(name string) (t agents.Timing, ok bool) {
	hints, ok := catalog()[strings.TrimPrefix(name, scheme)]
	if !ok {
		return agents.ScriptTiming, false
	}
	return withHints(hints), true
}

// Timing implements agents.OCFFinder using the catalog.
func (t *Tree) Timing(name string) (agents.Timing, bool) { return Timing(name) }

// nativeReplacements maps the OCF address agents to their native replacements.
var nativeReplacements = map[string]string{
	"heartbeat:IPaddr":   "IPaddr2::ADDRESS/BITS, or just the address",
	"heartbeat:IPaddr2":  "IPaddr2::ADDRESS/BITS, or just the address",
	"heartbeat:IPv6addr": "IPv6addr::ADDRESS/BITS, or just the address",
}

// Why agents cannot be used.
const (
	needsPromotion  = "it starts and promotes instances using Pacemaker's promotion scores and node attributes, which Haven does not have"
	setsAttributes  = "it only sets node attributes in Pacemaker, which Haven does not read"
	readsAttributes = "it reads a node attribute that another agent sets in Pacemaker, which Haven does not have"
	showsStatus     = "it shows Pacemaker's status"
)

// unsupportedAgents maps the agents that need Pacemaker to the reason and an alternative.
var unsupportedAgents = map[string]struct{ reason, alternative string }{
	"linbit:drbd":       {needsPromotion, "drbddisk::RESOURCE, which is native"},
	"linbit:drbd-attr":  {setsAttributes, "drbddisk::RESOURCE, which checks the disks itself"},
	"heartbeat:drbd":    {needsPromotion, "drbddisk::RESOURCE, which is native"},
	"heartbeat:mariadb": {needsPromotion, "primary::mariadb, which is native"},
	"heartbeat:galera": {needsPromotion,
		"ocf:heartbeat:mysql or systemd:mariadb, with its data on drbddisk and Filesystem; Galera itself needs no cluster manager"},
	"heartbeat:redis":   {needsPromotion, "Sentinel, and a strict redis check for the virtual IP (/usr/share/doc/haven/how-to/redis.md)"},
	"heartbeat:pgsqlms": {needsPromotion, "primary::postgresql@VERSION-main, which is native"},
	"heartbeat:rabbitmq-cluster": {needsPromotion,
		"systemd:rabbitmq-server, with its data on drbddisk and Filesystem; RabbitMQ's own clusters need no cluster manager"},
	"heartbeat:rabbitmq-server-ha": {needsPromotion,
		"systemd:rabbitmq-server, with its data on drbddisk and Filesystem; RabbitMQ's own clusters need no cluster manager"},
	"heartbeat:podman-etcd":  {needsPromotion, "ocf:heartbeat:podman for a container that runs on one node"},
	"heartbeat:sg_persist":   {needsPromotion, "reservation::DISK, which is native"},
	"heartbeat:mpathpersist": {needsPromotion, "reservation::DISK for a disk with one path, or else a power fencing device"},
	"heartbeat:Stateful":     {needsPromotion, "ocf:heartbeat:Dummy, for testing"},
	"pacemaker:Stateful":     {needsPromotion, "ocf:heartbeat:Dummy, for testing"},
	"heartbeat:ClusterMon":   {showsStatus, "[alerts.NAME], haven history --follow, or haven status -s"},
	"pacemaker:ClusterMon":   {showsStatus, "[alerts.NAME], haven history --follow, or haven status -s"},
	"pacemaker:remote":       {"it is a part of Pacemaker", "a separate node in [nodes]"},
	"pacemaker:controld":     {"it needs Corosync", "storage that one node uses at a time"},
	"heartbeat:clvm": {"it needs Corosync and its lock manager",
		"ocf:heartbeat:LVM-activate, for volume groups that one node uses at a time"},
	"heartbeat:pingd":                   {setsAttributes, "ping = [\"ADDRESS\"] in haven.toml"},
	"pacemaker:ping":                    {setsAttributes, "ping = [\"ADDRESS\"] in haven.toml"},
	"pacemaker:pingd":                   {setsAttributes, "ping = [\"ADDRESS\"] in haven.toml"},
	"heartbeat:ethmonitor":              {setsAttributes, "the native IPaddr2, which checks its interface, and ping = [\"ADDRESS\"] in haven.toml"},
	"heartbeat:ovsmonitor":              {setsAttributes, "the native IPaddr2, which checks its interface, and ping = [\"ADDRESS\"] in haven.toml"},
	"pacemaker:ifspeed":                 {setsAttributes, "the native IPaddr2, which checks its interface"},
	"pacemaker:attribute":               {setsAttributes, "nothing: Haven has no equivalent"},
	"heartbeat:SysInfo":                 {setsAttributes, "a monitoring system"},
	"pacemaker:SysInfo":                 {setsAttributes, "a monitoring system"},
	"pacemaker:HealthCPU":               {setsAttributes, "a monitoring system, and haven node standby NODE"},
	"pacemaker:HealthIOWait":            {setsAttributes, "a monitoring system, and haven node standby NODE"},
	"pacemaker:HealthSMART":             {setsAttributes, "a monitoring system, and haven node standby NODE"},
	"heartbeat:NodeUtilization":         {setsAttributes, "a monitoring system"},
	"pacemaker:NodeUtilization":         {setsAttributes, "a monitoring system"},
	"heartbeat:machine-info":            {setsAttributes, "a monitoring system"},
	"heartbeat:lxd-info":                {setsAttributes, "a monitoring system"},
	"heartbeat:openstack-info":          {setsAttributes, "a monitoring system"},
	"heartbeat:storage-mon":             {setsAttributes, "the monitor of Filesystem with OCF_CHECK_LEVEL 10 or 20"},
	"heartbeat:azure-events":            {setsAttributes, "a program that calls haven node standby NODE"},
	"heartbeat:azure-events-az":         {setsAttributes, "a program that calls haven node standby NODE"},
	"heartbeat:openstack-cinder-volume": {readsAttributes, "exec with the provider's own command-line tool"},
	"heartbeat:openstack-floating-ip":   {readsAttributes, "exec with the provider's own command-line tool"},
	"heartbeat:openstack-virtual-ip":    {readsAttributes, "exec with the provider's own command-line tool"},
}

// unsupportedReason explains why an agent is unusable and names an alternative; empty if it is usable.
func unsupportedReason(provider, kind string) string {
	u, ok := unsupportedAgents[provider+":"+kind]
	if !ok {
		return ""
	}
	return "it cannot work without Pacemaker: " + u.reason + "; use " + u.alternative
}
