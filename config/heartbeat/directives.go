package heartbeat

import (
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/config"
	"haven/internal/phrase"
	"haven/problem"
)

// setter applies the arguments of a directive to cf.
type setter func(cf *haCF, args []string, p problem.Place) error

// directive is one row of the table below.
type directive struct {
	advice     config.Advice
	wholeLine  bool                  // commas do not separate
	perNode    bool                  // normally differs between nodes, so a conversion combines all nodes' lines
	note       string                // why the directive is ignored or refused
	fix        string                // a suggested correction
	isDisabled func(arg string) bool // matches the one accepted value of a refused directive
	set        setter                // called per argument, or per line if wholeLine
}

const (
	noteLogging       = "Haven logs to the journal, or to its standard error"
	notePacemakerOnly = "it is for Pacemaker only"
)

func isOff(s string) bool {
	on, err := parseBool(s)
	return err == nil && !on
}

// ignored makes a row for a directive without effect. Its values are not checked.
func ignored(note string) directive { return directive{advice: config.Ignored, note: note} }

var withPacemaker = directive{
	advice:     config.Refused,
	isDisabled: isOff,
	note:       "Pacemaker manages the resources of this cluster, and haresources is not used",
	fix:        "run cibadmin --query >cib.xml, then haven convert pacemaker cib.xml",
}

// directives lists every ha.cf directive of Heartbeat 3.0.6, and shared_data, which only Haven knows.
var directives = map[string]directive{
	"node": {advice: config.Supported, perNode: true, fix: "use node n1 n2, the names as in uname -n", set: addNode},
	"keepalive": {advice: config.Supported, fix: "use keepalive 2, or keepalive 500ms",
		set: durationSetter(func(cf *haCF) *time.Duration { return &cf.keepalive })},
	"deadtime": {advice: config.Supported, fix: "use deadtime 30",
		set: durationSetter(func(cf *haCF) *time.Duration { return &cf.deadtime })},
	"warntime": {advice: config.Supported, fix: "use warntime 10, longer than zero",
		set: durationSetter(func(cf *haCF) *time.Duration { return &cf.warntime })},
	"initdead": {advice: config.Supported, fix: "use initdead 120",
		set: durationSetter(func(cf *haCF) *time.Duration { return &cf.initdead })},
	"deadping": {advice: config.Supported, fix: "use deadping 30",
		set: durationSetter(func(cf *haCF) *time.Duration { return &cf.deadping })},

	"auto_failback": {advice: config.Supported, fix: "use auto_failback on, off or legacy", set: setFailback},
	"nice_failback": {advice: config.Mapped, fix: "use auto_failback on or off", set: setNiceFailback},

	"udpport": {advice: config.Supported, fix: "use udpport 694", set: setPort},
	"bcast":   {advice: config.Supported, perNode: true, fix: "use bcast eth0", set: addInterface},
	"udp":     {advice: config.Mapped, perNode: true, fix: "use bcast eth0", set: addInterface},
	"ucast": {advice: config.Supported, wholeLine: true, perNode: true,
		fix: "use ucast eth0 10.0.0.12: the interface and the other node's address or name", set: addPeer("ucast")},
	"ucast6": {advice: config.Supported, wholeLine: true, perNode: true,
		fix: "use ucast6 eth0 fd00::12: the interface and the other node's address", set: addPeer("ucast6")},
	"mcast": {advice: config.Mapped, wholeLine: true, perNode: true,
		fix: "use mcast eth0 225.0.0.1 694 1 0: interface, group, port, ttl, loop 0 or 1", set: addMulticast("mcast")},
	"mcast6": {advice: config.Mapped, wholeLine: true, perNode: true,
		fix: "use mcast6 eth0 ff05::694 694 1 0: interface, group, port, hops, loop 0 or 1", set: addMulticast("mcast6")},
	"serial":   ignored("this version has no serial links; the other links are used"),
	"baud":     ignored("there are no serial links"),
	"hopfudge": ignored("there is no ring of serial links"),

	"ping":  {advice: config.Mapped, fix: "use ping 10.0.0.1", set: addPing(false)},
	"ping6": {advice: config.Mapped, fix: "use ping6 fd00::1", set: addPing(true)},
	"ping_group": {
		advice:    config.Mapped,
		wholeLine: true,
		fix:       "use ping_group routers 10.0.0.1 10.0.0.2: a name and hosts",
		set:       addPingGroup,
	},
	"hbaping": {advice: config.Refused, note: "Haven has no fibre-channel pings", fix: "remove the line"},
	"tipc":    {advice: config.Refused, wholeLine: true, note: "Haven has no TIPC links", fix: "use bcast, ucast or mcast"},
	"rds":     {advice: config.Refused, wholeLine: true, note: "Haven has no RDS links", fix: "use bcast, ucast or mcast"},
	"openais": {advice: config.Refused, note: "Haven has no OpenAIS links", fix: "use bcast, ucast or mcast"},

	"respawn": {
		advice:    config.Mapped,
		wholeLine: true,
		perNode:   true,
		fix:       "make the command a systemd service, or a resource of a group",
		set:       setRespawn,
	},
	"failfast": {
		advice:    config.Refused,
		wholeLine: true,
		note:      "Haven does not supervise commands for Heartbeat, and cannot ignore a command whose failure must reset the node",
		fix:       "make the command a systemd service, or a resource of a group",
	},
	"env":     {advice: config.Mapped, set: setEnv},
	"apiauth": ignored("the socket's group, haven, controls access to the daemon"),

	"stonith": {advice: config.Mapped, wholeLine: true, perNode: true,
		fix: "use stonith external/ipmi /etc/ha.d/ipmi.cfg: a plugin, and the file that has its parameters", set: addPluginFile},
	"stonith_host": {advice: config.Mapped, wholeLine: true, perNode: true,
		fix: "use stonith_host * external/ipmi n2 10.0.9.2 USER PASSWORD lanplus, a line for every node", set: addStonith},
	"watchdog": {advice: config.Supported, fix: "use watchdog /dev/watchdog", set: setWatchdog},

	"logfacility":    ignored(noteLogging),
	"logfile":        ignored(noteLogging),
	"debugfile":      ignored(noteLogging),
	"use_logd":       ignored(noteLogging),
	"conn_logd_time": ignored(noteLogging),
	"syslogmsgfmt":   ignored(noteLogging),
	"debug":          ignored("the daemon has its own log level"),
	"log_badpack":    ignored("foreign packets are always counted and logged"),
	"coredumps":      ignored("the Go runtime writes its own stack traces"),
	"coreroot":       ignored("the Go runtime writes its own stack traces"),
	"realtime":       {advice: config.Supported, fix: "use realtime on or off", set: setRealtime},
	"rtprio":         ignored("the priority is fixed"),
	"memreserve":     ignored("memory is locked as it is used"),
	"hbgenmethod":    ignored("replay protection uses the sender's boot and daemon start"),
	"uuidfrom":       ignored("nodes are identified by name"),
	"autojoin": {advice: config.Refused, note: "nodes that are not listed cannot join in haresources mode",
		fix: "use autojoin none, and every node in a node line", isDisabled: func(s string) bool { return s == "none" }},
	"cluster":                 {advice: config.Supported, fix: "use cluster office", set: setClusterName},
	"quorum_server":           ignored("a witness node provides the third vote"),
	"msgfmt":                  ignored("Haven has its own message format"),
	"compression":             ignored("Haven has its own message format"),
	"compression_threshold":   ignored("Haven has its own message format"),
	"traditional_compression": ignored("Haven has its own message format"),
	"max_rexmit_delay":        ignored("Haven has its own message format"),
	"use_apphbd":              ignored("the systemd watchdog supervises the daemon"),
	"normalpoll":              ignored("the daemon is event-driven"),

	"shared_data": {advice: config.Supported, fix: "use shared_data on or off", set: setSharedData},

	"crm":                   withPacemaker,
	"pacemaker":             withPacemaker,
	"crm_daemon_dir":        ignored(notePacemakerOnly),
	"crmd_spawns_pengine":   ignored(notePacemakerOnly),
	"record_config_changes": ignored(notePacemakerOnly),
	"record_pengine_inputs": ignored(notePacemakerOnly),
	"enable_config_writes":  ignored(notePacemakerOnly),
}

func setClusterName(cf *haCF, args []string, _ problem.Place) error {
	cf.name = args[0]
	return nil
}

func setFailback(cf *haCF, args []string, _ problem.Place) error {
	if strings.EqualFold(args[0], "legacy") {
		cf.failback = true
		cf.legacyFailback = true
		return nil
	}
	v, err := parseBool(args[0])
	if err == nil {
		cf.failback = v
		cf.legacyFailback = false
	}
	return err
}

// setNiceFailback handles the obsolete inverse of auto_failback.
func setNiceFailback(cf *haCF, args []string, _ problem.Place) error {
	v, err := parseBool(args[0])
	if err != nil {
		return err
	}
	cf.failback = !v
	cf.legacyFailback = !v
	return nil
}

func setPort(cf *haCF, args []string, _ problem.Place) error {
	port, err := strconv.Atoi(args[0])
	if err != nil || port < 1 || port > 65535 {
		return fmt.Errorf("%q is not a number from 1 to 65535", args[0])
	}
	cf.port = port
	return nil
}

func setRealtime(cf *haCF, args []string, _ problem.Place) (err error) {
	cf.realtime, err = parseBool(args[0])
	return err
}

func setSharedData(cf *haCF, args []string, _ problem.Place) (err error) {
	cf.sharedData, err = parseBool(args[0])
	return err
}

// setEnv reports a variable, which Heartbeat passed to its scripts with the prefix HA_.
func setEnv(cf *haCF, args []string, p problem.Place) error {
	report := cf.warn
	if cf.partial {
		report = cf.reportUnsupported
	}
	report(p, "env: agents do not get the variable HA_"+args[0], "set it in the script that reads it")
	return nil
}

// obsoleteDaemons are Heartbeat's own daemons for membership, logging, SNMP and Pacemaker.
var obsoleteDaemons = []string{"pingd", "mgmtd", "cibmon", "lrmd", "stonithd", "attrd", "ccm", "hbagent", "ha_logd"}

// DRBDHandler names, for messages, the handler in drbd.conf that replaces Heartbeat's dopd.
const DRBDHandler = `the handler "haven drbd fence-peer" (/usr/share/doc/haven/how-to/drbd.md)`

// setRespawn handles Heartbeat's own programs. Other commands become systemd units in a conversion.
// Otherwise they are refused, because nothing would start them.
func setRespawn(cf *haCF, args []string, p problem.Place) error {
	if len(args) < 2 || !strings.HasPrefix(args[1], "/") {
		return fmt.Errorf("it needs a user and an absolute command")
	}
	name := path.Base(args[1])
	r := Respawn{User: args[0], Command: args[1:]}
	switch {
	case name == "ipfail":
		cf.runsIpfail = true
		cf.places[name] = p
	case name == "dopd":
		cf.runsDopd = true
		cf.warn(p, "dopd exits with Heartbeat; Haven itself records which DRBD node is outdated",
			"in drbd.conf, use "+DRBDHandler+" instead of drbd-peer-outdater")
	case slices.Contains(obsoleteDaemons, name):
		cf.reportIgnored(p, "respawn of "+name, "it only serves Heartbeat or Pacemaker")
	case cf.partial:
		cf.respawns = append(cf.respawns, r)
	default:
		cf.fail(p, fmt.Sprintf("respawn: this version of Haven does not supervise commands for Heartbeat: %s would not be started", args[1]),
			fmt.Sprintf("on every node, create /etc/systemd/system/%s.service and run systemctl enable --now %[1]s:\n%s", phrase.Shell(name),
				strings.Join(r.Unit(), "\n")))
	}
	return nil
}
