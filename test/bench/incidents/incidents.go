package main

import (
	"context"
	"slices"
	"time"

	"haven/test/lab/nspawn"
)

// incident is a row of docs/internals/incidents.md, which describes it and names its source.
type incident struct {
	name   string
	title  string        // for readers of the tables
	window time.Duration // the client measures for this long from the first step

	hasSecondLink bool   // a second network connects the hosts, and carries heartbeats too
	hasDisk       bool   // each node's /var is a small file system of its own
	proxied       string // the location of nginx that the backend serves, if any

	isFalseAlarm bool // the health check fails, although nginx is healthy
	// sparesSingle means that the incident does no harm to a lone server. Time that it loses anyway is noise.
	sparesSingle bool
	unavoidable  unavoidable

	prepare []step // run well before the window; they must not disturb the service
	steps   []step
}

// unavoidable is the time during which no node could serve the client, whatever a cluster manager did. It follows from
// the steps of an incident, and never from a measurement. The time to detect a fault is not part of it, because each
// manager chooses its own.
type unavoidable struct {
	downtime
	onlyOnOneNode bool   // a service that runs on all nodes can avoid it
	reason        string // a sentence for the readers of the tables
}

const (
	shortWindow = 90 * time.Second
	longWindow  = 180 * time.Second
	// offTime is how long a host is off in a power cut or a reboot. A container boots in a second, unlike a server.
	offTime = 30 * time.Second
)

const (
	homePage = "= /"
	allPages = "/"
)

const (
	removeHomePage = "rm /var/www/html/index.nginx-debian.html"
	enlargePage    = "head -c 20000 /dev/zero >/var/www/html/shop.html"
)

// thrash imitates a host that swaps: for most of the time, only processes with locked memory run. Then the OOM killer
// ends nginx's workers.
const thrash = `for round in 1 2 3 4 5 6 7 8; do
	unlocked=$(grep -ls '^VmLck:[[:space:]]*0 kB' /proc/[0-9]*/status | cut -d / -f 3 | grep -vx $$)
	kill -STOP $unlocked 2>/dev/null || true
	sleep 4
	kill -CONT $unlocked 2>/dev/null || true
	sleep 1
done
pkill -KILL -u www-data || true`

var (
	powerCut     = sequence(do(owner, (*nspawn.Host).PowerCut), wait(offTime), powerOn(owner))
	reboot       = sequence(shutDown(owner), wait(offTime), powerOn(owner))
	stallService = sequence(signalService("STOP"), wait(10*time.Second), signalService("CONT"))
	// nginx does not start without the directory of its logs.
	breakStandby = on(standby, "rm -r /var/log/nginx; systemctl stop nginx")
)

// These incidents are played twice: as they are, and with a start of 20 s.
var (
	switchReboot = incident{
		name: "switch-reboot", title: "Switch reboots", window: shortWindow,
		steps:       []step{rebootSwitch(5 * time.Second)},
		unavoidable: unavoidable{downtime: fullOutage(5 * second), reason: "The client has no link."},
	}
	// A cluster manager may cancel the restart, which makes the command fail.
	restartByHand = incident{
		name: "restart-by-hand", title: "Restart by hand", window: shortWindow,
		steps: []step{on(owner, "systemctl restart nginx || true")},
	}
)

// withSlowStart returns the same incident for a service that takes 20 s to start.
func (i incident) withSlowStart() incident {
	i.name += "-20s"
	i.title += ", start of 20 s"
	i.prepare = append(slices.Clone(i.prepare), extendUnit("ExecStartPre=/bin/sleep 20"))
	return i
}

func (i incident) withUnavoidable(u unavoidable) incident {
	i.unavoidable = u
	return i
}

// falseAlarm completes an incident in which only the health check fails. Each kind of false alarm is played once, and
// with a slow start, because a needless restart does little harm to a service that starts at once.
func falseAlarm(i incident) incident {
	i.isFalseAlarm = true
	i.sparesSingle = true
	return i.withSlowStart()
}

var incidents = []incident{
	{name: "service-crash", title: "Service crashes", window: shortWindow, steps: []step{signalService("KILL")}},
	{name: "service-hang", title: "Service hangs", window: shortWindow, steps: []step{signalService("STOP")}},
	{name: "service-stall", title: "Service hangs for 10 s", window: shortWindow, steps: []step{stallService}},
	{
		name: "service-errors", title: "Service returns errors", window: shortWindow,
		steps: []step{on(owner, "rm -r /var/www/html")},
	},
	{
		name: "slow-start", title: "Power cut, and a slow start", window: longWindow,
		prepare: []step{extendUnit("ExecStartPre=/bin/sleep 75")},
		steps:   []step{powerCut},
		unavoidable: unavoidable{
			downtime: fullOutage(75 * second), onlyOnOneNode: true,
			reason: "The service has to start, on whichever node.",
		},
	},
	{
		name: "slow-stop", title: "Reboot, and a slow stop", window: shortWindow,
		prepare: []step{extendUnit("ExecStopPost=/bin/sleep 30\nTimeoutStopSec=60")},
		steps:   []step{reboot},
		unavoidable: unavoidable{
			downtime: fullOutage(30 * second), onlyOnOneNode: true,
			reason: "The stop has to end before another node may start the service.",
		},
	},

	falseAlarm(incident{
		name: "check-fails-on-owner", title: "False alarm on one node", window: shortWindow,
		steps: []step{on(owner, removeHomePage)},
	}),
	falseAlarm(incident{
		name: "check-fails-everywhere", title: "False alarm on all nodes", window: longWindow,
		steps: []step{on(standby, removeHomePage), on(owner, removeHomePage)},
	}),
	falseAlarm(incident{
		name: "check-slow-everywhere", title: "Slow check on all nodes", window: longWindow, proxied: homePage,
		steps: []step{delayBackend(5 * time.Second), wait(time.Minute), delayBackend(0)},
	}),
	{
		name: "backend-away-for-all", title: "Clients' backend is down", window: longWindow, proxied: allPages, isFalseAlarm: true,
		steps: []step{stopBackend, wait(2 * time.Minute), restartBackend},
		unavoidable: unavoidable{
			downtime: downtime{Requests: 120 * second},
			reason:   "Every page needs the backend. The open connection does not.",
		},
	},

	{
		name: "short-of-cpu", title: "Node is short of CPU", window: shortWindow,
		steps: []step{repeat(27, do(owner, (*nspawn.Host).Pause), wait(1400*time.Millisecond), do(owner, (*nspawn.Host).Resume), wait(100*time.Millisecond))},
	},
	{name: "short-of-memory", title: "Node is short of memory", window: shortWindow, steps: []step{on(owner, thrash)}},
	{
		name: "disk-full", title: "Disk is full", window: shortWindow, hasDisk: true, sparesSingle: true,
		steps: []step{on(owner, "cat /dev/zero >/var/filler || true"), wait(time.Minute), on(owner, "rm /var/filler")},
	},
	{
		name: "slow-disk", title: "Disk is slow", window: shortWindow, hasDisk: true,
		steps: []step{repeat(8, on(owner, "fsfreeze --freeze /var; sleep 4; fsfreeze --unfreeze /var; sleep 1"))},
	},

	{
		name: "packet-loss", title: "20 % of packets are lost", window: shortWindow,
		steps: []step{drop(40*time.Second, ownerLoses(everyFifth))},
	},
	{
		name: "large-packets-lost", title: "Large packets are lost", window: shortWindow,
		prepare: []step{on(owner, enlargePage), on(standby, enlargePage)},
		steps:   []step{ownerLoses(large).begin()},
	},
	{
		name: "flapping-link", title: "Link goes down and up", window: shortWindow,
		steps: []step{repeat(5, pullCable(3*time.Second), wait(5*time.Second))},
	},
	{
		name: "client-cable", title: "Cable to clients is pulled", window: shortWindow, hasSecondLink: true,
		steps: []step{pullCable(40 * time.Second)},
	},
	{
		name: "client-path", title: "Switch drops client traffic", window: shortWindow,
		steps: []step{drop(40*time.Second, betweenOwnerAndClient)},
	},
	{
		name: "heartbeats-lost", title: "Heartbeats are lost", window: shortWindow, sparesSingle: true,
		steps: []step{drop(20*time.Second, betweenMembers)},
	},
	{
		name: "network-freeze", title: "Whole network freezes", window: shortWindow,
		steps:       []step{drop(20*time.Second, everywhere)},
		unavoidable: unavoidable{downtime: fullOutage(20 * second), reason: "No packet reaches the client."},
	},
	switchReboot, switchReboot.withSlowStart(),

	{
		name: "daemon-frozen", title: "Cluster software hangs", window: shortWindow, sparesSingle: true,
		steps: []step{signalDaemon("STOP"), wait(30 * time.Second), signalDaemon("CONT")},
	},
	{
		name: "daemon-killed", title: "Cluster software is killed", window: shortWindow, sparesSingle: true,
		steps: []step{signalDaemon("KILL")},
	},
	{
		name: "broken-standby-cable", title: "Bad standby, cable pulled", window: shortWindow, prepare: []step{breakStandby},
		steps:       []step{pullCable(5 * time.Second)},
		unavoidable: unavoidable{downtime: fullOutage(5 * second), reason: "The only node that can run the service has no link."},
	},
	// None of this stall is unavoidable, because a manager could kill the service and start it again on the owner.
	{
		name: "broken-standby-stall", title: "Bad standby, service hangs", window: shortWindow, prepare: []step{breakStandby},
		steps: []step{stallService},
	},
	{
		name: "standby-and-witness-off", title: "Standby and witness are off", window: shortWindow, sparesSingle: true,
		steps: []step{do(standby, (*nspawn.Host).PowerCut), wait(10 * time.Second), do(witness, (*nspawn.Host).PowerCut), wait(offTime), powerOn(witness)},
	},

	{name: "power-cut", title: "Power cut", window: shortWindow, steps: []step{powerCut}},
	{name: "reboot", title: "Reboot", window: shortWindow, steps: []step{reboot}},
	{name: "planned-move", title: "Planned move", window: shortWindow, sparesSingle: true, steps: []step{move}},
	restartByHand,
	restartByHand.withSlowStart().withUnavoidable(unavoidable{
		downtime: fullOutage(20 * second), onlyOnOneNode: true,
		reason: "The service has to start, on whichever node.",
	}),
}

func move(ctx context.Context, s *site) error { return on(owner, s.setup.move)(ctx, s) }
