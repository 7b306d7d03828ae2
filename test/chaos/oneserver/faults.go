package main

import (
	"context"
	"time"

	"haven/test/lab/nspawn"
)

// faultLength is how long a machine or a cable is gone. A failover is over by then, except for a slow start.
const faultLength = 2*deadtime + takeoverMargin

func powerOff(hosts target) action {
	return operate(hosts, "cut the power of", (*nspawn.Host).PowerCut)
}

func powerOn(hosts target) action {
	return func(ctx context.Context, r *round) error {
		return operate(hosts, "power on", func(h *nspawn.Host) error { return h.PowerOn(ctx) })(ctx, r)
	}
}

func powerCut(hosts target) action {
	return sequence(powerOff(hosts), hold(faultLength), powerOn(hosts))
}

// unplug takes the carrier from the hosts' links. For all hosts, that is a switch that reboots.
func unplug(hosts target) action {
	return sequence(
		operate(hosts, "unplug", func(h *nspawn.Host) error { return h.Cut(1) }),
		hold(faultLength),
		operate(hosts, "plug in", func(h *nspawn.Host) error { return h.Join(1) }))
}

// pause stops machines for longer than deadtime, as the snapshot of a virtual machine does.
func pause(hosts target) action {
	return sequence(
		operate(hosts, "pause", (*nspawn.Host).Pause),
		hold(deadtime+takeoverMargin),
		operate(hosts, "resume", (*nspawn.Host).Resume))
}

// crash kills all processes of the services that clients use.
var crash = on(ownerAndSingle, "systemctl kill --signal=KILL "+web.unit+" "+shop.unit+" "+uploads.unit+" "+indexer.unit)

// exitCleanly makes two services end with the exit code 0, which nobody has asked systemd for.
var exitCleanly = on(ownerAndSingle, "kill $(cat /run/nginx.pid /run/shop.pid)")

// apt asks whether it may remove the packages that depend on this one, and holds its lock while it waits for the answer.
var (
	startIdleApt = sequence(
		on(ownerAndSingle, "systemd-run --collect --unit=idle-apt sh -c 'sleep infinity | apt-get remove libnftables1'"),
		until(ownerAndSingle, `grep -q "POSIX.* WRITE .*:$(stat -c %i /var/lib/dpkg/lock-frontend) " /proc/locks`))
	stopIdleApt = on(ownerAndSingle, "systemctl stop idle-apt")
)

// slowDaemonReload keeps systemd from answering for 18 s. A check of a unit would fail twice in that time, and a group
// with a helper would have waited long enough to move.
var slowDaemonReload = on(ownerAndSingle, "touch /run/slow-generator; systemctl daemon-reload; rm /run/slow-generator")

// upgradeBeforeSlowPackage upgrades the package of nginx and the shop, and then one that takes 20 s.
func upgradeBeforeSlowPackage(hosts target) action {
	return on(hosts, "dpkg -i /root/site.deb /root/slow.deb")
}

// falseAlarm fails the check of nginx for long enough that Haven moves its groups, and then restarts it.
func falseAlarm(hosts target) action {
	return sequence(on(hosts, "touch /run/false-alarm"), hold(13*time.Second), on(hosts, "rm /run/false-alarm"))
}

// falseAlarmsWithoutStart has a false alarm on each node, while nginx cannot start because a name is not resolved. That
// lasts for longer than the two failovers that the step allows.
var falseAlarmsWithoutStart = sequence(
	on(nodesAndSingle, "sed -i /backend.test/d /etc/hosts"),
	falseAlarm(ownerAndSingle),
	hold(deadtime),
	falseAlarm(standby),
	hold(12*time.Second),
	on(nodesAndSingle, "echo 127.0.0.1 backend.test >>/etc/hosts"))

// breakHelpers lasts until each node has reached its failure limit, and for as long again.
var breakHelpers = sequence(
	on(nodesAndSingle, "touch /run/helpers-fail"),
	hold(40*time.Second),
	on(nodesAndSingle, "rm /run/helpers-fail"))

// loseHeartbeats drops only Haven's packets on the owner, which still reaches the clients. It lasts until the shop has
// started on the standby.
var loseHeartbeats = sequence(
	on(owner, `nft 'add table inet loss
		add chain inet loss in { type filter hook input priority 0; }
		add chain inet loss out { type filter hook output priority 0; }
		add rule inet loss in meta l4proto { tcp, udp } th dport 694 drop
		add rule inet loss out meta l4proto { tcp, udp } th dport 694 drop'`),
	hold(faultLength+maxOverlap),
	on(owner, "nft delete table inet loss"))

// With a very slow stop, the shop would overlap for longer than maxOverlap if it got all the time that it wants.
var (
	slowDownStop = on(ownerAndSingle, "echo 15 >/run/shop-stop-time")
	restoreStop  = on(ownerAndSingle, "rm /run/shop-stop-time")
)
