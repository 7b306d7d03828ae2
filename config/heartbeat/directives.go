package heartbeat

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"haven/config"
)

// setter applies the arguments of a directive to cf.
type setter func(cf *haCF, args []string, p config.Place) error

// directive is one row of the table below.
type directive struct {
	advice     config.Advice
	wholeLine  bool                  // commas do not separate
	note       string                // why it is ignored or refused
	fix        string                // a suggested correction
	isDisabled func(arg string) bool // matches the one accepted value of a refused directive
	set        setter                // called per argument, or per line if wholeLine
}

// Directives returns the sorted names of all known ha.cf directives, and how Haven treats each.
func Directives() (names []string, advice map[string]config.Advice) {
	advice = map[string]config.Advice{}
	for name, d := range directives {
		names = append(names, name)
		advice[name] = d.advice
	}
	slices.Sort(names)
	return names, advice
}

const (
	noteLogging       = "Haven logs to the journal, or to its standard error"
	notePacemakerOnly = "it is for Pacemaker only"
)

func isOff(s string) bool {
	on, err := parseBool(s)
	return err == nil && !on
}

// ignored makes a row for a directive without effect.
func ignored(note string, check setter) directive {
	return directive{advice: config.Ignored, note: note, set: check}
}

var withPacemaker = directive{
	advice:     config.Refused,
	isDisabled: isOff,
	note:       "Pacemaker manages the resources of this cluster, and haresources is not used",
	fix:        "run cibadmin --query >cib.xml, then haven convert pacemaker cib.xml",
}

// directives lists every ha.cf directive of Heartbeat 3.0.6.
var directives = map[string]directive{
	"node": {advice: config.Supported, fix: "use node n1 n2, the names as in uname -n", set: addNode},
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

	"udpport": {
		advice: config.Supported,
		fix:    "use udpport 694",
		set:    intSetter(1, 65535, func(cf *haCF) *int { return &cf.port }),
	},
	"bcast": {advice: config.Supported, fix: "use bcast eth0", set: addInterface},
	"udp":   {advice: config.Mapped, fix: "use bcast eth0", set: addOldInterface},
	"ucast": {
		advice:    config.Supported,
		wholeLine: true,
		fix:       "use ucast eth0 10.0.0.12: the interface and the other node's address or name",
		set:       addPeer("ucast"),
	},
	"ucast6": {
		advice:    config.Supported,
		wholeLine: true,
		fix:       "use ucast6 eth0 fd00::12: the interface and the other node's address",
		set:       addPeer("ucast6"),
	},
	"mcast": {advice: config.Mapped, wholeLine: true,
		fix: "use mcast eth0 225.0.0.1 694 1 0: interface, group, port, ttl, loop 0 or 1", set: addMulticast("mcast")},
	"mcast6": {advice: config.Mapped, wholeLine: true,
		fix: "use mcast6 eth0 ff05::694 694 1 0: interface, group, port, hops, loop 0 or 1", set: addMulticast("mcast6")},
	"serial": {
		advice: config.Ignored,
		note:   "this version has no serial links; the other links are used",
		fix:    "use serial /dev/ttyS0",
	},
	"baud": {advice: config.Ignored, note: "there are no serial links", fix: "use baud 19200, once", set: setBaud},
	"hopfudge": {
		advice: config.Ignored,
		note:   "there is no ring of serial links",
		fix:    "use hopfudge 1",
		set:    intSetter(0, 255, nil),
	},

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
	"apiauth": {advice: config.Ignored, wholeLine: true, note: "the socket's group, haven, controls access to the daemon"},

	"stonith": {advice: config.Mapped, wholeLine: true,
		fix: "use stonith external/ipmi /etc/ha.d/ipmi.cfg: a plugin, and the file that has its parameters", set: addPluginFile},
	"stonith_host": {advice: config.Mapped, wholeLine: true,
		fix: "use stonith_host * external/ipmi n2 10.0.9.2 USER PASSWORD lanplus, a line for every node", set: addStonith},
	"watchdog": {advice: config.Supported, fix: "use watchdog /dev/watchdog", set: setWatchdog},

	"logfacility":    ignored(noteLogging, nil),
	"logfile":        ignored(noteLogging, nil),
	"debugfile":      ignored(noteLogging, nil),
	"use_logd":       ignored(noteLogging, boolSetter(nil)),
	"conn_logd_time": ignored(noteLogging, nil),
	"syslogmsgfmt":   ignored(noteLogging, boolSetter(nil)),
	"debug":          ignored("the daemon has its own log level", intSetter(0, 255, nil)),
	"log_badpack":    ignored("foreign packets are always counted and logged", boolSetter(nil)),
	"coredumps":      ignored("the Go runtime writes its own stack traces", boolSetter(nil)),
	"coreroot":       ignored("the Go runtime writes its own stack traces", nil),
	"realtime": {
		advice: config.Supported,
		fix:    "use realtime on or off",
		set:    boolSetter(func(cf *haCF) *bool { return &cf.realtime }),
	},
	"rtprio":      ignored("the priority is fixed", intSetter(-100, 100, nil)),
	"memreserve":  ignored("memory is locked as it is used", intSetter(0, 1<<31-1, nil)),
	"hbgenmethod": ignored("replay protection uses the sender's boot and daemon start", nil),
	"uuidfrom":    ignored("nodes are identified by name", nil),
	"autojoin": {advice: config.Refused, note: "nodes that are not listed cannot join in haresources mode",
		fix: "use autojoin none, and every node in a node line", isDisabled: func(s string) bool { return s == "none" }},
	"cluster":                 {advice: config.Supported, fix: "use cluster office", set: setClusterName},
	"quorum_server":           ignored("a witness node provides the third vote", nil),
	"msgfmt":                  ignored("Haven has its own message format", nil),
	"compression":             ignored("Haven has its own message format", nil),
	"compression_threshold":   ignored("Haven has its own message format", nil),
	"traditional_compression": ignored("Haven has its own message format", boolSetter(nil)),
	"max_rexmit_delay":        ignored("Haven has its own message format", intSetter(0, 1<<31-1, nil)),
	"use_apphbd":              ignored("the systemd watchdog supervises the daemon", boolSetter(nil)),
	"normalpoll":              ignored("the daemon is event-driven", boolSetter(nil)),

	"crm":                   withPacemaker,
	"pacemaker":             withPacemaker,
	"crm_daemon_dir":        ignored(notePacemakerOnly, nil),
	"crmd_spawns_pengine":   ignored(notePacemakerOnly, boolSetter(nil)),
	"record_config_changes": ignored(notePacemakerOnly, nil),
	"record_pengine_inputs": ignored(notePacemakerOnly, nil),
	"enable_config_writes":  ignored(notePacemakerOnly, nil),
}

func setClusterName(cf *haCF, args []string, _ config.Place) error {
	cf.name = args[0]
	return nil
}

func setFailback(cf *haCF, args []string, p config.Place) error {
	if strings.EqualFold(args[0], "legacy") {
		cf.warn(p, "auto_failback legacy is treated as on: groups fail back to their preferred node", "use auto_failback on or off")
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
func setNiceFailback(cf *haCF, args []string, p config.Place) error {
	v, err := parseBool(args[0])
	if err != nil {
		return err
	}
	cf.failback = !v
	cf.legacyFailback = !v
	word := "off"
	if cf.failback {
		word = "on"
	}
	cf.warn(p, "nice_failback is the obsolete inverse of auto_failback; it is treated as auto_failback "+word,
		"use auto_failback "+word)
	return nil
}

func setBaud(cf *haCF, args []string, _ config.Place) error {
	if cf.seen["baud"] > 1 {
		return fmt.Errorf("it is specified more than once")
	}
	if !slices.Contains([]string{"9600", "19200", "38400", "57600", "115200", "230400", "460800"}, args[0]) {
		return fmt.Errorf("%q is not a speed from 9600 to 460800", args[0])
	}
	return nil
}

// setEnv reports a variable, which Heartbeat passed to its scripts with the prefix HA_.
func setEnv(cf *haCF, args []string, p config.Place) error {
	report := cf.warn
	if cf.partial {
		report = cf.reportUnsupported
	}
	report(p, "env: agents do not get the variable HA_"+args[0], "set it in the script that reads it")
	return nil
}

// obsoleteDaemons maps Heartbeat's own daemons to the reason why Haven does not need them.
var obsoleteDaemons = map[string]string{
	"pingd":    notePacemakerOnly,
	"mgmtd":    notePacemakerOnly,
	"cibmon":   notePacemakerOnly,
	"lrmd":     notePacemakerOnly,
	"stonithd": notePacemakerOnly,
	"attrd":    notePacemakerOnly,
	"ccm":      "the daemon tracks membership itself",
	"hbagent":  "it reports on Heartbeat; Haven has metrics and alerts",
	"ha_logd":  noteLogging,
}

// DRBDHandler names, for messages, the handler in drbd.conf that replaces Heartbeat's dopd.
const DRBDHandler = `the handler "haven drbd fence-peer" (/usr/share/doc/haven/reference/drbd.md)`

// setRespawn handles Heartbeat's own programs. Other commands become systemd units in a conversion.
// Otherwise they are refused, because nothing would start them.
func setRespawn(cf *haCF, args []string, p config.Place) error {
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
	case obsoleteDaemons[name] != "":
		cf.reportIgnored(p, "respawn of "+name, obsoleteDaemons[name])
	case cf.partial:
		cf.respawns = append(cf.respawns, r)
		cf.warn(p, "respawn: systemd keeps "+args[1]+" running from now on; the migration plan creates its unit", "")
	default:
		cf.fail(p, fmt.Sprintf("respawn: this version of Haven does not supervise commands for Heartbeat: %s would not be started", args[1]),
			fmt.Sprintf("on every node, create /etc/systemd/system/%s.service and run systemctl enable --now %[1]s:\n%s", name,
				strings.Join(r.Unit(), "\n")))
	}
	return nil
}
